//! One kind of actor on a node handles each message slowly, so that its mailbox fills, while the other actors are unaffected. The fault is
//! intermittent, so that later requests overtake delayed ones.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_runtime::fault::{ACTORS, InjectedFault, choose, remove_fault};

/// The fault. Release builds have no slow actors.
pub(super) const FAULT: Fault = Fault {
    name: "slow-actor",
    about: "one kind of actor of a node takes long for each message, on and off (debug builds)",
    lane: Lane::Machine,
    nodes_min: 1,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

/// The durations of the slow and the normal phase.
const ON: Duration = Duration::from_millis(200);
const OFF: Duration = Duration::from_millis(50);

async fn inflict(cluster: Cluster, injection: Injection) {
    const BY_MS_MAX: u64 = 12;
    let Some(node) = cluster.host(injection.node).member() else { return };
    let actor = ACTORS[injection.random as usize % ACTORS.len()];
    let slow = InjectedFault::Slow(Duration::from_millis(1 + injection.random / 8 % BY_MS_MAX));
    let end = Instant::now() + injection.lasts;
    while Instant::now() < end {
        choose(Some(node), actor, slow);
        sleep(ON).await;
        remove_fault(Some(node), actor, slow);
        sleep(OFF).await;
    }
}
