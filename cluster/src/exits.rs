//! A node's knowledge of its peers' process exits.
//!
//! | evidence | how it is observed | certain |
//! |---|---|---|
//! | restart | a link to the peer has a new boot ID | yes |
//! | refusal | the link was closed, the peer's address refuses connections, and other nodes have no link either | no |
//!
//! A firewall can cause a refusal. So this knowledge only shortens leases, and no outcome depends on it. Silence is no evidence.

use crate::ids::NodeId;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Why a process is believed to have exited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Evidence {
    /// Its address refuses connections.
    Refusal,
    /// Another process has taken its place.
    Restart,
}

#[derive(Debug, Clone, Copy, Default)]
struct Process {
    boot: u64,
    previous_boot: Option<u64>,
    restarts: u64,
    refusals: u64,
    /// There was no link since the last refusal.
    is_down: bool,
}

/// See the [module](self). A clone is a cheap, immutable snapshot.
#[derive(Debug, Clone, Default)]
pub struct Exits(Arc<BTreeMap<NodeId, Process>>);

impl Exits {
    fn process(&mut self, node: NodeId) -> &mut Process {
        Arc::make_mut(&mut self.0).entry(node).or_default()
    }

    /// Records a new link, before any of its messages is delivered. True if the node has restarted.
    pub fn linked(&mut self, node: NodeId, boot: u64) -> bool {
        let Some(&known) = self.0.get(&node) else {
            self.process(node).boot = boot;
            return false;
        };
        // A late handshake of the previous process must not count against the current one.
        if known.previous_boot == Some(boot) {
            return false;
        }

        let process = self.process(node);
        process.is_down = false;
        if known.boot != boot {
            (process.boot, process.previous_boot) = (boot, Some(known.boot));
            process.restarts += 1;
        }
        known.boot != boot
    }

    /// Records that the address of a process refuses connections. False if a later process is known by now.
    pub fn refused(&mut self, node: NodeId, boot: u64) -> bool {
        let is_current = self.0.get(&node).is_some_and(|process| process.boot == boot);
        if is_current {
            let process = self.process(node);
            process.refusals += 1;
            process.is_down = true;
        }
        is_current
    }

    /// Forgets the nodes that are no longer members.
    pub fn retain(&mut self, is_member: impl Fn(NodeId) -> bool) {
        if !self.0.keys().all(|&node| is_member(node)) {
            Arc::make_mut(&mut self.0).retain(|&node, _| is_member(node));
        }
    }

    /// Whether a node has refused connections, and has had no link since.
    pub fn is_down(&self, node: NodeId) -> bool {
        self.0.get(&node).is_some_and(|process| process.is_down)
    }

    /// All such nodes.
    pub fn down(&self) -> impl Iterator<Item = NodeId> {
        self.0.iter().filter(|(_, process)| process.is_down).map(|(&node, _)| node)
    }

    /// The exits since an earlier snapshot. None if this is the same snapshot.
    pub fn since(&self, earlier: &Self) -> Option<Vec<(NodeId, Evidence)>> {
        let exit = |(&node, process): (&NodeId, &Process)| {
            let before = earlier.0.get(&node).copied().unwrap_or_default();
            if process.restarts > before.restarts {
                return Some((node, Evidence::Restart));
            }
            (process.is_down && process.refusals > before.refusals).then_some((node, Evidence::Refusal))
        };
        (!Arc::ptr_eq(&self.0, &earlier.0)).then(|| self.0.iter().filter_map(exit).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(2);

    fn linked() -> (Exits, Exits) {
        let mut exits = Exits::default();
        assert!(!exits.linked(NODE, 10), "the first link is no restart");
        (exits.clone(), exits)
    }

    #[test]
    fn a_link_to_the_same_process_retracts_a_refusal() {
        let (mut exits, before) = linked();
        assert_eq!(exits.since(&before), None);
        assert!(exits.refused(NODE, 10));
        assert_eq!(exits.since(&before), Some(vec![(NODE, Evidence::Refusal)]));
        assert_eq!(exits.down().collect::<Vec<_>>(), [NODE]);

        assert!(!exits.linked(NODE, 10));
        assert_eq!((exits.is_down(NODE), exits.since(&before)), (false, Some(Vec::new())));
    }

    #[test]
    fn late_events_of_a_process_do_not_affect_its_successor() {
        let (mut exits, before) = linked();
        assert!(exits.linked(NODE, 11));
        assert_eq!(exits.since(&before), Some(vec![(NODE, Evidence::Restart)]));

        let restarted = exits.clone();
        assert!(!exits.refused(NODE, 10));
        assert!(!exits.linked(NODE, 10));
        assert!(!exits.linked(NODE, 11));
        assert_eq!((exits.is_down(NODE), exits.since(&restarted)), (false, Some(Vec::new())));
    }

    #[test]
    fn a_removed_member_is_forgotten() {
        let (mut exits, _) = linked();
        exits.refused(NODE, 10);
        exits.retain(|node| node != NODE);
        assert_eq!(exits.down().count(), 0);
    }
}
