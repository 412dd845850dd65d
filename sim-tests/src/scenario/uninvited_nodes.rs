//! Uninvited nodes start and stop next to a cluster of one or three nodes, at their own addresses and at that of a stopped member. The
//! cluster keeps serving, and lists only its members.
//!
//! Finds `takes-in-anybody`, where any node that asks is admitted and becomes a voter. A single-node database then depends on a second
//! node, which may have been started only as a trial, and stops serving when that node stops.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::{Board, places};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;
use tokio::time::sleep;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "uninvited_nodes",
    about: "nodes that nobody has invited come and go, some at the address of a member that is off",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// The number of uninvited nodes at their own addresses.
const UNINVITED: usize = 2;

/// How often they start and stop.
const ROUNDS: usize = 4;

fn plan(seed: u64) -> Plan {
    let members = if seed.is_multiple_of(2) { 1 } else { 3 };
    Plan {
        uninvited: UNINVITED,
        sync_max: Duration::from_millis(4),
        workloads: places(&["register", "bank"]),
        clients: 1,
        ..Plan::calm(seed, members + UNINVITED)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    let mut random = StdRng::seed_from_u64(!plan.seed);
    let members = plan.founders();
    liveness.whole("after forming").await?;
    for uninvited in members..plan.nodes {
        cluster.host(uninvited).arrive();
    }
    for _ in 0..ROUNDS {
        // Not the first one, which clients are connected to.
        let off = (members > 1 && random.random_bool(0.5)).then(|| random.random_range(1..members));
        let kept = match off {
            Some(node) => Some((node, replace_member(&cluster, node).await)),
            None => None,
        };
        let running = (0..members).filter(|node| Some(*node) != off).collect();
        sleep(Duration::from_millis(random.random_range(100..4_000))).await;
        for uninvited in members..plan.nodes {
            cluster.crash(uninvited).await;
        }
        liveness.serves(running, "without the uninvited nodes").await?;
        if let Some((node, disk)) = kept {
            cluster.crash(node).await;
            cluster.host(node).put_back(disk);
            cluster.host(node).invite(true);
            cluster.bounce(node).await;
        }
        liveness.whole("without the uninvited nodes").await?;
        for uninvited in members..plan.nodes {
            cluster.bounce(uninvited).await;
        }
    }
    liveness.ends_well().await
}

/// Stops a member and starts an uninvited node at its address. Returns the member's disk, to be restored later.
async fn replace_member(cluster: &Cluster, node: usize) -> crate::host::DiskCopy {
    let host = cluster.host(node);
    cluster.crash(node).await;
    let disk = host.copy_disk();
    host.replace_disk(false);
    host.invite(false);
    cluster.bounce(node).await;
    disk
}
