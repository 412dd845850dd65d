//! A node loses power, and with it its unsynced writes.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "crash",
    about: "a node loses its power",
    lane: Lane::Machine,
    nodes_min: 1,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

async fn inflict(cluster: Cluster, injection: Injection) {
    cluster.crash(injection.node).await;
    sleep(injection.lasts).await;
    cluster.bounce(injection.node).await;
}
