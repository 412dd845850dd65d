//! A node is cut off from all others, in both directions.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "isolate",
    about: "a node is cut off from the others",
    lane: Lane::Network,
    nodes_min: 2,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

async fn inflict(cluster: Cluster, injection: Injection) {
    cluster.isolate(injection.node);
    sleep(injection.lasts).await;
    cluster.heal(injection.node);
}
