//! Replica groups under random schedules: messages are late, lost and overtake each other, logs take long to sync, replicas crash
//! and lose what was not synced, links break, clocks run at different speeds, members change.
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
    // What never happens is not tested.
    assert!(seen.is_complete(), "{seen:?}");
}

/// In a process of its own, since a planted fault is in all of it.
#[test]
#[cfg(debug_assertions)]
fn a_lease_that_outlives_a_hand_over_is_found() {
    let test = "replicas_apply_the_same_log_and_never_two_hold_a_lease";
    let mut process = std::process::Command::new(std::env::current_exe().unwrap());
    // One schedule of forty or so shows it.
    process.args(["--exact", test]).env("TRANDB_FIRST", "20").env("TRANDB_SCHEDULES", "400");
    let output = process.env("TRANDB_PLANT", "lease-when-given-away").output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(!output.status.success() && text.contains("two leaders hold a lease"), "{text}");
}

#[test]
fn a_leader_that_votes_no_more_has_another_one_lead() {
    let mut world = World::new(7);
    world.calm();
    let before = world.leader();
    world.remove(before);
    world.calm();
    assert_ne!(world.leader(), before);
}

/// The replica took itself for the leader. One storm of 1,096 found that.
#[test]
fn a_state_that_arrives_while_nobody_leads_makes_no_leader() {
    let mut node = Node::new(NodeId(1), &[1, 2, 3].map(NodeId), 0);
    node.start(Duration::ZERO);
    let mut state = node.state.clone();
    state.at.id = LogId { term: 1, index: 9 };
    assert!(node.install(state));
}

/// A leader offers its state again if it hears no answer. A follower that had it already said nothing, and got no entry any more.
#[test]
fn a_follower_goes_on_after_its_answer_to_a_snapshot_was_lost() {
    let mut world = World::new(11);
    world.calm();
    world.lose_answer_to_snapshot();
}
