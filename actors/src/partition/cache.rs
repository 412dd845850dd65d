//! Carries out a partition's loads from its runs, and its evictions. [`trandb_cluster::partition`] decides what is loaded and evicted.

use super::Partition;
use crate::mailboxes::{LocalPartition, PartitionMessage};
use metrics::counter;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::keyspace::SQL_CATALOG;
use trandb_cluster::partition::Load;
use trandb_cluster::partition::Loaded;
use trandb_cluster::run::{Access, Run, RunError};
use trandb_cluster::{Error, KeyspaceId, Timestamp};
use trandb_replica::Input;

/// A scan that passes fewer tombstones does not count towards a merge.
const TOMBSTONES_REPORTED_MIN: usize = 256;

/// History stays in memory for this long, so that short transactions never read the disk.
const HOT_HISTORY_MS: u64 = 1_000;

/// It stays for an open transaction up to this age, unless memory is short.
const HOT_SNAPSHOT_MS_MAX: u64 = 15_000;

/// The lists of recent versions for feeds and standbys cannot be evicted, so they are limited to 1/N of the memory limit.
const RECENT_SHARE: u64 = 16;

/// The SQL catalog is pinned while it takes at most 1/N of the memory limit.
const CATALOG_SHARE: u64 = 32;

/// Loads of one key each that a reader thread takes together. Waking a thread costs more than a cached read.
const LOADS_PER_JOB: usize = 8;

/// Leaves that one step of eviction sweeps: about half a millisecond.
const EVICTED_LEAVES_MAX: usize = 4;

/// Passes over all keys after which an eviction gives up. The first may be partial, and the second only clears the reference bits.
const PASSES_MAX: u32 = 3;

/// The shortest pause after an eviction gave up.
const GIVEN_UP_PAUSE: Duration = Duration::from_millis(200);

/// The state of eviction, and the counts for the metrics.
#[derive(Debug, Default)]
pub(super) struct Cache {
    evicting: Option<Eviction>,
    not_before: Option<Instant>,
    /// The partition's reads when they were last added to the metrics.
    reads: u64,
}

#[derive(Debug)]
struct Eviction {
    bytes: u64,
    passes: u32,
    since: Instant,
}

impl Partition {
    /// Starts loads from the runs of the last checkpoint, and from the blocks that were ingested since. The log waits for those in
    /// `required`. Any other load may be paced, and a large one fails if it does not fit in memory.
    pub(super) fn start_loads(&self, loads: Vec<(u64, Arc<Load>)>, required: &[u64]) {
        if loads.is_empty() {
            return;
        }
        // In this order, a checkpoint in between hides no block.
        let ingested = self.state(|state| state.ingested_run());
        let stored = self.replica.checkpointed_runs().map(|last| last.readable()).unwrap_or_default();
        let runs: Arc<[_]> = stored.into_iter().chain(ingested).collect();
        let is_small = |(_, load): &(u64, Arc<Load>)| matches!(&**load, Load::Keys(keys) if keys.len() == 1);
        let (small, large): (Vec<_>, Vec<_>) = loads.into_iter().partition(is_small);
        let (paced, large): (Vec<_>, Vec<_>) =
            large.into_iter().partition(|(number, load)| !required.contains(number) && self.is_paced(load));
        for (number, load) in paced {
            self.start_paced_load(number, load, runs.clone());
        }
        for job in small.chunks(LOADS_PER_JOB).chain(large.chunks(1)).map(<[_]>::to_vec) {
            let (runs, turns, input_queue) =
                (runs.clone(), self.context.replicas.turns.clone(), self.input_queue.clone());
            let (id, node, required) = (self.id, self.context.node, required.to_vec());
            let (headroom, now) = (self.context.budgets.headroom.clone(), self.context.time.now());
            self.context.disk.runs.readers.submit(move || {
                let read = |(number, load): &(u64, Arc<Load>)| -> Result<_, Error> {
                    if matches!(**load, Load::ExpiryIndex { .. }) {
                        counter!("trandb_expiry_index_reads_total").increment(1);
                    }
                    let bytes = if required.contains(number) { 0 } else { load.working_bytes(&runs) };
                    let _reservation = headroom.reserve_load(bytes, now)?;
                    load.read(&runs).map_err(|error| {
                        let failure =
                            Error::unavailable(format!("{id} on {node} has a storage error: {error}"));
                        // A successor of the actor finds it again.
                        let _ = input_queue
                            .actor()
                            .cast(PartitionMessage::Local(LocalPartition::ReadFailed(error)));
                        failure
                    })
                };
                let results: Vec<_> = job.iter().map(|load| (load.0, read(load))).collect();
                for (number, result) in results {
                    if let Ok(Loaded::Range(page)) = &result
                        && page.tombstones >= TOMBSTONES_REPORTED_MIN
                    {
                        let _ = input_queue
                            .actor()
                            .cast(PartitionMessage::Local(LocalPartition::PassedTombstones(page.tombstones)));
                    }
                    turns.enqueue(&input_queue, Input::Loaded(number, result));
                }
            });
        }
    }

    /// Whether a load only warms up a follower, such as a new replica, while clients are active.
    fn is_paced(&self, load: &Load) -> bool {
        matches!(load, Load::Range { scan, is_cached: true } if scan.access == Access::Background)
            && self.seen.leader != Some(self.context.node)
            && self.context.stats.observed.load().is_serving()
    }

    /// Loads a page with low priority, and pauses before the next can start.
    fn start_paced_load(&self, number: u64, load: Arc<Load>, runs: Arc<[Arc<Run>]>) {
        let (context, input_queue) = (self.context.clone(), self.input_queue.clone());
        tokio::spawn(async move {
            let began = Instant::now();
            let result = match context.disk.runs.background.run(move || Ok(load.read(&runs))).await {
                Ok(Ok(loaded)) => Ok(loaded),
                Ok(Err(error)) => {
                    let failure = Error::unavailable(error.to_string());
                    // A successor of the actor finds it again.
                    let _ =
                        input_queue.actor().cast(PartitionMessage::Local(LocalPartition::ReadFailed(error)));
                    Err(failure)
                }
                Err(error) => Err(Error::unavailable(error.to_string())),
            };
            context.jobs.bulk_reads.pause_after_page(began).await;
            context.replicas.turns.enqueue(&input_queue, Input::Loaded(number, result));
        });
    }

    /// A request, a merge or a snapshot could not read a run.
    pub(super) fn read_failed(&mut self, error: &RunError) {
        counter!("trandb_run_read_errors_total").increment(1);
        let is_current = self.replica.checkpointed_runs().is_some_and(|last| last.run(error.run).is_some());
        if error.is_damage && is_current {
            self.found_damaged_run(error);
        }
    }

    /// Sets how much history the state keeps in memory, and which keyspaces are pinned.
    pub(super) fn configure_cache(&mut self) {
        let now = self.context.turn_now(self.id);
        let recent = Timestamp::from_millis(now.clock_ms.saturating_sub(HOT_HISTORY_MS));
        let snapshot = now.oldest_snapshot.filter(|at| at.millis() + HOT_SNAPSHOT_MS_MAX >= now.clock_ms);
        let floor = if self.context.budgets.memory.is_evicting() {
            Timestamp::MAX
        } else {
            snapshot.map_or(recent, |at| at.min(recent))
        };
        let partitions = self.context.replicas.local.load().len().max(1) as u64;
        let share = |part: u64| {
            self.context.budgets.memory.limit().map_or(u64::MAX, |limit| limit / part / partitions)
        };
        let (pinned, recent_bytes) = (self.pinned_keyspaces(share(CATALOG_SHARE)), share(RECENT_SHARE));
        self.state(|state| {
            state.set_memory_floor(floor);
            state.set_pinned(pinned);
            state.limit_recent_history(recent_bytes);
        });

        let reads = self.replica.load().now().reads;
        if reads > self.cache.reads {
            counter!("trandb_tier_reads_total", "tier" => "hot").increment(reads - self.cache.reads);
            self.cache.reads = reads;
        }
    }

    fn pinned_keyspaces(&self, catalog_bytes_max: u64) -> BTreeSet<KeyspaceId> {
        let settings = self.context.live.get();
        let (table, config) = (self.context.routing_table(), &settings.memory);
        let usage = self.replica.load().usage();
        let is_small = |id: &KeyspaceId| usage.get(id).is_none_or(|usage| usage.bytes <= catalog_bytes_max);
        let mut pinned: BTreeSet<KeyspaceId> =
            table.keyspace(Some(SQL_CATALOG)).into_iter().filter(is_small).collect();
        if !config.pinned_keyspaces.is_empty() {
            pinned.extend(table.keyspaces().filter(|(name, _)| config.pins(name)).map(|(_, id)| id));
        }
        pinned
    }

    /// Reports this partition's memory use to the node, and starts a checkpoint if too much of it is unflushed.
    pub(super) fn report_memory(&mut self) {
        let (resident, unflushed) = self.state(|state| (state.bytes(), state.unflushed_bytes()));
        self.context.disk.load.report(&self.replica, resident, unflushed);
        if unflushed >= self.flush_bytes {
            self.start_checkpoint_if_due();
        }
    }

    /// A checkpoint has added a run, so more can leave memory.
    pub(super) fn flushed(&mut self) {
        self.cache.not_before = None;
        self.configure_cache();
        self.start_collecting();
        self.start_merges();
        self.report_memory();
    }

    /// Starts to evict `bytes`, replacing any earlier target.
    pub(super) fn evict(&mut self, bytes: u64) {
        if self.cache.not_before.is_some_and(|until| Instant::now() < until) {
            return;
        }
        if let Some(eviction) = &mut self.cache.evicting {
            eviction.bytes = bytes;
            return;
        }
        self.cache.evicting = Some(Eviction { bytes, passes: 0, since: Instant::now() });
        self.configure_cache();
        self.start_collecting();
        self.start_checkpoint_if_due();
        self.evict_more();
    }

    pub(super) fn evict_more(&mut self) {
        let Some(mut eviction) = self.cache.evicting.take() else { return };
        let (freed, has_ended_pass) = self.state(|state| state.evict_step(EVICTED_LEAVES_MAX));
        self.context.budgets.memory.evicted(freed);
        eviction.bytes = eviction.bytes.saturating_sub(freed);
        eviction.passes += u32::from(has_ended_pass);
        if eviction.bytes == 0 || !self.context.budgets.memory.is_evicting() {
            self.report_memory();
        } else if eviction.passes >= PASSES_MAX {
            // The rest cannot be evicted now, and looking for it must not take all of a core.
            self.cache.not_before = Some(Instant::now() + GIVEN_UP_PAUSE.max(eviction.since.elapsed()));
            self.report_memory();
        } else {
            self.cache.evicting = Some(eviction);
            let _ = self.me.cast(PartitionMessage::Local(LocalPartition::EvictMore));
        }
    }
}
