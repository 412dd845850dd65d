//! All nodes lose their power at once and get it back at once.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "blackout",
    about: "all nodes lose their power",
    lane: Lane::Machine,
    nodes_min: 1,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

async fn inflict(cluster: Cluster, injection: Injection) {
    for node in 0..cluster.nodes() {
        cluster.crash(node).await;
    }
    sleep(injection.lasts).await;
    for node in 0..cluster.nodes() {
        cluster.bounce(node).await;
    }
}
