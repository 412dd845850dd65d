//! Nodes join a single-node cluster one after the other, and one node crashes right after each join.
//!
//! Finds `peers-forgotten`, where a restarted node permanently refuses its peers because it crashed before it learned the membership, or
//! has it only in its log and not in a checkpoint. Also finds `moving-forgotten`, where a restarted node does not start the replicas that
//! are being moved away; with one replica per partition, no other node can lead. It covers these regressions too:
//!
//! - A node receives an old state that does not list the leader that sent it, and refuses that leader from then on.
//! - A node counts as a voter while its log is empty, and it and its group wait for each other.
//! - A membership change waits a minute for a node that a newer map has removed. This also happens if the request arrives after the
//!   leader has the newer map, so each request names its map.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::{Board, places};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;
use tokio::time::sleep;
use trandb_cluster::placement::STAY_MS;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "crash_after_join",
    about: "nodes join a cluster of one, and each time one of them loses its power right after",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// Nodes of this scenario.
const NODES: usize = 4;

/// How long the power is off.
const OFF: Duration = Duration::from_millis(300);

/// Each partition has either one replica, which moves when nodes join, or three, which are added step by step.
fn plan(seed: u64) -> Plan {
    Plan {
        replication: 1 + 2 * (seed % 2) as u32,
        sync_max: Duration::from_millis(4),
        workloads: places(&["register", "bank"]),
        clients: 1,
        joins: vec![Duration::from_millis(300); NODES - 1],
        limit: Duration::from_secs(120),
        ..Plan::calm(seed, NODES)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    let mut random = StdRng::seed_from_u64(!plan.seed);
    liveness.whole_of(plan.founders(), "after forming").await?;
    for (node, &after) in (plan.founders()..).zip(&plan.joins) {
        sleep(after).await;
        cluster.host(node).arrive();
        // Either right after it has learned the membership, or once it has been a member long enough to vote.
        let voting_ms = if random.random_bool(0.5) { STAY_MS } else { 0 };
        sleep(Duration::from_millis(voting_ms + random.random_range(0..1_500))).await;
        // The new node crashes in half of the cases.
        let victim = if random.random_bool(0.5) { node } else { random.random_range(0..node) };
        cluster.crash(victim).await;
        sleep(OFF).await;
        cluster.bounce(victim).await;
        liveness.has_members(node + 1).await?;
    }
    liveness.ends_well().await
}
