//! Checkpoints. The versions installed since the last one are written as a run while the partition keeps serving.
//! The storage engine then commits the list of runs together with their log index.

use super::Partition;
use super::ReplicaState;
use super::manifest;
use crate::context::{Checkpointed, LocalReplicas, NodeContext};
use crate::mailboxes::{CheckpointStep, LocalPartition, PartitionMessage, StartedCheckpoint};
use ractor::ActorRef;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::LARGE_BYTES;
use trandb_cluster::PartitionId;
use trandb_cluster::log_bounds::LogBounds;
use trandb_cluster::partition::PartitionState;
use trandb_cluster::raft::MembershipAt;
use trandb_cluster::run::Tier;

/// The timeout for a checkpoint's requests to the actor, which answers in microseconds unless it is dead.
const ACTOR_DEADLINE: Duration = Duration::from_secs(30);

/// Bytes of versions that are written to a run at once.
const CHUNK_BYTES: usize = 1 << 20;

/// History leaves memory only with a checkpoint. One is due after the first interval if there are `HISTORY_BYTES` of history, and after the
/// second if there is any, or if `VACUUM` waits for one.
const HISTORY_BYTES: u64 = 256 << 10;
const HISTORY_INTERVALS: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(10));

/// After a checkpoint has failed, the next one waits this long.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// When a partition's next checkpoint is due.
#[derive(Debug)]
pub(super) struct Schedule {
    last: Instant,
    log_bytes: usize,
    /// Whether any applied entry had a command, as opposed to only electing a leader.
    has_commands: bool,
    running: bool,
    has_failed: bool,
    /// The next one does not wait until it is due.
    forced: bool,
    /// Identifies the running checkpoint, which a received snapshot can supersede.
    run: u64,
    /// The log index of the checkpoint being written.
    writing: u64,
    /// The log indexes of the last checkpoint and of the previous one. The log may be truncated up to the latter.
    marks: (u64, u64),
}

impl Schedule {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            last: now,
            log_bytes: 0,
            has_commands: false,
            running: false,
            has_failed: false,
            forced: false,
            run: 0,
            writing: 0,
            marks: (0, 0),
        }
    }

    /// Abandons any running checkpoint, because the state was replaced by a durable one.
    pub(super) fn abandon(&mut self) {
        *self = Self { run: self.run + 1, ..Self::new(Instant::now()) };
    }

    /// Whether `run` has not been superseded.
    fn is_current(&self, run: u64) -> bool {
        self.running && self.run == run
    }

    pub(super) fn is_running(&self) -> bool {
        self.running
    }

    /// Counts bytes that were logged since the last checkpoint.
    pub(super) fn logged(&mut self, bytes: usize) {
        self.log_bytes += bytes;
        self.has_commands |= bytes > 0;
    }

    /// How long a sleeping partition that has applied this index can go without checking whether a checkpoint is due.
    pub(super) fn check_within(&self, applied: u64, interval: Duration) -> Duration {
        let since_last = self.last.elapsed();
        if self.running || self.has_failed {
            Duration::ZERO
        } else if !self.has_commands || applied <= self.marks.0 {
            Duration::MAX
        } else {
            let mut deadlines = [HISTORY_INTERVALS.0, HISTORY_INTERVALS.1].into_iter();
            let next = deadlines.find(|deadline| since_last < *deadline).unwrap_or(interval);
            next.min(interval).saturating_sub(since_last)
        }
    }
}

impl Partition {
    pub(super) fn force_checkpoint(&mut self) {
        self.checkpoint.forced = true;
        self.start_checkpoint_if_due();
        // If no checkpoint could start, the request does not carry over.
        self.checkpoint.forced &= self.checkpoint.running;
    }

    pub(super) fn start_checkpoint_if_due(&mut self) {
        let storage = &self.context.config.storage;
        let bounds = LogBounds { checkpoint_bytes_max: storage.checkpoint_log_bytes };
        let since_last = self.checkpoint.last.elapsed();
        if self.checkpoint.running || self.checkpoint.has_failed && since_last < RETRY_PAUSE {
            return;
        }
        let (applied, measure, is_needed) =
            self.state(|state| (state.applied(), state.log_measure(), state.needs_checkpoint()));
        let (last, before) = self.checkpoint.marks;
        // A clean partition is checkpointed once more, so that its log can be truncated up to the last checkpoint.
        let moved = applied > last || last > before || is_needed;
        // Otherwise every start and every failover would cost each idle partition two checkpoints.
        let is_periodic = self.checkpoint.has_commands || !self.ticks.sleeps();
        let due = self.checkpoint.forced
            || is_periodic && since_last >= Duration::from_millis(storage.checkpoint_interval_ms)
            || self.checkpoint.log_bytes as u64 >= bounds.checkpoint_bytes(measure)
            || is_needed
            || applied > last && self.frees_space(since_last);
        if !moved || !due || self.core(|core| core.is_replaying()) {
            return;
        }
        // Corrupt memory must not become durable; the log keeps the correct data until the replica is rebuilt. And a storage engine that
        // hits a read-only disk is unusable afterwards.
        if !self.is_memory_sound() || self.context.disk.is_read_only() {
            return;
        }
        self.checkpoint.running = true;
        self.checkpoint.forced = false;
        tokio::spawn(run(self.context.clone(), self.id, self.me.clone(), self.replica.clone()));
    }

    /// Whether a checkpoint is worth its cost for the memory or the disk space that it frees.
    fn frees_space(&self, since_last: Duration) -> bool {
        let flush_bytes = self.context.flush_bytes();
        let needs_space = self.context.budgets.memory.is_evicting() || self.context.disk.load.is_full();
        let reclaimable_at = self.merges.reclaimable_at;
        self.state(|state| {
            let (unflushed, history) = (state.unflushed_bytes(), state.unflushed_history_bytes());
            let is_worth_it = history >= HISTORY_BYTES
                || needs_space && unflushed > 0
                || state.has_purged_keys()
                || reclaimable_at.is_some_and(|floor| floor <= state.gc_floor());
            let is_due = unflushed >= flush_bytes
                || is_worth_it && since_last >= HISTORY_INTERVALS.0
                || (history > 0 || self.merges.garbage.is_requested()) && since_last >= HISTORY_INTERVALS.1;
            // Each checkpoint also writes all that undecided transactions hold.
            is_due && state.held_bytes() <= unflushed.max(HISTORY_BYTES)
        })
    }

    pub(super) fn checkpoint_step(&mut self, step: CheckpointStep) {
        let began = Instant::now();
        match step {
            CheckpointStep::Begin(reply) => {
                let _ = reply.send(self.begin_checkpoint());
            }
            CheckpointStep::Entries(run, mut flush, reply) if self.checkpoint.is_current(run) => {
                let entries = self.state(|state| flush.next(state, CHUNK_BYTES));
                let _ = reply.send((flush, entries));
            }
            CheckpointStep::End(run, committed, reply) if self.checkpoint.is_current(run) => {
                self.end_checkpoint(committed);
                let _ = reply.send(());
            }
            CheckpointStep::Entries(..) | CheckpointStep::End(..) => {}
        }
        self.context.stats.gauges.checkpoint_stepped(began.elapsed());
    }

    fn begin_checkpoint(&mut self) -> Option<StartedCheckpoint> {
        // A snapshot was installed while this one waited for its turn.
        if !self.checkpoint.running {
            return None;
        }
        let (at, is_replaying) = self.core(|core| (core.applied().clone(), core.is_replaying()));
        if at.id.index == 0 || is_replaying {
            self.checkpoint.running = false;
            return None;
        }
        self.checkpoint.log_bytes = 0;
        self.checkpoint.writing = at.id.index;
        self.checkpoint.run += 1;
        self.state(PartitionState::allow_expiry_index);
        Some(StartedCheckpoint {
            run: self.checkpoint.run,
            flush: Box::new(self.state(PartitionState::begin_flush)),
            at,
        })
    }

    fn end_checkpoint(&mut self, committed: bool) {
        self.state(|state| state.end_checkpoint(committed));
        self.checkpoint.running = false;
        self.checkpoint.has_failed = !committed;
        self.checkpoint.last = Instant::now();
        if committed {
            self.checkpoint.marks = (self.checkpoint.writing, self.checkpoint.marks.0);
        }
        self.open_waiting_transfers();
        if committed {
            self.flushed();
        }
    }

    /// Truncates the log entries that two checkpoints include, except for some that followers may need.
    pub(super) fn compact(&mut self) {
        let Some(purgeable) = self.replica.purgeable() else { return };
        let last = self.core(|core| core.group().last().index);
        self.purge(purgeable.min(last.saturating_sub(self.context.config.raft.kept_entries)));
    }

    /// Truncates the log up to that index, as far as is safe.
    pub(super) fn purge(&mut self, upto: u64) {
        // A state that replaces a damaged one may be older, and then needs the log.
        if self.fetching.is_some() && !self.is_sound() {
            return;
        }
        let needed_from = self.transfers.needed_from().unwrap_or(u64::MAX);
        let upto = upto.min(self.replica.purgeable().unwrap_or(0)).min(needed_from);
        let purged = self.core(|core| {
            let before = core.group().base();
            core.group_mut().compact(upto);
            let (id, membership) = (core.group().base(), core.group().membership().clone());
            (id != before).then_some(MembershipAt { id, membership })
        });
        if let Some(at) = purged {
            self.replica.journal.purge(at);
        }
    }
}

/// The interval between checks whether a requested checkpoint is written.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// Makes the local replica write a checkpoint of everything applied so far. Returns the log index of its newest checkpoint.
pub(crate) async fn checkpoint_now(
    replicas: &LocalReplicas,
    id: PartitionId,
    within: Duration,
) -> Result<u64, String> {
    let until = Instant::now() + within;
    let replica =
        replicas.local.load().get(&id).cloned().ok_or_else(|| format!("no replica of {id} here"))?;
    let actor = || replica.actor().ok_or_else(|| format!("the replica of {id} is being started"));
    let applied = replica.core(|core| core.applied().id.index);
    let applied = applied.ok_or_else(|| format!("the replica of {id} is being started"))?;
    loop {
        if let Some(index) = replica.checkpointed_to().filter(|&index| index >= applied) {
            return Ok(index);
        }
        if replica.is_suspect() {
            return Err(format!("the replica of {id} has diverged and is being rebuilt"));
        }
        if Instant::now() >= until {
            return Err(format!("the checkpoint of {id} was not written within {within:?}"));
        }
        // The request is repeated, because a checkpoint that was already running may end too early, and one can fail.
        let _ = actor()?.cast(PartitionMessage::Local(LocalPartition::Checkpoint));
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

async fn run(
    context: Arc<NodeContext>,
    id: PartitionId,
    actor: ActorRef<PartitionMessage>,
    replica: Arc<ReplicaState>,
) {
    // One checkpoint at a time on a node: they share one disk, and none of them is urgent.
    let Ok(_turn) = context.disk.checkpoint_turn.acquire().await else { return };
    let _writing = replica.writing().await;
    if let Err(error) = write(&context, id, &actor, &replica).await {
        if context.lifecycle.is_stopping() {
            return tracing::info!(partition = %id, "checkpoint abandoned because the node is stopping");
        }
        tracing::error!(partition = %id, %error, "checkpoint failed; the log is kept until one succeeds");
        context.stats.gauges.checkpoint_failed();
    }
}

/// Writes one checkpoint.
async fn write(
    context: &NodeContext,
    id: PartitionId,
    actor: &ActorRef<PartitionMessage>,
    replica: &ReplicaState,
) -> io::Result<()> {
    let started = Instant::now();
    let Some(begun) = call_step(actor, CheckpointStep::Begin).await? else { return Ok(()) };
    let run = begun.run;
    let committed = flush_and_commit(context, id, actor, replica, begun).await;
    let is_committed = committed.is_ok();
    call_step(actor, |reply| CheckpointStep::End(run, is_committed, reply)).await?;
    committed?;
    context.stats.gauges.checkpointed(started.elapsed());
    Ok(())
}

async fn flush_and_commit(
    context: &NodeContext,
    id: PartitionId,
    actor: &ActorRef<PartitionMessage>,
    replica: &ReplicaState,
    StartedCheckpoint { run, mut flush, at }: StartedCheckpoint,
) -> io::Result<()> {
    flush = context
        .disk
        .engine
        .run(move |_| {
            flush.sort();
            io::Result::Ok(flush)
        })
        .await?;
    let mut output = context.disk.runs.create(Tier::Warm);
    loop {
        let entries;
        (flush, entries) = call_step(actor, |reply| CheckpointStep::Entries(run, flush, reply)).await?;
        let Some(entries) = entries else { break };
        let large = entries.entries().map(|entry| entry.bytes()).filter(|&bytes| bytes >= LARGE_BYTES).sum();
        output = context
            .disk
            .engine
            .run(move |_| {
                entries.entries().for_each(|entry| output.builder.add(entry));
                output.write().map(|()| output)
            })
            .await?;
        if large > 0 {
            tokio::time::sleep(context.budgets.large_writes.checkpoint_pause(large)).await;
        }
    }
    let (info, new_run) = context.disk.engine.run(move |_| output.finish()).await?.unzip();

    let (infos, mut runs) = replica
        .checkpointed_runs()
        .map(|old| (old.manifest.runs.clone(), old.runs.clone()))
        .unwrap_or_default();
    runs.extend(new_run);
    let new = Checkpointed {
        header: flush.header().clone(),
        at: at.clone(),
        manifest: flush.manifest(infos, info),
        runs,
    };
    manifest::commit(&context.disk, id, replica, new).await?;
    replica.checkpointed(at);
    Ok(())
}

async fn call_step<T: Send + 'static>(
    actor: &ActorRef<PartitionMessage>,
    make: impl FnOnce(ractor::RpcReplyPort<T>) -> CheckpointStep,
) -> io::Result<T> {
    call_actor(actor, |reply| LocalPartition::CheckpointStep(make(reply))).await
}

async fn call_actor<T: Send + 'static>(
    actor: &ActorRef<PartitionMessage>,
    make: impl FnOnce(ractor::RpcReplyPort<T>) -> LocalPartition,
) -> io::Result<T> {
    match actor.call(|reply| PartitionMessage::Local(make(reply)), Some(ACTOR_DEADLINE)).await {
        Ok(ractor::rpc::CallResult::Success(value)) => Ok(value),
        _ => Err(io::Error::other("the partition's actor has stopped")),
    }
}
