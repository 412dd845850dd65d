//! The periodic work of a replica: heartbeats, campaigns and repeated snapshot offers.

use super::Group;
use crate::fault::{Planted, is_planted};
use ::raft::eraftpb::{ConfChangeTransition, ConfChangeV2};
use ::raft::{ProgressState, SnapshotStatus};
use std::time::Duration;

/// Delay between two election attempts of a sole voter.
const SOLE_VOTER_PAUSE: Duration = Duration::from_millis(10);

/// Delay before a snapshot is offered to the same follower again.
const OFFER_AGAIN_AFTER: Duration = Duration::from_secs(3);

impl Group {
    /// When [`Group::tick`] is due next.
    pub fn next_due(&self) -> Duration {
        if self.is_asleep() {
            Duration::MAX
        } else if self.leads() {
            self.next_heartbeat.min(self.announce_commit_at.unwrap_or(Duration::MAX))
        } else {
            self.election.at()
        }
    }

    /// Runs the timers that are due.
    pub fn tick(&mut self, now: Duration) {
        if self.is_asleep() {
            return;
        }
        if self.leads() {
            self.tick_leader(now);
        } else if !self.may_campaign(now) {
            let pause = if self.is_sole_voter() { SOLE_VOTER_PAUSE } else { self.options.heartbeat };
            self.election.postpone(self.options.votes_from.max(now + pause));
        } else if self.is_sole_voter() || self.election.is_due(self.options.heartbeat, now) {
            self.election.postpone(now + SOLE_VOTER_PAUSE);
            // This fails while a membership change is unapplied; the next attempt may succeed.
            let _ = self.raw.campaign();
        }
    }

    fn tick_leader(&mut self, now: Duration) {
        if now >= self.next_heartbeat {
            // Aligned across all groups of a node, so that their heartbeats are sent together.
            let interval = self.options.heartbeat.as_micros().max(1) as u64;
            self.next_heartbeat = Duration::from_micros((now.as_micros() as u64 / interval + 1) * interval);
            self.raw.ping();
            self.offer_again(now);
            if self.membership().is_joint() {
                let mut leave = ConfChangeV2::default();
                leave.set_transition(ConfChangeTransition::Auto);
                // This fails until the change that entered the joint configuration is applied.
                let _ = self.propose_change(&leave);
            }
            self.transfer_if_not_voter();
        }
        if self.announce_commit_at.is_some_and(|at| now >= at) {
            self.announce_commit_at = None;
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

    /// Transfers leadership if this replica is no longer a voter, and therefore has no lease. Such a replica
    /// can be elected if its log contains its demotion but it does not know that the entry is committed.
    pub(super) fn transfer_if_not_voter(&mut self) {
        let keeps_leading = is_planted(Planted::LeadWithoutVote);
        let membership = self.membership();
        if keeps_leading || membership.is_joint() || membership.voters.contains(&self.options.me) {
            return;
        }
        let matched = self.matched();
        let successor = membership.voters.iter().copied().max_by_key(|voter| matched.get(voter).copied());
        if let Some(successor) = successor {
            self.abort_transfer();
            self.hand_over(successor);
        }
    }

    /// Retries snapshot offers. Raft waits for an offered snapshot to complete, and followers do not report failure.
    fn offer_again(&mut self, now: Duration) {
        let waits = |id: u64| {
            self.raw.raft.prs().get(id).is_some_and(|progress| progress.state == ProgressState::Snapshot)
        };
        // The follower has built an earlier state locally, and can catch up from the log.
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
}
