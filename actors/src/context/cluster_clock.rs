//! This node's estimate of [cluster time](trandb_cluster::cluster_time), and the warning about a clock that disagrees with it.

use super::NodeContext;
use arc_swap::ArcSwap;
use std::sync::Arc;
use std::time::Duration;
use trandb_cluster::cluster_time::{ClockReading, ClusterTime};

/// The interval between corrections of the estimate.
const INTERVAL: Duration = Duration::from_millis(100);

/// The interval until the first estimate, for which timestamp requests wait.
const FIRST_INTERVAL: Duration = Duration::from_millis(10);

/// How far a clock may be from cluster time, beyond the round trip, before it is reported. Synchronized clocks are far closer.
const OFFSET_MAX: Duration = Duration::from_millis(500);

/// See the [module](self).
#[derive(Default)]
pub(crate) struct ClusterClock(ArcSwap<ClusterTime>);

impl ClusterClock {
    /// Cluster time at that uptime, in milliseconds since the Unix epoch. None until the clocks of a majority have been read.
    pub(crate) fn at(&self, uptime: Duration) -> Option<u64> {
        self.0.load().now_ms(uptime.as_millis() as u64)
    }
}

impl NodeContext {
    /// The warning about this node's clock, if it disagrees with the others.
    pub(crate) fn clock_warning(&self) -> Option<String> {
        let offset_ms = self.time.clock_offset_ms()?;
        let offset = Duration::from_millis(offset_ms.unsigned_abs());
        let direction = if offset_ms > 0 { "ahead of" } else { "behind" };
        (offset > OFFSET_MAX + self.hub.round_trip()).then(|| {
            format!(
                "the clock of {} is {:.1} s {direction} the cluster's time",
                self.node,
                offset.as_secs_f64()
            )
        })
    }

    /// Corrects the estimate if a majority of the system group's voters is reachable, as it is for any leader that may issue timestamps.
    fn read_clocks(&self) {
        let voters = self.replicas.system_group.core(|group| group.voters()).unwrap_or_default();
        let peers = self.hub.clocks();
        let in_view =
            voters.iter().filter(|&&voter| voter == self.node || peers.contains_key(&voter)).count();
        if 2 * in_view <= voters.len() {
            return;
        }

        let own_ms = self.time.clock.now_ms();
        let own = ClockReading { earliest_ms: own_ms, latest_ms: own_ms + 1 };
        let readings: Vec<ClockReading> = peers.into_values().chain([own]).collect();
        let members = self.system_to_reach().members().count().max(voters.len());
        let mut time = **self.time.cluster_clock.0.load();
        time.observe(self.time.uptime_ms(), &readings, members);
        self.time.cluster_clock.0.store(Arc::new(time));
    }
}

/// Keeps the estimate current. Runs until the node stops.
pub(crate) async fn watch_clocks(context: Arc<NodeContext>) {
    let offset = metrics::gauge!("trandb_clock_offset_seconds");
    let mut has_warned = false;
    loop {
        context.read_clocks();
        let Some(offset_ms) = context.time.clock_offset_ms() else {
            tokio::time::sleep(FIRST_INTERVAL).await;
            continue;
        };
        offset.set(offset_ms as f64 / 1000.0);

        if !has_warned && let Some(warning) = context.clock_warning() {
            has_warned = true;
            tracing::warn!(
                warning,
                "this node's clock disagrees with the others; check its time synchronization"
            );
        } else if has_warned && u128::from(offset_ms.unsigned_abs()) < OFFSET_MAX.as_millis() / 2 {
            has_warned = false;
            tracing::info!("this node's clock agrees with the others again");
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
