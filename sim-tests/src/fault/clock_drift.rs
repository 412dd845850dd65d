//! All clocks of a machine run fast, including those of its timers. Leases tolerate a drift of 10 % between any two machines.

use super::{Fault, Injection, Lane, Work};
use crate::cluster::Cluster;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "clock-drift",
    about: "a machine's clocks run fast, those of its timers too",
    lane: Lane::Machine,
    nodes_min: 1,
    inflict: |cluster, injection| -> Work { Box::pin(inflict(cluster, injection)) },
};

/// The amount that a clock gains in one step.
const GAIN: Duration = Duration::from_millis(1);
/// The shortest interval between two steps, for a drift of 6 %.
const EVERY_MS_MIN: u64 = 17;

async fn inflict(cluster: Cluster, injection: Injection) {
    let every = Duration::from_millis(EVERY_MS_MIN + injection.random % 30);
    let (host, end) = (cluster.host(injection.node), Instant::now() + injection.lasts);
    while Instant::now() < end {
        sleep(every).await;
        host.leap(GAIN);
        host.clock().jump(GAIN.as_millis() as i64);
    }
}
