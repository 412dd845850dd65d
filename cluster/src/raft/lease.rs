//! For how long a leader may be sure that nobody else leads.

use super::Group;
use crate::fault::{Planted, is_planted};
use crate::ids::NodeId;
use std::collections::BTreeSet;
use std::time::Duration;

/// How much of a lease its holder does not use, in percent: the rate by which clocks may drift apart.
pub const LEASE_MARGIN_PERCENT: u32 = 10;

/// Leases without a word from a majority after which a leader is cut off: one is what the others wait before they elect anew, and
/// another allows for a slow disk or network that still answers.
const CUT_OFF_LEASES: u32 = 2;

impl Group {
    /// The latest time such that a majority has answered a message sent at that time or later. None where this replica does not
    /// lead, or has no vote of its own.
    pub fn heard_majority(&self, now: Duration) -> Option<Duration> {
        let membership = self.membership();
        if !self.leads() || !membership.votes(self.options.me) {
            return None;
        }
        let heard = |voters: &BTreeSet<NodeId>| {
            let heard = |node: &NodeId| match *node == self.options.me {
                true => Some(now),
                false => self.acked.get(node).copied().filter(|_| self.acked_in == self.term()),
            };
            let by = |at| voters.iter().filter(|node| heard(node) >= at).count();
            voters.iter().map(heard).filter(|&at| by(at) > voters.len() / 2).max().flatten()
        };
        let of_voters = heard(&membership.voters)?;
        if membership.is_joint() {
            Some(of_voters.min(heard(&membership.outgoing)?))
        } else {
            Some(of_voters)
        }
    }

    /// Whether this replica may answer from its own state without asking anybody, where all voters grant leases of that length.
    pub fn has_lease(&self, now: Duration, lease: Duration) -> bool {
        let given_away = self.given_away == self.term() && !is_planted(Planted::LeaseWhenGivenAway);
        let usable = lease * (100 - LEASE_MARGIN_PERCENT) / 100;
        let holds = |at: Duration| {
            now < at + usable || is_planted(Planted::WakingRenewsLease) && at < self.sleep.woke_at
        };
        !given_away && self.heard_majority(now).is_some_and(holds)
    }

    /// Whether this replica leads but has heard from no majority for so long that others may have another leader.
    pub fn is_cut_off(&self, now: Duration) -> bool {
        let heard =
            self.heard_majority(now).unwrap_or_default().max(self.leads_since).max(self.sleep.woke_at);
        self.leads()
            && !self.is_asleep()
            && now >= heard + (self.options.lease + self.round_trip()) * CUT_OFF_LEASES
    }

    /// Asks all members to confirm that this replica leads: [`Group::heard_majority`] tells when they have.
    pub fn ask_majority(&mut self) {
        self.raw.ping();
    }
}
