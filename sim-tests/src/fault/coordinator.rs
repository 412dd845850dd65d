//! A node's coordinators die at one step of their commits, leaving only the prepares, decisions and notifications already sent.

use super::{Fault, Lane, Strike, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;
use trandb_runtime::fault::{DEATHS, Happens, choose, remove_fault};

/// The fault. It has no effect in release builds.
pub(super) const FAULT: Fault = Fault {
    name: "coordinator",
    about: "coordinators of a node die at one step of their commits (debug builds)",
    lane: Lane::Machine,
    nodes_min: 1,
    inflict: |cluster, strike| -> Work { Box::pin(inflict(cluster, strike)) },
};

async fn inflict(cluster: Cluster, strike: Strike) {
    let Some(node) = cluster.host(strike.node).member() else { return };
    let step = DEATHS[strike.random as usize % DEATHS.len()];
    choose(Some(node), step, Happens::Death);
    sleep(strike.lasts).await;
    remove_fault(Some(node), step, Happens::Death);
}
