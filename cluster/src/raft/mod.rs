//! One replica of a Raft group: elections, replication, membership and leases, without access to clock, network or disk.
//!
//! The `raft` crate implements the protocol, and only this module imports it. [`Group`] adds leases that tolerate clock
//! drift, real-time election timers, out-of-band snapshot transfer, and eviction of log entries from memory.
//!
//! ```text
//! hear, propose, synced, tick ──▶ Group ──finish──▶ Output: records to sync, messages to send, entries to apply
//! ```
//!
//! The caller may feed in all pending inputs before it calls [`Group::finish`]. This batches many requests
//! into one log write and one frame per peer.
//!
//! # Leases
//!
//! Every message from a leader carries its send time, and followers echo the latest one in their responses. After hearing from the leader,
//! a follower refuses to vote for another node for one lease duration. So once a majority has echoed a time, no other leader can exist
//! until one lease duration later. The leader deducts [`LEASE_MARGIN_PERCENT`] for clock drift.
//!
//! # The commit index
//!
//! A membership takes effect when its entry is applied. Majorities of two consecutive memberships overlap, but those of memberships
//! further apart need not. So a replica must never stand for election more than one change behind its log. The commit index is stored
//! with every batch of records and whenever a change is applied, and Raft does not campaign while a committed change is unapplied.
//!
//! # Caveats
//!
//! - A leader without a majority does not step down. [`Group::is_cut_off`] reports this, and its partition rejects requests.
//! - Entries are applied only after they are synced locally, even if a majority of other replicas already has them.

mod election;
mod finish;
mod lease;
mod log;
mod membership;
mod message;
mod settling;
mod sleep;
mod timers;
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
use ::raft::eraftpb::{ConfChangeV2, Message, MessageType};
use ::raft::{Config, ProgressState, RawNode, StateRole};
use bytes::Bytes;
use election::Election;
use message::Kind;
use sleep::Sleep;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// Maximum bytes of entries in one message. A single larger entry is still sent.
const MESSAGE_BYTES_MAX: u64 = 96 << 10;

/// Maximum number of unacknowledged append messages per follower.
const IN_FLIGHT_MAX: usize = 64;

/// Maximum bytes of committed entries returned at once. A single larger entry is still returned.
const APPLY_BYTES_MAX: u64 = 4 << 20;

/// How long a replica that steps aside waits without a leader before it campaigns. The others may be unable to elect one.
const STEP_ASIDE_MAX: Duration = Duration::from_secs(5);

/// Records that are not yet durable, and the messages that must wait for them.
struct Unsynced {
    number: u64,
    last: Option<LogId>,
    has_records: bool,
    /// The log restarts after this index, which a restored snapshot covers.
    restarts_at: Option<u64>,
    messages: Vec<Message>,
}

/// The most recent contact from a leader.
#[derive(Debug, Clone, Copy)]
struct LeaderContact {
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
    /// The latest term whose vote record is durable.
    synced_term: u64,
    leader_contact: Option<LeaderContact>,
    /// For each follower, the send time of the latest message that it has acknowledged in this term.
    acked: BTreeMap<NodeId, Duration>,
    acked_in: u64,
    leads_since: Duration,
    next_heartbeat: Duration,
    announce_commit_at: Option<Duration>,
    /// See [`Group::announce_commits_lazily`].
    announces_lazily: bool,
    /// The commit index at the last [`Group::announce_commit`].
    announced: u64,
    offered: BTreeMap<u64, Duration>,
    /// The last term in which this replica began a leadership transfer. Another leader may have been elected since.
    transfer_term: u64,
    may_lead: bool,
    /// When [`Group::set_steps_aside`] took effect, or when this replica last knew a leader, whichever is later.
    steps_aside: Option<Duration>,
    /// The index of the last change of voters and the members before it, until it has settled.
    settling: Option<(u64, Members)>,
    offer: Option<SnapshotOffer>,
    sleep: Sleep,
}

impl Group {
    /// Creates a replica that resumes from `start`.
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
            // A stored log may lack the commit index, and a torn write can lose it.
            log.committed = log.committed.max(log.implied_commit().unwrap_or(0));
        }
        let config = Config {
            id: options.me.0,
            // Unused: `tick` drives the timers by real time instead of counting ticks.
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
        let is_sole_voter = raw.store().membership.is_only(options.me);
        let (from, spread) =
            if is_sole_voter { (now, Duration::ZERO) } else { (now.max(options.votes_from), options.spread) };
        let election = Election::new(from, spread, options.seed);
        Ok(Self {
            raw,
            election,
            unsynced: VecDeque::new(),
            released: Vec::new(),
            synced_term: vote.term,
            leader_contact: None,
            acked: BTreeMap::new(),
            acked_in: 0,
            leads_since: now,
            next_heartbeat: now,
            announce_commit_at: None,
            announces_lazily: false,
            announced: 0,
            offered: BTreeMap::new(),
            transfer_term: 0,
            may_lead: true,
            steps_aside: None,
            settling: None,
            offer: None,
            sleep: Sleep::default(),
            options,
        })
    }

    /// Handles a message from another replica.
    pub fn receive(&mut self, now: Duration, from: NodeId, message: GroupMessage) {
        let (kind, term, stamp) = (message.kind, message.term(), message.stamp);
        if !self.wake_for(now, from, kind) {
            return;
        }
        if kind.is_vote_request() && !self.may_vote(now, message.is_transfer()) {
            return;
        }
        if kind == Kind::TakeOver && !self.may_campaign(now) {
            return;
        }
        let mut message = message;
        let offer = message.snapshot.take();
        // Messages from removed members and unknown nodes get no response.
        let _ = self.raw.step(message.into_message(from, self.options.me));
        let raft = &self.raw.raft;
        if kind.is_of_leader() && raft.leader_id == from.0 && raft.term == term {
            let latest = match self.leader_contact {
                Some(contact) if (contact.leader, contact.term) == (from.0, term) => contact.stamp.max(stamp),
                _ => stamp,
            };
            self.leader_contact = Some(LeaderContact { leader: from.0, term, at: now, stamp: latest });
            if stamp == latest {
                self.follow_sleep(kind);
            }
            self.election.record_contact(now, self.options.lease, self.options.spread);
            match offer {
                Some(offer) if self.needs(&offer.at) => self.offer = Some(*offer),
                // The offer is repeated because the response was lost. Respond again, or the leader would stop sending entries.
                Some(offer) => self.restore(&offer.at),
                None => {}
            }
        }
        // Only a time that this leader has sent extends its lease. Zero means that the follower has not seen one.
        let is_own_stamp = !stamp.is_zero() && stamp <= now;
        if kind.is_response_to_leader() && self.term() == term && self.leads() && is_own_stamp {
            self.record_ack(from, stamp);
        }
    }

    fn record_ack(&mut self, from: NodeId, stamp: Duration) {
        let term = self.term();
        if std::mem::replace(&mut self.acked_in, term) != term {
            self.acked.clear();
        }
        let acked = self.acked.entry(from).or_default();
        *acked = stamp.max(*acked);
    }

    /// Proposes a command. Returns the log position that it will have unless leadership changes.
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
            self.synced_term < self.term() && self.is_sole_voter() && !self.membership().is_single();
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

    /// Proposes a new membership. A change of several members uses joint consensus: it needs both the old and the new majority.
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

    /// Transfers leadership to the voter `to`. This replica holds no lease for the rest of the term.
    pub fn hand_over(&mut self, to: NodeId) {
        if self.leads() {
            self.transfer_term = self.term();
            self.raw.transfer_leader(to.0);
        }
    }

    /// Aborts a leadership transfer that has not completed.
    pub fn abort_transfer(&mut self) {
        self.raw.raft.abort_leader_transfer();
    }

    /// Reports that all records up to `number` are durable.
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

    /// Reports that the state machine has durably installed the snapshot at `at`.
    pub fn restore(&mut self, at: &MembershipAt) {
        let raft = &mut self.raw.raft;
        // A replica that has built the state locally may not have seen any term yet.
        if raft.term < at.id.term {
            raft.become_follower(at.id.term, ::raft::INVALID_ID);
        }
        let leader = raft.leader_id;
        // This fails only if the snapshot is unnecessary, which `needs` has already checked.
        let _ = raft.step(message::restored(at, leader, self.options.me, raft.term));
        // Raft assumes that the sender is the leader. If no leader was known, the sender is this replica itself.
        raft.leader_id = leader;
    }

    /// Whether Raft would accept this snapshot: it is ahead of the log, and its membership includes this replica.
    pub fn needs(&self, at: &MembershipAt) -> bool {
        let (log, id) = (&self.raw.raft.raft_log, at.id);
        let is_ahead = id.index > log.committed && !log.match_term(id.index, id.term);
        is_ahead && at.membership.contains(self.options.me) && !self.leads()
    }

    /// Reports that the link to a node is down.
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

    /// Reports that the link to a node is up again.
    pub fn peer_reconnected(&mut self, now: Duration, node: NodeId) {
        self.wake_for_member(now, node);
        if is_planted(Planted::StandWhenDown) && self.election.lost == Some(node) {
            self.election.postpone(Duration::MAX);
        } else if self.voters().contains(&node) {
            self.election.voter_reachable(self.options.heartbeat, now);
        }
    }

    /// Sets whether this replica may be elected. A replica with damaged state may not.
    pub fn set_may_lead(&mut self, may_lead: bool) {
        self.may_lead = may_lead;
    }

    /// Sets whether this replica avoids leadership because its node is unhealthy.
    pub fn set_steps_aside(&mut self, steps_aside: bool, now: Duration) {
        let since = self.steps_aside.filter(|_| !self.leads() && !self.sleeps()).unwrap_or(now);
        self.steps_aside =
            steps_aside.then(|| since.max(self.leader_contact.map_or(since, |contact| contact.at)));
    }

    /// Discards the log entries up to `index`, which the state machine has made durable.
    pub fn compact(&mut self, index: u64) {
        let index = index.min(self.applied().index);
        self.raw.mut_store().compact(index);
    }

    /// Sets the snapshot encoder for a state that is small enough to be sent inside Raft's snapshot message.
    /// It is called only when a replica needs a snapshot.
    pub fn set_small_state(&mut self, encode: Box<dyn Fn() -> Bytes + Send + Sync>) {
        self.raw.mut_store().small_state = Some(encode);
    }

    /// False after a restart, until any lease that the replica granted before it has expired.
    pub fn may_grant_votes(&self, now: Duration) -> bool {
        now >= self.options.votes_from || self.is_sole_voter() || is_planted(Planted::VoteAfterRestart)
    }

    fn may_vote(&self, now: Duration, is_transfer: bool) -> bool {
        if !self.may_grant_votes(now) {
            return false;
        }
        // The leader itself initiated this election to transfer leadership.
        if is_transfer {
            return true;
        }
        let granted = self.leader_contact.is_some_and(|contact| now < contact.at + self.options.lease);
        // Acknowledgments are already one round trip old when they reach the leader.
        let fresh = self.options.lease + self.round_trip();
        let holds = self.majority_acked_at(now).is_some_and(|at| now < at.max(self.sleep.woke_at) + fresh);
        !granted && !holds
    }

    fn may_campaign(&self, now: Duration) -> bool {
        // A sole voter wins immediately, so its whole log must be durable. A log restart after a snapshot always must be.
        let is_synced = match self.is_sole_voter() {
            true => self.unsynced.is_empty(),
            false => self.unsynced.iter().all(|unsynced| unsynced.restarts_at.is_none()),
        };
        // A state that was restored in this turn is not among the unsynced records yet.
        let is_restoring = self.raw.snap().is_some();
        let may_lead = self.may_lead && self.steps_aside.is_none_or(|since| now >= since + STEP_ASIDE_MAX);
        may_lead && is_synced && !is_restoring && self.may_grant_votes(now) && self.raw.raft.promotable()
    }

    /// Whether work is waiting for the next call of [`Group::synced`]. If not, that call can be deferred
    /// until the next input arrives.
    pub fn waits_for_sync(&self) -> bool {
        let committed = self.raw.raft.raft_log.committed;
        let is_next = |unsynced: &Unsynced| !unsynced.messages.is_empty() || unsynced.restarts_at.is_some();
        // A leader's entries may be committed before they are durable locally, but are applied only after the sync.
        let is_last =
            || committed > self.applied().index || self.others().any(|progress| progress.matched > committed);
        self.is_sole_voter() || self.unsynced.iter().any(is_next) || self.leads() && is_last()
    }

    /// Whether a follower's acknowledgment may trigger work: an entry is uncommitted, or a follower has not
    /// been sent all entries.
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
    pub fn is_sole_voter(&self) -> bool {
        self.membership().is_only(self.options.me)
    }

    /// Whether this replica considers itself the leader.
    pub fn leads(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    /// Whether this replica is the leader and has applied all entries committed in earlier terms.
    pub fn is_ready_leader(&self) -> bool {
        self.leads() && self.applied().term == self.term()
    }

    /// The leader, as far as this replica knows.
    pub fn leader(&self) -> Option<NodeId> {
        Some(self.raw.raft.leader_id).filter(|&leader| leader != 0).map(NodeId)
    }

    /// The current term.
    pub fn term(&self) -> u64 {
        self.raw.raft.term
    }

    /// The candidate that this replica voted for in the current term.
    pub fn vote(&self) -> Option<NodeId> {
        Some(self.raw.raft.vote).filter(|&vote| vote != 0).map(NodeId)
    }

    /// The last entry of its log.
    pub fn last(&self) -> LogId {
        let log = &self.raw.raft.raft_log;
        LogId { term: log.last_term(), index: log.last_index() }
    }

    /// The last entry that was returned for applying.
    pub fn applied(&self) -> LogId {
        self.raw.store().applied
    }

    /// The last entry that was compacted out of the log.
    pub fn base(&self) -> LogId {
        self.raw.store().base()
    }

    /// The membership as of the last applied entry.
    pub fn membership(&self) -> &Membership {
        &self.raw.store().membership
    }

    /// All voters, including the outgoing ones.
    pub fn voters(&self) -> BTreeSet<NodeId> {
        &self.membership().voters | &self.membership().outgoing
    }

    /// Each member's match index: its log is durable and equals the leader's up to there. Empty unless this replica is the leader.
    pub fn matched(&self) -> BTreeMap<NodeId, u64> {
        if !self.leads() {
            return BTreeMap::new();
        }
        let progress = self.raw.raft.prs().iter();
        progress.map(|(&id, progress)| (NodeId(id), progress.matched)).collect()
    }
}
