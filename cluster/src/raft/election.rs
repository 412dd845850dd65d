//! Election timers.
//!
//! Each message from the leader postpones a follower's election. When the link to the leader fails, the follower campaigns
//! as soon as the lease that it granted has expired. Attempts are staggered by rank to avoid a split vote. All delays grow
//! with the measured [round trip](crate::round_trip), so that an attempt on a slow network can finish before the next.

use super::Group;
use crate::ids::NodeId;
use std::time::Duration;

/// Delay from the expiry of the granted lease to the first attempt.
const AFTER_LEASE: Duration = Duration::from_millis(10);

/// Retry delay just after the lease has expired. Another voter may have heard from the leader one heartbeat later.
const FAST_RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Delay between later attempts. It doubles each time, because the cause of the failure may persist.
const RETRY_PAUSE: Duration = Duration::from_millis(150);

/// See [`RETRY_PAUSE`].
const RETRY_PAUSE_MAX: Duration = Duration::from_millis(1200);

/// Additional delay for each rank.
const STAGGER: Duration = Duration::from_millis(60);

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Election {
    /// The time of the next attempt.
    at: Duration,
    /// When the granted lease expires.
    lease_end: Duration,
    pause: Duration,
    /// The leader whose link failed, if that is the reason for the election.
    pub(super) lost: Option<NodeId>,
    /// Delay from the expiry of that leader's lease to this replica's attempt.
    stagger: Duration,
    /// The attempt is delayed further because the group was sleeping.
    is_deferred: bool,
    /// An upper estimate of the round trip to the other replicas.
    pub(super) round_trip: Duration,
    random: u64,
}

impl Group {
    /// Sets an upper estimate of the round trip to the other replicas. It delays elections, and never affects a lease.
    pub fn set_round_trip(&mut self, round_trip: Duration) {
        self.election.round_trip = round_trip;
    }

    /// The estimate from [`Group::set_round_trip`].
    pub fn round_trip(&self) -> Duration {
        self.election.round_trip
    }
}

impl Election {
    pub(super) fn new(now: Duration, spread: Duration, seed: u64) -> Self {
        let mut election = Self {
            at: now,
            lease_end: now,
            pause: RETRY_PAUSE,
            lost: None,
            stagger: Duration::ZERO,
            is_deferred: false,
            round_trip: Duration::ZERO,
            random: seed | 1,
        };
        election.at = now + election.jitter(spread);
        election
    }

    /// Returns a random duration below `spread`.
    fn jitter(&mut self, spread: Duration) -> Duration {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        Duration::from_micros(self.random % (spread.as_micros() as u64).max(1))
    }

    /// The time of the next attempt.
    pub(super) fn at(&self) -> Duration {
        self.at
    }

    /// Records a message from the leader.
    pub(super) fn record_contact(&mut self, now: Duration, lease: Duration, spread: Duration) {
        self.lease_end = now + lease;
        self.expect_leader(now, lease, spread);
    }

    /// Schedules an election in case no message from the leader arrives within a lease.
    pub(super) fn expect_leader(&mut self, now: Duration, lease: Duration, spread: Duration) {
        self.at = now + lease + AFTER_LEASE + self.round_trip + self.jitter(spread + self.round_trip);
        (self.pause, self.lost, self.is_deferred) = (RETRY_PAUSE, None, false);
    }

    /// Delays the next attempt by a random duration below `spread`.
    pub(super) fn defer(&mut self, spread: Duration) {
        if !spread.is_zero() {
            let delay = self.jitter(spread);
            self.at += delay;
            self.is_deferred = true;
        }
    }

    /// Ends that delay. The replicas keep their order, so that they do not split the vote.
    pub(super) fn expedite(&mut self, now: Duration) {
        if std::mem::take(&mut self.is_deferred) {
            self.at = self.at.min(self.lease_end.max(now) + self.stagger);
        }
    }

    /// Records that the link to the leader failed. `rank` is this replica's position among the possible successors.
    pub(super) fn lost(&mut self, leader: NodeId, rank: u32, now: Duration) {
        self.stagger = AFTER_LEASE + (STAGGER + self.round_trip) * rank;
        self.at = self.lease_end.max(now) + self.stagger;
        (self.pause, self.lost) = (RETRY_PAUSE, Some(leader));
    }

    /// A voter is reachable again, so an attempt may succeed. Waits one heartbeat first, in case that voter is the leader.
    pub(super) fn voter_reachable(&mut self, heartbeat: Duration, now: Duration) {
        if self.lost.is_some() {
            self.at = self.at.min(self.lease_end.max(now) + heartbeat + AFTER_LEASE + self.round_trip);
            self.pause = RETRY_PAUSE;
        }
    }

    /// Whether to campaign now. If so, also schedules the next attempt.
    pub(super) fn is_due(&mut self, heartbeat: Duration, now: Duration) -> bool {
        if now < self.at {
            return false;
        }
        self.is_deferred = false;
        let pause = if now < self.lease_end + heartbeat {
            FAST_RETRY_PAUSE
        } else {
            let pause = self.pause;
            self.pause = (pause * 2).min(RETRY_PAUSE_MAX);
            pause
        };
        // An attempt takes one round trip for the pre-vote and one for the vote.
        self.at = now + pause + self.round_trip * 2 + self.jitter(pause / 4 + self.round_trip);
        true
    }

    /// Postpones the next attempt until at least `until`.
    pub(super) fn postpone(&mut self, until: Duration) {
        self.at = self.at.max(until);
    }
}

#[cfg(test)]
mod tests {
    use super::super::{EntryLog, LogId, Membership, MembershipAt, NoArchive, Options, Start, Vote};
    use super::*;

    const LEADER: NodeId = NodeId(1);
    const HEARTBEAT: Duration = Duration::from_millis(100);
    const LEASE: Duration = Duration::from_millis(400);

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// The times of the attempts between `from` and `to`, polled every millisecond.
    fn attempts(election: &mut Election, from: u64, to: u64) -> Vec<u64> {
        (from..to).filter(|&at| election.is_due(HEARTBEAT, ms(at))).collect()
    }

    fn lost(rank: u32) -> Election {
        let mut election = Election::new(ms(0), ms(100), 7);
        election.record_contact(ms(0), LEASE, ms(100));
        election.lost(LEADER, rank, ms(50));
        election
    }

    #[test]
    fn campaigns_after_lease_expiry_with_backoff() {
        let attempts_of_first = attempts(&mut lost(0), 50, 5_000);
        assert_eq!(attempts_of_first[0], 410);
        let pauses: Vec<u64> = attempts_of_first.windows(2).map(|pair| pair[1] - pair[0]).collect();
        assert!(pauses[0] < 70 && pauses.last() > Some(&1_199), "{pauses:?}");
        assert_eq!(attempts(&mut lost(2), 50, 600)[0], 530, "lower ranks campaign first");
    }

    #[test]
    fn sole_voter_campaigns_only_after_restored_state_is_durable() {
        let me = NodeId(2);
        let options =
            Options { me, lease: LEASE, heartbeat: HEARTBEAT, spread: ms(100), votes_from: ms(0), seed: 1 };
        let log = EntryLog::new(LogId::default(), [], Box::new(NoArchive));
        let start = Start { vote: Vote::default(), committed: 0, applied: MembershipAt::default(), log };
        let mut group = Group::new(options, start, ms(0)).expect("begins");

        group.restore(&MembershipAt {
            id: LogId { term: 1, index: 2 },
            membership: Membership::of_voters([me]),
        });
        group.tick(ms(1_000));
        let number = group.finish(ms(1_000)).expect("has no entries").number.expect("has records");
        group.tick(ms(2_000));
        assert!(!group.leads());

        group.synced(number);
        group.tick(ms(3_000));
        assert_eq!((group.leads(), group.term()), (true, 2));
    }

    #[test]
    fn leader_message_postpones_election() {
        let mut election = lost(0);
        election.record_contact(ms(300), LEASE, ms(100));
        assert_eq!(attempts(&mut election, 300, 710), []);
        assert_eq!(attempts(&mut election, 710, 812).len(), 1);
    }

    #[test]
    fn on_a_slow_network_an_attempt_can_finish_before_the_next() {
        let mut election = lost(0);
        election.round_trip = ms(700);
        election.record_contact(ms(0), LEASE, ms(100));
        let attempts = attempts(&mut election, 0, 20_000);
        assert!(attempts[0] > 1_100 && attempts.len() > 3, "{attempts:?}");
        assert!(attempts.windows(2).all(|pair| pair[1] - pair[0] > 1_400), "{attempts:?}");
    }

    #[test]
    fn campaigns_soon_after_a_voter_becomes_reachable() {
        let mut election = lost(0);
        attempts(&mut election, 50, 3_000);
        election.voter_reachable(HEARTBEAT, ms(3_000));
        assert!(election.at() <= ms(3_110), "one heartbeat later, in case it is the leader");
    }
}
