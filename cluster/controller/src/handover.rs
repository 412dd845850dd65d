//! Schedules leadership transfers away from a node: chooses each group's target, and retries failed transfers.
//!
//! A node transfers all groups that it leads, a few at a time, evenly among the nodes that are fit to lead. A
//! transfer can fail because the target lags or is about to stop itself. A group that is still led here is
//! therefore offered again after a pause, preferring the targets that have refused it least often.

use std::collections::{BTreeMap, BTreeSet};
use trandb_cluster::ids::{NodeId, PartitionId};

/// Concurrent transfers. Each briefly delays a group's writes, and the targets have other work.
pub const TRANSFERS_MAX: usize = 8;

/// Milliseconds before a failed transfer is retried.
pub const AGAIN_MS: u64 = 1000;

/// The state of one node's leadership transfers. The caller supplies the led groups, the fit nodes and the time.
#[derive(Debug, Default)]
pub struct Handover {
    under_way: BTreeSet<PartitionId>,
    /// When the last offer of a group ended, in milliseconds.
    ended: BTreeMap<PartitionId, u64>,
    /// How often a node was offered a group.
    offers: BTreeMap<(PartitionId, NodeId), u32>,
    /// How many groups a node was offered.
    offers_by_node: BTreeMap<NodeId, u32>,
}

impl Handover {
    /// The transfers to start now, with their targets. `led` are the groups that this node leads, with their
    /// voters; `fit` are other nodes that are up and may lead. Each offer must be followed by [`Self::ended`].
    pub fn next(
        &mut self,
        now_ms: u64,
        led: &BTreeMap<PartitionId, Vec<NodeId>>,
        fit: &BTreeSet<NodeId>,
    ) -> Vec<(PartitionId, NodeId)> {
        // A group that was transferred and later returns starts with no history.
        self.ended.retain(|group, _| led.contains_key(group));
        self.offers.retain(|(group, _), _| led.contains_key(group));
        let mut offered = Vec::new();
        for (&group, voters) in led {
            if self.under_way.len() >= TRANSFERS_MAX {
                break;
            }
            let is_paused =
                self.ended.get(&group).is_some_and(|&ended| now_ms < ended.saturating_add(AGAIN_MS));
            if is_paused || self.under_way.contains(&group) {
                continue;
            }
            let count = |target: NodeId| {
                let refused = self.offers.get(&(group, target)).copied().unwrap_or(0);
                (refused, self.offers_by_node.get(&target).copied().unwrap_or(0), target)
            };
            let targets = voters.iter().copied().filter(|voter| fit.contains(voter));
            let Some(target) = targets.min_by_key(|&target| count(target)) else { continue };
            *self.offers.entry((group, target)).or_default() += 1;
            *self.offers_by_node.entry(target).or_default() += 1;
            self.under_way.insert(group);
            offered.push((group, target));
        }
        offered
    }

    /// Records the end of an offer, successful or not. The next call of [`Self::next`] shows whether the group is still led here.
    pub fn ended(&mut self, now_ms: u64, group: PartitionId) {
        self.under_way.remove(&group);
        self.ended.insert(group, now_ms);
    }

    /// Whether a transfer is in progress, or could still be offered.
    pub fn is_active(&self, led: &BTreeMap<PartitionId, Vec<NodeId>>, fit: &BTreeSet<NodeId>) -> bool {
        !self.under_way.is_empty() || led.values().flatten().any(|voter| fit.contains(voter))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: NodeId = NodeId(1);

    fn nodes(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    /// `groups` groups that this node leads, with two other voters each.
    fn led(groups: u32) -> BTreeMap<PartitionId, Vec<NodeId>> {
        (0..groups).map(|id| (PartitionId(id), vec![ME, NodeId(2), NodeId(3)])).collect()
    }

    #[test]
    fn transfers_are_even_and_limited() {
        let mut handover = Handover::default();
        let mut led = led(20);
        let mut got: BTreeMap<NodeId, usize> = BTreeMap::new();
        let mut rounds = 0;
        while !led.is_empty() {
            let offered = handover.next(0, &led, &nodes(&[2, 3]));
            assert!(!offered.is_empty() && offered.len() <= TRANSFERS_MAX, "{offered:?}");
            if offered.len() == TRANSFERS_MAX {
                assert_eq!(handover.next(0, &led, &nodes(&[2, 3])), [], "the others wait for these");
            }
            for (group, target) in offered {
                *got.entry(target).or_default() += 1;
                led.remove(&group);
                handover.ended(0, group);
            }
            rounds += 1;
        }
        assert_eq!(rounds, 3);
        assert_eq!(got, BTreeMap::from([(NodeId(2), 10), (NodeId(3), 10)]));
        assert!(!handover.is_active(&led, &nodes(&[2, 3])));
    }

    #[test]
    fn only_fit_voters_are_targets() {
        let mut handover = Handover::default();
        let led = led(4);
        assert_eq!(handover.next(0, &led, &nodes(&[])), []);
        // Node 4 is up, but has no replica.
        assert_eq!(handover.next(0, &led, &nodes(&[4])), []);
        assert!(!handover.is_active(&led, &nodes(&[4])));
        let offered = handover.next(0, &led, &nodes(&[3, 4]));
        assert_eq!(offered.len(), 4);
        assert!(offered.iter().all(|(_, target)| *target == NodeId(3)), "{offered:?}");
        assert!(handover.is_active(&led, &nodes(&[])), "some are under way");
    }

    #[test]
    fn failed_transfer_tries_another_target_after_a_pause() {
        let mut handover = Handover::default();
        let led = led(1);
        let fit = nodes(&[2, 3]);
        let group = PartitionId(0);
        let mut asked = Vec::new();
        for turn in 0..4 {
            let now_ms = turn * AGAIN_MS;
            let offered = handover.next(now_ms, &led, &fit);
            assert_eq!(handover.next(now_ms + 10, &led, &fit), [], "it is under way");
            handover.ended(now_ms, group);
            assert_eq!(handover.next(now_ms + AGAIN_MS - 1, &led, &fit), [], "the pause is not over");
            asked.extend(offered);
        }
        let targets: Vec<u64> = asked.iter().map(|(_, target)| target.0).collect();
        assert_eq!(targets, [2, 3, 2, 3]);
        // The same target is tried again if there is no other.
        assert_eq!(handover.next(4 * AGAIN_MS, &led, &nodes(&[2])), [(group, NodeId(2))]);
    }

    #[test]
    fn regained_group_is_offered_at_once() {
        let mut handover = Handover::default();
        let fit = nodes(&[2, 3]);
        assert_eq!(handover.next(0, &led(1), &fit).len(), 1);
        handover.ended(0, PartitionId(0));
        assert_eq!(handover.next(1, &BTreeMap::new(), &fit), []);
        assert_eq!(handover.next(2, &led(1), &fit).len(), 1);
    }
}
