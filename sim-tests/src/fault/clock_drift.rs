//! All clocks of a machine run fast, including those of its timers. Leases tolerate a drift of 10 % between any two machines.

use super::{Fault, Lane, Strike, Work};
use crate::cluster::Cluster;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The fault.
pub(super) const FAULT: Fault = Fault {
    name: "clock-drift",
    about: "a machine's clocks run fast, those of its timers too",
    lane: Lane::Machine,
    nodes_min: 1,
    inflict: |cluster, strike| -> Work { Box::pin(inflict(cluster, strike)) },
};

/// The amount that a clock gains in one step.
const GAIN: Duration = Duration::from_millis(1);
/// The shortest interval between two steps, for a drift of 6 %.
const EVERY_MS_MIN: u64 = 17;

async fn inflict(cluster: Cluster, strike: Strike) {
    let every = Duration::from_millis(EVERY_MS_MIN + strike.random % 30);
    let (host, end) = (cluster.host(strike.node), Instant::now() + strike.lasts);
    while Instant::now() < end {
        sleep(every).await;
        host.leap(GAIN);
        host.clock().jump(GAIN.as_millis() as i64);
    }
}
