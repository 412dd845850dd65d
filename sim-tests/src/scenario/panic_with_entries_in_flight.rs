//! Actors of partitions panic with entries in flight, and are restarted before those entries are applied.
//!
//! Finds `forget-in-flight`, where the restarted actor ignores those entries. It then serves a scan at a snapshot above the timestamp of an
//! entry that is applied and acknowledged a moment later.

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
    name: "panic_with_entries_in_flight",
    about: "actors of partitions panic with entries in flight",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// Nodes of this scenario.
const NODES: usize = 3;

/// The number of panics on each node. Too many would make the node fail.
const ROUNDS: usize = 4;

/// The maximum message latency, which keeps entries in flight most of the time.
const LATENCY: Duration = Duration::from_millis(25);

/// The pause between two panics.
const CALM: Duration = Duration::from_millis(400);

fn plan(seed: u64) -> Plan {
    Plan {
        partitions: 2,
        latency_max: LATENCY,
        workloads: places(&["scans", "fork", "bank", "lists"]),
        ..Plan::calm(seed, NODES)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    liveness.whole("after forming").await?;
    for _ in 0..ROUNDS {
        for node in 1..=NODES as u64 {
            sleep(CALM).await;
            choose(Some(NodeId(node)), "partition", InjectedFault::Panic);
        }
    }
    sleep(CALM).await;
    liveness.ends_well().await
}
