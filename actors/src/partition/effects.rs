//! Executes the effects of a replica's turn.

use super::Partition;
use crate::context::find_deadlocks;
use crate::mailboxes::ends_at;
use crate::mailboxes::{DeadlockCall, GrantSink, Lead, OracleMessage, RouterMessage};
use crate::mailboxes::{InputQueue, LocalPartition, PartitionMessage, PeerCall, Turns};
use ractor::ActorProcessingErr;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use trandb_cluster::raft::{GroupMessage, Record};
use trandb_cluster::txn::TxnApplied;
use trandb_cluster::{Error, NodeId, PartitionId, Timestamp, TxnId};
use trandb_memory::write_rate;
use trandb_replica::{Effects, Input, LockCheck, Now, Push, Stamps, WaitChange};
use trandb_runtime::fault::reach;
use trandb_runtime::peer::POST_BYTES_MAX;
use trandb_runtime::raft::witness;

/// The minimum interval between timer-driven turns.
const PAUSE_MIN: Duration = Duration::from_millis(1);

/// A batch holds up all later ones until it has its timestamps, so it gets exactly one result: an error if the oracle dies with the request.
struct TimestampRequest(Option<(Turns, Arc<InputQueue>, u64)>);

impl TimestampRequest {
    fn complete(&mut self, first: Result<Timestamp, Error>) {
        // A partition that died meanwhile has dropped the batch with its callers.
        if let Some((turns, input_queue, batch)) = self.0.take() {
            turns.enqueue(&input_queue, Input::Stamped(batch, first));
        }
    }
}

impl Drop for TimestampRequest {
    fn drop(&mut self) {
        if self.0.is_some() {
            self.complete(Err(Error::unavailable("the node's oracle is not running")));
        }
    }
}

/// How long a large message to a follower may take.
const LARGE_MAX: Duration = Duration::from_secs(10);

/// Messages that wait until a large one to the same follower has arrived.
pub(super) struct SendQueue {
    /// The term and index of the last entry in these messages.
    upto: (u64, u64),
    waiting: VecDeque<GroupMessage>,
}

impl Partition {
    /// Runs a turn over all queued inputs.
    pub(super) fn turn(&mut self) -> Result<(), ActorProcessingErr> {
        if self.ticks.is_resting {
            // The keyspace may have asked for a longer history since the last tick.
            self.update_history_ms();
        }
        let mut inputs = self.input_queue.begin();
        for input in &inputs {
            if let Input::Step { step, .. } = input {
                reach(ends_at(step).0);
            }
        }
        let mut now: Now = self.context.turn_now(self.id);
        let for_memory = write_rate(self.context.write_pressure(self.merges.runs));
        let for_copy =
            self.replica.backpressure.load().as_deref().and_then(|limit| limit.write_rate(now.time));
        now.write_rate = for_memory.into_iter().chain(for_copy).min();
        now.oldest_snapshot =
            now.oldest_snapshot.map(|oldest| oldest.max(self.merges.garbage.oldest_snapshot_kept));
        let (due, lead, is_cut_off, sleeps, batching_policy) = loop {
            let (effects, then) = self.core(|core| {
                core.group_mut().set_round_trip(self.context.hub.round_trip());
                let effects = core.turn(&now, inputs);
                let group = core.group();
                let lead = (group.term(), group.leader(), group.vote());
                (
                    effects,
                    (
                        core.next_due(),
                        lead,
                        group.is_cut_off(now.time),
                        group.sleeps(),
                        core.batching_policy(),
                    ),
                )
            });
            let mut effects = effects?;
            // If the timestamps are available immediately, the turn continues with them.
            let first = effects
                .stamps
                .and_then(|stamps| Some((stamps.batch, self.context.timestamps_now(stamps.count)?)));
            effects.stamps = effects.stamps.filter(|_| first.is_none());
            self.execute_effects(effects);
            match first {
                Some((batch, first)) => {
                    (now.fence, now.revocations) = (self.context.write_fence(), self.context.revocations());
                    inputs = vec![Input::Stamped(batch, Ok(first))];
                }
                None => break then,
            }
        };
        self.replica.load().add_turn_time(self.context.time.now().saturating_sub(now.time));
        self.wake_at(due, now.time);
        self.report_leader(lead, is_cut_off);
        self.notice_sleep(sleeps);
        if self.input_queue.end_turn(batching_policy) {
            self.request_turn();
        }
        Ok(())
    }

    pub(super) fn execute_effects(&mut self, effects: Effects<super::WaitingCaller>) {
        if effects.more {
            self.request_turn();
        }
        for change in effects.lock_waits {
            match change {
                WaitChange::Blocked(txn, behind, tickets) => {
                    find_deadlocks(&self.context, DeadlockCall::Waits { txn, behind, tickets })
                }
                WaitChange::Granted(txn, key) => self.context.transactions.remove_edges(txn, &key),
            }
        }
        for (waiting_caller, reply) in effects.answers {
            waiting_caller.answer(reply);
        }
        self.start_loads(effects.loads, &effects.apply_loads);
        if effects.missed_reads > 0 {
            metrics::counter!("trandb_tier_misses_total", "tier" => "hot")
                .increment(effects.missed_reads as u64);
        }
        self.write(effects.records, effects.number, effects.promises);
        for (to, message) in effects.messages {
            self.send(to, message);
        }
        if let Some(stamps) = effects.stamps {
            self.request_timestamps(stamps);
        }
        for push in effects.pushes {
            self.push(push);
        }
        for orphan in effects.orphans {
            tokio::spawn(self.context.resolver.end_orphan(self.context.clone(), self.id, orphan));
        }
        for (txn, at, participants) in effects.unfinished {
            self.finish(txn, at, participants);
        }
        if let Some(term) = effects.gather_locks {
            self.gather_locks(term);
        }
        for check in effects.lock_checks {
            self.check_locks(check);
        }
        for (writes, took) in effects.committed {
            self.context.stats.gauges.proposed(writes, took);
        }
        if effects.confirmations > 0 {
            metrics::counter!("trandb_read_index_rounds_total").increment(effects.confirmations);
        }
        for &id in &effects.applied {
            witness::applied(self.id, id);
        }
        for stepped in &effects.steps {
            witness::stepped(self.id, stepped);
        }
        self.checkpoint.logged(effects.logged_bytes);
        if let Some(offer) = effects.offer.filter(|_| !self.has_fresh_base()) {
            self.fetch(vec![offer.from]);
        }
        if effects.members_changed {
            self.seen.term = 0;
        }
        if !effects.applied.is_empty() {
            self.report_memory();
            self.take_fetched();
        }
    }

    fn write(&self, records: Vec<Record>, number: Option<u64>, promises: Vec<(NodeId, GroupMessage)>) {
        let Some(number) = number else { return };
        let (context, input_queue, id) = (self.context.clone(), self.input_queue.clone(), self.id);
        self.replica.journal.write(records, move |written| {
            match written {
                Ok(()) => {
                    for (to, promise) in promises {
                        context.post(to, id, &promise);
                    }
                    context.replicas.turns.enqueue(&input_queue, Input::Synced(number));
                }
                // The failure stops the node, and callers must not wait until then.
                Err(_) => input_queue.end(),
            }
        });
    }

    /// Sends a message to another replica, after any large message that is in flight to it.
    fn send(&mut self, to: NodeId, message: GroupMessage) {
        if !message.is_in_order() {
            return self.context.post(to, self.id, &message);
        }
        if let Some(queue) = self.send_queues.get_mut(&to) {
            // Raft resends messages that are not acknowledged in time, as large ones never are, so duplicates are dropped. Raft's limit on
            // unacknowledged messages bounds the rest.
            if message.reaches() > queue.upto {
                queue.upto = message.reaches();
                queue.waiting.push_back(message);
            }
        } else if message.weight() <= POST_BYTES_MAX {
            self.context.post(to, self.id, &message);
        } else {
            self.send_queues.insert(to, SendQueue { upto: message.reaches(), waiting: VecDeque::new() });
            let (context, id, me) = (self.context.clone(), self.id, self.me.clone());
            tokio::spawn(async move {
                let weight = message.weight();
                let call = PeerCall { from: context.node, message };
                let make = |reply| PartitionMessage::Peer(call, reply);
                // Raft resends lost messages.
                let _: Result<(), _> = context.hub.call(to, &id.to_string(), LARGE_MAX, weight, make).await;
                let _ = me.cast(PartitionMessage::Local(LocalPartition::Arrived(to)));
            });
        }
    }

    /// Sends the messages that were queued behind a large one, which was delivered or lost.
    pub(super) fn resume_sending(&mut self, to: NodeId) {
        let Some(queue) = self.send_queues.remove(&to) else { return };
        for message in queue.waiting {
            self.send(to, message);
        }
    }

    fn request_timestamps(&mut self, Stamps { batch, count }: Stamps) {
        let mut request =
            TimestampRequest(Some((self.context.replicas.turns.clone(), self.input_queue.clone(), batch)));
        let sink: GrantSink = Box::new(move |first| request.complete(first));
        // If the oracle is not running, dropping the request reports that.
        let _ = self.context.actors.oracle(OracleMessage::want(count, sink));
    }

    fn gather_locks(&self, term: u64) {
        let (context, input_queue, id) = (self.context.clone(), self.input_queue.clone(), self.id);
        tokio::spawn(async move {
            if let Some((locks, spans)) = context.resolver.gather_locks(context.clone(), id, term).await {
                context.replicas.turns.enqueue(&input_queue, Input::LocksGathered { term, locks, spans });
            }
        });
    }

    fn check_locks(&self, check: LockCheck) {
        let (context, input_queue, id) = (self.context.clone(), self.input_queue.clone(), self.id);
        tokio::spawn(async move {
            let checked = context.resolver.check_locks(context.clone(), id, check).await;
            context.replicas.turns.enqueue(&input_queue, Input::LocksChecked(checked));
        });
    }

    /// Asks the anchor of a transaction for its status.
    fn push(&self, push: Push) {
        metrics::counter!("trandb_txn_pushes_total").increment(1);
        let (context, input_queue) = (self.context.clone(), self.input_queue.clone());
        tokio::spawn(async move {
            let answer = context.resolver.push(context.clone(), push).await;
            if matches!(answer, Ok(TxnApplied::Aborted(_))) {
                tracing::debug!(txn = %push.by.txn, "a pushed transaction is aborted");
            }
            // If the partition has died, it has dropped its waiting callers, which retry.
            let Push { by, number } = push;
            context.replicas.turns.enqueue(&input_queue, Input::Pushed { txn: by.txn, number, answer });
        });
    }

    /// Resolves a committed transaction in the other partitions after its coordinator is gone.
    fn finish(&self, txn: TxnId, at: Timestamp, participants: Vec<PartitionId>) {
        let (context, input_queue, anchor) = (self.context.clone(), self.input_queue.clone(), self.id);
        tokio::spawn(async move {
            context.resolver.finish(context.clone(), txn, anchor, participants, at).await;
            context.replicas.turns.enqueue(&input_queue, Input::Finished(txn));
        });
    }

    /// Sets a timer for the replica's next deadline.
    fn wake_at(&mut self, due: Duration, now: Duration) {
        let due = due.max(now + PAUSE_MIN);
        if self.alarm_clock.set(due) {
            self.me.send_after(due.saturating_sub(now), move || {
                PartitionMessage::Local(LocalPartition::Due(due))
            });
        }
    }

    /// Reports a change of leader or membership to the router and the metrics.
    fn report_leader(
        &mut self,
        (term, leader, vote): (u64, Option<NodeId>, Option<NodeId>),
        is_cut_off: bool,
    ) {
        if vote == Some(self.context.node) && term > self.campaign_term {
            self.campaign_term = term;
            self.context.stats.gauges.election(self.id);
        }
        if std::mem::replace(&mut self.is_cut_off, is_cut_off) != is_cut_off {
            self.context.actors.notify_router(RouterMessage::Publish);
        }
        if (term, leader) == (self.seen.term, self.seen.leader)
            && (!self.is_settling || self.core(|core| core.group().is_settling()))
        {
            return;
        }
        if let Some(leader) = leader.filter(|_| leader != self.seen.leader) {
            tracing::debug!(partition = %self.id, term, %leader, "leader seen");
            self.context.stats.gauges.leader_changed(self.id);
        }
        let members;
        (members, self.is_settling) =
            self.core(|core| (core.group().settled_members(), core.group().is_settling()));
        self.seen = Lead {
            term,
            leader,
            applied: self.seen.applied,
            voters: members.voters.into_iter().collect(),
            learners: members.learners.into_iter().collect(),
        };
        self.notify_router();
    }

    pub(super) fn notify_router(&self) {
        self.context.actors.notify_router(RouterMessage::Seen(self.id, self.seen.clone()));
    }
}
