//! Decides whether a member can be removed without losing acknowledged writes.
//!
//! A removed node can never rejoin under its ID, so any data that only it holds is lost. A partition is safe if its leader
//! is in contact with a majority of the replicas without that node, because that majority has all acknowledged writes.

use std::collections::BTreeSet;
use trandb_cluster::error::Error;
use trandb_cluster::health::Leader;
use trandb_cluster::ids::{NodeId, PartitionId};
use trandb_cluster::system::SystemState;

/// The system leader's view of a partition's group.
#[derive(Debug, Clone, Default)]
pub struct Group {
    /// Its voters and learners, as last reported by its leader.
    pub members: BTreeSet<NodeId>,
    /// Its leader, if reachable.
    pub leader: Option<Leader>,
}

/// Checks that `node` may be removed. `is_up` is whether it is reachable, and `group` returns a partition's
/// known state. A node that is already removed passes.
///
/// # Errors
/// `not_found` for a node that was never a member; `condition_failed` for one that is up, is the last member,
/// or may hold the only copy of some data. Each message suggests a remedy.
pub fn check(
    state: &SystemState,
    node: NodeId,
    is_up: bool,
    group: impl Fn(PartitionId) -> Group,
) -> Result<(), Error> {
    match state.nodes.get(&node) {
        None => return Err(Error::not_found(format!("{node} is not a member of this cluster"))),
        Some(info) if info.removed => return Ok(()),
        Some(_) => {}
    }
    if state.members().count() == 1 {
        return Err(Error::condition_failed(format!("{node} is the only member of the cluster")));
    }
    if is_up {
        return Err(Error::condition_failed(format!(
            "{node} is up: stop it first, so that it transfers leadership of its partitions"
        )));
    }
    let needs_it = |id: PartitionId, replicas: &[NodeId]| {
        let Group { members, leader } = group(id);
        // A group that has never reported is assumed to have the members in the map.
        let is_member = if members.is_empty() { replicas.contains(&node) } else { members.contains(&node) };
        is_member && !leader.is_some_and(|leader| leader.has_majority)
    };
    let partitions = state
        .partitions
        .iter()
        .filter(|(id, info)| !state.is_of_dropped_keyspace(**id) && needs_it(**id, &info.replicas));
    let needing: Vec<PartitionId> = partitions.map(|(&id, _)| id).collect();
    if needing.is_empty() {
        return Ok(());
    }
    Err(Error::condition_failed(format!(
        "{node} may hold the only copy of data in {}, where no majority can be reached without it: start it again",
        trandb_cluster::health::names(&needing)
    )))
}

#[cfg(test)]
mod tests {
    use super::*;
    use trandb_cluster::ids::InstanceId;
    use trandb_cluster::partition_map::Territory;
    use trandb_cluster::system::{NodeAddresses, NodeInfo, PartitionInfo};

    const LEADER: Leader = Leader { has_majority: true, takes_writes: true, is_stalled: false };

    fn nodes(ids: &[u64]) -> Vec<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    /// A cluster whose first partition has replicas on all nodes and whose second only on the last.
    fn state(ids: &[u64]) -> SystemState {
        let info = NodeInfo { instance: InstanceId(1), addresses: NodeAddresses::default(), removed: false };
        let partition = |replicas| {
            let territory = Territory::default();
            PartitionInfo { territory, replicas, founders: Vec::new() }
        };
        let last = &ids[ids.len() - 1..];
        SystemState {
            nodes: nodes(ids).into_iter().map(|node| (node, info.clone())).collect(),
            partitions: [(PartitionId(1), partition(nodes(ids))), (PartitionId(2), partition(nodes(last)))]
                .into(),
            ..SystemState::default()
        }
    }

    fn refused(state: &SystemState, node: u64, is_up: bool, group: impl Fn(PartitionId) -> Group) -> String {
        check(state, NodeId(node), is_up, group).expect_err("is refused").to_string()
    }

    fn led(_: PartitionId) -> Group {
        Group { members: nodes(&[1, 2, 3]).into_iter().collect(), leader: Some(LEADER) }
    }

    #[test]
    fn down_node_can_be_removed_if_majorities_remain() {
        assert_eq!(check(&state(&[1, 2, 3]), NodeId(2), false, led), Ok(()));
    }

    #[test]
    fn unknown_running_and_last_nodes_are_refused() {
        let three = state(&[1, 2, 3]);
        assert_eq!(refused(&three, 9, false, led), "not_found: n9 is not a member of this cluster");
        let mut gone = three.clone();
        gone.nodes.get_mut(&NodeId(3)).expect("is there").removed = true;
        assert_eq!(check(&gone, NodeId(3), false, led), Ok(()), "it was asked for twice");
        assert!(refused(&three, 2, true, led).starts_with("condition_failed: n2 is up: stop it first"));
        let last = refused(&state(&[4]), 4, false, led);
        assert_eq!(last, "condition_failed: n4 is the only member of the cluster");
    }

    #[test]
    fn node_needed_for_a_majority_is_refused() {
        let three = state(&[1, 2, 3]);
        // The partition whose only replica is on the third node has no leader.
        let second = |id: PartitionId| if id.0 == 1 { led(id) } else { Group::default() };
        let why = refused(&three, 3, false, second);
        assert!(why.contains("n3 may hold the only copy of data in p2,"), "{why}");
        assert_eq!(check(&three, NodeId(1), false, second), Ok(()), "it is no replica of that one");
        let cut_off = |id| Group { leader: Some(Leader { has_majority: false, ..LEADER }), ..led(id) };
        let why = refused(&three, 1, false, cut_off);
        assert!(why.contains("in p1, p2, where no majority"), "{why}");
    }
}
