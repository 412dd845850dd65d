//! How long nodes have been down, and how busy partitions are. Every node observes this, so a new system leader need not start over.

use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::{NodeId, PartitionId};
use trandb_controller::Peak;

/// The time constant of a partition's average request rate.
const SMOOTHING: Duration = Duration::from_secs(5);

/// Requests between two readings that show that clients are active, and for how long after the next reading is due they count as active.
const SERVING: (u64, Duration) = (10, Duration::from_millis(1500));

#[derive(Debug, Clone, Copy)]
struct Rate {
    first_seen: Instant,
    /// The last reading that differed from the one before: its time, the leader, and that leader's counter.
    /// A counter also stands still while its reports do not arrive, so an increase is spread over all the time since.
    last: (Instant, NodeId, u64),
    /// The rate at that reading.
    last_per_second: f64,
    per_second: f64,
    peak: Peak,
}

/// See the module.
#[derive(Debug, Default, Clone)]
pub(crate) struct Observed {
    down_since: BTreeMap<NodeId, Instant>,
    rates: BTreeMap<PartitionId, Rate>,
    read_at: Option<Instant>,
    serving_until: Option<Instant>,
}

impl Observed {
    /// The next state, from the nodes that are down and each partition's leader with its request counter, if these are known.
    pub(crate) fn updated(
        &self,
        down: impl Iterator<Item = NodeId>,
        counters: impl Iterator<Item = (PartitionId, Option<(NodeId, u64)>)>,
        peak_window_ms: u64,
    ) -> Self {
        let (now, mut requests) = (Instant::now(), 0);
        let interval = self.read_at.map_or(Duration::ZERO, |at| now - at);
        let rate = |(id, reading): (PartitionId, Option<(NodeId, u64)>)| {
            let known = self.rates.get(&id).copied();
            let Some((leader, count)) = reading else { return Some((id, known?)) };
            let last = (now, leader, count);
            let mut rate = known.unwrap_or(Rate {
                first_seen: now,
                last,
                last_per_second: 0.0,
                per_second: 0.0,
                peak: Peak::default(),
            });
            let (then, previous_leader, previous) = rate.last;
            if previous_leader == leader {
                requests += count.saturating_sub(previous);
                let kept = (-(now - then).div_duration_f64(SMOOTHING)).exp();
                let latest =
                    count.saturating_sub(previous) as f64 / (now - then).as_secs_f64().max(f64::EPSILON);
                rate.per_second = rate.last_per_second * kept + latest * (1.0 - kept);
            }
            if (leader, count) != (previous_leader, previous) {
                (rate.last, rate.last_per_second) = (last, rate.per_second);
            }
            rate.peak.record(rate.per_second as u64, interval.as_millis() as u64, peak_window_ms);
            Some((id, rate))
        };
        let rates = counters.filter_map(rate).collect();
        Self {
            down_since: down.map(|node| (node, self.down_since.get(&node).copied().unwrap_or(now))).collect(),
            rates,
            read_at: Some(now),
            serving_until: if requests >= SERVING.0 {
                Some(now + interval + SERVING.1)
            } else {
                self.serving_until
            },
        }
    }

    /// Whether the cluster has served clients within the last seconds.
    pub(crate) fn is_serving(&self) -> bool {
        self.serving_until.is_some_and(|until| Instant::now() < until)
    }

    /// Zero for a node that is up.
    pub(crate) fn downtime(&self, node: NodeId) -> Duration {
        self.down_since.get(&node).map_or(Duration::ZERO, Instant::elapsed)
    }

    /// A partition's highest rate within the window.
    pub(crate) fn peak_rate(&self, partition: PartitionId) -> u64 {
        self.rates.get(&partition).map_or(0, |rate| rate.peak.get())
    }

    /// A partition's requests per second, and how long it has been observed.
    pub(crate) fn rate(&self, partition: PartitionId) -> (u64, Duration) {
        self.rates
            .get(&partition)
            .map_or((0, Duration::ZERO), |rate| (rate.per_second as u64, rate.first_seen.elapsed()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rate and the peak rate after readings of a counter, two a second.
    async fn rates(counts: impl Iterator<Item = u64>) -> (u64, u64) {
        let (id, mut observed) = (PartitionId(1), Observed::default());
        for count in counts {
            tokio::time::advance(Duration::from_millis(500)).await;
            observed =
                observed.updated([].into_iter(), [(id, Some((NodeId(1), count)))].into_iter(), 600_000);
        }
        (observed.rate(id).0, observed.peak_rate(id))
    }

    #[tokio::test(start_paused = true)]
    async fn late_reports_are_no_burst_of_requests() {
        // 500 requests a second, of which no report arrives during the second minute.
        let (rate, peak) = rates((0..=240).map(|at| 250 * if at < 240 { at.min(120) } else { at })).await;
        assert!((490..=500).contains(&rate) && peak <= 500, "{rate}, at most {peak}");
    }

    #[tokio::test(start_paused = true)]
    async fn the_rate_of_an_idle_partition_falls() {
        let (rate, peak) = rates((0..=240).map(|at| 250 * at.min(120))).await;
        assert!(rate == 0 && (490..=500).contains(&peak), "{rate}, at most {peak}");
    }
}
