//! Messages to and from a node are slow, and are reordered relative to those of other connections.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use std::time::Duration;
use tokio::time::sleep;

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "slow",
    about: "messages to and from a node take long",
    lane: Lane::Network,
    nodes_min: 2,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

async fn inflict(cluster: Cluster, injection: Injection) {
    const LATENCY_MAX_MS: u64 = 120;
    let latency = Duration::from_millis(20 + injection.random % LATENCY_MAX_MS);
    cluster.slow(injection.node, Some(latency)).await;
    sleep(injection.lasts).await;
    cluster.slow(injection.node, None).await;
}
