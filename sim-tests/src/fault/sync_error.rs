//! A sync of the log fails: the node must stop and not trust what it wrote.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "sync-error",
    about: "a sync of the log fails, and the node restarts",
    lane: Lane::Machine,
    nodes_min: 1,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

async fn inflict(cluster: Cluster, injection: Injection) {
    cluster.host(injection.node).disk().fail_next_sync();
    cluster.fails_and_restarts(injection.node, injection.lasts).await;
}
