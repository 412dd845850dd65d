//! All clocks jump ahead. A moment later they are corrected, and the oracle's node crashes with transactions in progress. Its successor's
//! clock is far behind the timestamps from which it must continue.
//!
//! Timestamps must not stall until the clock has caught up, because the leases of dead coordinators' transactions would stall too. Nor may
//! partitions compare those leases with their own clocks. Either bug leaves prepared transactions unresolved for that long.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::{Board, places};
use std::time::Duration;
use tokio::time::sleep;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "timestamps_ahead",
    about: "timestamps run ahead of all clocks when the node that gives them out dies",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// Nodes of this scenario.
const NODES: usize = 3;

/// How far the clocks jump: twice the longest time for which a transaction may hold keys.
const JUMP_MS: i64 = 20_000;

/// How long transactions run before and after each step.
const CALM: Duration = Duration::from_millis(500);

fn plan(seed: u64) -> Plan {
    Plan {
        workloads: places(&["bank", "lists", "skew", "fork", "cycle", "steps"]),
        steps_most_clocks: true,
        ..Plan::calm(seed, NODES)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board.clone())?;
    liveness.whole("after forming").await?;
    sleep(CALM).await;
    let oracle = cluster.leader_of(0).await.unwrap_or_default();
    (0..NODES).for_each(|node| cluster.host(node).clock().jump(JUMP_MS));
    sleep(CALM).await;
    cluster.crash(oracle).await;
    (0..NODES).for_each(|node| cluster.host(node).clock().jump(-JUMP_MS));
    sleep(CALM).await;
    board.stop();
    cluster.bounce(oracle).await;
    liveness.whole("after the crash").await?;
    liveness.releases("after the crash").await?;
    liveness.serves((0..NODES).collect(), "at the end").await
}
