//! A partition's actor: a thin shell around its replica ([`trandb_replica`]), which makes all decisions.
//!
//! ```text
//! input queue ──▶ one turn of the replica ──▶ responses, log records, messages to peers,
//!                                             requests to the oracle and to other partitions
//! ```
//!
//! Requests and other replicas' messages bypass the mailbox (`intake.rs`): the actor gets one message per turn. If it dies, its successor
//! loads the checkpoint and replays the log.

mod audit;
mod base;
mod begin;
mod cache;
mod checkpoint;
mod collect;
mod digests;
mod effects;
mod fetch;
mod forget;
mod intake;
#[cfg(test)]
mod intake_tests;
mod load;
mod manifest;
mod merges;
mod send_snapshot;
#[cfg(test)]
mod send_snapshot_tests;
mod ticks;
mod trace;

pub(crate) use audit::reports_divergence;
pub(crate) use base::base_progress;
pub(crate) use begin::{FOUNDING, begin_group};
pub(crate) use checkpoint::checkpoint_now;
pub(crate) use digests::{REPLICA_DEADLINE, digest, digest_at};
pub(crate) use intake::deliver;
pub(crate) use manifest::{listed_runs, stored_meta};
pub(crate) use trace::step;

use crate::context::{NodeContext, ReplicaState};
use crate::mailboxes::{InputQueue, Lead, LocalPartition, PartitionMessage, Port, WaitingCaller};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::Instant;
use tracing::Span;
use trandb_cluster::partition::PartitionState;
use trandb_cluster::settings::SPLIT_RATE;
use trandb_cluster::{NodeId, PartitionId};
use trandb_replica::{Input, Replica};
use trandb_runtime::alarm_clock::AlarmClock;
use trandb_runtime::fault::pace;
use trandb_runtime::raft::witness;

/// The actor. See the module.
pub(crate) struct PartitionActor;

/// The actor's arguments.
pub(crate) struct PartitionArguments {
    /// The node.
    pub context: Arc<NodeContext>,
    /// The partition.
    pub id: PartitionId,
    /// The state that it shares with the rest of the node.
    pub replica: Arc<ReplicaState>,
    /// The initial members, if the group is new and this node is one of them.
    pub founders: Option<Vec<NodeId>>,
}

/// The actor's state.
pub(crate) struct Partition {
    context: Arc<NodeContext>,
    id: PartitionId,
    replica: Arc<ReplicaState>,
    me: ActorRef<PartitionMessage>,
    input_queue: Arc<InputQueue>,
    /// The timer for the replica's next deadline.
    alarm_clock: AlarmClock,
    ticks: ticks::Ticks,
    send_queues: BTreeMap<NodeId, effects::SendQueue>,
    seen: Lead,
    campaign_term: u64,
    is_cut_off: bool,
    /// Whether `seen` has the members before a change that has not settled.
    is_settling: bool,
    /// The values that its gauges were last set to.
    shown: Option<([u64; 3], [usize; 4], [u64; 4])>,
    checkpoint: checkpoint::Schedule,
    cache: cache::Cache,
    merges: merges::Merges,
    /// [`NodeContext::flush_bytes`] as of the last tick.
    flush_bytes: u64,
    audit: audit::Audit,
    transfers: send_snapshot::Transfers,
    /// Set while a further step of garbage collection is scheduled.
    collecting: Option<Arc<()>>,
    /// How much history it currently retains.
    history_ms: u64,
    fetching: Option<fetch::Fetching>,
    /// When it started from shared runs.
    based_at: Option<Instant>,
    /// The length of its list of dropped keyspaces at the last attempt to shorten it.
    forgot_at: usize,
}

impl Actor for PartitionActor {
    type Msg = PartitionMessage;
    type State = Partition;
    type Arguments = PartitionArguments;

    async fn pre_start(
        &self,
        me: ActorRef<PartitionMessage>,
        arguments: PartitionArguments,
    ) -> Result<Partition, ActorProcessingErr> {
        let PartitionArguments { context, id, replica, founders } = arguments;
        let started = Instant::now();
        replica.set_core(None);
        let loaded = load::load(&context, id, &replica).await?;
        let (state, at) = loaded.map_or((None, None), |(state, at)| (Some(state), Some(at)));
        let (group, at) = begin_group(&context, id, &replica.journal, at, founders).await?;
        let mut state = state.unwrap_or_default();
        if state.applied() < at.id.index {
            // The first entry of a group names its founders, and holds no data.
            state.skip(at.id.index);
        }
        tracing::debug!(partition = %id, keys = state.live_keys(), applied = state.applied(),
            elapsed_ms = started.elapsed().as_millis() as u64, "partition loaded");
        let history_ms = context.history_ms_after(id, u64::MAX);
        let mut core = Replica::new(id, context.node, group, state, history_ms);
        core.is_watched = witness::is_enabled();
        let campaign_term = core.group().term();
        replica.set_core(Some(core));
        audit::loaded(&context.stats, id);
        let input_queue = InputQueue::new(me.clone());
        replica.publish(Some(input_queue.clone()));
        let flush_bytes = context.flush_bytes();
        Ok(Partition {
            context,
            id,
            replica,
            me,
            input_queue,
            alarm_clock: AlarmClock::default(),
            ticks: ticks::Ticks::default(),
            send_queues: BTreeMap::new(),
            seen: Lead::default(),
            campaign_term,
            is_cut_off: false,
            is_settling: false,
            shown: None,
            checkpoint: checkpoint::Schedule::new(started),
            cache: cache::Cache::default(),
            merges: merges::Merges::default(),
            flush_bytes,
            audit: audit::Audit::default(),
            transfers: send_snapshot::Transfers::default(),
            collecting: None,
            history_ms,
            fetching: None,
            based_at: None,
            forgot_at: 0,
        })
    }

    async fn post_start(
        &self,
        _me: ActorRef<PartitionMessage>,
        partition: &mut Partition,
    ) -> Result<(), ActorProcessingErr> {
        partition.build_base();
        partition.plan_tick();
        partition.configure_cache();
        if !partition.state(|state| state.is_all_in_memory()) {
            // It starts the warm-up.
            partition.take(Input::Housekeeping);
        }
        partition.request_turn();
        Ok(())
    }

    async fn handle(
        &self,
        _me: ActorRef<PartitionMessage>,
        message: PartitionMessage,
        partition: &mut Partition,
    ) -> Result<(), ActorProcessingErr> {
        pace(partition.context.node, "partition").await;
        let is_routine = ticks::is_routine(&message);
        match message {
            PartitionMessage::Digest(call, reply) => partition.report_digest(call, reply),
            PartitionMessage::Doubt(by, reply) => {
                partition.handle_divergence_report(by);
                reply.send(());
            }
            PartitionMessage::Suspect(call, reply) => {
                partition.suspect(call);
                reply.send(());
            }
            PartitionMessage::Lend(call, reply) => partition.serve_transfer(call, reply),
            PartitionMessage::Local(local) => partition.local(local)?,
            // `PeerHub::call` to this node's own actor puts requests into the mailbox.
            request => {
                deliver(&partition.context, partition.id, &partition.replica, request);
            }
        }
        partition.resume_ticks(is_routine);
        Ok(())
    }
}

impl Partition {
    fn local(&mut self, message: LocalPartition) -> Result<(), ActorProcessingErr> {
        match message {
            LocalPartition::Turn(_turn) => self.turn()?,
            LocalPartition::LogFailed => {
                self.replica.set_core(None);
                return Err("the write-ahead log has failed".into());
            }
            LocalPartition::Wake => self.request_turn(),
            LocalPartition::Due(at) if self.alarm_clock.rings(at) => self.request_turn(),
            LocalPartition::Due(_) => {}
            LocalPartition::HandOver(to, reply) => {
                let caller = WaitingCaller::new(Port::Group(reply), Span::none());
                self.take(Input::HandOver { to, caller });
            }
            LocalPartition::ChangeMembers(members, reply) => {
                let caller = WaitingCaller::new(Port::Group(reply), Span::none());
                self.take(Input::ChangeMembers { members, caller });
            }
            LocalPartition::Arrived(to) => self.resume_sending(to),
            LocalPartition::Reported { index, voters, reports } => self.reported(index, &voters, &reports),
            LocalPartition::Fetched(fetched) => self.fetched(fetched)?,
            LocalPartition::Written(written) => self.written(*written)?,
            LocalPartition::BaseProgress(reply) => {
                let _ = reply.send(self.base_progress());
            }
            LocalPartition::Tick(at) => self.tick_if_due(at),
            LocalPartition::Collect => self.collect(),
            LocalPartition::Evict(bytes) => self.evict(bytes),
            LocalPartition::EvictMore => self.evict_more(),
            LocalPartition::ReadFailed(error) => self.read_failed(&error),
            LocalPartition::Merged(inputs, has_succeeded) => self.merged(&inputs, has_succeeded),
            LocalPartition::Checkpoint => self.force_checkpoint(),
            LocalPartition::Compact => {
                self.merges.garbage.request(self.core(|core| core.applied().id.index));
                self.start_checkpoint_if_due();
                self.start_merges();
            }
            LocalPartition::PassedTombstones(count) => self.merges.garbage.passed_tombstones(count),
            LocalPartition::Purge(upto) => self.purge(upto),
            LocalPartition::CheckpointStep(step) => self.checkpoint_step(step),
            LocalPartition::Flip(key, with_digest, reply) => {
                let _ = reply.send(self.core(|core| core.state_mut().flip_byte(&key, with_digest)));
            }
        }
        Ok(())
    }

    /// Accesses the replica under its exclusive lock.
    fn core<T>(&self, visit: impl FnOnce(&mut Replica<WaitingCaller>) -> T) -> T {
        self.replica.core(visit).expect("only its actor takes a replica away")
    }

    fn state<T>(&self, visit: impl FnOnce(&mut PartitionState) -> T) -> T {
        self.core(|core| visit(core.state_mut()))
    }

    /// Queues an input for the next turn.
    fn take(&mut self, input: Input<WaitingCaller>) {
        self.context.replicas.turns.enqueue(&self.input_queue, input);
    }

    /// Schedules this partition for the node's next round.
    fn request_turn(&self) {
        self.context.replicas.turns.want(&self.input_queue);
    }

    fn update_history_ms(&mut self) {
        self.history_ms = self.context.history_ms_after(self.id, self.history_ms);
        self.core(|core| core.set_history_ms(self.history_ms));
    }

    fn tick(&mut self) {
        self.update_history_ms();
        self.flush_bytes = self.context.flush_bytes();
        self.replica.load().set_split_rate(self.context.system().layout.settings.get(SPLIT_RATE));
        self.configure_cache();
        self.start_collecting();
        self.take(Input::Housekeeping);
        self.update_gauges();
        self.end_idle_transfers();
        self.audit();
        self.compact();
        self.start_checkpoint_if_due();
        self.open_waiting_transfers();
        self.take_fetched();
        self.retry_base();
        self.forget_keyspaces();
        self.start_merges();
        self.report_memory();
    }

    fn update_gauges(&mut self) {
        let (id, gauges, mut shown) = (self.id, &self.context.stats.gauges, self.shown);
        let changed = self.core(|core| {
            let (state, group, applied) = (core.state(), core.group(), core.applied().id.index);
            let sizes = [state.live_keys(), state.versions(), state.bytes()];
            let waiting = [core.queued_bytes(), state.held().len(), state.open_intents(), core.locked_keys()];
            let leads = group.leads() && !group.is_cut_off(self.context.time.now());
            let raft = [group.term(), leads.into(), applied, group.last().index.saturating_sub(applied)];
            // The gauges and the usage of each keyspace would be most of the tick of an idle partition.
            if shown.replace((sizes, waiting, raft)) == Some((sizes, waiting, raft)) {
                return None;
            }
            gauges.partition(id, sizes[0], sizes[1], sizes[2], waiting[0]);
            gauges.held(id, waiting[1], waiting[2], waiting[3]);
            gauges.raft(id, group.term(), leads, applied, raft[3]);

            let usage = state.usage();
            let internal = usage.get(&trandb_cluster::KeyspaceId::INTERNAL).map_or(0, |usage| usage.bytes);
            let load = (state.live_keys(), state.live_bytes() - internal, state.log_measure());
            // A partition that is being filled or is retired has a second copy of its keys.
            Some((load, if state.is_serving() { usage } else { Default::default() }, applied))
        });
        let Some((load, usage, applied)) = changed else { return };
        self.shown = shown;
        self.replica.load().holds(load.0, load.1, load.2);
        self.replica.load().set_usage(usage);
        if self.seen.applied != applied {
            self.seen.applied = applied;
            self.notify_router();
        }
    }
}
