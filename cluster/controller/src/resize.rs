//! Decides which partition to split or merge. The conditions for a merge are far below those for a split, so neither undoes the other.

use trandb_cluster::ids::PartitionId;
use trandb_cluster::limits::GROWN_PARTITIONS_MAX;
use trandb_cluster::settings::{MERGE, MERGE_AFTER, SPLIT, SPLIT_BYTES, SPLIT_RATE, Settings};
use trandb_cluster::span::Span;

/// How long a partition's load is observed before it counts.
const OBSERVED_MS_MIN: u64 = 10_000;

/// Smaller partitions are not split for the sake of balance.
const BALANCE_BYTES_MIN: u64 = 256 << 10;

/// By default, a partition is split only if it has more than one part in so many of the cluster's data. Halves then use half of the limit.
const SIZE_PARTS: u64 = GROWN_PARTITIONS_MAX as u64 / 4;

/// An active partition.
#[derive(Debug, Clone, Default)]
pub struct Measured {
    /// The partition.
    pub id: PartitionId,
    /// Its bounds.
    pub span: Span,
    /// Its live data.
    pub bytes: u64,
    /// Its requests per second.
    pub rate: u64,
    /// The highest such rate within `merge.idle_after`.
    pub peak_rate: u64,
    /// How long these were observed.
    pub observed_ms: u64,
    /// Its number of replicas.
    pub replicas: usize,
    /// An automatic split chose its lower bound.
    pub is_automatic: bool,
    /// All its replicas vote and are up, and no recent attempt has failed.
    pub is_ready: bool,
    /// Its request rate alone is no reason to split it.
    pub ignores_rate: bool,
    /// It is limited by its one core, and its leader has another.
    pub is_saturated: bool,
}

/// The next change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resize {
    /// Split where the data divides evenly.
    SplitBySize(PartitionId),
    /// Split where the requests divide evenly.
    SplitByLoad(PartitionId),
    /// Merge with the next partition.
    Merge(PartitionId),
}

/// The state of the cluster that the decision depends on.
#[derive(Debug, Clone, Copy)]
pub struct ResizePolicy<'a> {
    /// The cluster settings.
    pub settings: &'a Settings,
    /// The nodes that take replicas.
    pub nodes: usize,
    /// Their mean weight.
    pub mean_bytes: u64,
    /// They are uneven, and no move helps.
    pub is_stuck: bool,
}

impl ResizePolicy<'_> {
    /// The most urgent change. `partitions` are in key order.
    pub fn next(&self, partitions: &[Measured]) -> Option<Resize> {
        let split = self.settings.is_on(SPLIT).then(|| self.split(partitions)).flatten();
        split.or_else(|| self.settings.is_on(MERGE).then(|| self.merge(partitions)).flatten())
    }

    /// The size above which a partition is split. Unless it is set, it grows with the data, so that the partitions stay within their limit.
    fn bytes_max(&self, partitions: &[Measured]) -> u64 {
        let total: u64 = partitions.iter().map(|partition| partition.bytes).sum();
        self.settings.explicit(SPLIT_BYTES).unwrap_or(SPLIT_BYTES.default.max(total / SIZE_PARTS))
    }

    fn split(&self, partitions: &[Measured]) -> Option<Resize> {
        let bytes_max = self.bytes_max(partitions);
        let ready = || partitions.iter().filter(|partition| partition.is_ready);
        let is_large = |partition: &&Measured| {
            let is_coarse = partition.replicas < self.nodes
                && !partition.span.start.is_in_group()
                && partition.bytes > BALANCE_BYTES_MIN.max(self.mean_bytes / 8);
            partition.bytes > bytes_max || self.is_stuck && is_coarse
        };
        let largest = ready().filter(is_large).max_by_key(|partition| partition.bytes);

        // A partition is hot if it alone gives its leader half as much again as a node's share.
        let total: u64 = partitions.iter().map(|partition| partition.rate).sum();
        let is_hot = |partition: &&Measured| {
            let (rate, rate_max) = (partition.rate, self.settings.get(SPLIT_RATE));
            let is_busy =
                !partition.ignores_rate && rate > rate_max && rate * self.nodes as u64 * 2 > total * 3;
            // At a lower rate, the halves would be merged again.
            let is_saturated = partition.is_saturated && rate > rate_max / 2;
            partition.observed_ms >= OBSERVED_MS_MIN && (is_busy || is_saturated)
        };
        let hottest = ready().filter(is_hot).max_by_key(|partition| partition.rate);
        largest
            .map(|partition| Resize::SplitBySize(partition.id))
            .or(hottest.map(|partition| Resize::SplitByLoad(partition.id)))
    }

    fn merge(&self, partitions: &[Measured]) -> Option<Resize> {
        let bytes_max = self.bytes_max(partitions);
        let is_idle = |partition: &Measured| {
            partition.is_ready && partition.observed_ms >= self.settings.get(MERGE_AFTER)
        };
        partitions.array_windows().find_map(|[first, second]| {
            let bytes = first.bytes + second.bytes;
            let keeps_balance = first.replicas >= self.nodes
                || first.span.start.is_in_group()
                || bytes < (BALANCE_BYTES_MIN / 2).max(self.mean_bytes / 16);
            let is_small = bytes < bytes_max / 4 && keeps_balance;
            let is_cold = first.peak_rate + second.peak_rate < self.settings.get(SPLIT_RATE) / 4;
            let is_adjacent = first.span.end.is_some() && second.is_automatic;
            (is_adjacent && is_small && is_cold && is_idle(first) && is_idle(second))
                .then_some(Resize::Merge(first.id))
        })
    }
}
