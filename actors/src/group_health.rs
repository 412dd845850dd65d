//! Whether groups can commit, as this node sees it now.

use crate::context::{NodeContext, Routes};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_cluster::health::Leader;
use trandb_cluster::system::SystemState;
use trandb_cluster::{NodeId, PartitionId};
use trandb_runtime::peer::PeerState;

/// A snapshot of the leaders and the peer links.
pub(crate) struct GroupHealth<'a> {
    context: &'a NodeContext,
    pub(crate) routes: Arc<Routes>,
    peers: BTreeMap<NodeId, PeerState>,
}

impl<'a> GroupHealth<'a> {
    pub(crate) fn now(context: &'a NodeContext) -> Self {
        let routes = context.routes.borrow().clone();
        let peers = context.hub.states().borrow().clone();
        Self { context, routes, peers }
    }

    /// Whether the node is this one, or can be reached.
    pub(crate) fn is_up(&self, node: NodeId) -> bool {
        node == self.context.node || self.peers.get(&node).is_some_and(|peer| peer.is_up())
    }

    /// A group's leader. An unreachable one counts as none, since its group is about to elect another.
    pub(crate) fn of(&self, group: PartitionId) -> Option<Leader> {
        let leader = self.routes.leader(group).filter(|&leader| self.is_up(leader))?;
        if leader == self.context.node {
            let takes_writes = self.context.log_write_error().is_none();
            let is_stalled = self.context.replicas.health.stalled().contains(&group);
            return Some(Leader { has_majority: !self.context.is_cut_off(group), takes_writes, is_stalled });
        }
        let impaired = self.routes.impaired.get(&leader);
        Some(Leader {
            has_majority: !impaired.is_some_and(|impaired| impaired.cut_off.contains(&group)),
            takes_writes: !impaired.is_some_and(|impaired| impaired.read_only),
            is_stalled: impaired.is_some_and(|impaired| impaired.stalled.contains(&group)),
        })
    }

    /// Why a node's replicas do not count now, as a phrase that follows the node's name.
    fn absence(&self, state: &SystemState, node: NodeId) -> Option<&'static str> {
        if state.nodes.get(&node).is_some_and(|info| info.removed) {
            Some("was removed")
        } else if !self.is_up(node) {
            Some("is down")
        } else {
            self.routes.is_catching_up(node).then_some("is catching up")
        }
    }

    /// The groups that lack a replica, by its node and the reason.
    pub(crate) fn missing_replicas(
        &self,
        state: &SystemState,
    ) -> BTreeMap<(NodeId, &'static str), Vec<PartitionId>> {
        if state.nodes.keys().all(|&node| self.absence(state, node).is_none()) {
            return BTreeMap::new();
        }
        let planned = state
            .partitions
            .iter()
            .filter(|(id, _)| !state.is_of_dropped_keyspace(**id))
            .map(|(&id, info)| (id, info.replicas.as_slice()));
        let mut missing: BTreeMap<_, Vec<PartitionId>> = BTreeMap::new();
        for (id, planned) in std::iter::once((PartitionId::SYSTEM, &[][..])).chain(planned) {
            let voters = self.routes.voters(id).unwrap_or_default();
            for &node in voters.iter().chain(planned).collect::<BTreeSet<_>>() {
                if let Some(why) = self.absence(state, node) {
                    missing.entry((node, why)).or_default().push(id);
                }
            }
        }
        missing
    }
}
