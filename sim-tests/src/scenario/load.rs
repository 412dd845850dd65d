//! Three nodes without faults, with every workload running through each of them. It measures the speed of the simulation under load, and
//! checks the same invariants as storms.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::{Board, default_places};
use std::time::Duration;
use tokio::time::sleep;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "load",
    about: "three nodes under every workload at once, without faults: how fast simulated time passes",
    plan: |seed| Plan { workloads: default_places().collect(), sync_max: SYNC, ..Plan::calm(seed, NODES) },
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// Nodes of this scenario.
const NODES: usize = 3;

/// The sync time of a good disk.
const SYNC: Duration = Duration::from_millis(4);

/// Long enough that cluster formation and the final checks are a small part of the run.
const LASTS: Duration = Duration::from_secs(30);

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board.clone())?;
    liveness.whole("after forming").await?;
    sleep(LASTS).await;
    board.stop();
    liveness.whole("at the end").await?;
    liveness.releases("at the end").await
}
