//! Partition sizes and request counts for monitoring. The partition actors count them, and nodes exchange them once a second.

use super::limits::UsageGauges;
use crate::context::NodeContext;
use crate::mailboxes::RouterMessage;
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use trandb_cluster::keyspace::Usage;
use trandb_cluster::wire::PartitionLoad;
use trandb_cluster::{EncodedKey, KeyspaceId};

/// The interval between checks for changes to publish.
const PUBLISH_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum sampling interval in requests, and the number of samples kept.
const SAMPLE_EVERY_MAX: u64 = 61;
const SAMPLES_MAX: usize = 128;

/// The samples per second of a partition that is just busy enough to be split. They must be complete before the first attempt.
const SAMPLES_PER_SECOND: u64 = 16;

/// One replica's counters. Reads and writes are counted only on the leader.
#[derive(Debug, Default)]
pub(crate) struct Load {
    keys: AtomicU64,
    bytes: AtomicU64,
    log_measure: AtomicU64,
    resident_bytes: AtomicU64,
    unflushed_bytes: AtomicU64,
    reads: AtomicU64,
    writes: AtomicU64,
    turn_nanos: AtomicU64,
    usage: Mutex<Arc<BTreeMap<KeyspaceId, Usage>>>,
    /// Counts the changes of `usage`.
    usage_changes: AtomicU64,
    /// The requests that are skipped between two samples.
    sample_gap: AtomicU64,
    /// Keys of recent requests, oldest first.
    sample: Mutex<VecDeque<EncodedKey>>,
}

impl Load {
    pub(crate) fn holds(&self, keys: u64, bytes: u64, log_measure: u64) {
        self.keys.store(keys, Ordering::Relaxed);
        self.bytes.store(bytes, Ordering::Relaxed);
        self.log_measure.store(log_measure, Ordering::Relaxed);
    }

    /// The partition's [measure](trandb_cluster::log_bounds::measure) for its log, at most a few seconds old.
    pub(crate) fn log_measure(&self) -> u64 {
        self.log_measure.load(Ordering::Relaxed)
    }

    /// Returns the previous number of unflushed bytes.
    pub(super) fn set_memory(&self, resident: u64, unflushed: u64) -> u64 {
        self.resident_bytes.store(resident, Ordering::Relaxed);
        self.unflushed_bytes.swap(unflushed, Ordering::Relaxed)
    }

    /// The memory that the partition's data takes.
    pub(super) fn resident_bytes(&self) -> u64 {
        self.resident_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn set_usage(&self, usage: BTreeMap<KeyspaceId, Usage>) {
        let mut known = self.usage.lock().expect("no holder of the lock panics");
        if **known != usage {
            *known = Arc::new(usage);
            self.usage_changes.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Keys and bytes of each keyspace in this partition.
    pub(crate) fn usage(&self) -> Arc<BTreeMap<KeyspaceId, Usage>> {
        self.usage.lock().expect("no holder of the lock panics").clone()
    }

    pub(crate) fn add_turn_time(&self, took: Duration) {
        self.turn_nanos.fetch_add(took.as_nanos() as u64, Ordering::Relaxed);
    }

    /// The time that turns have taken since the last call.
    pub(super) fn take_turn_time(&self) -> Duration {
        Duration::from_nanos(self.turn_nanos.swap(0, Ordering::Relaxed))
    }

    /// Counts reads. `key` is one of their keys.
    #[inline]
    pub(crate) fn read(&self, count: usize, key: Option<&EncodedKey>) {
        self.count(&self.reads, count, key);
    }

    /// The same for writes.
    pub(crate) fn wrote(&self, count: usize, key: Option<&EncodedKey>) {
        self.count(&self.writes, count, key);
    }

    fn count(&self, counter: &AtomicU64, count: usize, key: Option<&EncodedKey>) {
        let before = counter.fetch_add(count as u64, Ordering::Relaxed);
        let every = self.sample_gap.load(Ordering::Relaxed) + 1;
        if let Some(key) = key.filter(|_| before % every + count as u64 >= every) {
            let mut sample = self.sample.lock().expect("no holder of the lock panics");
            if sample.len() == SAMPLES_MAX {
                sample.pop_front();
            }
            // A copy, because the key shares the buffer of its request.
            sample.push_back(EncodedKey::copied(key.as_bytes()));
        }
    }

    /// Sets the sampling interval for a split at `rate` requests per second. An odd interval does not skip alternating requests.
    pub(crate) fn set_split_rate(&self, rate: u64) {
        let every = (rate / SAMPLES_PER_SECOND).min(SAMPLE_EVERY_MAX) | 1;
        self.sample_gap.store(every - 1, Ordering::Relaxed);
    }

    /// Keys of recent requests, oldest first.
    pub(crate) fn sample(&self) -> Vec<EncodedKey> {
        self.sample.lock().expect("no holder of the lock panics").iter().cloned().collect()
    }

    pub(crate) fn now(&self) -> PartitionLoad {
        let of = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        PartitionLoad {
            keys: of(&self.keys),
            bytes: of(&self.bytes),
            reads: of(&self.reads),
            writes: of(&self.writes),
        }
    }
}

/// Asks the router to publish the loads whenever they have changed. Runs until the node stops.
pub(crate) async fn publish_loads(context: Arc<NodeContext>) {
    let mut published = Vec::new();
    let (mut gauges, mut exported_changes) = (UsageGauges::default(), None);
    let mut every = tokio::time::interval(PUBLISH_INTERVAL);
    every.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        every.tick().await;
        let local = context.replicas.local.load_full();
        let loads: Vec<PartitionLoad> = local.values().map(|replica| replica.load().now()).collect();
        if loads != published {
            published = loads;
            context.actors.notify_router(RouterMessage::Publish);
        }

        // The gauges visit every keyspace, and reads do not change them.
        let usage_changes: u64 =
            local.values().map(|replica| replica.load().usage_changes.load(Ordering::Relaxed)).sum();
        let changes = Some((usage_changes, context.routes.borrow().changes));
        if std::mem::replace(&mut exported_changes, changes) != changes {
            gauges.export(&context);
        }
    }
}
