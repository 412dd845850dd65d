//! A node's memory is exhausted for a while, so that it accepts no new values.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "full-memory",
    about: "a node has no memory for more values",
    lane: Lane::Machine,
    nodes_min: 1,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

async fn inflict(cluster: Cluster, injection: Injection) {
    let memory = cluster.host(injection.node).memory();
    memory.fill(true);
    // Puts wait for eviction for three seconds before they are rejected.
    sleep(2 * injection.lasts).await;
    memory.fill(false);
}
