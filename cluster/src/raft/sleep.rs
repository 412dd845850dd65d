//! Sleeping groups: an idle leader sends no heartbeats, and its followers run no election timers.
//!
//! ```text
//!           idle, and the followers have the whole log           every reachable follower has answered
//!   Awake ──────────────────────────────────────────▶ Announcing ─────────────────────────────────────▶ Asleep
//!     ▲                                                   │   ◀──── a history scan needs a lease ────────┤
//!     └────────── a request, an entry, a campaign, or a link that matters has changed ◀──────────────────┘
//! ```
//!
//! Sleep only stops timers. Leases expire as usual, so a woken leader asks a majority before it serves a read, and no safety property
//! depends on this module. The links between the nodes detect failures for all sleeping groups at once.
//!
//! A follower that loses the link to its sleeping leader campaigns at a random time within [`Idleness::election_spread`], so that the
//! groups of a failed node do not all elect at once. A [wake-up](GroupMessage::wake) from a node with a request ends that delay.

use super::Group;
use super::message::{GroupMessage, Kind};
use crate::ids::NodeId;
use ::raft::StateRole;
use std::collections::BTreeSet;
use std::time::Duration;

/// The input of [`Group::update_sleep`].
#[derive(Debug, Clone, Copy)]
pub struct Idleness {
    /// How long a leader must have had no request before it sleeps. None if it must not sleep.
    pub sleep_after: Option<Duration>,
    /// Requests were served since the last call without the group's knowledge.
    pub has_requests: bool,
    /// The time over which the sleeping groups of this node spread their elections.
    pub election_spread: Duration,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum State {
    #[default]
    Awake,
    /// All heartbeats since that time tell the followers to sleep. Only a leader has this state.
    Announcing(Duration),
    Asleep,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Sleep {
    state: State,
    /// The term, leader and last index with which it fell asleep. A change of any of them wakes it.
    position: (u64, u64, u64),
    /// Members that the leader does not wait for, because their links are down.
    absent: BTreeSet<NodeId>,
    has_requests: bool,
    idle_since: Duration,
    tended_at: Duration,
    election_spread: Duration,
    /// When the leader last resumed its heartbeats. Its followers had no reason to answer before.
    pub(super) woke_at: Duration,
    /// The leader to which this follower must send a wake-up.
    pub(super) wakes: Option<NodeId>,
}

impl Group {
    /// Whether this replica sleeps, or is telling its followers to.
    pub fn sleeps(&self) -> bool {
        self.sleep.state != State::Awake
    }

    /// Whether no timer runs.
    pub(super) fn is_asleep(&self) -> bool {
        self.sleep.state == State::Asleep
    }

    /// Counts a client's request, which keeps a leader awake.
    pub fn note_request(&mut self, now: Duration) {
        self.sleep.has_requests = true;
        if self.sleeps() && self.leads() {
            self.wake(now);
        }
    }

    /// Lets an idle leader fall asleep, and wakes a replica that has missed a change of a link. To be called every second while the
    /// group is awake, and at any interval while it sleeps.
    pub fn update_sleep(&mut self, now: Duration, idleness: Idleness, is_up: impl Fn(NodeId) -> bool) {
        let previous = std::mem::replace(&mut self.sleep.tended_at, now);
        if std::mem::take(&mut self.sleep.has_requests) || idleness.has_requests {
            self.sleep.idle_since = previous;
        }
        self.sleep.election_spread = idleness.election_spread;
        if !self.leads() {
            if self.is_asleep() && !self.leader().is_some_and(is_up) {
                self.wake(now);
            }
            return;
        }

        let idle = now.saturating_sub(self.sleep.idle_since.max(self.leads_since));
        let absent: BTreeSet<NodeId> = self.followers().filter(|&node| !is_up(node)).collect();
        if idleness.sleep_after.is_none_or(|after| idle < after) || !self.may_sleep_without(&absent) {
            return self.wake(now);
        }
        if !self.sleeps() || !self.sleep.absent.is_subset(&absent) {
            self.sleep.position = self.position();
            self.announce_sleep(now);
            self.next_heartbeat = now;
        }
        self.sleep.absent = absent;
    }

    fn followers(&self) -> impl Iterator<Item = NodeId> {
        self.raw.raft.prs().iter().map(|(&id, _)| NodeId(id)).filter(|&node| node != self.options.me)
    }

    fn position(&self) -> (u64, u64, u64) {
        (self.term(), self.raw.raft.leader_id, self.raw.raft.raft_log.last_index())
    }

    /// Whether the members that are not `absent` form a majority and are fully caught up.
    fn may_sleep_without(&self, absent: &BTreeSet<NodeId>) -> bool {
        let (raft, last) = (&self.raw.raft, self.last());
        let has_all = |(&id, progress): (&u64, &::raft::Progress)| {
            progress.matched == last.index || absent.contains(&NodeId(id))
        };
        let is_changing =
            self.membership().is_joint() || self.is_settling() || raft.lead_transferee.is_some();
        let is_applied =
            self.applied() == last && self.is_ready_leader() && self.announce_commit_at.is_none();
        is_applied
            && !is_changing
            && self.membership().votes(self.options.me)
            && self.membership().is_quorum(&(&self.membership().voters - absent))
            && raft.prs().iter().all(has_all)
    }

    /// Makes the leader send heartbeats until every reachable follower has acknowledged one that was sent now or later.
    fn announce_sleep(&mut self, now: Duration) {
        self.resume(now);
        self.sleep.state = State::Announcing(now);
    }

    fn resume(&mut self, now: Duration) {
        if self.is_asleep() {
            self.sleep.woke_at = now;
        }
    }

    /// Restarts the timers. A follower also wakes its leader, which it would otherwise replace.
    fn wake(&mut self, now: Duration) {
        if !self.sleeps() {
            return;
        }
        self.resume(now);
        self.sleep.state = State::Awake;
        if self.leads() {
            self.next_heartbeat = now;
        } else {
            self.election.expect_leader(now, self.options.lease, self.options.spread);
            self.sleep.wakes = self.leader();
        }
    }

    /// Makes a sleeping leader request a lease without waking its followers. The request is repeated until they respond.
    pub fn confirm_asleep(&mut self, now: Duration) {
        if self.sleeps() && self.leads() {
            self.next_heartbeat = now + self.options.heartbeat;
            self.announce_sleep(now);
        }
    }

    /// Wakes the replica if a message calls for that. Returns whether Raft is to handle the message.
    pub(super) fn wake_for(&mut self, now: Duration, from: NodeId, kind: Kind) -> bool {
        if kind == Kind::Wake {
            self.wake(now);
            self.election.expedite(now);
            return false;
        }
        if !self.sleeps()
            || kind.is_of_leader()
            || kind.is_response_to_leader() && !self.sleep.absent.contains(&from)
        {
            return true;
        }
        // The lease has expired, but the leader may be healthy. Give it until the next attempt to renew the lease.
        let is_early = kind == Kind::PreVote && self.leader() != Some(from);
        self.wake(now);
        !is_early
    }

    /// Sleeps or wakes according to the leader's latest message.
    pub(super) fn follow_sleep(&mut self, kind: Kind) {
        let sleeps = kind == Kind::Sleep && self.raw.raft.state == StateRole::Follower;
        self.sleep.state = if sleeps { State::Asleep } else { State::Awake };
        if sleeps {
            self.sleep.position = self.position();
        }
    }

    /// The link to a follower broke. The leader wakes only if that leaves it without a majority, which it has to report.
    pub(super) fn sleep_without(&mut self, now: Duration, node: NodeId) {
        if self.sleeps() && self.membership().contains(node) {
            self.sleep.absent.insert(node);
            if !self.may_sleep_without(&self.sleep.absent) {
                self.wake(now);
                // A link is closed after about a lease of silence, which counts towards being cut off.
                self.sleep.woke_at = self.sleep.woke_at.min(now.saturating_sub(self.options.lease));
            }
        }
    }

    /// The link to the leader broke. Returns the time over which to spread the election, which is zero unless the group slept.
    pub(super) fn wake_without_leader(&mut self) -> Duration {
        match std::mem::take(&mut self.sleep.state) {
            State::Awake => Duration::ZERO,
            _ => self.sleep.election_spread,
        }
    }

    /// Handles a restored link. The node may have restarted or missed entries.
    pub(super) fn wake_for_member(&mut self, now: Duration, node: NodeId) {
        if self.leads() && self.membership().contains(node) {
            self.wake(now);
        }
    }

    /// Wakes a replica whose log or role has changed, and ends an announcement that all have answered.
    pub(super) fn review_sleep(&mut self, now: Duration) {
        if !self.sleeps() {
            return;
        }
        if self.position() != self.sleep.position || self.raw.raft.lead_transferee.is_some() {
            return self.wake(now);
        }
        let State::Announcing(since) = self.sleep.state else { return };
        let has_answered = |node: NodeId| {
            self.sleep.absent.contains(&node) || self.acked.get(&node).is_some_and(|&at| at >= since)
        };
        if self.followers().all(has_answered) {
            self.sleep.state = State::Asleep;
        }
    }

    /// Turns a heartbeat into the announcement, while the leader sleeps.
    pub(super) fn mark_sleep(&self, mut message: GroupMessage) -> GroupMessage {
        if message.kind == Kind::Heartbeat && self.sleeps() {
            message.kind = Kind::Sleep;
        }
        message
    }
}
