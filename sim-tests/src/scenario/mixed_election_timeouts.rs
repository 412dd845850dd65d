//! Nodes have different election timeouts, which change at every restart. A leader is cut off just after another node has restarted.
//!
//! Finds `lease-of-own`, where a leader derives its followers' promise not to vote from its own settings, and a restarted node derives its
//! earlier promise from its new settings. Shortening `raft.election_max_ms` node by node then deposes leaders that still serve local reads.
//! To prevent this, nodes report their promises to each other and remember the longest.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::settings::Settings;
use crate::workload::{Board, places};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;
use tokio::time::sleep;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "mixed_election_timeouts",
    about: "nodes with different election timeouts: a leader is cut off when another node has just restarted",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// Nodes of this scenario.
const NODES: usize = 3;

/// The number of times that a node is cut off.
const ROUNDS: usize = 5;

/// How long the workload runs undisturbed before each round. Leaders are spread by then.
const CALM: Duration = Duration::from_secs(2);

/// How long a node is cut off.
const CUT: Duration = Duration::from_millis(1_800);

fn plan(seed: u64) -> Plan {
    Plan {
        settings: [(100, 1_200, 1_500), (100, 300, 400), (100, 300, 400)].map(Settings::with_raft).to_vec(),
        workloads: places(&["register", "counter", "lists"]),
        client_timeout: Duration::from_millis(500),
        ..Plan::calm(seed, NODES)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    let mut random = StdRng::seed_from_u64(!plan.seed);
    liveness.whole("after forming").await?;
    for _ in 0..ROUNDS {
        sleep(CALM).await;
        let cut = random.random_range(0..NODES);
        if random.random_bool(0.5) {
            let other = (cut + random.random_range(1..NODES)) % NODES;
            cluster.crash(other).await;
            cluster.bounce(other).await;
            sleep(Duration::from_millis(random.random_range(0..300))).await;
        }
        cluster.isolate(cut);
        sleep(CUT).await;
        cluster.heal(cut);
        liveness.whole("after a node was cut off").await?;
    }
    liveness.ends_well().await
}
