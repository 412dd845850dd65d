//! All machines lose power, and one also loses its disk. Then all restart at about the same time.
//!
//! Finds `starting-is-fresh`, where a member that has not yet read its log reports that it has no cluster. The node with the empty disk
//! counts the others as new nodes, and founds a second cluster under its former ID. It could then vote twice, but the other
//! nodes check its data directory's instance and refuse it, so the bug shows as a node that waits forever.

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
    name: "blackout_with_disk_loss",
    about: "all nodes lose their power, one of them its disk, too",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// Nodes of this scenario.
const NODES: usize = 3;

/// The number of blackouts.
const ROUNDS: usize = 3;

/// How long the workload runs undisturbed before each blackout.
const CALM: Duration = Duration::from_millis(500);

/// How long the power is off.
const OFF: Duration = Duration::from_millis(200);

/// The duration of a name lookup. A starting member waits half as long for its seeds before it loads its replicas.
const LOOKUP: Duration = Duration::from_secs(1);

/// Disks and lookups are slow, so that members have not yet read their logs when they are asked for their cluster.
fn plan(seed: u64) -> Plan {
    Plan {
        sync_max: Duration::from_millis(20),
        workloads: places(&["register", "bank"]),
        clients: 1,
        ..Plan::calm(seed, NODES)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    let mut random = StdRng::seed_from_u64(!plan.seed);
    liveness.whole("after forming").await?;
    for name in cluster.names() {
        cluster.name_service().set(name, LOOKUP, vec![turmoil::lookup(name.as_str())]);
    }
    for _ in 0..ROUNDS {
        sleep(CALM).await;
        let lost = random.random_range(0..NODES);
        for node in 0..NODES {
            if node == lost {
                cluster.lose_disk(node, false).await;
            } else {
                cluster.crash(node).await;
            }
        }
        sleep(OFF).await;
        cluster.bounce(lost).await;
        sleep(LOOKUP * random.random_range(0..10_u32) / 10).await;
        for node in (0..NODES).filter(|&node| node != lost) {
            cluster.bounce(node).await;
            sleep(Duration::from_millis(random.random_range(0..60))).await;
        }
        liveness.whole("after the power is back").await?;
    }
    liveness.ends_well().await
}
