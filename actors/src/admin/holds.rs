//! Ends history holds, and keeps them from blocking the cluster or from being overrun.
//!
//! The partitions of a dropped keyspace stay while a hold needs their history, but serve no client. When they have lost their replicas,
//! only that history is unavailable. The holds end once the loss is final: the node is dead, decommissioned or removed.

use super::KeyspaceAdmin;
use crate::context::NodeContext;
use crate::kv::{DROPPED_LOST_AFTER, lost_for, voters};
use crate::system::SystemClient;
use std::collections::BTreeSet;
use std::time::Duration;
use trandb_backend::RequestContext;
use trandb_cluster::jobs::LossReason;
use trandb_cluster::layout::Departure;
use trandb_cluster::settings::DEAD_AFTER;
use trandb_cluster::system::SystemState;
use trandb_cluster::{Error, KeyspaceId, NodeId, PartitionId};

/// Whether an operator has given up a group without a majority, by removing or decommissioning its nodes. `removing` counts as leaving.
pub(super) fn is_abandoned_group(
    context: &NodeContext,
    state: &SystemState,
    partition: PartitionId,
    removing: Option<NodeId>,
) -> bool {
    let Some(lost) = lost_for(context, state, partition) else { return false };
    let is_leaving = |node: &NodeId| {
        removing == Some(*node) || state.layout.leaving.get(node) == Some(&Departure::Decommission)
    };
    let is_gone = |node: &&NodeId| {
        state.nodes.get(node).is_some_and(|info| info.removed)
            || is_leaving(node) && !context.is_node_up(**node)
    };
    let voters = voters(context, state, partition);
    let planned = state.partitions.get(&partition).into_iter().flat_map(|info| &info.replicas);
    2 * voters.iter().filter(is_gone).count() >= voters.len()
        || lost >= DROPPED_LOST_AFTER && voters.iter().chain(planned).any(is_leaving)
}

/// The dropped keyspaces with a partition that is lost for good, or that would keep a node from being decommissioned.
pub(crate) fn unservable_keyspaces(context: &NodeContext, state: &SystemState) -> BTreeSet<KeyspaceId> {
    if state.dropped_keyspaces.is_empty() {
        return BTreeSet::new();
    }

    let dead_after = Duration::from_millis(state.layout.settings.get(DEAD_AFTER));
    let is_decommissioned = |node: &NodeId| state.layout.leaving.get(node) == Some(&Departure::Decommission);
    let mut keyspaces = BTreeSet::new();
    for (position, info) in state.ring_positions().into_iter().zip(state.partitions.values()) {
        if !state.is_of_dropped_keyspace(position.id) {
            continue;
        }
        let is_allowed = |node: &NodeId| position.among.is_empty() || position.among.contains(node);
        let staying =
            state.members().filter(|(node, _)| is_allowed(node) && !is_decommissioned(node)).count();
        let must_move =
            info.replicas.iter().chain(&voters(context, state, position.id)).any(is_decommissioned);
        let wait_max = if must_move { DROPPED_LOST_AFTER.min(dead_after) } else { dead_after };
        if lost_for(context, state, position.id).is_some_and(|lost| lost >= wait_max)
            || must_move && staying < info.replicas.len()
        {
            keyspaces.extend(state.owners_of(position.id));
        }
    }
    keyspaces
}

impl KeyspaceAdmin<'_> {
    /// Deletes the dropped keyspaces that have no majority without a node that is down, and ends the holds that need them.
    pub(super) async fn abandon_dropped_on(
        self,
        node: NodeId,
        context: &RequestContext,
    ) -> Result<(), Error> {
        let state = self.context.system();
        let mut lost = BTreeSet::new();
        for (&id, info) in state.partitions.iter().filter(|(id, _)| state.is_of_dropped_keyspace(**id)) {
            let is_member = info.replicas.contains(&node) || voters(self.context, &state, id).contains(&node);
            if is_member && lost_for(self.context, &state, id).is_some() {
                lost.extend(state.owners_of(id));
            }
        }

        for (name, hold) in &state.jobs.holds {
            if state.needs_any(hold, &lost) {
                SystemClient::of(self.kv)
                    .end_hold((name.clone(), *hold, LossReason::Replicas), context)
                    .await?;
            }
        }
        if self.context.system().jobs.journal.retained().any(|keyspace| lost.contains(&keyspace)) {
            return Err(Error::unavailable("a history hold still needs a dropped keyspace on the node"));
        }
        for keyspace in lost {
            self.empty_keyspace(keyspace, Some(node)).await?;
        }
        Ok(())
    }
}
