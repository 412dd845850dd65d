//! All nodes change their addresses: first one, then the other two as soon as every node knows the first one's new address.
//!
//! A restarted node rebuilds its state from its last checkpoint and the part of its log that is known to be committed. Finds
//! `log-overlooked`, where that state overrides newer addresses in the log: a node that has just learned a peer's new address, and then
//! moves itself, dials the peer's old address forever.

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
    name: "overlapping_address_changes",
    about: "two nodes come back at other addresses as soon as it is known where the third one is",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// Nodes of this scenario.
const NODES: usize = 3;

/// How often all move.
const ROUNDS: usize = 4;

/// The maximum time until a node has stored an address that it has learned, in milliseconds.
const ADDRESS_STORED_MS: u64 = 20;

fn plan(seed: u64) -> Plan {
    Plan {
        sync_max: Duration::from_millis(4),
        workloads: places(&["register", "bank"]),
        clients: 1,
        // Otherwise the seeds would give them the new addresses at each boot.
        keeps_seeds: true,
        ..Plan::calm(seed, NODES)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board.clone())?;
    let mut random = StdRng::seed_from_u64(!plan.seed);
    liveness.whole("after forming").await?;
    for _ in 0..ROUNDS {
        let first = random.random_range(0..NODES);
        // Clients need timestamps, and each reservation of them stores the system group's commit index.
        board.rest(true);
        cluster.crash(first).await;
        cluster.host(first).move_peer_port();
        cluster.bounce(first).await;
        liveness.found_at(&(0..NODES).map(|node| cluster.host(node).peer_port()).collect()).await?;
        sleep(Duration::from_millis(random.random_range(ADDRESS_STORED_MS..4 * ADDRESS_STORED_MS))).await;

        let others = [(first + 1) % NODES, (first + 2) % NODES];
        for node in others {
            cluster.crash(node).await;
            cluster.host(node).move_peer_port();
        }
        for node in others {
            cluster.bounce(node).await;
        }
        board.rest(false);
        liveness.whole("after all have moved").await?;
    }
    liveness.ends_well().await
}
