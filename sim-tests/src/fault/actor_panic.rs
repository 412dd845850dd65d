//! An actor of one of a node's partitions panics on a message, and its supervisor restarts it from the state on disk. After repeated panics
//! the node fails, and is restarted.

use super::{Fault, Lane, Strike, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;
use trandb_runtime::fault::{Happens, choose};

/// The fault. It has no effect in release builds.
pub(super) const FAULT: Fault = Fault {
    name: "actor-panic",
    about: "an actor of a node's partitions panics and is started again (debug builds)",
    lane: Lane::Machine,
    nodes_min: 1,
    inflict: |cluster, strike| -> Work { Box::pin(inflict(cluster, strike)) },
};

/// This many failures of an actor within a minute stop its supervisor, and thus the node.
const PANICS_MAX: u64 = 5;

async fn inflict(cluster: Cluster, strike: Strike) {
    let Some(node) = cluster.host(strike.node).member() else { return };
    choose(Some(node), "partition", Happens::Panic);
    if cluster.host(strike.node).count_panic() < PANICS_MAX {
        sleep(strike.lasts / 4).await;
    } else {
        // The same actor may have panicked each time, which exceeds its restart limit.
        cluster.fails_and_restarts(strike.node, strike.lasts).await;
    }
}
