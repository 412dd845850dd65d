//! A node restarts, so that leadership is transferred back to it. The old leader then hears nothing more.
//!
//! Its successor waits for no lease, so it must give up its own when the transfer begins (`lease-when-given-away`).

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::{Board, places};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "transfer",
    about: "a leader transfers its leadership, and does not hear of its successor",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const NODES: usize = 3;

const ROUNDS: usize = 3;

/// How long the node is down, and how long the old leader hears nothing: more than a lease.
const OUTAGE: Duration = Duration::from_millis(1_200);

/// How long a transfer is waited for.
const TRANSFER_MAX: Duration = Duration::from_secs(15);

fn plan(seed: u64) -> Plan {
    Plan { partitions: 3, workloads: places(&["register"]), ..Plan::calm(seed, NODES) }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board.clone())?;
    let mut random = StdRng::seed_from_u64(!plan.seed);
    liveness.whole("after forming").await?;
    for round in 0..ROUNDS {
        let Some(node) = cluster.leader_of(1 + round).await else { continue };
        cluster.crash(node).await;
        sleep(OUTAGE).await;
        let groups = cluster.groups().await.unwrap_or_default();
        board.observer.take_transfer();
        cluster.bounce(node).await;

        let until = Instant::now() + TRANSFER_MAX;
        let mut transferred = None;
        while transferred.is_none() && Instant::now() < until {
            sleep(Duration::from_millis(1)).await;
            transferred = board.observer.take_transfer();
        }
        if let Some(leader) = transferred.and_then(|group| groups.get(group)?.leader) {
            // Its request to take over may have left by then, and no answer has arrived.
            sleep(random.random_range(Duration::ZERO..=plan.latency_max / 2)).await;
            (0..NODES).filter(|&other| other != leader).for_each(|other| cluster.silence(other, leader));
            sleep(OUTAGE).await;
            cluster.heal_all();
        }
        liveness.whole("after a transfer").await?;
    }
    liveness.ends_well().await
}
