//! Replica groups under random schedules: delayed, lost and reordered messages, slow log syncs, crashes that
//! lose unsynced records, broken links, clock drift and membership changes.
//!
//! `TRANDB_SCHEDULES=10000 cargo test -p trandb-cluster --features raft --test raft` runs more of them than the default.

#![allow(clippy::unwrap_used, reason = "tests")]

mod contract;
mod node;
mod schedules;
mod world;

use node::Node;
use std::time::Duration;
use trandb_cluster::NodeId;
use trandb_cluster::raft::LogId;
use world::World;

#[test]
fn replicas_apply_the_same_log_and_never_two_hold_a_lease() {
    if let Ok(fault) = std::env::var("TRANDB_PLANT") {
        assert!(trandb_cluster::fault::plant_named(&fault), "{fault} cannot be planted");
    }
    let schedules = std::env::var("TRANDB_SCHEDULES").map_or(16, |count| count.parse().unwrap());
    let first = std::env::var("TRANDB_FIRST").map_or(1, |first| first.parse().unwrap());
    let mut seen = world::Seen::default();
    for seed in first..first + schedules {
        let mut world = World::new(seed);
        world.storm();
        world.calm();
        seen.add(&world.seen);
    }
    println!("{seen:?}");
    // The schedules must have exercised every kind of event.
    assert!(seen.is_complete(), "{seen:?}");
}

/// Runs in a separate process, since a planted fault affects the whole process.
#[test]
#[cfg(debug_assertions)]
fn a_lease_that_outlives_a_hand_over_is_found() {
    let test = "replicas_apply_the_same_log_and_never_two_hold_a_lease";
    let mut process = std::process::Command::new(std::env::current_exe().unwrap());
    // About one schedule in forty reveals it.
    process.args(["--exact", test]).env("TRANDB_FIRST", "20").env("TRANDB_SCHEDULES", "400");
    let output = process.env("TRANDB_PLANT", "lease-when-given-away").output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(!output.status.success() && text.contains("two leaders hold a lease"), "{text}");
}

#[test]
fn demoted_leader_is_replaced() {
    let mut world = World::new(7);
    world.calm();
    let before = world.leader();
    world.remove(before);
    world.calm();
    assert_ne!(world.leader(), before);
}

/// Regression test: the replica considered itself the leader. One random schedule in 1,096 found this.
#[test]
fn snapshot_without_a_leader_does_not_make_the_receiver_lead() {
    let mut node = Node::new(NodeId(1), &[1, 2, 3].map(NodeId), 0);
    node.start(Duration::ZERO);
    let mut state = node.state.clone();
    state.at.id = LogId { term: 1, index: 9 };
    assert!(node.install(state));
}

/// A leader repeats an unanswered snapshot offer. A follower that already has the state must respond, or it gets no more entries.
#[test]
fn follower_continues_after_a_lost_snapshot_response() {
    let mut world = World::new(11);
    world.calm();
    world.lose_answer_to_snapshot();
}
