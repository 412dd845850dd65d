//! One or two nodes at a time crash and restart at new peer addresses, while other nodes may also be down.
//!
//! Of two nodes, the one with the lower ID connects. If a node reported its new address only over existing links, the member with the
//! highest ID would never be reached after a move (`moved-unsaid`). It therefore contacts the other nodes and announces its address. They
//! connect to it at once, because the cluster needs a majority to record the move, and two of three nodes may have moved.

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
    name: "address_changes",
    about: "one node or two at a time come back at other addresses",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// Nodes of this scenario.
const NODES: usize = 3;

/// The number of rounds of address changes.
const ROUNDS: usize = 4;

/// The downtime, and the interval between two restarts.
const OFF: Duration = Duration::from_millis(300);

fn plan(seed: u64) -> Plan {
    Plan {
        sync_max: Duration::from_millis(4),
        workloads: places(&["register", "bank"]),
        clients: 1,
        ..Plan::calm(seed, NODES)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    let mut random = StdRng::seed_from_u64(!plan.seed);
    liveness.whole("after forming").await?;
    for _ in 0..ROUNDS {
        let first = random.random_range(0..NODES);
        let moving = [first, (first + 1) % NODES];
        let moving = &moving[..random.random_range(1..=2)];
        let off: Vec<usize> =
            (0..NODES).filter(|node| moving.contains(node) || random.random_bool(0.3)).collect();
        for &node in &off {
            cluster.crash(node).await;
        }
        for &node in moving {
            cluster.host(node).move_peer_port();
        }
        for node in off {
            sleep(OFF).await;
            cluster.bounce(node).await;
        }
        liveness.whole("after some have moved").await?;
    }
    liveness.ends_well().await
}
