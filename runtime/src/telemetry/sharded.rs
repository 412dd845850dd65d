//! Counters and histograms with a value per thread.
//!
//! A shared atomic moves its cache line between cores with each request, which costs 1.5 % of a get.

use metrics::{CounterFn, HistogramFn};
use std::sync::atomic::{AtomicU64, Ordering};
use thread_local::ThreadLocal;

/// The counters that every request changes. Shards take too much memory for those that exist once per partition.
const SHARDED_COUNTERS: [&str; 6] = [
    "trandb_requests_total",
    "trandb_sql_statements_total",
    "trandb_client_received_bytes_total",
    "trandb_client_sent_bytes_total",
    "trandb_peer_received_bytes_total",
    "trandb_peer_sent_bytes_total",
];

/// Adds to a value that only this thread writes, without an atomic read-modify-write.
fn add_local(value: &AtomicU64, amount: u64) {
    value.store(value.load(Ordering::Relaxed).wrapping_add(amount), Ordering::Relaxed);
}

/// The value of a counter.
pub(super) enum Total {
    Shared(AtomicU64),
    /// A shard outlives its thread, and a later thread may continue it.
    Sharded(Box<ThreadLocal<TotalShard>>),
}

#[derive(Default)]
#[repr(align(128))]
pub(super) struct TotalShard(AtomicU64);

impl Total {
    pub(super) fn new(name: &str) -> Self {
        match SHARDED_COUNTERS.contains(&name) {
            true => Self::Sharded(Box::default()),
            false => Self::Shared(AtomicU64::new(0)),
        }
    }

    pub(super) fn get(&self) -> u64 {
        match self {
            Self::Shared(value) => value.load(Ordering::Relaxed),
            Self::Sharded(shards) => shards.iter().map(|shard| shard.0.load(Ordering::Relaxed)).sum(),
        }
    }
}

impl CounterFn for Total {
    fn increment(&self, amount: u64) {
        match self {
            Self::Shared(value) => _ = value.fetch_add(amount, Ordering::Relaxed),
            Self::Sharded(shards) => add_local(&shards.get_or_default().0, amount),
        }
    }

    fn absolute(&self, value: u64) {
        self.increment(value.saturating_sub(self.get()));
    }
}

/// The observations of a histogram.
pub(super) struct Distribution {
    bounds: &'static [f64],
    shards: ThreadLocal<DistributionShard>,
}

#[repr(align(128))]
struct DistributionShard {
    /// The observations up to each bound that exceed the one before, and last those above all bounds.
    counts: Vec<AtomicU64>,
    /// The bits of an `f64`.
    sum: AtomicU64,
}

impl DistributionShard {
    fn sum(&self) -> f64 {
        f64::from_bits(self.sum.load(Ordering::Relaxed))
    }
}

impl Distribution {
    pub(super) fn new(bounds: &'static [f64]) -> Self {
        Self { bounds, shards: ThreadLocal::new() }
    }

    /// Each bound as Prometheus writes it, with the number of observations up to it. The last is `+Inf`.
    pub(super) fn buckets(&self) -> Vec<(String, u64)> {
        let bounds = self.bounds.iter().map(f64::to_string).chain(["+Inf".to_owned()]);
        let mut total = 0;
        let cumulative = |(bucket, bound): (usize, String)| {
            total +=
                self.shards.iter().map(|shard| shard.counts[bucket].load(Ordering::Relaxed)).sum::<u64>();
            (bound, total)
        };
        bounds.enumerate().map(cumulative).collect()
    }

    pub(super) fn sum(&self) -> f64 {
        self.shards.iter().fold(0.0, |sum, shard| sum + shard.sum())
    }
}

impl HistogramFn for Distribution {
    fn record(&self, value: f64) {
        self.record_many(value, 1);
    }

    fn record_many(&self, value: f64, count: usize) {
        let bucket = self.bounds.partition_point(|bound| *bound < value);
        let shard = self.shards.get_or(|| {
            let counts = (0..=self.bounds.len()).map(|_| AtomicU64::new(0)).collect();
            DistributionShard { counts, sum: AtomicU64::new(0) }
        });
        add_local(&shard.counts[bucket], count as u64);
        shard.sum.store((shard.sum() + value * count as f64).to_bits(), Ordering::Relaxed);
    }
}
