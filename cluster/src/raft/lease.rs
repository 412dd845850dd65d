//! Leader leases: the period during which no other replica can be the leader.

use super::Group;
use crate::fault::{Planted, is_planted};
use crate::ids::NodeId;
use std::collections::BTreeSet;
use std::time::Duration;

/// The percentage of a lease that the leader leaves unused, to allow for clock drift.
pub const LEASE_MARGIN_PERCENT: u32 = 10;

/// Lease durations without a response from a majority after which a leader is cut off. The followers wait one
/// before they elect a new leader, and the second allows for a slow disk or network.
const CUT_OFF_LEASES: u32 = 2;

impl Group {
    /// The latest time such that a majority has acknowledged a message sent at that time or later. None
    /// unless this replica is the leader and a voter.
    pub fn majority_acked_at(&self, now: Duration) -> Option<Duration> {
        let membership = self.membership();
        if !self.leads() || !membership.votes(self.options.me) {
            return None;
        }
        if membership.voters.len() == 1 && !membership.is_joint() {
            return Some(now);
        }
        let acked_at = |voters: &BTreeSet<NodeId>| {
            let acked_at = |node: &NodeId| match *node == self.options.me {
                true => Some(now),
                false => self.acked.get(node).copied().filter(|_| self.acked_in == self.term()),
            };
            let by = |at| voters.iter().filter(|node| acked_at(node) >= at).count();
            voters.iter().map(acked_at).filter(|&at| by(at) > voters.len() / 2).max().flatten()
        };
        let of_voters = acked_at(&membership.voters)?;
        if membership.is_joint() {
            Some(of_voters.min(acked_at(&membership.outgoing)?))
        } else {
            Some(of_voters)
        }
    }

    /// Whether this replica may serve reads without contacting followers, given that all voters grant leases of this duration.
    pub fn has_lease(&self, now: Duration, lease: Duration) -> bool {
        let has_transferred = self.transfer_term == self.term() && !is_planted(Planted::LeaseWhenGivenAway);
        let usable =
            Duration::from_nanos(lease.as_nanos() as u64 / 100 * u64::from(100 - LEASE_MARGIN_PERCENT));
        let holds = |at: Duration| {
            now < at + usable || is_planted(Planted::WakingRenewsLease) && at < self.sleep.woke_at
        };
        !has_transferred && self.majority_acked_at(now).is_some_and(holds)
    }

    /// Whether this leader has had no contact with a majority for so long that another leader may have been elected.
    pub fn is_cut_off(&self, now: Duration) -> bool {
        let acked_at =
            self.majority_acked_at(now).unwrap_or_default().max(self.leads_since).max(self.sleep.woke_at);
        self.leads()
            && !self.is_asleep()
            && now >= acked_at + (self.options.lease + self.round_trip()) * CUT_OFF_LEASES
    }

    /// Sends a heartbeat to confirm leadership. [`Group::majority_acked_at`] advances when a majority has responded.
    pub fn confirm_leadership(&mut self) {
        self.raw.ping();
    }
}
