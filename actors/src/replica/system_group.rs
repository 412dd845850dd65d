//! The actor of the system group's replica on this node: the shell around its Raft and its state.
//!
//! The state is small, so a replica that lacks entries receives all of it inside Raft's snapshot message.

use super::system::SystemMachine;
use crate::context::NodeContext;
use crate::mailboxes::{
    ControlCall, Lead, LocalOracle, OracleMessage, Proposer, RouterMessage, SystemMessage,
};
use crate::partition::begin_group;
use bytes::Bytes;
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use trandb_cluster::raft::{Group, GroupMessage, LogId, MembershipAt, Output, SnapshotOffer};
use trandb_cluster::{NodeId, PartitionId, wire};
use trandb_runtime::alarm_clock::AlarmClock;
use trandb_runtime::fault::pace;
use trandb_runtime::peer::POST_BYTES_MAX;
use trandb_runtime::raft::Journal;

/// How long the next leader may take to assume leadership.
const HAND_OVER_MAX: Duration = Duration::from_millis(800);

/// How long a large message may take.
const LARGE_MAX: Duration = Duration::from_secs(10);

/// The interval between ticks while the group is idle.
const TICK: Duration = Duration::from_secs(1);

/// See the [module](self).
pub(super) struct SystemActor;

pub(super) struct SystemArguments {
    pub(super) context: Arc<NodeContext>,
    pub(super) machine: Arc<SystemMachine>,
    pub(super) journal: Journal,
    pub(super) founders: Option<Vec<NodeId>>,
}

pub(super) struct System {
    context: Arc<NodeContext>,
    machine: Arc<SystemMachine>,
    journal: Journal,
    me: ActorRef<SystemMessage>,
    proposals: VecDeque<(LogId, Proposer)>,
    hand_over: Option<(Duration, RpcReplyPort<Result<(), String>>)>,
    changing: Option<(LogId, RpcReplyPort<Result<(), String>>)>,
    alarm_clock: AlarmClock,
    seen: Lead,
    campaign_term: u64,
    is_restoring: bool,
    /// The log index of the newest map, if its commit was announced before all reachable replicas had the entry.
    partly_announced: Option<u64>,
}

impl Actor for SystemActor {
    type Msg = SystemMessage;
    type State = System;
    type Arguments = SystemArguments;

    async fn pre_start(
        &self,
        me: ActorRef<SystemMessage>,
        arguments: SystemArguments,
    ) -> Result<System, ActorProcessingErr> {
        let SystemArguments { context, machine, journal, founders } = arguments;
        context.replicas.system_group.set(None, None);
        // An actor that died while it handed over has left them paused.
        context.time.timestamps.pause(false);
        let (group, at) =
            begin_group(&context, PartitionId::SYSTEM, &journal, machine.checkpointed(), founders).await?;
        machine.begin(&at);
        let campaign_term = group.term();
        context.replicas.system_group.set(Some(group), Some(me.clone()));
        me.send_interval(TICK, || SystemMessage::Tick);
        Ok(System {
            context,
            machine,
            journal,
            me,
            proposals: VecDeque::new(),
            hand_over: None,
            changing: None,
            alarm_clock: AlarmClock::default(),
            seen: Lead::default(),
            campaign_term,
            is_restoring: false,
            partly_announced: None,
        })
    }

    async fn post_start(
        &self,
        _me: ActorRef<SystemMessage>,
        system: &mut System,
    ) -> Result<(), ActorProcessingErr> {
        // It may lead, and have to offer its state, before it applies anything.
        system.offer_state();
        system.finish()
    }

    async fn handle(
        &self,
        _me: ActorRef<SystemMessage>,
        message: SystemMessage,
        system: &mut System,
    ) -> Result<(), ActorProcessingErr> {
        pace(system.context.node, "group").await;
        system.take(message);
        system.finish()
    }
}

impl System {
    fn group<T>(&self, visit: impl FnOnce(&mut Group) -> T) -> T {
        self.context.replicas.system_group.core(visit).expect("only its actor takes the group away")
    }

    fn take(&mut self, message: SystemMessage) {
        let now = self.context.time.now();
        match message {
            SystemMessage::Propose(command, reply) => {
                let proposed = match self.hand_over {
                    Some(_) => Err("the system group's leadership is being transferred".to_owned()),
                    None => {
                        let command = Bytes::from(trandb_codecs::encode(&command));
                        self.group(|group| group.propose(command)).map_err(|why| why.to_string())
                    }
                };
                match proposed {
                    Ok(id) => self.proposals.push_back((id, reply)),
                    // The send fails if the proposer has stopped waiting.
                    Err(why) => drop(reply.send(Err(why))),
                }
            }
            SystemMessage::Peer(from, message) => {
                self.group(|group| group.receive(now, from, message));
                self.complete_announcement();
            }
            SystemMessage::Synced(number) => self.group(|group| group.synced(number)),
            SystemMessage::PeerLost(node) => {
                let me = self.context.node;
                self.group(|group| {
                    group.peer_lost(now, node, |candidates| {
                        candidates.iter().position(|&candidate| candidate == me).map(|place| place as u32)
                    });
                });
            }
            SystemMessage::PeerFound(node) => self.group(|group| group.peer_reconnected(now, node)),
            SystemMessage::HandOver(to, reply) => self.begin_hand_over(to, now, reply),
            SystemMessage::ChangeMembers(members, reply) => {
                match self.group(|group| group.change_members(&members).map(|id| (id, group.applied()))) {
                    Ok((id, applied)) if id == applied => drop(reply.send(Ok(()))),
                    Ok((id, _)) => self.changing = Some((id, reply)),
                    Err(why) => drop(reply.send(Err(why.to_string()))),
                }
            }
            SystemMessage::Restored(at) => {
                self.is_restoring = false;
                self.group(|group| group.restore(&at));
                self.offer_state();
            }
            SystemMessage::Purge => self.purge(),
            SystemMessage::Due(at) => drop(self.alarm_clock.rings(at)),
            SystemMessage::Tick => self.update_gauges(),
        }
    }

    fn finish(&mut self) -> Result<(), ActorProcessingErr> {
        loop {
            let now = self.context.time.now();
            let steps_aside = self.context.steps_aside(self.context.node, PartitionId::SYSTEM);
            let output = self.group(|group| {
                group.set_steps_aside(steps_aside, now);
                group.set_round_trip(self.context.hub.round_trip());
                if group.next_due() <= now {
                    group.tick(now);
                }
                group.finish(now)
            })?;
            let more = output.more;
            self.execute_effects(output)?;
            if !more {
                break;
            }
        }
        self.continue_hand_over();
        self.abandon_proposals();
        self.report_leader();
        self.wake();
        Ok(())
    }

    fn execute_effects(&mut self, output: Output) -> Result<(), ActorProcessingErr> {
        if let Some(number) = output.number {
            let (context, me, promises) = (self.context.clone(), self.me.clone(), output.promises);
            self.journal.write(output.records, move |written| {
                // A failed log stops the node.
                if written.is_ok() {
                    for (to, promise) in promises {
                        context.post(to, PartitionId::SYSTEM, &promise);
                    }
                    let _ = me.cast(SystemMessage::Synced(number));
                }
            });
        }
        for (to, message) in output.messages {
            self.send(to, &message);
        }
        if !output.committed.is_empty() {
            let epoch = self.context.system().epoch;
            let results = self.machine.apply(output.committed)?;
            // The proposer of a new map waits until all nodes have it.
            if self.context.system().epoch != epoch {
                self.group(|group| group.announce_commit(self.context.time.now()));
                let index = self.group(|group| group.applied().index);
                self.partly_announced = self.is_replicating(index).then_some(index);
            }
            for (id, applied) in results {
                if let Some((proposed, reply)) =
                    self.proposals.pop_front_if(|(proposed, _)| proposed.index <= id.index)
                {
                    let overtaken = || "the log entry was overwritten by another leader".to_owned();
                    let _ = reply.send(applied.filter(|_| proposed == id).ok_or_else(overtaken));
                }
                if let Some((change, reply)) = self.changing.take_if(|(change, _)| change.index <= id.index) {
                    let overtaken = || "the log entry was overwritten by another leader".to_owned();
                    let _ = reply.send((change == id).then_some(()).ok_or_else(overtaken));
                }
            }
            self.offer_state();
        }
        if let Some(offer) = output.offer {
            self.restore(&offer);
        }
        Ok(())
    }

    /// Whether this replica leads, and a reachable follower has not acknowledged this entry yet.
    fn is_replicating(&self, index: u64) -> bool {
        let matched = self.group(|group| group.matched());
        matched
            .into_iter()
            .any(|(node, last)| last < index && node != self.context.node && self.context.is_node_up(node))
    }

    /// A commit is announced only to the followers that have acknowledged its entry. The others learn of it from a heartbeat, which this sends early.
    fn complete_announcement(&mut self) {
        if self.partly_announced.is_some_and(|index| !self.is_replicating(index)) {
            self.partly_announced = None;
            self.group(Group::confirm_leadership);
        }
    }

    /// Sends a message to another replica. A snapshot with a long journal or many keyspaces does not fit in a posted frame.
    fn send(&self, to: NodeId, message: &GroupMessage) {
        let weight = message.weight();
        if weight <= POST_BYTES_MAX {
            return self.context.post(to, PartitionId::SYSTEM, message);
        }

        let context = self.context.clone();
        let call = ControlCall::SystemRaft(context.node, wire::encode(message).into());
        tokio::spawn(async move {
            // Raft repeats a lost message, and the peer's budget bounds the calls in flight.
            let _ = context.call_control(to, call, LARGE_MAX, weight).await;
        });
    }

    /// Sets the current state as the snapshot for replicas that are far behind.
    fn offer_state(&self) {
        let encode = self.machine.encoder();
        self.group(|group| group.set_small_state(encode));
    }

    /// Installs the leader's snapshot, which takes effect once it is durable.
    fn restore(&mut self, offer: &SnapshotOffer) {
        if self.is_restoring || !self.group(|group| group.needs(&offer.at)) {
            return;
        }
        self.is_restoring = true;
        let (machine, me, state) = (self.machine.clone(), self.me.clone(), offer.small_state.clone());
        tokio::spawn(async move {
            match machine.install(&state).await {
                Ok(at) => drop(me.cast(SystemMessage::Restored(at))),
                // The actor restarts from the durable state, and the next offer retries.
                Err(error) => {
                    tracing::error!(%error, "could not install the system group's snapshot");
                    me.stop(Some(error.to_string()));
                }
            }
        });
    }

    fn begin_hand_over(&mut self, to: NodeId, now: Duration, reply: RpcReplyPort<Result<(), String>>) {
        let can = self.group(|group| group.leads() && group.voters().contains(&to));
        if !can || self.hand_over.is_some() {
            let _ =
                reply.send(Err(format!("the system group's leadership cannot be transferred to {to} now")));
            return;
        }
        // No timestamp is issued between two leaders.
        self.context.time.timestamps.pause(true);
        self.group(|group| group.hand_over(to));
        self.hand_over = Some((now + HAND_OVER_MAX + self.context.hub.round_trip() * 2, reply));
    }

    fn continue_hand_over(&mut self) {
        let now = self.context.time.now();
        // The successor may still need this node's vote.
        let (leads, is_over) =
            self.group(|group| (group.leads(), !group.leads() && group.leader().is_some()));
        let Some((_, reply)) = self.hand_over.take_if(|(until, _)| is_over || now >= *until) else { return };
        let outcome = if leads {
            self.group(Group::abort_transfer);
            Err(format!("no replica took over leadership within {HAND_OVER_MAX:?}"))
        } else {
            Ok(())
        };
        let _ = reply.send(outcome);
        self.context.time.timestamps.pause(false);
        let _ = self.context.actors.oracle(OracleMessage::Local(LocalOracle::Retry));
    }

    /// A former leader whose log is stuck would never learn the outcome of its proposals.
    fn abandon_proposals(&mut self) {
        if !self.proposals.is_empty()
            && !self.context.lifecycle.may_lead()
            && !self.group(|group| group.leads())
        {
            for (_, reply) in self.proposals.drain(..) {
                let _ = reply.send(Err("the system group's leader has stepped down".to_owned()));
            }
        }
    }

    /// Truncates the log entries that two checkpoints include.
    fn purge(&self) {
        let Some(purgeable) = self.machine.purgeable() else { return };
        let purged = self.group(|group| {
            let before = group.base();
            group.compact(purgeable);
            let (id, membership) = (group.base(), group.membership().clone());
            (id != before).then_some(MembershipAt { id, membership })
        });
        if let Some(at) = purged {
            self.journal.purge(at);
        }
    }

    fn wake(&mut self) {
        let due = self.group(|group| group.next_due());
        let due = self.hand_over.as_ref().map_or(due, |(until, _)| due.min(*until));
        if self.alarm_clock.set(due) {
            self.me.send_after(due.saturating_sub(self.context.time.now()), move || SystemMessage::Due(due));
        }
    }

    fn report_leader(&mut self) {
        let (lead, vote) = self.group(|group| {
            let members = group.settled_members();
            let lead = Lead {
                term: group.term(),
                leader: group.leader(),
                applied: group.applied().index,
                voters: members.voters.into_iter().collect(),
                learners: members.learners.into_iter().collect(),
            };
            (lead, group.vote())
        });
        if vote == Some(self.context.node) && lead.term > self.campaign_term {
            self.campaign_term = lead.term;
            self.context.stats.gauges.election(PartitionId::SYSTEM);
        }
        if lead != self.seen {
            if lead.leader.is_some() && lead.leader != self.seen.leader {
                self.context.stats.gauges.leader_changed(PartitionId::SYSTEM);
            }
            self.seen = lead.clone();
            self.context.actors.notify_router(RouterMessage::Seen(PartitionId::SYSTEM, lead));
        }
    }

    fn update_gauges(&self) {
        let (term, leads, applied, last) =
            self.group(|group| (group.term(), group.leads(), group.applied().index, group.last().index));
        let leads = leads && !self.context.is_cut_off(PartitionId::SYSTEM);
        self.context.stats.gauges.raft(
            PartitionId::SYSTEM,
            term,
            leads,
            applied,
            last.saturating_sub(applied),
        );
    }
}
