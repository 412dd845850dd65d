//! Nodes that nobody has invited come and go beside a cluster of one and beside a cluster of three: at addresses of their own, and at
//! that of a member that is off. The cluster serves meanwhile, and lists nobody but its members.
//!
//! Whoever asked was taken in once, and given votes. A database of one node had two that needed each other then, and served no more
//! when the second one was stopped, which somebody had only tried out (`takes-in-anybody`).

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

/// Strangers at addresses of their own.
const STRANGERS: usize = 2;

/// How often they come and go.
const ROUNDS: usize = 4;

fn plan(seed: u64) -> Plan {
    let members = if seed.is_multiple_of(2) { 1 } else { 3 };
    Plan {
        strangers: STRANGERS,
        sync_max: Duration::from_millis(4),
        workloads: places(&["register", "bank"]),
        clients: 1,
        ..Plan::calm(seed, members + STRANGERS)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    let mut random = StdRng::seed_from_u64(!plan.seed);
    let members = plan.founders();
    liveness.whole("after forming").await?;
    for stranger in members..plan.nodes {
        cluster.host(stranger).arrive();
    }
    for _ in 0..ROUNDS {
        // Not the first one, which clients are connected to.
        let off = (members > 1 && random.random_bool(0.5)).then(|| random.random_range(1..members));
        let kept = match off {
            Some(node) => Some((node, takes_place(&cluster, node).await)),
            None => None,
        };
        let there = (0..members).filter(|node| Some(*node) != off).collect();
        sleep(Duration::from_millis(random.random_range(100..4_000))).await;
        for stranger in members..plan.nodes {
            cluster.crash(stranger).await;
        }
        liveness.serves(there, "without the strangers").await?;
        if let Some((node, disk)) = kept {
            cluster.crash(node).await;
            cluster.host(node).put_back(disk);
            cluster.host(node).invite(true);
            cluster.bounce(node).await;
        }
        liveness.whole("without the strangers").await?;
        for stranger in members..plan.nodes {
            cluster.bounce(stranger).await;
        }
    }
    liveness.ends_well().await
}

/// Turns a member off, and a stranger on at its address. Answers what the member has to get back.
async fn takes_place(cluster: &Cluster, node: usize) -> crate::host::DiskCopy {
    let host = cluster.host(node);
    cluster.crash(node).await;
    let disk = host.copy_disk();
    host.replace_disk(false);
    host.invite(false);
    cluster.bounce(node).await;
    disk
}
