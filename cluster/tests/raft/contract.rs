//! Duties that the `raft` crate leaves to its caller (docs/internals/replication.md).

use crate::node::Node;
use crate::world::World;
use std::time::Duration;
use trandb_cluster::NodeId;
use trandb_cluster::raft::{LogId, Membership, RaftError};

#[test]
fn a_removed_leader_steps_down() {
    for seed in 1..=3 {
        let mut world = World::new(seed);
        world.calm();
        let before = world.leader();
        world.remove_busy_leader();
        world.calm();
        assert_ne!(world.leader(), before);
    }
}

#[test]
fn a_sole_voter_with_a_learner_proposes_only_in_a_durable_term() {
    let mut node = Node::new(NodeId(1), &[NodeId(1)], 1000);
    node.checkpoint.at.membership.learners.insert(NodeId(2));
    node.start(Duration::ZERO);
    let now = node.now(Duration::from_secs(1));
    let group = node.group.as_mut().unwrap();
    group.tick(now);
    assert!(group.leads());
    let propose = |group: &mut trandb_cluster::raft::Group| group.propose(vec![1].into());

    // A sync of earlier records says nothing about the new term.
    group.synced(0);
    assert!(matches!(propose(group), Err(RaftError::NotLeader)));
    let number = group.finish(now).unwrap().number.unwrap();
    assert!(matches!(propose(group), Err(RaftError::NotLeader)));
    group.synced(number);
    assert!(propose(group).is_ok());
}

#[test]
fn a_snapshot_without_its_receiver_is_not_installed() {
    let mut node = Node::new(NodeId(1), &[1, 2, 3].map(NodeId), 0);
    node.start(Duration::ZERO);
    let mut state = node.state.clone();
    state.at.id = LogId { term: 1, index: 9 };
    state.at.membership = Membership::of_voters([2, 3, 4].map(NodeId));
    assert!(!node.install(state));
}
