//! Scenarios with three regions that are a round trip of 60 ms apart. Clients are colocated with their node.

mod bank;
mod latency;
mod loss;
mod reader;
mod stale_reads;
mod world;

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::plan::{COLOCATED, Plan};
use crate::workload::Board;
use bank::Bank;
use world::{REGIONS, World};

/// The seed selects the nodes per region, the placement, the region that is lost, and how. Twelve consecutive seeds cover all losses with
/// both numbers of nodes.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "regions",
    about: "three regions: the latency of writes and stale reads, and the loss of one region",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// See [`stale_reads`].
pub(super) const STALE_READS: Scenario = Scenario {
    name: "stale_reads",
    about: "stale snapshots stay consistent and recent under faults, a split and policy changes",
    plan: stale_reads::plan,
    script: |cluster, plan, board| -> Script { Box::pin(stale_reads::script(cluster, plan, board)) },
};

fn plan(seed: u64) -> Plan {
    let nodes = if seed.is_multiple_of(2) { 2 * REGIONS } else { REGIONS };
    world::plan(seed, nodes, if seed % 4 < 2 { 3 } else { COLOCATED })
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let world = World::form(cluster, plan, board).await?;
    let bank = Bank::open(&world).await?;
    world.until_placed(world::HOME).await?;

    // A slow request does not end the run, so that the report is complete.
    let slow = latency::measure(&world, &bank).await?;
    loss::survive(&world, &bank).await?;
    if slow.is_empty() { Ok(()) } else { Err(format!("wrong latency: {}", slow.join("; ")).into()) }
}
