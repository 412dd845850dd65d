//! The other nodes believe that a node's process has exited, while it keeps running its transactions.

use super::{Fault, Lane, Strike, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;
use trandb_runtime::fault::{FALSE_EXIT, Happens, choose, remove_fault};

/// The fault. It has no effect in release builds.
pub(crate) const FAULT: Fault = Fault {
    name: "false-exit",
    about: "a running node is reported to have exited (debug builds)",
    lane: Lane::Network,
    nodes_min: 2,
    inflict: |cluster, strike| -> Work { Box::pin(inflict(cluster, strike)) },
};

async fn inflict(cluster: Cluster, strike: Strike) {
    let Some(node) = cluster.host(strike.node).member() else { return };
    choose(Some(node), FALSE_EXIT, Happens::Death);
    sleep(strike.lasts).await;
    remove_fault(Some(node), FALSE_EXIT, Happens::Death);
}
