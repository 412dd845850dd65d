//! The workload `mutexes` while one node after the other is cut off for long enough to lose its locks.
//!
//! Finds `revoked-locks-commit`, where the former holders commit all the same.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::{Board, MUTEX_COMMIT, places};
use std::time::Duration;
use tokio::time::sleep;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "lost_locks",
    about: "each node in turn is cut off while its sessions hold locks of all kinds",
    plan: |seed| Plan {
        partitions: 4,
        clients: NODES,
        workloads: places(&["mutexes"]),
        ..Plan::calm(seed, NODES)
    },
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const NODES: usize = 3;

/// Longer than a node may be silent, and shorter than a client waits for a statement.
const CUT_OFF: Duration = Duration::from_secs(5);

/// The commits before each fault, and after the last one.
const COMMITS: u64 = 20;

async fn await_commits(board: &Board) {
    let enough = board.observer.count(MUTEX_COMMIT) + COMMITS;
    while board.observer.count(MUTEX_COMMIT) < enough {
        sleep(Duration::from_millis(50)).await;
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board.clone())?;
    liveness.whole("after forming").await?;
    for node in 0..NODES {
        await_commits(&board).await;
        cluster.isolate(node);
        sleep(CUT_OFF).await;
        cluster.heal(node);
        liveness.whole("after a partition").await?;
    }
    await_commits(&board).await;
    liveness.ends_well().await
}
