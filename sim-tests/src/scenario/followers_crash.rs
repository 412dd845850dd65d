//! Both followers of a partition crash while transactions commit. They stay down for longer than the leader waits for them, and return
//! before another leader is elected. With five nodes, timestamps remain available meanwhile.
//!
//! Finds `forget-in-flight`, where a leader that reports a commit's outcome as unknown also forgets that its entry is in flight. Its lease
//! becomes valid again just before the entry is applied. A later transaction then reads a value that the entry is about to overwrite, and
//! its commit finds no version newer than its snapshot, so an update is lost.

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
    name: "followers_crash",
    about: "both followers of a leader lose their power for longer than it waits, again and again",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// Nodes of this scenario.
const NODES: usize = 5;

/// The number of times that the followers crash.
const ROUNDS: usize = 8;

/// How long transactions run undisturbed before each crash.
const CALM: Duration = Duration::from_millis(500);

/// The leader's maximum latency before the crash.
const LEADER_LATENCY: Duration = Duration::from_millis(60);

/// The time that the followers get to recover.
const RETURN: Duration = Duration::from_secs(1);

/// Read-modify-write transactions in one partition, which commit in a single entry. Clients wait until the followers have returned.
fn plan(seed: u64) -> Plan {
    Plan {
        partitions: 1,
        workloads: places(&["bank", "lists", "skew", "fork", "cycle", "steps"]),
        client_timeout: Duration::from_secs(10),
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
        let Some((_, partitions)) = groups.split_first() else { continue };
        let Some(leader) = partitions[0].leader else { continue };
        let followers: Vec<usize> =
            partitions[0].replicas.iter().copied().filter(|&node| node != leader).collect();
        // Some entry is always in flight then.
        cluster.slow(leader, Some(LEADER_LATENCY)).await;
        sleep(LEADER_LATENCY * 3).await;
        for &node in &followers {
            cluster.crash(node).await;
        }
        cluster.slow(leader, None).await;
        // A leader waits two leases for its followers.
        sleep(cluster.host(leader).lease().mul_f64(random.random_range(2.1..2.6))).await;
        for &node in &followers {
            cluster.bounce(node).await;
        }
        sleep(RETURN).await;
        liveness.whole("after the followers are back").await?;
    }
    liveness.ends_well().await
}
