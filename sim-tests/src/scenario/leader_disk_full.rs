//! A leader's disk fills up. It transfers its leadership, and is the last node to learn of the new term.
//!
//! Raft cannot record the new term without free space, and the target of a transfer waits for no lease. The old leader must therefore stop
//! relying on its lease. Otherwise it issues timestamps below those of acknowledged writes, which transactions and scans then miss.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::{Board, places};
use std::time::Duration;
use tokio::time::sleep;
use trandb_runtime::disk::Full;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "leader_disk_full",
    about: "the disks of nodes that lead fill up, and they hand over",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// Nodes of this scenario.
const NODES: usize = 3;

/// How often a disk fills up.
const ROUNDS: usize = 6;

/// The maximum duration of a sync.
const SYNC: Duration = Duration::from_millis(4);

/// How long the disk stays full.
const FULL: Duration = Duration::from_millis(1_500);

/// The pause between two rounds.
const CALM: Duration = Duration::from_millis(700);

fn plan(seed: u64) -> Plan {
    Plan {
        partitions: 2,
        sync_max: SYNC,
        workloads: places(&["register", "scans", "fork", "lists", "skew"]),
        ..Plan::calm(seed, NODES)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    liveness.whole("after forming").await?;
    for round in 0..ROUNDS {
        sleep(CALM).await;
        // Every other round targets the system group, which issues timestamps.
        let group = if round % 2 == 0 { 0 } else { round };
        let Some(leader) = cluster.leader_of(group).await else { continue };
        let disk = cluster.host(leader).disk();
        disk.fill(Some(Full::ToChange));
        sleep(FULL).await;
        disk.fill(None);
        liveness.whole("with room again").await?;
    }
    liveness.ends_well().await
}
