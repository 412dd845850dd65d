//! Measures a node's memory up to ten times a second, and limits the puts between two readings.
//!
//! [`Budget`] makes the decisions, and this module enforces them. Leaders call `Memory::admit` before they accept values. Values that can
//! no longer be rejected, because their commit is in progress, are still counted (`Memory::charge`). A full node reports its state in its
//! heartbeats. Leaders then wait for it, or [proceed without it](super::fitness) once it is unfit.
//!
//! Before it is full, a node evicts unused keys and throttles writers. While eviction makes progress, a put that does not fit waits
//! ([`NodeContext::is_freeing_memory`]). So only data that cannot be evicted makes a node reject puts.
//!
//! A full node can recover. Writes to SQL's catalog may use the reserve, so tables can be dropped and truncated. If history cannot move to
//! disk, partitions keep less of it while memory is short ([`NodeContext::history_ms_after`]).
//!
//! # Caveats
//!
//! A full node still receives the writes in flight, and those that other leaders accept before they learn that it is full. An eighth of the
//! limit is reserved for them.

use crate::context::NodeContext;
use crate::mailboxes::{LocalPartition, PartitionMessage, RouterMessage};
use metrics::{counter, gauge};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;
use trandb_cluster::access::UserId;
use trandb_cluster::keyspace::SQL_CATALOG;
use trandb_cluster::{Error, KeyspaceId, PartitionId};
use trandb_memory::{Account, Budget, CacheAdvice, Usage};
use trandb_runtime::memory::{Meter, meter_for};

/// The shortest interval between readings. A busy node puts about 10 MB in that time.
const INTERVAL_MIN: Duration = Duration::from_millis(100);

/// The interval while much memory is free. A reading takes a million instructions: two per second would be a quarter of an idle node's
/// work.
const INTERVAL_MAX: Duration = Duration::from_secs(2);

/// An upper bound on the bytes that a node can allocate in a second.
pub(super) const FILLED_PER_SECOND: u64 = 4 << 30;

/// The fixed overhead of a value beyond its own bytes and its key's: its entries in the state, in the log's buffers and in the data that
/// awaits a checkpoint.
const PUT_OVERHEAD_BYTES: usize = 256;

/// The history that partitions keep while memory is short, beyond what open transactions need.
const SHORT_HISTORY_MS: u64 = 5_000;

/// The age up to which an open transaction keeps its snapshot while memory is short.
const SHORT_SNAPSHOT_MS_MAX: u64 = 60_000;

/// Readings for which memory counts as short after a refused write: ten seconds near the limit.
const SHORT_READINGS: u32 = 100;

/// Puts stop waiting once memory has been needed for this long and none was freed.
const STALL: Duration = Duration::from_secs(3);

/// Evicting less than this between two readings is no progress.
const PROGRESS_BYTES: u64 = 256 << 10;

/// The cache of decoded blocks takes 1/N of a node's memory, up to a maximum size.
const BLOCK_CACHE_PART: u64 = 12;
const BLOCK_CACHE_BYTES_MAX: u64 = 1 << 30;

/// The size of the cache of decoded blocks under this memory limit.
pub(crate) fn block_cache_bytes(limit: Option<u64>) -> u64 {
    limit.map_or(u64::MAX, |bytes| bytes / BLOCK_CACHE_PART).min(BLOCK_CACHE_BYTES_MAX)
}

/// A memory limit that a reload can change.
#[derive(Debug, Default)]
pub(super) struct Limit(AtomicU64);

impl Limit {
    pub(super) fn new(bytes: Option<u64>) -> Self {
        Self(AtomicU64::new(bytes.unwrap_or(0)))
    }

    /// None if memory is unlimited.
    pub(super) fn get(&self) -> Option<u64> {
        Some(self.0.load(Ordering::Relaxed)).filter(|bytes| *bytes > 0)
    }

    pub(super) fn set(&self, bytes: u64) {
        self.0.store(bytes, Ordering::Relaxed);
    }
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Memory {
    limit: Limit,
    full: AtomicBool,
    /// The node is full or nearly full, or it has recently rejected a write with little memory free.
    short: AtomicBool,
    /// Counts down from [`SHORT_READINGS`] after a refused write.
    refused: AtomicU32,
    /// Bytes that may be put until the next reading.
    allowance: AtomicU64,
    allocated: AtomicU64,
    resident: AtomicU64,
    /// The last [`CacheAdvice`]. The pressure is in thousandths.
    lacks_spare: AtomicBool,
    is_evicting: AtomicBool,
    pressure: AtomicU32,
    /// Evicted since the last reading.
    evicted_bytes: AtomicU64,
    /// The largest put that has waited since the last reading.
    wanted_bytes: AtomicU64,
    /// For how long memory has been needed while none was freed.
    stalled_ms: AtomicU64,
}

/// Why a put was not admitted.
#[derive(Debug)]
pub(crate) struct Rejection {
    pub(crate) error: Error,
    /// Whether the put should be retried before the client sees the error.
    pub(crate) is_transient: bool,
}

/// The allowance that `count` values with this total size consume.
fn cost(count: usize, bytes: usize) -> u64 {
    (bytes + count * PUT_OVERHEAD_BYTES) as u64
}

impl Memory {
    /// Nothing is rejected without a limit, or before the first reading.
    pub(crate) fn new(limit: Option<u64>) -> Self {
        Self { limit: Limit::new(limit), allowance: AtomicU64::new(u64::MAX), ..Self::default() }
    }

    pub(crate) fn limit(&self) -> Option<u64> {
        self.limit.get()
    }

    /// Whether there is spare memory for evicted keys.
    pub(crate) fn has_spare(&self) -> bool {
        !self.lacks_spare.load(Ordering::Relaxed)
    }

    /// Whether keys are being evicted.
    pub(crate) fn is_evicting(&self) -> bool {
        self.is_evicting.load(Ordering::Relaxed)
    }

    /// Counts evicted bytes.
    pub(crate) fn evicted(&self, bytes: u64) {
        self.evicted_bytes.fetch_add(bytes, Ordering::Relaxed);
        counter!("trandb_evicted_bytes_total").increment(bytes);
    }

    /// How much writers should slow down for eviction to keep up, from 0 to 1.
    pub(super) fn pressure(&self) -> f64 {
        f64::from(self.pressure.load(Ordering::Relaxed)) / 1000.0
    }

    /// For how long memory has been needed while none was freed.
    pub(crate) fn stalled_for(&self) -> Duration {
        Duration::from_millis(self.stalled_ms.load(Ordering::Relaxed))
    }

    /// Whether this node rejects all puts.
    pub(crate) fn is_full(&self) -> bool {
        self.full.load(Ordering::Relaxed)
    }

    /// Whether history has to give way to current data.
    pub(crate) fn is_short(&self) -> bool {
        self.short.load(Ordering::Relaxed)
    }

    /// Whether the reserve between the bound for values and the limit has free space.
    fn has_reserve(&self) -> bool {
        self.limit().is_none_or(|limit| self.allocated.load(Ordering::Relaxed) < limit)
    }

    /// Admits `count` values with a total size of `bytes`, if they fit in the allowance.
    pub(crate) fn admit(&self, count: usize, bytes: usize) -> bool {
        if self.limit().is_none() {
            return true;
        }
        let take = |left: u64| left.checked_sub(cost(count, bytes));
        !self.is_full() && self.allowance.try_update(Ordering::Relaxed, Ordering::Relaxed, take).is_ok()
    }

    /// Counts values that must be accepted even if they exceed the allowance.
    pub(crate) fn charge(&self, count: usize, bytes: usize) {
        let take = |left: u64| Some(left.saturating_sub(cost(count, bytes)));
        let _ = self.allowance.try_update(Ordering::Relaxed, Ordering::Relaxed, take);
    }

    /// Records a reading, and returns whether the node became full or stopped being full.
    fn read(&self, budget: &mut Budget, usage: Usage) -> bool {
        let reading = budget.read(usage);
        self.allocated.store(usage.allocated.unwrap_or(0), Ordering::Relaxed);
        self.resident.store(usage.resident, Ordering::Relaxed);
        self.allowance.store(reading.allowance, Ordering::Relaxed);

        let count_down = |left: u32| left.checked_sub(1);
        let has_refused = self.refused.try_update(Ordering::Relaxed, Ordering::Relaxed, count_down).is_ok();
        // The allowance is a quarter of the free memory.
        let (free_bytes, limit) = (reading.allowance.saturating_mul(4), budget.limit());
        self.short.store(free_bytes < limit / 32 || has_refused && free_bytes < limit / 4, Ordering::Relaxed);

        self.full.swap(reading.full, Ordering::Relaxed) != reading.full
    }

    /// Describes the memory usage, for the messages of a full node.
    fn summary(&self) -> String {
        let mib = |bytes: u64| bytes >> 20;
        let of = |bytes: &AtomicU64| mib(bytes.load(Ordering::Relaxed));
        let limit = mib(self.limit().unwrap_or(0));
        format!(
            "{} MiB allocated and {} MiB resident of {limit} MiB",
            of(&self.allocated),
            of(&self.resident)
        )
    }
}

impl NodeContext {
    /// The error for puts if this node is out of memory.
    pub(crate) fn no_memory(&self) -> Option<Error> {
        let why =
            || format!("{} is out of memory and rejects puts: {}", self.node, self.budgets.memory.summary());
        self.budgets.memory.is_full().then(|| Error::out_of_memory(why()))
    }

    /// Whether memory is used up here, or at another node that the partition waits for.
    pub(crate) fn lacks_memory(&self, partition: PartitionId) -> bool {
        self.budgets.memory.is_full() || self.rejection_at(partition).is_some_and(|error| error.out_of_memory)
    }

    /// The account of a user for work outside of SQL sessions.
    pub(crate) fn account_of(&self, user: Option<UserId>) -> Account {
        self.budgets
            .accounts
            .of_user(user.map(|user| u64::from(user.0)), |id| self.routes.borrow().describe_user(id))
    }

    /// Whether memory or disk space is short, so that optional work should wait.
    pub(crate) fn is_under_pressure(&self) -> bool {
        self.budgets.memory.is_short() || self.budgets.memory.is_full() || self.disk.load.is_short()
    }

    /// Whether a put that does not fit should wait for eviction.
    pub(crate) fn is_freeing_memory(&self) -> bool {
        self.budgets.memory.limit().is_some()
            && self.disk.can_evict()
            && self.budgets.memory.stalled_for() < STALL
    }

    /// The memory that must be freed for puts to be accepted again. Zero unless they are rejected and eviction cannot help.
    pub(crate) fn missing_memory_bytes(&self) -> u64 {
        let is_exhausted =
            (self.budgets.memory.is_full() || self.budgets.memory.is_short()) && !self.is_freeing_memory();
        self.budgets.memory.limit().filter(|_| is_exhausted).map_or(0, |limit| limit / 8)
    }

    /// How much history a partition keeps next, given that it kept `before_ms` a second ago. It shrinks while it occupies scarce space.
    pub(crate) fn history_ms_after(&self, partition: PartitionId, before_ms: u64) -> u64 {
        // The history that a keyspace has asked for is never shortened.
        if let Some(own_ms) = self.system().history_ms(partition) {
            return own_ms;
        }
        let lacks_memory =
            !self.disk.can_evict() && (self.budgets.memory.is_short() || self.lacks_memory(partition));
        let wanted_ms = if lacks_memory || self.is_disk_short(partition) {
            let now = self.turn_now(partition);
            let age_ms = now.oldest_snapshot.map_or(0, |at| now.clock_ms.saturating_sub(at.millis()));
            (before_ms / 4).max(SHORT_HISTORY_MS + age_ms.min(SHORT_SNAPSHOT_MS_MAX))
        } else {
            before_ms.saturating_mul(2)
        };
        wanted_ms.min(self.config.storage.history_ms)
    }

    /// [`Self::admit`] for one value, while no other node lacks memory or disk space.
    #[inline]
    pub(crate) fn admit_at_once(&self, bytes: usize) -> bool {
        !self.disk.load.is_full() && self.disk.load.admit(bytes) && self.budgets.memory.admit(1, bytes)
    }

    /// Admits `count` values with a total size of `bytes` to a partition. `keyspace` is set if they all belong to one.
    ///
    /// # Errors
    /// `overloaded` if this node or another replica of the partition lacks memory; `unavailable` for lack of disk space.
    pub(crate) fn admit(
        &self,
        partition: PartitionId,
        keyspace: Option<KeyspaceId>,
        count: usize,
        bytes: usize,
    ) -> Result<(), Rejection> {
        let is_catalog =
            || keyspace.is_some() && keyspace == self.routes.borrow().table.keyspace(Some(SQL_CATALOG)).ok();
        let elsewhere = self.rejection_at(partition);
        let needs_disk = || {
            let routes = self.routes.borrow().clone();
            !is_catalog()
                && (self.lifecycle.unfit().is_none() || !self.can_do_without_full(&routes, partition))
        };
        let no_disk_space = self.no_disk_space().filter(|_| needs_disk());
        if let Some(error) =
            no_disk_space.or(elsewhere.clone().filter(|error| !error.out_of_memory && !is_catalog()))
        {
            return Err(Rejection { error, is_transient: false });
        }
        if !self.disk.load.admit(bytes) && needs_disk() {
            let why = format!("{} temporarily rejects puts because its disk is nearly full", self.node);
            return Err(Rejection { error: Error::unavailable(why), is_transient: true });
        }
        let refused = match elsewhere {
            None if self.budgets.memory.admit(count, bytes) => return Ok(()),
            None => self.no_memory().unwrap_or_else(|| {
                let why = "temporarily rejects puts because its memory is nearly used up";
                Error::out_of_memory(format!("{} {why}: {}", self.node, self.budgets.memory.summary()))
            }),
            Some(elsewhere) => elsewhere,
        };
        if is_catalog() && self.budgets.memory.has_reserve() {
            return Ok(());
        }

        let is_transient = self.is_freeing_memory();
        if is_transient {
            self.budgets.memory.wanted_bytes.fetch_max(cost(count, bytes), Ordering::Relaxed);
        } else {
            self.budgets.memory.refused.store(SHORT_READINGS, Ordering::Relaxed);
            counter!("trandb_memory_refused_writes_total").increment(count as u64);
        }

        Err(Rejection { error: refused, is_transient })
    }
}

/// Records the advice, and asks each partition to evict its share of the excess.
fn apply_advice(context: &NodeContext, mut advice: CacheAdvice) {
    let memory = &context.budgets.memory;
    // A waiting put must fit in the allowance, which is a quarter of the free memory.
    let wanted = memory.wanted_bytes.swap(0, Ordering::Relaxed);
    advice.excess = advice.excess.max(4 * wanted.saturating_sub(memory.allowance.load(Ordering::Relaxed)));
    advice.excess = advice.excess.max(context.budgets.headroom.take_missing());
    memory.lacks_spare.store(!advice.has_spare || advice.excess > 0, Ordering::Relaxed);
    memory.is_evicting.store(advice.excess > 0, Ordering::Relaxed);
    memory.pressure.store((advice.pressure * 1000.0) as u32, Ordering::Relaxed);
    if advice.excess == 0 {
        return;
    }
    let local = context.replicas.local.load();
    let total: u64 = local.values().map(|replica| replica.load().resident_bytes()).sum();
    for replica in local.values() {
        let share =
            (advice.excess as f64 * replica.load().resident_bytes() as f64 / total.max(1) as f64) as u64;
        if let Some(actor) = replica.actor().filter(|_| share > 0) {
            // If the actor has died, its successor is asked after the next reading.
            let _ = actor.cast(PartitionMessage::Local(LocalPartition::Evict(share)));
        }
    }
}

fn size_client_pools(context: &NodeContext, budget: &mut Budget, usage: Usage) {
    let (held, local) = (context.budgets.accounts.bytes() as u64, context.replicas.local.load());
    let cached =
        local.values().filter(|_| context.disk.can_evict()).map(|replica| replica.load().resident_bytes());
    let (pool, spill_pool) = budget.client_pools(usage, held + cached.sum::<u64>());
    context.budgets.accounts.set_pool(pool as usize, spill_pool as usize);
    gauge!("trandb_memory_client_bytes").set(held as f64);
}

/// Whether this node lacks memory for puts and frees none, or a partition waits for another node that is full.
fn lacks_progress(context: &NodeContext) -> bool {
    let memory = &context.budgets.memory;
    let freed = memory.evicted_bytes.swap(0, Ordering::Relaxed);
    let routes = context.routes.borrow().clone();
    let is_other_full = !routes.full.is_empty()
        && routes
            .table
            .partitions()
            .any(|id| context.rejection_at(id).is_some_and(|error| error.out_of_memory));
    let is_flushing = memory.limit().is_some_and(|limit| context.disk.load.unflushed_bytes() > limit / 32);
    let lacks_free_space = memory.is_full()
        || memory.wanted_bytes.load(Ordering::Relaxed) > 0
        || memory.refused.load(Ordering::Relaxed) > 0;
    is_other_full || lacks_free_space && memory.is_evicting() && freed < PROGRESS_BYTES && !is_flushing
}

/// The delay until the next reading: less than the time that the node needs to fill its free memory.
fn pause(limit: u64, usage: Usage) -> Duration {
    let free_bytes = limit.saturating_sub(usage.resident.max(usage.allocated.unwrap_or_default()));
    Duration::from_secs_f64(free_bytes as f64 / FILLED_PER_SECOND as f64).clamp(INTERVAL_MIN, INTERVAL_MAX)
}

/// Reads the meter periodically until the node stops. Returns immediately if memory is unlimited.
///
/// A percentage in `memory.limit` refers to the `available` bytes.
pub(crate) async fn watch_memory(
    context: Arc<NodeContext>,
    process_meter: Arc<dyn Meter>,
    available: Option<u64>,
) {
    let Some(limit) = context.budgets.memory.limit() else { return };
    let mut meter = meter_for(Some(limit), process_meter.clone());
    gauge!("trandb_memory_limit_bytes").set(limit as f64);
    gauge!("trandb_memory_full").set(0.0);
    counter!("trandb_memory_refused_writes_total").increment(0);
    let mut budget = Budget::new(limit);
    let (mut rest, mut stalled_for) = (Duration::ZERO, Duration::ZERO);

    loop {
        tokio::time::sleep(rest).await;
        let limit = context.live.get().memory.limit.of(available).unwrap_or(budget.limit());
        if limit != budget.limit() {
            (budget, meter) = (Budget::new(limit), meter_for(Some(limit), process_meter.clone()));
            context.budgets.memory.limit.set(limit);
            context.budgets.headroom.set_limit(limit);
            context.disk.runs.resize_cache(block_cache_bytes(Some(limit)));
            gauge!("trandb_memory_limit_bytes").set(limit as f64);
        }

        let Some(usage) = meter.usage_within(budget.release_bytes()) else { return };
        stalled_for = if lacks_progress(&context) { stalled_for + rest } else { Duration::ZERO };
        context.budgets.memory.stalled_ms.store(stalled_for.as_millis() as u64, Ordering::Relaxed);
        rest = pause(limit, usage);

        let changed = context.budgets.memory.read(&mut budget, usage);
        apply_advice(&context, budget.advise(usage));
        size_client_pools(&context, &mut budget, usage);
        if let Some(allocated) = usage.allocated {
            gauge!("trandb_memory_allocated_bytes").set(allocated as f64);
        }
        gauge!("trandb_memory_resident_bytes").set(usage.resident as f64);
        if !changed {
            continue;
        }
        let full = context.budgets.memory.is_full();
        gauge!("trandb_memory_full").set(f64::from(u8::from(full)));
        let usage = context.budgets.memory.summary();
        if full {
            tracing::warn!(usage, "memory is exhausted: puts are rejected until memory is freed");
            // Only checkpoints collect garbage.
            let local = context.replicas.local.load();
            for actor in local.values().filter_map(|replica| replica.actor()) {
                // An actor that has died checks for garbage itself after its restart.
                let _ = actor.cast(PartitionMessage::Local(LocalPartition::Collect));
            }
        } else {
            tracing::info!(usage, "memory is available again: puts are accepted");
        }
        context.actors.notify_router(RouterMessage::Publish);
    }
}

#[cfg(test)]
#[path = "memory_tests.rs"]
mod tests;
