//! Compaction: merges the runs that [`Policy`] or [`Leveled`] chooses, and commits the result.
//!
//! A merge works in small steps on the background threads, so a long one delays neither short ones nor shutdown.

use super::{Partition, manifest};
use crate::context::{Checkpointed, NodeContext, ReplicaState};
use crate::mailboxes::{LocalPartition, PartitionMessage};
use ractor::ActorRef;
use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::MemoryReservation;
use trandb_cluster::partition::Retention;
use trandb_cluster::reshape::Stage;
use trandb_cluster::run::{Candidate, Compaction, Leveled, Merge, Policy, RunError, reclaimable_at};
use trandb_cluster::{PartitionId, Timestamp};
use trandb_replica::Garbage;
use trandb_runtime::runs::StoredRun;

/// Size-tiered merges of one partition at once: a long one, and one of the runs that arrive meanwhile.
const RUNNING_MAX: usize = 2;

/// Bytes that one step reads.
const STEP_BYTES: usize = 1 << 20;

/// After a merge has failed, the next one waits this long.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

/// During a split or merge, a partition with fewer runs is not compacted: each target would repeat the work.
const RESHAPING_RUNS_MAX: usize = 32;

/// A shared run is rewritten this long after its split or merge, or after the history retention if that is shorter.
const SHARED_MS_MAX: u64 = 300_000;

/// The merges of a partition.
#[derive(Debug, Default)]
pub(super) struct Merges {
    running: usize,
    /// The ids of their inputs.
    inputs: BTreeSet<u64>,
    not_before: Option<Instant>,
    /// The GC floor at which a merge could free space.
    pub(super) reclaimable_at: Option<Timestamp>,
    /// See [`NodeContext::stacked_runs`].
    pub(super) runs: usize,
    /// None with size-tiered compaction.
    leveled: Option<Leveled>,
    pub(super) garbage: Garbage,
}

impl Partition {
    /// Starts the merges that are due.
    pub(super) fn start_merges(&mut self) {
        let Some(last) = self.replica.checkpointed_runs() else { return };
        if self.merges.leveled.is_none() && self.context.is_leveled() {
            self.merges.leveled = Some(Leveled::new(self.context.config.storage.run_bytes));
        }
        self.merges.runs = self.context.stacked_runs(&last);
        let (runs, floor) = (&last.manifest.runs, last.header.gc_floor);
        self.merges.garbage.review(runs, last.at.id.index, floor, self.context.is_disk_short(self.id));
        let by_rule = match &self.merges.leveled {
            Some(leveled) => leveled.reclaimable_at().filter(|at| *at > last.header.gc_floor),
            None => reclaimable_at(&last.manifest.runs, last.header.gc_floor),
        };
        self.merges.reclaimable_at = by_rule.into_iter().chain(self.merges.garbage.next_floor(floor)).min();
        self.core(|core| {
            let floor = core.state().gc_floor();
            let newest = last.manifest.runs.iter().map(|run| run.summary.newest);
            core.set_floor_wanted(newest.chain(self.merges.reclaimable_at).filter(|at| *at > floor).min());
        });
        let is_paused = self.merges.not_before.is_some_and(|until| Instant::now() < until);
        let lifecycle = last.header.lifecycle;
        let is_reshaping = (lifecycle.is_pinned() || lifecycle.stage == Stage::Filling)
            && self.merges.runs < RESHAPING_RUNS_MAX
            && !self.context.disk.load.is_short();
        if is_paused
            || is_reshaping
            || self.context.log_write_error().is_some()
            || self.context.lifecycle.is_stopping()
        {
            return;
        }

        let now_ms = self.context.turn_now(self.id).clock_ms;
        let cold_after_ms = self
            .context
            .config
            .storage
            .cold_after_ms()
            .ok()
            .filter(|_| self.context.disk.runs.has_cold_tier());
        let mut policy = Policy {
            floor: last.header.gc_floor,
            cold_before_ms: cold_after_ms.map(|after_ms| now_ms.saturating_sub(after_ms)),
            free_disk_bytes: self.context.disk.load.merge_space_bytes(),
        };
        while let Some(plan) = self.plan_merge(&policy, &last, now_ms) {
            let strategy = if self.merges.leveled.is_some() { "leveled" } else { "size-tiered" };
            metrics::counter!("trandb_compactions_total", "strategy" => strategy).increment(1);
            let ids: Vec<u64> = last.runs[plan.span.clone()].iter().map(StoredRun::id).collect();
            self.merges.running += 1;
            self.merges.inputs.extend(&ids);
            let (context, replica, me) = (self.context.clone(), self.replica.clone(), self.me.clone());
            let inputs = || plan.inputs(&last.manifest.runs);
            let live_bytes = last.manifest.runs.last().map_or(0, |run| run.live_bytes);
            let _space = context
                .disk
                .load
                .reserve_merge(inputs().map(|run| run.stored_bytes).sum::<u64>().min(live_bytes));
            policy.free_disk_bytes = context.disk.load.merge_space_bytes();
            let task = MergeTask { context, id: self.id, replica, me, ids, _space };
            tokio::spawn(task.run(last.clone(), plan));
        }
    }

    fn plan_merge(&mut self, policy: &Policy, last: &Checkpointed, now_ms: u64) -> Option<Compaction> {
        // A leveled merge is short, and its span includes runs that it does not read.
        if self.merges.running >= if self.merges.leveled.is_some() { 1 } else { RUNNING_MAX } {
            return None;
        }
        let candidates = self.candidates(last, now_ms);
        let Merges { leveled, garbage, running, .. } = &mut self.merges;
        let is_due = *running == 0 && garbage.is_due(&last.manifest.runs, policy.floor);
        match leveled {
            Some(leveled) => {
                if is_due {
                    leveled.request_sweep(policy.floor, &candidates);
                    garbage.began_merge(policy.floor);
                }
                let plan = leveled.plan(policy, &candidates);
                garbage.is_merging &= plan.is_some();
                plan
            }
            None => {
                garbage.is_merging &= *running > 0;
                let requested = is_due.then(|| policy.requested(&candidates)).flatten();
                requested.inspect(|_| garbage.began_merge(policy.floor)).or_else(|| policy.plan(&candidates))
            }
        }
    }

    fn candidates<'a>(&self, last: &'a Checkpointed, now_ms: u64) -> Vec<Candidate<'a>> {
        let candidates = last.manifest.runs.iter().zip(&last.runs).map(|(&info, run)| {
            let is_purged = |keyspace| last.header.has_purged(keyspace) && !last.header.lifecycle.is_pinned();
            let dropped = run.run().keyspace_bytes().filter(|(keyspace, _)| is_purged(*keyspace));
            // The part of a shared file that the partition does not use counts like dropped data, once it is due.
            let shared_ms = run.run().slice().map_or(0, |slice| slice.upto().millis());
            let is_due = now_ms >= shared_ms + self.history_ms.min(SHARED_MS_MAX);
            let unused = info
                .shared
                .filter(|_| is_due)
                .map_or(0, |file| file.bytes.saturating_sub(info.summary.bytes));
            let mut info = info;
            info.summary.bytes += unused;
            Candidate {
                info,
                keys: run.run().keys(),
                dropped_bytes: dropped.map(|(_, bytes)| bytes).sum::<u64>() + unused,
                touched_ms: run.read_at_ms(now_ms).max(info.summary.newest.millis()).max(shared_ms),
                is_excluded: run.is_damaged() || self.merges.inputs.contains(&info.id),
            }
        });
        candidates.collect()
    }

    pub(super) fn merged(&mut self, inputs: &[u64], has_succeeded: bool) {
        self.merges.running -= 1;
        self.merges.inputs.retain(|id| !inputs.contains(id));
        if !has_succeeded {
            self.merges.garbage.merge_failed();
            self.merges.not_before = Some(Instant::now() + RETRY_PAUSE);
        }
        self.context.disk.delete_retired_runs();
        self.start_merges();
    }
}

struct MergeTask {
    context: Arc<NodeContext>,
    id: PartitionId,
    replica: Arc<ReplicaState>,
    me: ActorRef<PartitionMessage>,
    /// The IDs of the runs in its span.
    ids: Vec<u64>,
    _space: MemoryReservation,
}

impl MergeTask {
    async fn run(self, last: Arc<Checkpointed>, plan: Compaction) {
        let (started, tier) = (Instant::now(), plan.tier);
        let result = self.merge(last, plan).await;
        match &result {
            Ok(()) => {
                metrics::histogram!("trandb_compaction_seconds").record(started.elapsed().as_secs_f64())
            }
            Err(_) if self.context.lifecycle.is_stopping() => {}
            Err(error) => {
                tracing::warn!(partition = %self.id, ?tier, %error, "compaction failed; its inputs are kept");
                metrics::counter!("trandb_compaction_failures_total").increment(1);
                if let Some(unreadable) = error.get_ref().and_then(|cause| cause.downcast_ref::<RunError>()) {
                    let _ =
                        self.me.cast(PartitionMessage::Local(LocalPartition::ReadFailed(unreadable.clone())));
                }
            }
        }
        // An actor that died meanwhile has a successor that plans its own merges.
        let _ = self.me.cast(PartitionMessage::Local(LocalPartition::Merged(self.ids, result.is_ok())));
    }

    /// Where its span is in the last checkpoint; none if a snapshot or another merge has replaced any of it.
    fn locate(&self) -> Option<(Arc<Checkpointed>, Range<usize>)> {
        let last = self.replica.checkpointed_runs()?;
        let is_span = |runs: &[StoredRun]| runs.iter().map(StoredRun::id).eq(self.ids.iter().copied());
        let start = last.runs.windows(self.ids.len()).position(is_span)?;
        Some((last, start..start + self.ids.len()))
    }

    async fn merge(&self, planned: Arc<Checkpointed>, mut plan: Compaction) -> io::Result<()> {
        let (store, floor) = (&self.context.disk.runs, planned.header.gc_floor);
        let inputs: Vec<_> = plan.inputs(&planned.runs).map(|run| run.run().clone()).collect();
        let retention = Retention::new(&planned.header, plan.includes_oldest);
        drop(planned);
        let _memory =
            self.context.budgets.headroom.admit_merge(inputs.iter().map(|run| run.block_bytes()).sum()).await;
        let mut work =
            (Merge::new(&inputs, Box::new(retention)).with_cuts(plan.cuts.clone()), store.create(plan.tier));
        drop(inputs);

        let (mut infos, mut outputs, mut is_complete) = (Vec::new(), Vec::new(), false);
        while !is_complete {
            let step = move || {
                let (merge, output) = &mut work;
                let is_complete = merge.step(&mut output.builder, STEP_BYTES).map_err(io::Error::other)?;
                output.write()?;
                Ok((work, is_complete))
            };
            (work, is_complete) = store.background.run(step).await?;
            if self.locate().is_none() {
                return Ok(());
            }
            if is_complete || work.0.is_at_cut() {
                let output = std::mem::replace(&mut work.1, store.create(plan.tier));
                let (info, run) = store.background.run(move || output.finish()).await?.unzip();
                infos.extend(info);
                outputs.extend(run);
            }
        }
        drop(work);

        let _writing = self.replica.writing().await;
        let Some((last, span)) = self.locate() else { return Ok(()) };
        plan.span = span;
        let (mut manifest, mut runs) = (last.manifest.clone(), last.runs.clone());
        manifest.replace(&plan, infos, floor);
        plan.splice(&mut runs, outputs);
        let new = Checkpointed { header: last.header.clone(), at: last.at.clone(), manifest, runs };
        manifest::commit(&self.context.disk, self.id, &self.replica, new).await
    }
}
