//! The workload `rows` through three nodes with spread data, while one node crashes and restarts.
//!
//! Finds `cached-snapshot`, where a statement reads at the age of its transaction's ID, and `grant-ignores-pending-writes`, where a lock
//! returns a row without the write that is about to replace it.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::settings::Settings;
use crate::workload::{Board, ROWS_READY, places};
use std::time::Duration;
use tokio::time::sleep;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "hot_rows",
    about: "SQL sessions contend for a few rows in several partitions, and a node crashes",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// The same with transfers, on nodes that spill every transaction, the larger ones, and none. Finds `staged-parts-unguarded`.
pub(super) const SPILLS: Scenario = Scenario {
    name: "spills",
    about: "transactions that spill contend with others, and a node crashes",
    plan: |seed| Plan {
        workloads: places(&["rows", "bank"]),
        settings: [1, 600, 0].map(|bytes| Settings::default().with_spill_bytes(bytes)).into(),
        ..plan(seed)
    },
    ..SCENARIO
};

const NODES: usize = 3;

/// How long the clients work before and after the crash.
const WORK: Duration = Duration::from_secs(3);

fn plan(seed: u64) -> Plan {
    Plan {
        partitions: 4,
        sync_max: Duration::from_millis(4),
        workloads: places(&["rows"]),
        ..Plan::calm(seed, NODES)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board.clone())?;
    liveness.whole("after forming").await?;
    while board.observer.count(ROWS_READY) == 0 {
        sleep(Duration::from_millis(50)).await;
    }

    sleep(WORK).await;
    let node = plan.seed as usize % NODES;
    cluster.crash(node).await;
    sleep(Duration::from_secs(1)).await;
    cluster.bounce(node).await;
    sleep(WORK).await;
    liveness.ends_well().await
}
