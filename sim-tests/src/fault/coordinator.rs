//! A node's coordinators die at one step of their commits, leaving only the prepares, decisions and notifications already sent.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;
use trandb_runtime::fault::{DEATHS, InjectedFault, choose, remove_fault};

/// The fault. It has no effect in release builds.
pub(super) const FAULT: Fault = Fault {
    name: "coordinator",
    about: "coordinators of a node die at one step of their commits (debug builds)",
    lane: Lane::Machine,
    nodes_min: 1,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

async fn inflict(cluster: Cluster, injection: Injection) {
    let Some(node) = cluster.host(injection.node).member() else { return };
    let step = DEATHS[injection.random as usize % DEATHS.len()];
    choose(Some(node), step, InjectedFault::Death);
    sleep(injection.lasts).await;
    remove_fault(Some(node), step, InjectedFault::Death);
}
