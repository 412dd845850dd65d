//! The workload `tickets`, while leaders are lost in the middle of chains of commits.
//!
//! Finds `results-ignore-predecessors` as a dirty read, `pending-values-unchecked` as a lost update, and `reads-ignore-predecessors`.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::{COLOCATED, Plan};
use crate::workload::{Board, TICKETS_READY, places};
use std::time::Duration;
use tokio::time::sleep;

/// The scenario. With an odd seed, the counter's leader may be on another node than the oracle.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "busy_rows",
    about: "commits of one row form chains, while each node in turn crashes or is cut off",
    plan: |seed| Plan {
        partitions: if seed % 2 == 0 { COLOCATED } else { 4 },
        sync_max: Duration::from_millis(4),
        workloads: places(&["tickets"]),
        ..Plan::calm(seed, NODES)
    },
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const NODES: usize = 3;

/// How long the clients work between two failures.
const WORK: Duration = Duration::from_millis(700);

/// It is long enough for an election.
const OUTAGE: Duration = Duration::from_millis(1_500);

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board.clone())?;
    liveness.whole("after forming").await?;
    while board.observer.count(TICKETS_READY) == 0 {
        sleep(Duration::from_millis(50)).await;
    }

    for round in 0..2 * NODES {
        sleep(WORK).await;
        let node = round % NODES;
        if round < NODES {
            cluster.isolate(node);
            sleep(OUTAGE).await;
            cluster.heal(node);
        } else {
            cluster.crash(node).await;
            sleep(OUTAGE).await;
            cluster.bounce(node).await;
        }
        liveness.whole("after a failure").await?;
    }
    liveness.ends_well().await
}
