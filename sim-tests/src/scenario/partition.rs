//! One node is cut off from the others and comes back; then one loses its power and comes back.
//!
//! While cut off, it refuses writes and linearizable reads, and the other two continue. After each fault all replicas are identical, every
//! register has its newest acknowledged write, and the history is linearizable.
//!
//! It also checks that clients do not retry just before their deadline. The second refusal would arrive too late, and a write that had no
//! effect would be reported with an unknown outcome.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::{CUT_OFF_KNOWN, Liveness};
use crate::plan::Plan;
use crate::workload::Board;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_client::ErrorCode;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "partition",
    about: "one of three nodes is cut off and comes back, then one loses its power and comes back",
    plan: |seed| Plan::calm(seed, NODES),
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// How long the workload runs undisturbed before and between faults.
const CALM: Duration = Duration::from_secs(1);

/// Nodes of this scenario.
const NODES: usize = 3;

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let run = Liveness::new(&cluster, &plan, board.clone())?;
    let mut random = StdRng::seed_from_u64(!plan.seed);
    let mut node = || random.random_range(0..NODES);
    let (isolated, crashed) = (node(), node());
    let isolated_for = Duration::from_millis(random.random_range(2_000..5_000));
    let crashed_for = Duration::from_millis(random.random_range(200..3_000));
    let others = |node: usize| (0..NODES).filter(move |other| *other != node);

    run.whole("after forming").await?;
    sleep(CALM).await;

    tracing::info!(node = cluster.names()[isolated], "cut off");
    cluster.isolate(isolated);
    let cut = Instant::now();
    run.serves(others(isolated).collect(), "cut off from the third").await?;
    tokio::time::sleep_until(cut + CUT_OFF_KNOWN).await;
    run.refuses(isolated, &[ErrorCode::Unavailable]).await?;
    tokio::time::sleep_until(cut + isolated_for).await;
    tracing::info!(node = cluster.names()[isolated], "healed");
    cluster.heal(isolated);
    run.whole("after the partition").await?;
    run.serves((0..NODES).collect(), "after the partition").await?;
    sleep(CALM).await;

    cluster.crash(crashed).await;
    let off = Instant::now();
    run.serves(others(crashed).collect(), "without the third").await?;
    tokio::time::sleep_until(off + crashed_for).await;
    cluster.bounce(crashed).await;
    run.whole("after the crash").await?;
    sleep(CALM).await;

    board.stop();
    run.serves((0..NODES).collect(), "at the end").await?;
    run.whole("at the end").await
}
