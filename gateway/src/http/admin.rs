//! Endpoints for operators and their tools: health, metrics and cluster administration.

use super::problem::Failure;
use super::query::{Query, percent_decode};
use super::{Http, RequestInfo, Server, Serving, json};
use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};
use std::sync::Arc;
use trandb_backend::FIRST_SQL_JOB_ID;
use trandb_cluster::colocation::{DatabasePlacement, DatabaseRequest};
use trandb_cluster::extension::Extension;
use trandb_cluster::health::Health;
use trandb_cluster::jobs::{JobRequest, JobResponse, JobView};
use trandb_cluster::layout::{LayoutReport, LayoutRequest};
use trandb_cluster::regions::{Compliance, PolicyReport, PolicyRequest};
use trandb_cluster::upgrade::UpgradeRequest;
use trandb_cluster::wire::{CheckpointReport, VerifiedPartition, VerifyReport, decode};
use trandb_cluster::{Error, NodeId};

/// The document at `/openapi.json`.
pub(super) const OPENAPI: &str = include_str!("openapi.json");

/// The prefix of a node's path.
pub(super) const NODES: &str = "/admin/nodes/";

/// The Prometheus text format.
const PROMETHEUS_TEXT: HeaderValue = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");

/// Reports that the process is alive. `/readyz` reports whether it can serve requests.
pub(super) async fn healthz(request: Request) -> Result<Response, Failure> {
    no_parameters(&request)?;
    Ok(json(StatusCode::OK, &json!({ "status": "ok" })))
}

pub(super) async fn readyz(State(server): State<Arc<Server>>, request: Request) -> Result<Response, Failure> {
    no_parameters(&request)?;
    let health = match &server.http {
        Ok(http) => http.backend.health(),
        Err(startup) => Health { reasons: vec![startup.reason()], ..Health::default() },
    };
    let status = if health.ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let mut response = json(status, &health);
    if !health.ready {
        response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
    }
    Ok(response)
}

pub(super) async fn metrics(
    State(server): State<Arc<Server>>,
    request: Request,
) -> Result<Response, Failure> {
    no_parameters(&request)?;
    let mut response = (server.options.metrics)().into_response();
    response.headers_mut().insert(header::CONTENT_TYPE, PROMETHEUS_TEXT);
    Ok(response)
}

pub(super) async fn version(
    State(server): State<Arc<Server>>,
    request: Request,
) -> Result<Response, Failure> {
    no_parameters(&request)?;
    Ok(json(StatusCode::OK, &json!({ "version": server.options.version, "commit": server.options.commit })))
}

pub(super) async fn openapi(request: Request) -> Result<Response, Failure> {
    no_parameters(&request)?;
    let mut response = OPENAPI.into_response();
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    Ok(response)
}

pub(super) async fn cluster(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    no_parameters(&request)?;
    Ok(json(StatusCode::OK, &http.backend.cluster_view()))
}

pub(super) async fn placement(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    no_parameters(&request)?;
    let (info, asked) = (RequestInfo::of(&request), Extension::Layout(LayoutRequest::Report));
    let report = info.run(&http, false, |context| http.backend.extension(asked, context)).await??;
    Ok(json(StatusCode::OK, &decode::<LayoutReport>(&report)?))
}

pub(super) async fn policies(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    no_parameters(&request)?;
    let (info, asked) = (RequestInfo::of(&request), Extension::Policies(PolicyRequest::List));
    let list = info.run(&http, false, |context| http.backend.extension(asked, context)).await??;

    let row = |report: PolicyReport| {
        let (state, reason) = match report.compliance {
            Compliance::Met => ("met", None),
            Compliance::Moving => ("moving", None),
            Compliance::Unmet(reason) => ("unmet", Some(reason)),
        };
        json!({
            "target": report.target,
            "regions": report.policy.regions,
            "replicas": report.policy.replicas,
            "leader_region": report.policy.leader_region,
            "state": state,
            "reason": reason,
            "partitions": report.partitions,
            "nodes": report.nodes,
            "leaders": report.leaders,
        })
    };
    Ok(json(StatusCode::OK, &decode::<Vec<PolicyReport>>(&list)?.into_iter().map(row).collect::<Vec<_>>()))
}

pub(super) async fn databases(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    no_parameters(&request)?;
    let (info, asked) = (RequestInfo::of(&request), Extension::Databases(DatabaseRequest::List));
    let list = info.run(&http, false, |context| http.backend.extension(asked, context)).await??;
    Ok(json(StatusCode::OK, &decode::<Vec<DatabasePlacement>>(&list)?))
}

/// Starts to move the database that the path names into one partition.
pub(super) async fn gather(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    no_parameters(&request)?;
    let name = percent_decode(request.uri().path().rsplit('/').nth(1).unwrap_or_default())?;
    let name = String::from_utf8(name).map_err(|_| Error::invalid("the database's name is not UTF-8"))?;
    let (info, asked) = (RequestInfo::of(&request), Extension::Databases(DatabaseRequest::Gather(name)));
    let list = info.run(&http, true, |context| http.backend.extension(asked, context)).await??;
    Ok(json(StatusCode::ACCEPTED, &decode::<Vec<DatabasePlacement>>(&list)?.first()))
}

pub(super) async fn jobs(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    no_parameters(&request)?;
    let (info, asked) = (RequestInfo::of(&request), Extension::Job(JobRequest::List));
    let response = info.run(&http, false, |context| http.backend.extension(asked, context)).await??;
    let JobResponse::Jobs(jobs) = decode(&response)? else {
        return Err(Error::unexpected_response().into());
    };
    let row = |job: JobView| {
        // Holds and SQL jobs do not record their creation: their `created` moves.
        let has_creation = job.id < FIRST_SQL_JOB_ID && !matches!(job.kind.as_str(), "hold" | "lost_hold");
        json!({
            "id": job.id,
            "kind": job.kind,
            "state": job.state.name(),
            "target": job.target,
            "message": job.progress.message,
            "node": job.node,
            "created_ms": has_creation.then(|| job.created.millis()),
            "done_bytes": job.progress.done,
            "total_bytes": job.progress.total,
        })
    };
    Ok(json(StatusCode::OK, &jobs.into_iter().map(row).collect::<Vec<_>>()))
}

pub(super) async fn verify(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    no_parameters(&request)?;
    let info = RequestInfo::of(&request);
    let report = info.run(&http, false, |context| http.backend.verify(context)).await??;
    Ok(json(StatusCode::OK, &verify_body(&report)))
}

pub(super) async fn checkpoint(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    no_parameters(&request)?;
    let info = RequestInfo::of(&request);
    let report = info.run(&http, false, |context| http.backend.checkpoint(context)).await??;
    Ok(json(StatusCode::OK, &checkpoint_body(&report)))
}

pub(super) async fn upgrade_status(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    upgrade(&http, request, UpgradeRequest::Status).await
}

pub(super) async fn finalize_upgrade(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    upgrade(&http, request, UpgradeRequest::Finalize).await
}

async fn upgrade(http: &Arc<Http>, request: Request, step: UpgradeRequest) -> Result<Response, Failure> {
    no_parameters(&request)?;
    let info = RequestInfo::of(&request);
    let is_write = step == UpgradeRequest::Finalize;
    let status = info.run(http, is_write, |context| http.backend.upgrade(step, context)).await??;
    Ok(json(StatusCode::OK, &status))
}

/// Removes the permanently lost member that the path names.
pub(super) async fn remove_node(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    no_parameters(&request)?;
    let name = request.uri().path().strip_prefix(NODES).unwrap_or_default();
    let node: NodeId = name.parse().map_err(Error::invalid)?;
    let info = RequestInfo::of(&request);
    info.run(&http, false, |context| http.backend.remove_node(node, context)).await??;
    Ok(StatusCode::NO_CONTENT.into_response())
}

fn checkpoint_body(report: &CheckpointReport) -> Value {
    let replicas = report.replicas.iter().map(|(partition, node, reached)| match reached {
        Ok(index) => json!({ "partition": partition, "node": node, "index": index }),
        Err(reason) => json!({ "partition": partition, "node": node, "error": reason }),
    });
    json!({ "complete": report.complete, "replicas": replicas.collect::<Vec<_>>() })
}

fn verify_body(report: &VerifyReport) -> Value {
    let partition = |partition: &VerifiedPartition| {
        let replicas = partition.replicas.iter().map(|(node, digest)| match digest {
            Ok(digest) => json!({ "node": node, "digest": digest }),
            Err(reason) => json!({ "node": node, "error": reason }),
        });
        json!({
            "id": partition.id,
            "applied": partition.applied,
            "keys": partition.keys,
            "identical": partition.identical,
            "replicas": replicas.collect::<Vec<_>>(),
        })
    };
    json!({
        "identical": report.identical,
        "partitions": report.partitions.iter().map(partition).collect::<Vec<_>>(),
    })
}

fn no_parameters(request: &Request) -> Result<(), Failure> {
    Query::parse(request.uri().query(), &[]).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use trandb_cluster::PartitionId;

    #[test]
    fn reports_show_the_error_of_a_replica_that_is_down() {
        let id = PartitionId(1);
        let replicas = vec![(NodeId(1), Ok("00ff".to_owned())), (NodeId(2), Err("down".to_owned()))];
        let partitions = vec![VerifiedPartition { id, applied: 9, replicas, keys: 3, identical: false }];
        assert_eq!(
            verify_body(&VerifyReport { identical: false, partitions })["partitions"][0]["replicas"],
            json!([{"node": 1, "digest": "00ff"}, {"node": 2, "error": "down"}])
        );

        let replicas = vec![(id, NodeId(1), Ok(7)), (id, NodeId(2), Err("down".to_owned()))];
        assert_eq!(
            checkpoint_body(&CheckpointReport { complete: false, replicas }),
            json!({"complete": false, "replicas": [
                {"partition": 1, "node": 1, "index": 7}, {"partition": 1, "node": 2, "error": "down"}
            ]})
        );
    }
}
