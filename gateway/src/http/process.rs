//! `/admin/config/reload`, `/admin/logs` and `/admin/profile`: the processes of the nodes.

use super::nodes::{REPORT_WAIT, chosen_nodes, named_node, query_node, query_nodes};
use super::problem::Failure;
use super::query::Query;
use super::{RequestInfo, Serving, json};
use axum::extract::Request;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};
use std::time::Duration;
use trandb_cluster::Error;
use trandb_runtime::node_request::{
    LOG_RECORDS_MAX, LogLevel, LogPage, LogQuery, NodeRequest, PROFILE_SECONDS_MAX, Profile, ProfileFormat,
    ReloadReport, merge_logs,
};

const LOG_RECORDS: u32 = 200;

const PROFILE_SECONDS: u32 = 10;

/// The time that a node has after sampling, to resolve symbols and to send the profile.
const PROFILE_GRACE: Duration = Duration::from_secs(30);

pub(super) async fn reload(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let query = Query::parse(request.uri().query(), &["node"])?;
    let (info, nodes) = (RequestInfo::of(&request), chosen_nodes(&http, &query)?);
    let within = http.options.gateway.timeout(0);
    let responses = query_nodes::<ReloadReport>(&http, info, nodes, &NodeRequest::Reload, within).await?;

    let reports = responses.received.iter().map(|(node, report)| {
        json!({ "node": node, "applied": report.applied, "needs_restart": report.needs_restart })
    });
    let mut nodes: Vec<Value> = reports.chain(responses.unreachable()).collect();
    nodes.sort_by_key(|result| result["node"].as_u64());
    Ok(json(StatusCode::OK, &json!({ "complete": responses.failed.is_empty(), "nodes": nodes })))
}

pub(super) async fn logs(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let query = Query::parse(request.uri().query(), &["level", "since", "contains", "limit", "node"])?;
    let limit = query.bounded("limit", LOG_RECORDS_MAX)?.unwrap_or(LOG_RECORDS);
    let asked = NodeRequest::Logs(LogQuery {
        level: query.parsed("level", "info, warn or error")?.unwrap_or(LogLevel::Info),
        within_ms: query.duration_ms("since")?,
        contains: query.text("contains")?.unwrap_or_default().to_owned(),
        limit,
    });
    let (info, nodes) = (RequestInfo::of(&request), chosen_nodes(&http, &query)?);
    let responses = query_nodes::<LogPage>(&http, info, nodes, &asked, REPORT_WAIT).await?;

    let unreachable = responses.unreachable();
    let (records, is_truncated) = merge_logs(responses.received, limit as usize);
    let records = records.into_iter().map(|(node, record)| {
        json!({
            "node": node,
            "time_us": record.time_us,
            "level": record.level,
            "target": record.target,
            "message": record.message,
        })
    });
    let records: Vec<Value> = records.collect();
    Ok(json(
        StatusCode::OK,
        &json!({ "records": records, "truncated": is_truncated, "unreachable": unreachable }),
    ))
}

pub(super) async fn profile(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let query = Query::parse(request.uri().query(), &["seconds", "node", "format"])?;
    let seconds = query.bounded("seconds", PROFILE_SECONDS_MAX)?.unwrap_or(PROFILE_SECONDS);
    let (format, media_type) = match query.text("format")? {
        None | Some("pprof") => (ProfileFormat::Pprof, "application/octet-stream"),
        Some("folded") => (ProfileFormat::Folded, "text/plain; charset=utf-8"),
        Some(other) => {
            let message = format!("query parameter \"format\" is {other:?}, not pprof or folded");
            return Err(Error::invalid(message).into());
        }
    };
    let (info, node) =
        (RequestInfo::of(&request), named_node(&query)?.unwrap_or_else(|| http.backend.node()));

    let within = Duration::from_secs(seconds.into()) + PROFILE_GRACE;
    let profile: Profile =
        query_node(&http, info, node, &NodeRequest::Profile { seconds, format }, within).await?;
    Ok(([(header::CONTENT_TYPE, media_type), (header::CACHE_CONTROL, "no-store")], profile.bytes)
        .into_response())
}
