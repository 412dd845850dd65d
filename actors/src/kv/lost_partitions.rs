//! Detects partitions that have lost their majority, and turns the errors of their history scans into final ones.

use super::KvClient;
use crate::context::NodeContext;
use std::time::Duration;
use trandb_cluster::system::SystemState;
use trandb_cluster::{Error, NodeId, PartitionId};

/// How long a partition of a dropped keyspace may lack a majority before its history counts as unavailable. A restart is shorter.
pub(crate) const DROPPED_LOST_AFTER: Duration = Duration::from_secs(15);
/// The same for any other partition, without which a backup or a copy fails.
const LIVE_LOST_AFTER: Duration = Duration::from_secs(30);

/// A group's voters, or its planned replicas if no leader has reported them.
pub(crate) fn voters(context: &NodeContext, state: &SystemState, partition: PartitionId) -> Vec<NodeId> {
    let routes = context.routes.borrow().clone();
    let planned = state.partitions.get(&partition).map_or(&[][..], |info| &info.replicas[..]);
    routes.voters(partition).filter(|voters| !voters.is_empty()).unwrap_or(planned).to_vec()
}

/// For how long no majority of a group's voters has been reachable. None if one is.
pub(crate) fn lost_for(
    context: &NodeContext,
    state: &SystemState,
    partition: PartitionId,
) -> Option<Duration> {
    let (voters, observed) = (voters(context, state, partition), context.stats.observed.load());
    let downtime = |node: &NodeId| match state.nodes.get(node).is_some_and(|info| info.removed) {
        true => Duration::MAX,
        false => observed.downtime(*node),
    };
    let mut downtimes: Vec<Duration> =
        voters.iter().filter(|node| !context.is_node_up(**node)).map(downtime).collect();
    downtimes.sort_unstable_by(|one, other| other.cmp(one));
    downtimes.get(voters.len().saturating_sub(1) / 2).copied()
}

impl KvClient {
    /// Replaces the error of a history scan with `conflict` if the partition belongs to a dropped keyspace and is lost.
    pub(super) fn unless_dropped_is_lost(&self, partition: PartitionId, error: Error) -> Error {
        match self.context.system().is_of_dropped_keyspace(partition)
            && self.has_lost_majority(partition, DROPPED_LOST_AFTER)
        {
            true => Error::conflict(format!(
                "the history of a dropped keyspace is unavailable, because {partition} has lost its replicas"
            )),
            false => error,
        }
    }

    /// Replaces a transient error of a backup or copy with a final one if the partition is lost.
    pub(super) fn unless_live_is_lost(&self, partition: PartitionId, error: Error) -> Error {
        if !error.is_retryable() || !self.has_lost_majority(partition, LIVE_LOST_AFTER) {
            return error;
        }
        let state = self.context.system();
        let keyspace = state.partitions.get(&partition).and_then(|info| info.territory.owner());
        let or_drop = keyspace.map(|id| format!(", or drop the keyspace {}", self.keyspace_name(id)));
        Error::condition_failed(format!(
            "{partition} cannot be read, because a majority of its replicas is down: start their nodes{}",
            or_drop.unwrap_or_default()
        ))
    }

    /// Whether a partition has lacked a majority for so long, while the cluster has one.
    fn has_lost_majority(&self, partition: PartitionId, duration: Duration) -> bool {
        let state = self.context.system();
        lost_for(&self.context, &state, partition).is_some_and(|lost| lost >= duration)
            && lost_for(&self.context, &state, PartitionId::SYSTEM).is_none()
    }
}
