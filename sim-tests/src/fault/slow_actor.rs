//! One kind of actor on a node handles each message slowly, so that its mailbox fills, while the other actors are unaffected. The fault is
//! intermittent, so that later requests overtake delayed ones.

use super::{Fault, Lane, Strike, Work};
use crate::cluster::Cluster;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_runtime::fault::{ACTORS, Happens, choose, remove_fault};

/// The fault. Release builds have no slow actors.
pub(super) const FAULT: Fault = Fault {
    name: "slow-actor",
    about: "one kind of actor of a node takes long for each message, on and off (debug builds)",
    lane: Lane::Machine,
    nodes_min: 1,
    inflict: |cluster, strike| -> Work { Box::pin(inflict(cluster, strike)) },
};

/// The durations of the slow and the normal phase.
const ON: Duration = Duration::from_millis(200);
const OFF: Duration = Duration::from_millis(50);

async fn inflict(cluster: Cluster, strike: Strike) {
    const BY_MS_MAX: u64 = 12;
    let Some(node) = cluster.host(strike.node).member() else { return };
    let actor = ACTORS[strike.random as usize % ACTORS.len()];
    let slow = Happens::Slow(Duration::from_millis(1 + strike.random / 8 % BY_MS_MAX));
    let end = Instant::now() + strike.lasts;
    while Instant::now() < end {
        choose(Some(node), actor, slow);
        sleep(ON).await;
        remove_fault(Some(node), actor, slow);
        sleep(OFF).await;
    }
}
