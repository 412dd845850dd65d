//! The addresses of a node's peers: those in the system group's state, overridden by newer reports.
//!
//! The state comes from the group's leader, whose own new address may so far be known only to other nodes.
//! Their reports therefore take precedence until the state has caught up.

use crate::ids::{Epoch, NodeId};
use crate::system::SystemState;
use std::collections::BTreeMap;

/// The peer addresses that were reported to a node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PeerAddresses {
    /// Reported by another node: the peer address, with a lower bound on the epoch of the map that contains
    /// it. An entry applies while the state is older than that epoch or does not know the member.
    reported: BTreeMap<NodeId, (Epoch, String)>,
    /// Announced by members that have moved: the old address, which the state still has, and the new one. The
    /// group may need these members to record the change.
    moved: BTreeMap<NodeId, (String, String)>,
}

impl PeerAddresses {
    /// Starts with these initial peers.
    pub fn new(peers: BTreeMap<NodeId, String>) -> Self {
        let mut new = Self::default();
        new.record_members(Epoch::default(), peers);
        new
    }

    /// Records the peer addresses of `members`, as reported by a node whose map has at least this epoch.
    pub fn record_members(&mut self, epoch: Epoch, members: BTreeMap<NodeId, String>) {
        // A member's own announcement overrides only reports that still have its old address.
        self.moved.retain(|node, (from, _)| members.get(node).is_none_or(|at| at == from));
        self.reported.extend(members.into_iter().map(|(node, at)| (node, (epoch, at))));
    }

    /// Records a member's announcement of its peer address `to`. Returns whether anything changed.
    pub fn moves(&mut self, state: &SystemState, node: NodeId, to: String) -> bool {
        let Some(info) = state.nodes.get(&node) else { return false };
        let from = info.addresses.peer.clone();
        // The member's own announcement is authoritative.
        let overruled = self.reported.remove(&node).is_some_and(|(_, reported)| reported != to);
        let news = match from == to {
            true => self.moved.remove(&node).is_some(),
            false => self.moved.insert(node, (from, to.clone())).is_none_or(|(_, before)| before != to),
        };
        news || overruled
    }

    /// The addresses of all peers of `me`, given this state. Reports that the state has caught up with are discarded.
    pub fn peers(&mut self, state: &SystemState, me: NodeId) -> BTreeMap<NodeId, String> {
        self.reported.retain(|node, (epoch, _)| *epoch > state.epoch || !state.nodes.contains_key(node));
        let at = |node: &NodeId| state.nodes.get(node).map(|info| &info.addresses.peer);
        self.moved.retain(|node, (from, _)| at(node) == Some(from));
        let known = state.members().map(|(node, info)| (node, &info.addresses.peer));
        let reported = self.reported.iter().map(|(&node, (_, at))| (node, at));
        let moved = self.moved.iter().map(|(&node, (_, to))| (node, to));
        let mut peers: BTreeMap<NodeId, &String> = known.chain(reported).chain(moved).collect();
        peers.retain(|node, at| *node != me && !at.is_empty());
        peers.into_iter().map(|(node, at)| (node, at.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::InstanceId;
    use crate::system::{NodeAddresses, NodeInfo};

    const ME: NodeId = NodeId(3);

    /// A state with nodes `n1` and so on at these addresses.
    fn state(epoch: u64, at: &[&str]) -> SystemState {
        let node = |(id, peer): (u64, &&str)| {
            let addresses = NodeAddresses { peer: (*peer).to_owned(), ..NodeAddresses::default() };
            (NodeId(id), NodeInfo { instance: InstanceId(id), addresses, removed: false })
        };
        SystemState {
            epoch: Epoch(epoch),
            nodes: (1..).zip(at).map(node).collect(),
            ..SystemState::default()
        }
    }

    fn members(at: &[(u64, &str)]) -> BTreeMap<NodeId, String> {
        at.iter().map(|&(node, at)| (NodeId(node), at.to_owned())).collect()
    }

    #[test]
    fn addresses_come_from_the_state() {
        let mut state = state(5, &["a:1", "b:1", "c:1", "d:1", ""]);
        state.nodes.get_mut(&NodeId(4)).expect("is there").removed = true;
        assert_eq!(PeerAddresses::default().peers(&state, ME), members(&[(1, "a:1"), (2, "b:1")]));
    }

    #[test]
    fn initial_peers_apply_until_the_state_knows_them() {
        let mut peer_addresses = PeerAddresses::new(members(&[(1, "a:1"), (2, "b:1")]));
        assert_eq!(peer_addresses.peers(&state(0, &[]), ME), members(&[(1, "a:1"), (2, "b:1")]));
        assert_eq!(peer_addresses.peers(&state(1, &["a:2"]), ME), members(&[(1, "a:2"), (2, "b:1")]));
        assert_eq!(
            peer_addresses.peers(&state(0, &[]), ME),
            members(&[(2, "b:1")]),
            "the initial address was discarded"
        );
    }

    #[test]
    fn newer_map_applies_until_the_state_catches_up() {
        let mut peer_addresses = PeerAddresses::default();
        peer_addresses.record_members(Epoch(7), members(&[(1, "a:2"), (4, "d:1")]));
        let reported = members(&[(1, "a:2"), (2, "b:1"), (4, "d:1")]);
        assert_eq!(peer_addresses.peers(&state(6, &["a:1", "b:1"]), ME), reported);
        let known = members(&[(1, "a:1"), (2, "b:1"), (4, "d:1")]);
        assert_eq!(
            peer_addresses.peers(&state(7, &["a:1", "b:1"]), ME),
            known,
            "it does not know the fourth one"
        );
    }

    #[test]
    fn announced_address_applies_until_the_stored_one_changes() {
        let before = state(5, &["a:1", "b:1"]);
        let mut peer_addresses = PeerAddresses::default();
        assert!(!peer_addresses.moves(&before, NodeId(9), "z:1".into()), "not a member");
        assert!(peer_addresses.moves(&before, NodeId(1), "a:2".into()));
        assert!(!peer_addresses.moves(&before, NodeId(1), "a:2".into()), "it is known");
        assert_eq!(peer_addresses.peers(&before, ME), members(&[(1, "a:2"), (2, "b:1")]));
        assert!(peer_addresses.moves(&before, NodeId(1), "a:1".into()), "it is back");
        assert_eq!(peer_addresses.peers(&before, ME), members(&[(1, "a:1"), (2, "b:1")]));

        assert!(peer_addresses.moves(&before, NodeId(1), "a:2".into()));
        assert_eq!(peer_addresses.peers(&state(6, &["a:3", "b:1"]), ME), members(&[(1, "a:3"), (2, "b:1")]));
    }

    #[test]
    fn only_reports_of_a_changed_address_override_an_announcement() {
        let before = state(5, &["a:1", "b:1"]);
        let mut peer_addresses = PeerAddresses::default();
        assert!(peer_addresses.moves(&before, NodeId(1), "a:2".into()));
        peer_addresses.record_members(Epoch(6), members(&[(1, "a:1"), (2, "b:2")]));
        assert_eq!(peer_addresses.peers(&before, ME), members(&[(1, "a:2"), (2, "b:2")]));
        peer_addresses.record_members(Epoch(7), members(&[(1, "a:3")]));
        assert_eq!(peer_addresses.peers(&before, ME), members(&[(1, "a:3"), (2, "b:2")]));
        assert!(peer_addresses.moves(&before, NodeId(1), "a:1".into()), "it is back, which they do not know");
        assert_eq!(peer_addresses.peers(&before, ME), members(&[(1, "a:1"), (2, "b:2")]));
    }
}
