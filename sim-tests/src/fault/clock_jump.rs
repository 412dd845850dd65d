//! A wall clock jumps, ahead or back, and later returns.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use tokio::time::sleep;

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "clock-jump",
    about: "a wall clock jumps ahead or back",
    lane: Lane::Machine,
    nodes_min: 1,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

async fn inflict(cluster: Cluster, injection: Injection) {
    const JUMP_MS_MAX: u64 = 10_000;
    let ahead = (injection.random % (2 * JUMP_MS_MAX)) as i64 - JUMP_MS_MAX as i64;
    cluster.host(injection.node).clock().jump(ahead);
    sleep(injection.lasts).await;
    cluster.host(injection.node).clock().jump(-ahead);
}
