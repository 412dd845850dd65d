//! The workload `tickets`, while leaders are lost in the middle of chains of commits.
//!
//! Finds `results-ignore-predecessors` as a dirty read, `pending-values-unchecked` as a lost update, and `reads-ignore-predecessors`.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::{COLOCATED, Plan};
use crate::workload::{Board, TICKETS_READY, next_burst, places};
use futures_util::future::join_all;
use std::time::Duration;
use tokio::time::sleep;

/// The scenario. With an odd seed, the counter's leader may be on another node than the oracle.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "busy_rows",
    about: "commits of one row form chains, while disks stall and nodes crash",
    plan: |seed| Plan {
        partitions: if seed % 2 == 0 { COLOCATED } else { 4 },
        sync_max: Duration::from_millis(4),
        workloads: places(&["tickets"]),
        ..Plan::calm(seed, NODES)
    },
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const NODES: usize = 3;

/// How long the disks stall before a failure. Commits queue at the leader meanwhile, and their locks pass on.
const STALL: Duration = Duration::from_millis(250);

/// It is long enough for an election.
const OUTAGE: Duration = Duration::from_millis(1_500);

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board.clone())?;
    liveness.whole("after forming").await?;
    while board.observer.count(TICKETS_READY) == 0 {
        sleep(Duration::from_millis(50)).await;
    }

    for round in 0..2 * NODES {
        next_burst().await;
        let leader = cluster.leader_of(if plan.is_colocated() { 0 } else { round }).await;
        next_burst().await;
        cluster.slow_disks(2 * STALL);
        sleep(STALL).await;

        // Every third failure is a blackout, which also loses the entries in flight.
        let victims = if round % 3 == 2 { Vec::from_iter(0..NODES) } else { Vec::from_iter(leader) };
        join_all(victims.iter().map(|&node| cluster.crash(node))).await;
        cluster.slow_disks(Duration::ZERO);
        sleep(OUTAGE).await;
        join_all(victims.iter().map(|&node| cluster.bounce(node))).await;
        liveness.whole("after a failure").await?;
    }
    liveness.ends_well().await
}
