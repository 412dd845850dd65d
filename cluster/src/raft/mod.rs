//! One replica's part in the Raft of its group: elections, replication, membership and leases, without clock, network or disk.
//!
//! Raft itself is the crate `raft`, which only this module names. [`Group`] adds what the project needs around it: leases that
//! allow for clocks that run apart, elections in real time, snapshots whose state travels beside Raft, and a log that leaves memory.
//!
//! ```text
//! hear, propose, synced, tick ──▶ Group ──finish──▶ Output: records to sync, messages to send, entries to apply
//! ```
//!
//! The caller may take in as much as there is before it calls [`Group::finish`], which is what makes one write to the log and one
//! frame to each peer out of many requests.
//!
//! # Leases
//!
//! Every message of a leader carries the time at which it was sent, and followers repeat the latest one in their answers. A follower
//! votes for nobody else for one lease after it heard the leader. So once a majority has repeated a time, the leader is the only one
//! until one lease after it; it gives away [`LEASE_MARGIN_PERCENT`] of that for clocks that do not run equally fast.
//!
//! # The commit index
//!
//! A membership takes effect when its entry is applied. Majorities of two consecutive memberships overlap, but those of memberships
//! further apart need not. So a replica must never stand for election more than one change behind its log. The commit index is stored
//! with every batch of records and whenever a change is applied, and Raft does not campaign while a committed change is unapplied.
//!
//! # Caveats
//!
//! - A leader that hears from no majority does not step down by itself. [`Group::is_cut_off`] says so, and its partition refuses work.
//! - Entries are applied only after they were synced here, too, even where a majority of others has them.

mod election;
mod finish;
mod lease;
mod log;
mod membership;
mod message;
mod settling;
mod sleep;
mod types;

pub use lease::LEASE_MARGIN_PERCENT;
pub use log::{Archive, EntryLog, NoArchive};
pub use membership::{Membership, MembershipAt};
pub use message::{GroupMessage, SnapshotOffer};
pub use sleep::Idleness;
pub use types::{Body, Committed, LogId, Options, Output, Payload, RaftError, Record, Start, Vote};

use crate::fault::{Planted, is_planted};
use crate::ids::NodeId;
use crate::limits::ENTRY_BYTES_MAX;
use crate::placement::Members;
use ::raft::eraftpb::{ConfChangeTransition, ConfChangeV2, Message, MessageType};
use ::raft::{Config, ProgressState, RawNode, SnapshotStatus, StateRole};
use bytes::Bytes;
use election::Election;
use message::Kind;
use sleep::Sleep;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// Bytes of entries in one message, though it always holds one entry.
const MESSAGE_BYTES_MAX: u64 = 96 << 10;

/// Messages with entries that a follower may have left unanswered.
const IN_FLIGHT_MAX: usize = 64;

/// Bytes of committed entries that are handed out at once, though it is always one entry.
const APPLY_BYTES_MAX: u64 = 4 << 20;

/// Between two attempts of a replica that needs nobody else's vote.
const ALONE_PAUSE: Duration = Duration::from_millis(10);

/// How long a follower that was offered a snapshot is left alone before it is offered again.
const OFFER_AGAIN_AFTER: Duration = Duration::from_secs(3);

/// How long a replica that steps aside leaves a group without a leader before it stands. The others may be unable to elect one.
const STEP_ASIDE_MAX: Duration = Duration::from_secs(5);

/// Records that are not durable yet, and what may leave only then.
struct Unsynced {
    number: u64,
    last: Option<LogId>,
    has_records: bool,
    /// The log begins anew behind this entry, which the state holds.
    restarts_at: Option<u64>,
    messages: Vec<Message>,
}

/// The leader that this replica heard last.
#[derive(Debug, Clone, Copy)]
struct Heard {
    leader: u64,
    term: u64,
    at: Duration,
    stamp: Duration,
}

/// See the [module](self).
pub struct Group {
    raw: RawNode<EntryLog>,
    options: Options,
    election: Election,
    unsynced: VecDeque<Unsynced>,
    /// Messages whose records have become durable.
    released: Vec<Message>,
    /// The term up to which the vote is durable.
    synced_term: u64,
    heard: Option<Heard>,
    /// When messages were sent that followers have answered in this term.
    acked: BTreeMap<NodeId, Duration>,
    acked_in: u64,
    leads_since: Duration,
    next_heartbeat: Duration,
    tell_commit: Option<Duration>,
    /// See [`Group::announce_commits_lazily`].
    announces_lazily: bool,
    /// The commit index at the last [`Group::announce_commit`].
    announced: u64,
    offered: BTreeMap<u64, Duration>,
    /// The last term in which this replica led and began to hand over: others may have been elected since.
    given_away: u64,
    may_lead: bool,
    /// See [`Group::set_steps_aside`]: since when, or since it last knew a leader.
    steps_aside: Option<Duration>,
    /// The index of the last change of voters and the members before it, until it has settled.
    settling: Option<(u64, Members)>,
    offer: Option<SnapshotOffer>,
    sleep: Sleep,
}

impl Group {
    /// A replica that goes on from `start`.
    ///
    /// # Errors
    /// When the log cannot be read, or contradicts the state.
    pub fn new(options: Options, start: Start, now: Duration) -> Result<Self, RaftError> {
        let Start { vote, committed, applied, mut log } = start;
        log.vote = vote;
        log.applied = applied.id;
        log.membership = applied.membership;
        log.committed = committed.max(applied.id.index).min(log.last().index);
        log.load_after(applied.id.index).map_err(RaftError::Unreadable)?;
        if !is_planted(Planted::CommitIndexUnsaved) {
            // Earlier releases did not always store the commit index, and a torn write can lose it.
            log.committed = log.committed.max(log.implied_commit().unwrap_or(0));
        }
        let config = Config {
            id: options.me.0,
            // Time passes in `tick` here, and not by counting.
            election_tick: 10,
            heartbeat_tick: 1,
            applied: applied.id.index,
            max_size_per_msg: MESSAGE_BYTES_MAX,
            max_inflight_msgs: IN_FLIGHT_MAX,
            max_committed_size_per_ready: APPLY_BYTES_MAX,
            check_quorum: false,
            pre_vote: true,
            skip_bcast_commit: true,
            ..Config::default()
        };
        let silent = slog::Logger::root(slog::Discard, slog::o!());
        let raw = RawNode::new(&config, log, &silent).map_err(|why| RaftError::Damaged(why.to_string()))?;
        let is_alone = raw.store().membership.is_only(options.me);
        let (from, spread) =
            if is_alone { (now, Duration::ZERO) } else { (now.max(options.votes_from), options.spread) };
        let election = Election::new(from, spread, options.seed);
        Ok(Self {
            raw,
            election,
            unsynced: VecDeque::new(),
            released: Vec::new(),
            synced_term: vote.term,
            heard: None,
            acked: BTreeMap::new(),
            acked_in: 0,
            leads_since: now,
            next_heartbeat: now,
            tell_commit: None,
            announces_lazily: false,
            announced: 0,
            offered: BTreeMap::new(),
            given_away: 0,
            may_lead: true,
            steps_aside: None,
            settling: None,
            offer: None,
            sleep: Sleep::default(),
            options,
        })
    }

    /// A message of another replica.
    pub fn hear(&mut self, now: Duration, from: NodeId, message: GroupMessage) {
        let (kind, term, stamp) = (message.kind, message.term(), message.stamp);
        if !self.wake_for(now, from, kind) {
            return;
        }
        if kind.asks_for_vote() && !self.may_vote(now, message.is_transfer()) {
            return;
        }
        if kind == Kind::TakeOver && !self.may_stand(now) {
            return;
        }
        let mut message = message;
        let offer = message.snapshot.take();
        // A member that was removed, and those that nobody knows, are not answered.
        let _ = self.raw.step(message.into_message(from, self.options.me));
        let raft = &self.raw.raft;
        if kind.is_of_leader() && raft.leader_id == from.0 && raft.term == term {
            let latest = match self.heard {
                Some(heard) if (heard.leader, heard.term) == (from.0, term) => heard.stamp.max(stamp),
                _ => stamp,
            };
            self.heard = Some(Heard { leader: from.0, term, at: now, stamp: latest });
            if stamp == latest {
                self.follow_sleep(kind);
            }
            self.election.heard(now, self.options.lease, self.options.spread);
            match offer {
                Some(offer) if self.needs(&offer.at) => self.offer = Some(*offer),
                // It is offered again because the answer was lost. Without another one, the leader would send no entries any more.
                Some(offer) => self.restore(&offer.at),
                None => {}
            }
        }
        // Only a time that this leader has sent extends its lease. Zero means that the follower has seen none.
        let is_own_stamp = !stamp.is_zero() && stamp <= now;
        if kind.answers_leader() && self.term() == term && self.leads() && is_own_stamp {
            self.acked_now(from, stamp);
        }
    }

    fn acked_now(&mut self, from: NodeId, stamp: Duration) {
        let term = self.term();
        if std::mem::replace(&mut self.acked_in, term) != term {
            self.acked.clear();
        }
        let acked = self.acked.entry(from).or_default();
        *acked = stamp.max(*acked);
    }

    /// Proposes a command; its place in the log if nothing comes between.
    ///
    /// # Errors
    /// [`RaftError::NotLeader`], and [`RaftError::TooLarge`] for a command that followers could not receive.
    pub fn propose(&mut self, command: Bytes) -> Result<LogId, RaftError> {
        if command.len() > ENTRY_BYTES_MAX {
            return Err(RaftError::TooLarge(command.len()));
        }
        let entry = Payload::Command(command).into_entry(LogId::default());
        self.propose_entry(entry)
    }

    fn propose_entry(&mut self, entry: ::raft::eraftpb::Entry) -> Result<LogId, RaftError> {
        // A sole voter is elected before its term is durable. After a crash it would reuse the term for other entries than its learners have.
        let may_repeat_term =
            self.synced_term < self.term() && self.is_alone() && !self.membership().is_single();
        if !self.leads() || may_repeat_term {
            return Err(RaftError::NotLeader);
        }
        let mut message = Message::default();
        message.set_msg_type(MessageType::MsgPropose);
        message.from = self.options.me.0;
        message.set_entries(vec![entry].into());
        self.raw.step(message).map_err(|_| RaftError::NotLeader)?;
        Ok(self.last())
    }

    /// Makes these the members. Where several change, the old voters and the new ones must both agree until it is through.
    ///
    /// # Errors
    /// [`RaftError::NotLeader`], and [`RaftError::Changing`] while an earlier change is under way.
    pub fn change_members(&mut self, members: &Members) -> Result<LogId, RaftError> {
        if self.membership().is_joint() {
            return Err(RaftError::Changing);
        }
        let change = self.membership().change_to(members);
        if change.get_changes().is_empty() { Ok(self.applied()) } else { self.propose_change(&change) }
    }

    fn propose_change(&mut self, change: &ConfChangeV2) -> Result<LogId, RaftError> {
        if self.raw.raft.has_pending_conf() {
            return Err(RaftError::Changing);
        }
        let entry = Payload::Change(membership::encode_change(change).into()).into_entry(LogId::default());
        self.propose_entry(entry)
    }

    /// Asks that voter to lead instead. From now on this replica holds no lease in this term.
    pub fn hand_over(&mut self, to: NodeId) {
        if self.leads() {
            self.given_away = self.term();
            self.raw.transfer_leader(to.0);
        }
    }

    /// Goes on leading, since nobody took over.
    pub fn keep_leading(&mut self) {
        self.raw.raft.abort_leader_transfer();
    }

    /// All records up to that number are durable.
    pub fn synced(&mut self, number: u64) {
        while let Some(unsynced) =
            self.unsynced.pop_front_if(|unsynced| unsynced.number <= number || !unsynced.has_records)
        {
            self.raw.on_persist_ready(unsynced.number);
            if let Some(index) = unsynced.restarts_at {
                self.raw.advance_apply_to(index);
            }
            if let Some(last) = unsynced.last {
                self.raw.mut_store().archived(last);
            }
            self.released.extend(unsynced.messages);
        }
        if self.unsynced.is_empty() {
            self.synced_term = self.raw.store().vote.term;
        }
    }

    /// The state holds all up to the entry that the snapshot covers, and is durable.
    pub fn restore(&mut self, at: &MembershipAt) {
        let raft = &mut self.raw.raft;
        // A replica that has built the state itself may not have heard of any term.
        if raft.term < at.id.term {
            raft.become_follower(at.id.term, ::raft::INVALID_ID);
        }
        let leader = raft.leader_id;
        // Refused only if it is not needed, which `needs` has told.
        let _ = raft.step(message::restored(at, leader, self.options.me, raft.term));
        // Raft takes the sender for the leader. If no leader was known, the sender is this replica itself.
        raft.leader_id = leader;
    }

    /// Whether Raft would take this snapshot: the log does not lead there, and this replica is a member as of it.
    pub fn needs(&self, at: &MembershipAt) -> bool {
        let (log, id) = (&self.raw.raft.raft_log, at.id);
        let is_ahead = id.index > log.committed && !log.match_term(id.index, id.term);
        is_ahead && at.membership.contains(self.options.me) && !self.leads()
    }

    /// The link to a node broke.
    pub fn peer_lost(&mut self, now: Duration, node: NodeId, rank: impl FnOnce(&[NodeId]) -> Option<u32>) {
        if self.leads() {
            self.raw.report_unreachable(node.0);
            self.sleep_without(now, node);
        } else if self.raw.raft.leader_id == node.0 {
            let spread = self.wake_without_leader();
            let mut candidates: Vec<NodeId> = self.voters().into_iter().collect();
            candidates.retain(|&candidate| candidate != node);
            if let Some(rank) = rank(&candidates) {
                self.election.lost(node, rank, now);
                self.election.defer(spread);
            }
        }
    }

    /// There is a link to a node again.
    pub fn peer_found(&mut self, now: Duration, node: NodeId) {
        self.wake_for_member(now, node);
        if is_planted(Planted::StandWhenDown) && self.election.lost == Some(node) {
            self.election.put_off(Duration::MAX);
        } else if self.voters().contains(&node) {
            self.election.reaches_another(self.options.heartbeat, now);
        }
    }

    /// Whether this replica may be elected. One whose state is damaged may not.
    pub fn set_may_lead(&mut self, may_lead: bool) {
        self.may_lead = may_lead;
    }

    /// Whether this replica leaves leadership to the others, because its node is unfit.
    pub fn set_steps_aside(&mut self, steps_aside: bool, now: Duration) {
        let since = self.steps_aside.filter(|_| !self.leads() && !self.sleeps()).unwrap_or(now);
        self.steps_aside = steps_aside.then(|| since.max(self.heard.map_or(since, |heard| heard.at)));
    }

    /// Lets entries up to that index go, which the state holds durably.
    pub fn compact(&mut self, index: u64) {
        let index = index.min(self.applied().index);
        self.raw.mut_store().compact(index);
    }

    /// Sets the snapshot of this group's state, if it is small enough to travel with Raft's own message. It is encoded only
    /// when a replica needs it.
    pub fn set_small_state(&mut self, encode: Box<dyn Fn() -> Bytes + Send + Sync>) {
        self.raw.mut_store().small_state = Some(encode);
    }

    /// When [`Group::tick`] is due next.
    pub fn next_due(&self) -> Duration {
        if self.is_asleep() {
            Duration::MAX
        } else if self.leads() {
            self.next_heartbeat.min(self.tell_commit.unwrap_or(Duration::MAX))
        } else {
            self.election.at()
        }
    }

    /// Does what is due.
    pub fn tick(&mut self, now: Duration) {
        if self.is_asleep() {
            return;
        }
        if self.leads() {
            self.tick_leader(now);
        } else if !self.may_stand(now) {
            let pause = if self.is_alone() { ALONE_PAUSE } else { self.options.heartbeat };
            self.election.put_off(self.options.votes_from.max(now + pause));
        } else if self.is_alone() || self.election.is_due(self.options.heartbeat, now) {
            self.election.put_off(now + ALONE_PAUSE);
            // Refused while a change of the members is not applied; the next attempt may succeed.
            let _ = self.raw.campaign();
        }
    }

    fn tick_leader(&mut self, now: Duration) {
        if now >= self.next_heartbeat {
            // At the same moments for all groups of a node, so that their heartbeats travel together.
            let beat = self.options.heartbeat.as_micros().max(1) as u64;
            self.next_heartbeat = Duration::from_micros((now.as_micros() as u64 / beat + 1) * beat);
            self.raw.ping();
            self.offer_again(now);
            if self.membership().is_joint() {
                let mut leave = ConfChangeV2::default();
                leave.set_transition(ConfChangeTransition::Auto);
                // Refused as long as the change that began it is not applied.
                let _ = self.propose_change(&leave);
            }
            self.give_up_without_vote();
        }
        if self.tell_commit.is_some_and(|at| now >= at) {
            self.tell_commit = None;
            let committed = self.raw.raft.raft_log.committed;
            let behind = |(&id, progress): (&u64, &::raft::Progress)| {
                let behind = progress.committed_index < progress.matched.min(committed);
                (behind && id != self.options.me.0).then_some(id)
            };
            let behind: Vec<u64> = self.raw.raft.prs().iter().filter_map(behind).collect();
            for follower in behind {
                self.raw.raft.send_append(follower);
            }
        }
    }

    /// Has another replica lead where this one votes no more, and so has no lease. It is elected if it knows that it is to vote no
    /// more, but not that this is committed.
    fn give_up_without_vote(&mut self) {
        let goes_on = is_planted(Planted::LeadWithoutVote);
        let membership = self.membership();
        if goes_on || membership.is_joint() || membership.voters.contains(&self.options.me) {
            return;
        }
        let matched = self.matched();
        let heir = membership.voters.iter().copied().max_by_key(|voter| matched.get(voter).copied());
        if let Some(heir) = heir {
            self.keep_leading();
            self.hand_over(heir);
        }
    }

    /// Raft waits for the end of a snapshot that it has offered; followers say nothing when they give up.
    fn offer_again(&mut self, now: Duration) {
        let waits = |id: u64| {
            self.raw.raft.prs().get(id).is_some_and(|progress| progress.state == ProgressState::Snapshot)
        };
        // The follower has built an earlier state itself, and the log leads on from there.
        let needs_none = |id: u64| {
            self.raw.raft.prs().get(id).is_some_and(|progress| progress.matched >= self.base().index)
        };
        let due: Vec<u64> = self
            .offered
            .iter()
            .filter(|&(&id, &at)| (now >= at + OFFER_AGAIN_AFTER || needs_none(id)) && waits(id))
            .map(|(&id, _)| id)
            .collect();
        for follower in due {
            self.offered.remove(&follower);
            self.raw.report_snapshot(follower, SnapshotStatus::Failure);
        }
    }

    /// False after a restart, until any lease that the replica granted before it has expired.
    pub fn has_votes(&self, now: Duration) -> bool {
        now >= self.options.votes_from || self.is_alone() || is_planted(Planted::VoteAfterRestart)
    }

    fn may_vote(&self, now: Duration, is_transfer: bool) -> bool {
        if !self.has_votes(now) {
            return false;
        }
        // The leader itself asked the candidate to take its place.
        if is_transfer {
            return true;
        }
        let granted = self.heard.is_some_and(|heard| now < heard.at + self.options.lease);
        // A leader's news of its majority is a round trip old when it arrives.
        let fresh = self.options.lease + self.round_trip();
        let holds = self.heard_majority(now).is_some_and(|at| now < at.max(self.sleep.woke_at) + fresh);
        !granted && !holds
    }

    fn may_stand(&self, now: Duration) -> bool {
        // Alone it is elected at once, and then all of its log must be durable; behind a snapshot it always must.
        let is_synced = match self.is_alone() {
            true => self.unsynced.is_empty(),
            false => self.unsynced.iter().all(|unsynced| unsynced.restarts_at.is_none()),
        };
        // A state that was restored in this turn is not among the unsynced records yet.
        let is_restoring = self.raw.snap().is_some();
        let may_lead = self.may_lead && self.steps_aside.is_none_or(|since| now >= since + STEP_ASIDE_MAX);
        may_lead && is_synced && !is_restoring && self.has_votes(now) && self.raw.raft.promotable()
    }

    /// Whether anything is to be done as soon as [`Group::synced`] is told that records are durable. If not, that may wait until there
    /// is something else to do.
    pub fn waits_for_sync(&self) -> bool {
        let committed = self.raw.raft.raft_log.committed;
        let is_next = |unsynced: &Unsynced| !unsynced.messages.is_empty() || unsynced.restarts_at.is_some();
        // Its own entries may be committed before they are durable here, and are applied only then.
        let is_last =
            || committed > self.applied().index || self.others().any(|progress| progress.matched > committed);
        self.is_alone() || self.unsynced.iter().any(is_next) || self.leads() && is_last()
    }

    /// Whether anything may be to be done as soon as a follower confirms what it has: something is not committed, or a follower lacks
    /// what it was not sent yet.
    pub fn waits_for_followers(&self) -> bool {
        let last = self.raw.raft.raft_log.last_index();
        let lacks = |progress: &::raft::Progress| {
            progress.state != ProgressState::Replicate || progress.next_idx <= last
        };
        let is_changing = self.raw.raft.lead_transferee.is_some();
        self.leads() && (is_changing || self.raw.raft.raft_log.committed < last || self.others().any(lacks))
    }

    fn others(&self) -> impl Iterator<Item = &::raft::Progress> {
        let me = self.options.me.0;
        self.raw.raft.prs().iter().filter(move |(id, _)| **id != me).map(|(_, progress)| progress)
    }

    /// Whether this is the only voter.
    pub fn is_alone(&self) -> bool {
        self.membership().is_only(self.options.me)
    }

    /// Whether this replica leads, as far as it knows.
    pub fn leads(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    /// Whether it leads and its state holds all that earlier leaders have committed.
    pub fn leads_with_all(&self) -> bool {
        self.leads() && self.applied().term == self.term()
    }

    /// The leader, as far as this replica knows.
    pub fn leader(&self) -> Option<NodeId> {
        Some(self.raw.raft.leader_id).filter(|&leader| leader != 0).map(NodeId)
    }

    /// The term that this replica has reached.
    pub fn term(&self) -> u64 {
        self.raw.raft.term
    }

    /// Whom it voted for in this term.
    pub fn vote(&self) -> Option<NodeId> {
        Some(self.raw.raft.vote).filter(|&vote| vote != 0).map(NodeId)
    }

    /// The last entry of its log.
    pub fn last(&self) -> LogId {
        let log = &self.raw.raft.raft_log;
        LogId { term: log.last_term(), index: log.last_index() }
    }

    /// The last entry that was handed out to be applied.
    pub fn applied(&self) -> LogId {
        self.raw.store().applied
    }

    /// The last entry that is not in the log any more.
    pub fn base(&self) -> LogId {
        self.raw.store().base()
    }

    /// The members as of the last entry that was handed out.
    pub fn membership(&self) -> &Membership {
        &self.raw.store().membership
    }

    /// All whose votes count.
    pub fn voters(&self) -> BTreeSet<NodeId> {
        &self.membership().voters | &self.membership().outgoing
    }

    /// Up to which entry each other member's log is known to be durable and equal; none where this replica does not lead.
    pub fn matched(&self) -> BTreeMap<NodeId, u64> {
        if !self.leads() {
            return BTreeMap::new();
        }
        let progress = self.raw.raft.prs().iter();
        progress.map(|(&id, progress)| (NodeId(id), progress.matched)).collect()
    }
}
