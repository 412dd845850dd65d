//! `ClusterService`, and the standard health service.

use super::call::Call;
use super::methods::{Reply, methods};
use super::quota::StreamKind;
use super::status::status;
use super::stream::{self, Responder, Responses};
use crate::metrics::{Kind, Outcome};
use std::sync::Arc;
use std::time::Duration;
use tonic::Response;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::Health;
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};
use trandb_cluster::Error;
use trandb_proto::cluster_service_server::{self, ClusterService};
use trandb_proto::{GetTopologyRequest, GetTopologyResponse, Node, kv_service_server, sql_service_server};

/// The empty name stands for the whole server.
const SERVICES: [&str; 4] = [
    "",
    kv_service_server::SERVICE_NAME,
    sql_service_server::SERVICE_NAME,
    cluster_service_server::SERVICE_NAME,
];

/// How often a watched status is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct Cluster;

impl ClusterService for Cluster {
    methods! {
        get_topology(GetTopologyRequest) -> GetTopologyResponse;
    }
}

async fn get_topology(call: Arc<Call>, _: GetTopologyRequest) -> Reply<GetTopologyResponse> {
    let backend = call.backend();
    backend.authorize_monitoring(call.user).map_err(status)?;
    call.client.shared.metrics.count(Kind::Topology, Outcome::Ok);

    let nodes = backend.endpoints().into_iter().map(|node| Node {
        id: node.id.0 as u32,
        grpc_address: node.grpc,
        zone: node.zone,
        region: node.region,
        up: node.is_up,
    });
    Ok(Response::new(GetTopologyResponse {
        cluster_id: backend.cluster_id().map(|id| id.to_string()).unwrap_or_default(),
        node_id: backend.node().0 as u32,
        ready: backend.health().ready,
        nodes: nodes.collect(),
    }))
}

impl Health for Cluster {
    type WatchStream = Responses<HealthCheckResponse>;

    methods! {
        check(HealthCheckRequest) -> HealthCheckResponse;
        watch(HealthCheckRequest) -> Responses<HealthCheckResponse>;
    }
}

async fn check(call: Arc<Call>, request: HealthCheckRequest) -> Reply<HealthCheckResponse> {
    match health(&call, &request.service) {
        ServingStatus::ServiceUnknown => Err(status(Error::not_found("no such service"))),
        health => Ok(Response::new(HealthCheckResponse { status: health.into() })),
    }
}

async fn watch(call: Arc<Call>, request: HealthCheckRequest) -> Reply<Responses<HealthCheckResponse>> {
    stream::spawn(call, StreamKind::Feed, |responder| watch_health(responder, request.service))
}

/// A node is serving when `/readyz` says so.
fn health(call: &Call, service: &str) -> ServingStatus {
    match SERVICES.contains(&service) {
        false => ServingStatus::ServiceUnknown,
        true if call.backend().health().ready => ServingStatus::Serving,
        true => ServingStatus::NotServing,
    }
}

async fn watch_health(responder: Responder<HealthCheckResponse>, service: String) -> Result<(), Error> {
    let (mut reported, mut waited) = (None, Ok(()));
    loop {
        let current = health(&responder.call, &service);
        if reported.replace(current) != Some(current) {
            responder.send(HealthCheckResponse { status: current.into() }).await?;
        }
        // A stopping node reports that before it ends the stream.
        waited?;
        waited = responder.interruptible(tokio::time::sleep(POLL_INTERVAL)).await;
    }
}
