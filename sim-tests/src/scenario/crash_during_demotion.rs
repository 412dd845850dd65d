//! Seven nodes found a cluster, and all lose their power while two of them leave the system group's voters.
//!
//! A node whose log holds that change without knowing it committed can be elected. It then has no vote and so no lease, and must transfer
//! its leadership. Otherwise no timestamps are issued, and no other node campaigns (`lead-without-vote`).

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::{NODES_MAX as NODES, Plan};
use crate::workload::{Board, places};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;
use tokio::time::sleep;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "crash_during_demotion",
    about: "seven nodes of which five vote lose their power during that change",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// The interval between checks for a membership change.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A joint membership ends with the leader's next heartbeat, at most this long after it began.
const JOINT_MAX: Duration = Duration::from_millis(270);

/// How long the old leader stays down. It alone may know that the change is committed.
const LEADER_DOWN: Duration = Duration::from_secs(3);

/// How much earlier the demoted nodes restart.
const LEAD: Duration = Duration::from_millis(400);

/// The number of nodes that remain voters in the system group: the first ones.
const VOTERS: usize = 5;

fn plan(seed: u64) -> Plan {
    Plan { partitions: 2, workloads: places(&["register"]), clients: 1, ..Plan::calm(seed, NODES) }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board.clone())?;
    while !board.observer.has_changed("p0") {
        sleep(POLL_INTERVAL).await;
    }
    let delay = StdRng::seed_from_u64(!plan.seed).random_range(Duration::ZERO..JOINT_MAX);
    let (leader, ()) = futures_util::join!(cluster.leader_of(0), sleep(delay));
    futures_util::future::join_all((0..NODES).map(|node| cluster.crash(node))).await;

    for (nodes, pause) in [(VOTERS..NODES, LEAD), (0..VOTERS, LEADER_DOWN)] {
        for node in nodes.filter(|&node| Some(node) != leader) {
            cluster.bounce(node).await;
        }
        sleep(pause).await;
    }
    if let Some(leader) = leader {
        cluster.bounce(leader).await;
    }
    liveness.whole("with power again").await?;
    liveness.ends_well().await
}
