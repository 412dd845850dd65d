//! Back-pressure on writers, the free space on the disk, and the gauges of the storage tiers.
//!
//! | condition | reaction |
//! |---|---|
//! | unflushed versions take over an eighth of `memory.limit`, eviction is behind, or a partition has too many runs | leaders pace their batches |
//! | puts since the last measurement take an eighth of the space above the reserve | further puts wait for the next measurement |
//! | the disk has less than 1.5 times its reserve left | history is shortened, garbage is merged early, and snapshots that keep it fail; after a minute, so does such a hold |
//! | the disk has only its reserve left | the node is [unfit](super::fitness); deletes, drops and compaction use the reserve |

use super::{Checkpointed, NodeContext, ReplicaState};
use metrics::gauge;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;
use trandb_backend::MemoryReservation;
use trandb_cluster::run::{Leveled, Tier, compaction_debt, level_count};
use trandb_cluster::{Error, PartitionId};
use trandb_runtime::config::CompactionStrategy;
use trandb_runtime::disk::{Space, space};

const TICK: Duration = Duration::from_secs(1);

/// The interval between measurements while puts wait for them.
const TICK_MIN: Duration = Duration::from_millis(100);

/// The part of the reserve for logging deletes is a twentieth of the file system, and at most this.
const LOG_RESERVE_BYTES_MAX: u64 = 1 << 30;

/// Bounds of the unflushed bytes at which a partition is checkpointed at once.
const FLUSH_BYTES: (u64, u64) = (1 << 20, 32 << 20);

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct StorageLoad {
    /// Checkpoints are kept in memory, so moving history into them frees nothing.
    pub(crate) is_volatile: bool,
    /// The total over all partitions.
    unflushed_bytes: AtomicU64,
    free_bytes: AtomicU64,
    /// See [`Self::missing_bytes`].
    missing_bytes: AtomicU64,
    /// Bytes that may be put until the next measurement.
    allowance: AtomicI64,
    /// Requests an early measurement.
    exhausted: Notify,
    is_short: AtomicBool,
    is_full: AtomicBool,
    /// The space that running merges may take.
    merging_bytes: Arc<AtomicU64>,
}

/// The free space that puts must leave.
///
/// The log grows by whole segments, and shrinks only after checkpoints have written the unflushed data. Deleted data is freed only by a
/// merge, which first writes a copy of its inputs' live data: with size-tiered compaction, of a whole partition.
fn reserve(total: u64, segment_bytes: u64, unflushed_bytes: u64, largest_live_bytes: u64) -> u64 {
    let log = (total / 20).min(LOG_RESERVE_BYTES_MAX) + segment_bytes.min(total / 4);
    log + unflushed_bytes + largest_live_bytes.min(total / 4)
}

/// The bytes that may be put between two measurements.
///
/// A value is written to the log and to a run, and a node follows about twice as many puts as it admits. The minimum keeps large
/// transactions moving just above the reserve.
fn allowance(free: u64, reserve: u64) -> u64 {
    (free.saturating_sub(reserve) / 8).max(reserve / 64)
}

impl StorageLoad {
    pub(crate) fn new(is_volatile: bool) -> Self {
        let (unflushed_bytes, is_short, is_full, merging_bytes) = Default::default();
        Self {
            is_volatile,
            unflushed_bytes,
            free_bytes: AtomicU64::new(u64::MAX),
            missing_bytes: AtomicU64::new(0),
            allowance: AtomicI64::new(i64::MAX),
            exhausted: Notify::new(),
            is_short,
            is_full,
            merging_bytes,
        }
    }

    /// Records the bytes that a replica has in memory, and those of them that are unflushed.
    pub(crate) fn report(&self, replica: &ReplicaState, resident: u64, unflushed: u64) {
        let before = replica.load().set_memory(resident, unflushed);
        if before != unflushed {
            self.unflushed_bytes.fetch_add(unflushed.wrapping_sub(before), Ordering::Relaxed);
        }
    }

    /// The total over all partitions.
    pub(super) fn unflushed_bytes(&self) -> u64 {
        self.unflushed_bytes.load(Ordering::Relaxed)
    }

    /// The free space in the data directory.
    pub(crate) fn free_bytes(&self) -> u64 {
        self.free_bytes.load(Ordering::Relaxed)
    }

    /// The space that must be freed to end a shortage, with a margin. Zero without a shortage.
    pub(crate) fn missing_bytes(&self) -> u64 {
        self.missing_bytes.load(Ordering::Relaxed)
    }

    /// Whether only the reserve is left on the disk.
    pub(crate) fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }

    /// The size up to which another merge fits beside the running ones.
    pub(crate) fn merge_space_bytes(&self) -> u64 {
        let usable = if self.is_short() { self.free_bytes() / 8 * 7 } else { self.free_bytes() / 4 * 3 };
        usable.saturating_sub(self.merging_bytes.load(Ordering::Relaxed))
    }

    /// Sets space aside for a merge.
    pub(crate) fn reserve_merge(&self, bytes: u64) -> MemoryReservation {
        MemoryReservation::add_to(&self.merging_bytes, bytes).0
    }

    /// Whether history has to give way to current data on the disk.
    pub(crate) fn is_short(&self) -> bool {
        self.is_short.load(Ordering::Relaxed)
    }

    /// Charges a put to the allowance, and returns whether any was left. A put may overdraw it, so a large one does not starve.
    pub(super) fn admit(&self, bytes: usize) -> bool {
        let is_admitted = self.allowance.fetch_sub(bytes as i64, Ordering::Relaxed) > 0;
        if !is_admitted {
            self.exhausted.notify_one();
        }
        is_admitted
    }

    fn measure(&self, free: u64, reserve: u64) {
        let (is_short, is_full) = (free < reserve + reserve / 2, free < reserve);
        self.free_bytes.store(free, Ordering::Relaxed);
        let missing = if is_short { (reserve + reserve / 2 - free).max(reserve / 4) } else { 0 };
        self.missing_bytes.store(missing, Ordering::Relaxed);
        self.is_full.store(is_full, Ordering::Relaxed);
        self.allowance.store(allowance(free, reserve) as i64, Ordering::Relaxed);
        if !self.is_short.swap(is_short, Ordering::Relaxed) && is_short {
            tracing::warn!(
                free_bytes = free,
                "the disk is nearly full: history is shortened until there is space"
            );
        }
        gauge!("trandb_disk_available_bytes").set(free.saturating_sub(reserve) as f64);
        gauge!("trandb_disk_short").set(f64::from(u8::from(is_short) + u8::from(is_full)));
    }
}

impl NodeContext {
    /// The error for puts if this node is out of disk space.
    pub(crate) fn no_disk_space(&self) -> Option<Error> {
        self.disk.load.is_full().then(|| {
            let free_mib = self.disk.load.free_bytes() >> 20;
            Error::unavailable(format!(
                "{} rejects puts because its disk is full: {free_mib} MiB are free",
                self.node
            ))
        })
    }

    /// The unflushed bytes at which a partition is checkpointed at once.
    pub(crate) fn flush_bytes(&self) -> u64 {
        let share = |limit| limit / 16 / self.replicas.local.load().len().max(1) as u64;
        self.budgets.memory.limit().map_or(u64::MAX, share).clamp(FLUSH_BYTES.0, FLUSH_BYTES.1)
    }

    /// Whether compaction is leveled.
    pub(crate) fn is_leveled(&self) -> bool {
        self.config.storage.compaction == CompactionStrategy::Leveled
    }

    /// The runs of a checkpoint that compaction has to keep few. A level counts as one.
    pub(crate) fn stacked_runs(&self, checkpointed: &Checkpointed) -> usize {
        match self.is_leveled() {
            true => level_count(&checkpointed.runs.iter().map(|run| run.run().keys()).collect::<Vec<_>>()),
            false => checkpointed.runs.len(),
        }
    }

    /// The most that one merge of a checkpoint's runs reads.
    fn merge_bytes_max(&self, checkpointed: &Checkpointed) -> u64 {
        let largest = checkpointed.manifest.runs.iter().map(|run| run.stored_bytes).max().unwrap_or(0);
        if self.is_leveled() {
            Leveled::merge_bytes_max(self.config.storage.run_bytes, largest)
        } else {
            u64::MAX
        }
    }

    /// How much the writers of a partition with this number of runs should slow down, from 0 to 1.
    pub(crate) fn write_pressure(&self, runs: usize) -> f64 {
        let unflushed = self.disk.load.unflushed_bytes() as f64;
        let flushing = self.budgets.memory.limit().map_or(0.0, |limit| unflushed / (limit / 8) as f64 - 1.0);
        flushing.max(self.budgets.memory.pressure()).max(compaction_debt(runs)).min(1.0)
    }
}

/// Sums over the runs of one checkpoint. They are kept, so that a measurement does not visit the runs of idle partitions.
struct RunSums {
    checkpoint: Weak<Checkpointed>,
    warm_bytes: u64,
    cold_bytes: u64,
    root_bytes: usize,
    stacked_runs: usize,
    merge_bytes_max: u64,
}

impl RunSums {
    fn new(context: &NodeContext, checkpointed: &Arc<Checkpointed>) -> Self {
        Self {
            checkpoint: Arc::downgrade(checkpointed),
            warm_bytes: checkpointed.stored_bytes(Tier::Warm),
            cold_bytes: checkpointed.stored_bytes(Tier::Cold),
            root_bytes: checkpointed.runs.iter().map(|run| run.run().root_bytes()).sum(),
            stacked_runs: context.stacked_runs(checkpointed),
            merge_bytes_max: context.merge_bytes_max(checkpointed),
        }
    }
}

/// Measures the disk and the tiers, and deletes obsolete runs. Runs until the node stops.
pub(crate) async fn watch_storage(context: Arc<NodeContext>, directory: Option<PathBuf>) {
    let (mut shown, mut known) = (None, BTreeMap::<PartitionId, RunSums>::new());
    loop {
        let unflushed = context.disk.load.unflushed_bytes();
        let (mut tiers, mut runs, mut runs_max, mut largest, mut roots) = ([0; 3], 0, 0, 0, 0);
        let local = context.replicas.local.load_full();
        if known.len() > local.len() {
            known.retain(|id, _| local.contains_key(id));
        }
        for (&id, replica) in local.iter() {
            tiers[0] += replica.load().resident_bytes();
            let Some(checkpointed) = replica.checkpointed_runs() else { continue };
            let sums = known.entry(id).or_insert_with(|| RunSums::new(&context, &checkpointed));
            if sums.checkpoint.as_ptr() != Arc::as_ptr(&checkpointed) {
                *sums = RunSums::new(&context, &checkpointed);
            }
            tiers[1] += sums.warm_bytes;
            tiers[2] += sums.cold_bytes;
            roots += sums.root_bytes;
            runs += checkpointed.runs.len();
            runs_max = sums.stacked_runs.max(runs_max);
            let merged = sums.merge_bytes_max.min(sums.warm_bytes + unflushed);
            largest = replica.load().now().bytes.min(merged).max(largest);
        }
        drop(local);
        let pressure = context.write_pressure(runs_max);
        if shown.replace((tiers, runs, pressure)) != Some((tiers, runs, pressure)) {
            for (tier, bytes) in ["hot", "warm", "cold"].into_iter().zip(tiers) {
                gauge!("trandb_tier_bytes", "tier" => tier).set(bytes as f64);
            }
            gauge!("trandb_runs").set(runs as f64);
            gauge!("trandb_run_root_bytes").set(roots as f64);
            gauge!("trandb_write_pressure").set(pressure);
        }
        // Some file systems report no size.
        match directory.as_deref().and_then(space).filter(|space| space.total > 0) {
            Some(Space { free, total }) => {
                let segment_bytes = context.config.storage.wal_segment_bytes;
                context.disk.load.measure(free, reserve(total, segment_bytes, unflushed, largest));
            }
            None => context.disk.load.allowance.store(i64::MAX, Ordering::Relaxed),
        }
        context.disk.delete_retired_runs();

        let measured = Instant::now();
        if tokio::time::timeout(TICK, context.disk.load.exhausted.notified()).await.is_ok() {
            tokio::time::sleep_until(measured + TICK_MIN).await;
        }
    }
}
