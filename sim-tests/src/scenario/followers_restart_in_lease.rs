//! The follower that upholds a leader's lease crashes and restarts at once, just as the leader is cut off.
//!
//! A restarted node has forgotten the lease that it granted. It must not vote until that lease has expired, or a new leader is elected
//! while the old one still serves local reads. Finds `vote-after-restart`, which fewer than 2 % of storms detect.

use super::{Scenario, Script, roles};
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
    name: "followers_restart_in_lease",
    about: "the followers of a leader restart at once, just as it is cut off, again and again",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// Nodes of this scenario.
const NODES: usize = 3;

/// The number of times that a leader is cut off.
const ROUNDS: usize = 8;

/// Short enough that the leader's clients abandon their writes and also send reads.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(60);

/// How long the workload runs undisturbed before each round.
const CALM: Duration = Duration::from_millis(700);

fn plan(seed: u64) -> Plan {
    Plan {
        partitions: 1,
        workloads: places(&["register"]),
        client_timeout: REQUEST_TIMEOUT,
        ..Plan::calm(seed, NODES)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    let mut random = StdRng::seed_from_u64(!plan.seed);
    liveness.whole("after forming").await?;
    for _ in 0..ROUNDS {
        sleep(CALM).await;
        let groups = cluster.groups().await.unwrap_or_default();
        let Some((Some(disconnected), leader)) = roles(&groups) else { continue };
        let Some(grantor) = (0..NODES).find(|node| ![disconnected, leader].contains(node)) else { continue };
        let lease = cluster.host(leader).lease();
        cluster.part(leader, disconnected);
        sleep(lease.mul_f64(random.random_range(1.0..1.4))).await;
        cluster.crash(grantor).await;
        cluster.isolate(leader);
        cluster.bounce(grantor).await;
        sleep(lease * 3).await;
        cluster.heal(leader);
        liveness.whole("with the leader back").await?;
    }
    liveness.ends_well().await
}
