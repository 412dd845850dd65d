//! Counters with a value per thread, for the metrics that every request changes.
//!
//! A shared atomic moves its cache line between cores with each request, which costs 1.5 % of a get.

use metrics::{Counter, CounterFn, Key};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use thread_local::ThreadLocal;

const NAMES: [&str; 5] = [
    "trandb_requests_total",
    "trandb_client_received_bytes_total",
    "trandb_client_sent_bytes_total",
    "trandb_peer_received_bytes_total",
    "trandb_peer_sent_bytes_total",
];

/// Adds to a value that only this thread writes, without an atomic read-modify-write.
pub(super) fn add_local(value: &AtomicU64, amount: u64) {
    value.store(value.load(Ordering::Relaxed).wrapping_add(amount), Ordering::Relaxed);
}

/// The sharded counters, by name and labels.
#[derive(Debug, Default)]
pub(super) struct ShardedCounters(Mutex<BTreeMap<String, Arc<Sharded>>>);

#[derive(Debug)]
struct Sharded {
    /// A shard outlives its thread, and a later thread may continue it.
    shards: ThreadLocal<Shard>,
    exported: Counter,
}

#[derive(Debug, Default)]
#[repr(align(128))]
struct Shard(AtomicU64);

impl CounterFn for Sharded {
    fn increment(&self, amount: u64) {
        add_local(&self.shards.get_or_default().0, amount);
    }

    fn absolute(&self, value: u64) {
        self.increment(value.saturating_sub(self.total()));
    }
}

impl Sharded {
    fn total(&self) -> u64 {
        self.shards.iter().map(|shard| shard.0.load(Ordering::Relaxed)).sum()
    }
}

impl ShardedCounters {
    /// Returns the exporter's counter itself, unless it is one of the sharded ones.
    pub(super) fn register(&self, key: &Key, exported: Counter) -> Counter {
        if !NAMES.contains(&key.name()) {
            return exported;
        }
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let create = || Arc::new(Sharded { shards: ThreadLocal::new(), exported });
        Counter::from_arc(all.entry(key.to_string()).or_insert_with(create).clone())
    }

    /// Passes the totals to the exporter.
    pub(super) fn flush(&self) {
        for counter in self.0.lock().unwrap_or_else(PoisonError::into_inner).values() {
            counter.exported.absolute(counter.total());
        }
    }
}
