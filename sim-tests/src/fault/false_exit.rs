//! The other nodes believe that a node's process has exited, while it keeps running its transactions.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;
use trandb_runtime::fault::{FALSE_EXIT, InjectedFault, choose, remove_fault};

/// The fault. It has no effect in release builds.
pub(crate) const FAULT: Fault = Fault {
    name: "false-exit",
    about: "a running node is reported to have exited (debug builds)",
    lane: Lane::Network,
    nodes_min: 2,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

async fn inflict(cluster: Cluster, injection: Injection) {
    let Some(node) = cluster.host(injection.node).member() else { return };
    choose(Some(node), FALSE_EXIT, InjectedFault::Death);
    sleep(injection.lasts).await;
    remove_fault(Some(node), FALSE_EXIT, InjectedFault::Death);
}
