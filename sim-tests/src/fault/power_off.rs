//! The power fails in the middle of a node's disk operations: writes are torn, and directory changes are incomplete.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "power-off",
    about: "the power goes between two calls to the disk",
    lane: Lane::Machine,
    nodes_min: 1,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

async fn inflict(cluster: Cluster, injection: Injection) {
    const CALLS_MAX: u64 = 60;
    cluster.host(injection.node).disk().power_off_after(injection.random % CALLS_MAX);
    cluster.fails_and_restarts(injection.node, injection.lasts).await;
}
