//! Actors of partitions panic while their node starts.
//!
//! A regression test for a deadlock at startup: the supervisor waited for Raft to start, Raft for the partition's restarted actor, and that
//! actor for the supervisor.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::{Board, places};
use std::time::Duration;
use tokio::time::sleep;
use trandb_cluster::NodeId;
use trandb_runtime::fault::{InjectedFault, choose};

/// The scenario. In release builds no actor panics.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "panic_during_startup",
    about: "actors of partitions panic while their node starts",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// Nodes of this scenario.
const NODES: usize = 3;

/// The pause between two restarts.
const CALM: Duration = Duration::from_millis(500);

fn plan(seed: u64) -> Plan {
    Plan { partitions: 4, workloads: places(&["register", "bank"]), ..Plan::calm(seed, NODES) }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    liveness.whole("after forming").await?;
    for node in 0..NODES {
        // The first message to a partition's actor is Raft's request for its applied index.
        for panics in 1..=plan.partitions {
            sleep(CALM).await;
            cluster.crash(node).await;
            // A founder's ID is its position in the list of seeds.
            let id = NodeId(node as u64 + 1);
            (0..panics).for_each(|_| choose(Some(id), "partition", InjectedFault::Panic));
            cluster.bounce(node).await;
            liveness.whole("after a start").await?;
        }
    }
    liveness.ends_well().await
}
