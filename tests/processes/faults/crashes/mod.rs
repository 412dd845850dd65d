//! Crashes a node at a named step of the commit protocol, while it is the coordinator, the leader of a participant or of the anchor, or the
//! oracle. At every step, no client may be blocked for much longer than the lease, the transaction must release all keys within five
//! seconds, it must be atomic, and its reported outcome must match its effects. The runs over all steps enforce these times, so they need
//! an otherwise idle machine.

mod after;
mod cast;
mod client;
mod node;

use crate::harness::Cluster;
use after::Limits;
use std::time::Duration;
use tokio::runtime::Runtime;

/// Enough partitions that every node leads some.
const PARTITIONS: &str = "8";

/// How long the other nodes pause at a step, in milliseconds, so that the crash occurs during the pause.
const HELD_FOR_MS: u64 = 700;

/// The time from the start of a paused commit to the crash.
const MEANWHILE: Duration = Duration::from_millis(250);

/// The role of the node that crashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    /// The node where the transaction began.
    Coordinator,
    /// The leader of the partition that decides the transaction, which is the first one that it writes to.
    Anchor,
    /// The leader of the other partition.
    Participant,
    /// The node that issues timestamps.
    Oracle,
    /// Also the oracle, but killed with `kill -9` while the other nodes pause at the step.
    OracleMeanwhile,
}

/// One case for each role, for the short test.
const SOME: &[(Role, &str)] = &[
    (Role::Coordinator, "prepared"),
    (Role::Participant, "prepare-applied"),
    (Role::Anchor, "decide-applied"),
    (Role::Oracle, "grant"),
    (Role::OracleMeanwhile, "prepared"),
];

/// All cases.
const ALL: &[(Role, &str)] = &[
    (Role::Coordinator, "one-prepared"),
    (Role::Coordinator, "prepared"),
    (Role::Coordinator, "decided"),
    (Role::Coordinator, "telling"),
    (Role::Participant, "prepare-taken"),
    (Role::Participant, "prepare-applied"),
    (Role::Participant, "resolve-taken"),
    (Role::Participant, "resolve-applied"),
    (Role::Anchor, "decide-taken"),
    (Role::Anchor, "decide-applied"),
    (Role::Anchor, "finish-taken"),
    (Role::Anchor, "finish-applied"),
    (Role::Anchor, "commit-taken"),
    (Role::Anchor, "commit-applied"),
    (Role::Oracle, "grant"),
    (Role::Oracle, "granted"),
    (Role::Oracle, "reserving"),
    (Role::Oracle, "reserved"),
    (Role::OracleMeanwhile, "prepare-taken"),
    (Role::OracleMeanwhile, "prepare-applied"),
    (Role::OracleMeanwhile, "one-prepared"),
    (Role::OracleMeanwhile, "prepared"),
    (Role::OracleMeanwhile, "decide-taken"),
    (Role::OracleMeanwhile, "decide-applied"),
    (Role::OracleMeanwhile, "decided"),
    (Role::OracleMeanwhile, "telling"),
    (Role::OracleMeanwhile, "resolve-taken"),
    (Role::OracleMeanwhile, "resolve-applied"),
    (Role::OracleMeanwhile, "commit-taken"),
    (Role::OracleMeanwhile, "commit-applied"),
];

/// The client's last action before it is killed, or the step at which the nodes pause during the kill.
const CLIENT: &[&str] = &[
    "begun",
    "locked",
    "written",
    "prepare-taken",
    "one-prepared",
    "prepared",
    "decide-taken",
    "decided",
    "resolve-taken",
    "commit-taken",
    "commit-applied",
];

/// Makes each of these nodes pause once at a step.
fn hold(cluster: &Cluster, nodes: &[usize], step: &str) {
    for &node in nodes {
        let path = format!("/admin/debug/hold?at={step}&ms={HELD_FOR_MS}");
        assert_eq!(cluster.nodes[node].http("POST", &path, &[], b"").status, 204);
    }
}

/// Cancels the pauses that [`hold`] has set.
fn release(cluster: &Cluster, nodes: &[usize], step: &str) {
    for &node in nodes {
        let path = format!("/admin/debug/hold?at={step}&ms=0");
        assert_eq!(cluster.nodes[node].http("POST", &path, &[], b"").status, 204);
    }
}

fn run(cases: &[(Role, &str)], limits: Limits) {
    let mut cluster = Cluster::start_for_failover(3, &["--partitions", PARTITIONS]);
    let runtime = Runtime::new().expect("a runtime");
    for (case, (role, step)) in cases.iter().enumerate() {
        node::dies(&mut cluster, &runtime, limits, case, *role, step);
    }
    cluster.wait_identical(3);
}

#[test]
#[ignore = "ci"]
fn a_death_leaves_transactions_atomic_and_blocks_no_client() {
    run(SOME, Limits::RELAXED);
}

#[test]
#[ignore = "long/crashes: takes minutes for every step of the protocol"]
fn a_death_at_every_step_leaves_transactions_atomic_and_blocks_no_client() {
    run(ALL, Limits::GUARANTEED);
}

#[test]
fn a_client_that_dies_blocks_others_only_briefly() {
    client::run(&["locked", "prepared"], Limits::RELAXED);
}

#[test]
#[ignore = "long/crashes: takes minutes for every step of the protocol"]
fn a_client_that_dies_at_any_step_blocks_others_only_briefly() {
    client::run(CLIENT, Limits::GUARANTEED);
}
