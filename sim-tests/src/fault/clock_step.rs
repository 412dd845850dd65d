//! A wall clock is set wrong by minutes or hours, in either direction, and is later corrected.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;

/// The fault. In a smaller cluster no majority could tell which clock is right.
pub(super) const FAULT: Fault = Fault {
    name: "clock-step",
    about: "a wall clock is set minutes or hours ahead or back, then corrected",
    lane: Lane::Machine,
    nodes_min: 3,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

const MINUTE_MS: i64 = 60_000;

/// The steps of one storm add up to less than the day for which outcomes of transactions are kept.
const STEPS_MINUTES: [i64; 4] = [-240, -2, 2, 240];

async fn inflict(cluster: Cluster, injection: Injection) {
    let step_ms = STEPS_MINUTES[injection.random as usize % STEPS_MINUTES.len()] * MINUTE_MS;
    // Timestamps come from the system group's leader, so it is struck more often than other nodes.
    let leader = if (injection.random >> 8).is_multiple_of(2) { cluster.leader_of(0).await } else { None };
    let clock = cluster.host(leader.unwrap_or(injection.node)).clock();
    clock.jump(step_ms);
    sleep(injection.lasts).await;
    clock.jump(-step_ms);
}
