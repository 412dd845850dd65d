//! An actor of one of a node's partitions panics on a message, and its supervisor restarts it from the state on disk. After repeated panics
//! the node fails, and is restarted.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;
use trandb_runtime::fault::{InjectedFault, choose};

/// The fault. It has no effect in release builds.
pub(super) const FAULT: Fault = Fault {
    name: "actor-panic",
    about: "an actor of a node's partitions panics and is started again (debug builds)",
    lane: Lane::Machine,
    nodes_min: 1,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

/// This many failures of an actor within a minute stop its supervisor, and thus the node.
const PANICS_MAX: u64 = 5;

async fn inflict(cluster: Cluster, injection: Injection) {
    let Some(node) = cluster.host(injection.node).member() else { return };
    choose(Some(node), "partition", InjectedFault::Panic);
    if cluster.host(injection.node).count_panic() < PANICS_MAX {
        sleep(injection.lasts / 4).await;
    } else {
        // The same actor may have panicked each time, which exceeds its restart limit.
        cluster.fails_and_restarts(injection.node, injection.lasts).await;
    }
}
