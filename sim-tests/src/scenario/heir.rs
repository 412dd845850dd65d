//! A leader's disk fills up, so it transfers its leadership. In half of the rounds it then hears nothing more.
//!
//! The successor waits for no lease, so the old leader must give up its own when the transfer begins (`lease-when-given-away`).

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::observe::TRANSFER_BEGINS;
use crate::plan::Plan;
use crate::workload::{Board, places};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};
use trandb_runtime::disk::Full;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "heir",
    about: "the disks of nodes that lead fill up, and they hand over",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// Nodes of this scenario.
const NODES: usize = 3;

/// How often a disk fills up.
const ROUNDS: usize = 6;

/// How long it takes to sync at the most.
const SYNC: Duration = Duration::from_millis(4);

/// How long there is no room.
const FULL: Duration = Duration::from_millis(1_500);

/// Between two.
const CALM: Duration = Duration::from_millis(700);

fn plan(seed: u64) -> Plan {
    Plan {
        partitions: 2,
        sync_max: SYNC,
        workloads: places(&["register", "scans", "fork", "lists", "skew"]),
        ..Plan::calm(seed, NODES)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board.clone())?;
    let mut random = StdRng::seed_from_u64(!plan.seed);
    liveness.whole("after forming").await?;
    for round in 0..ROUNDS {
        sleep(CALM).await;
        // Of the system group, which issues timestamps, every other time.
        let group = if round % 2 == 0 { 0 } else { round };
        let Some(leader) = cluster.leader_of(group).await else { continue };
        let disk = cluster.host(leader).disk();
        let (transfers, until) = (board.observer.count(TRANSFER_BEGINS), Instant::now() + FULL);
        disk.fill(Some(Full::ToChange));
        if random.random_bool(0.5) {
            while board.observer.count(TRANSFER_BEGINS) == transfers && Instant::now() < until {
                sleep(Duration::from_millis(1)).await;
            }
            // Its request to take over may have left by then, and no answer has arrived.
            sleep(random.random_range(Duration::ZERO..=plan.latency_max)).await;
            (0..NODES).filter(|&other| other != leader).for_each(|other| cluster.silence(other, leader));
        }
        sleep_until(until).await;
        cluster.heal_all();
        disk.fill(None);
        liveness.whole("with room again").await?;
    }
    liveness.ends_well().await
}
