//! The closed timestamp of each partition, as its leader has published it. A stale read takes its snapshot from these.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use trandb_cluster::{PartitionId, Timestamp};

/// A partition that is further behind the newest closed timestamp does not hold the snapshot back. Its leader serves it.
const LAG_MS_MAX: u64 = 10_000;

/// How long leaders close timestamps after a stale read in a cluster with one region.
const DEMAND_MS: u64 = 300_000;

/// See the [module](self). Times are in milliseconds since the node started.
#[derive(Debug, Default)]
pub(crate) struct ClosedTimestamps {
    table: Mutex<Table>,
    newest: AtomicU64,
    /// The age up to which every keyspace is guaranteed to retain history.
    age_ms_max: AtomicU64,
    /// When the demand for closed timestamps expires: that of this node's clients, and that of any node's clients.
    wanted_here_until: AtomicU64,
    wanted_until: AtomicU64,
}

#[derive(Debug, Default)]
struct Table {
    partitions: BTreeMap<PartitionId, Timestamp>,
    /// The number of partitions at each of these timestamps, and a time before it was issued.
    timestamps: BTreeMap<Timestamp, (usize, u64)>,
}

impl Table {
    fn release(timestamps: &mut BTreeMap<Timestamp, (usize, u64)>, at: Timestamp) {
        match timestamps.get_mut(&at) {
            Some((count, _)) if *count > 1 => *count -= 1,
            _ => _ = timestamps.remove(&at),
        }
    }
}

impl ClosedTimestamps {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that these partitions have closed a timestamp that was issued after `since_ms`.
    pub(crate) fn note(&self, at: Timestamp, since_ms: u64, partitions: impl Iterator<Item = PartitionId>) {
        let table = &mut *self.table();
        for partition in partitions {
            if table.partitions.get(&partition).is_none_or(|known| *known < at) {
                if let Some(previous) = table.partitions.insert(partition, at) {
                    Table::release(&mut table.timestamps, previous);
                }
                table.timestamps.entry(at).or_insert((0, since_ms)).0 += 1;
            }
        }
        self.newest.fetch_max(at.0, Ordering::Relaxed);
    }

    /// Removes the partitions that no longer serve keys, and sets the maximum age of a snapshot.
    pub(crate) fn prune(&self, age_ms_max: u64, is_active: impl Fn(PartitionId) -> bool) {
        self.age_ms_max.store(age_ms_max, Ordering::Relaxed);
        let table = &mut *self.table();
        for (_, at) in table.partitions.extract_if(.., |partition, _| !is_active(*partition)) {
            Table::release(&mut table.timestamps, at);
        }
    }

    /// Whether some partition has closed a timestamp. It is false for nearly every read that is not stale, and takes no lock.
    pub(crate) fn may_cover(&self, at: Timestamp) -> bool {
        at.0 <= self.newest.load(Ordering::Relaxed)
    }

    /// Whether this partition has closed the timestamp.
    pub(crate) fn covers(&self, partition: PartitionId, at: Timestamp) -> bool {
        self.may_cover(at) && self.table().partitions.get(&partition).is_some_and(|closed| at <= *closed)
    }

    /// The oldest closed timestamp from `floor` on that is at most `staleness_ms` old, so that as many partitions as possible have closed it.
    ///
    /// The age is measured twice. Cluster time covers a message that was delayed, and this node's uptime covers timestamps that are ahead of it.
    pub(crate) fn snapshot(
        &self,
        staleness_ms: u64,
        floor: Timestamp,
        cluster_ms: u64,
        now_ms: u64,
    ) -> Option<Timestamp> {
        let staleness_ms = staleness_ms.min(self.age_ms_max.load(Ordering::Relaxed));
        let newest = Timestamp(self.newest.load(Ordering::Relaxed));
        let oldest = Timestamp::from_millis(cluster_ms.saturating_sub(staleness_ms))
            .max(newest.minus_millis(LAG_MS_MAX));
        let table = self.table();
        let mut candidates = table.timestamps.range(oldest.max(floor)..);
        candidates
            .find(|(_, (_, since_ms))| now_ms.saturating_sub(*since_ms) < staleness_ms)
            .map(|(at, _)| *at)
    }

    /// Records a stale read on this node, or on another.
    pub(crate) fn want(&self, is_here: bool, now_ms: u64) {
        self.wanted_until.store(now_ms + DEMAND_MS, Ordering::Relaxed);
        if is_here {
            self.wanted_here_until.store(now_ms + DEMAND_MS, Ordering::Relaxed);
        }
    }

    /// Whether there was a recent stale read on this node, and on any node.
    pub(crate) fn demand(&self, now_ms: u64) -> (bool, bool) {
        (
            now_ms < self.wanted_here_until.load(Ordering::Relaxed),
            now_ms < self.wanted_until.load(Ordering::Relaxed),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn closed(seconds: &[u64]) -> ClosedTimestamps {
        let closed = ClosedTimestamps::default();
        closed.prune(60_000, |_| true);
        for (partition, second) in (1..).map(PartitionId).zip(seconds) {
            closed.note(Timestamp::from_millis(second * 1000), second * 1000, [partition].into_iter());
        }
        closed
    }

    /// The snapshot's second, at second 100.
    fn snapshot(closed: &ClosedTimestamps, staleness: u64) -> Option<u64> {
        closed.snapshot(staleness * 1000, Timestamp::ZERO, 100_000, 100_000).map(|at| at.millis() / 1000)
    }

    #[test]
    fn the_snapshot_is_the_oldest_within_the_staleness() {
        let closed = closed(&[98, 96, 70]);
        assert_eq!(
            [0, 1, 3, 5, 50].map(|it| snapshot(&closed, it)),
            [None, None, Some(98), Some(96), Some(96)]
        );
        closed.prune(60_000, |partition| partition != PartitionId(2));
        assert_eq!(snapshot(&closed, 5), Some(98));
        closed.prune(1000, |_| true);
        assert_eq!(snapshot(&closed, 5), None, "its history may be gone");
    }

    #[test]
    fn timestamp_ahead_of_the_clock_still_ages() {
        let closed = closed(&[]);
        closed.note(Timestamp::from_millis(500_000), 90_000, [PartitionId(1)].into_iter());
        assert_eq!([5, 20].map(|it| snapshot(&closed, it)), [None, Some(500)]);
    }
}
