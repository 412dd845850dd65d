//! A node restarts from an older copy of its disk, as after the restore of a machine snapshot, while the leader to which it had
//! acknowledged writes is cut off.
//!
//! With the third node, which never received those writes, it would form a majority that lacks them. It must stop, because the third node
//! knows up to which index its log was durable. Finds `older-copy-unnoticed`.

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
    name: "old_disk_image",
    about: "a node comes back with an older copy of its disk",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// Nodes of this scenario.
const NODES: usize = 3;

/// The number of restores.
const ROUNDS: usize = 3;

/// Short enough that the leader's clients abandon their writes and also send reads.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(60);

/// How long the workload continues after the copy is taken.
const CALM: Duration = Duration::from_millis(700);

/// How long a node may take to detect that its disk is an older copy.
const NOTICED_MAX: Duration = Duration::from_secs(3);

fn plan(seed: u64) -> Plan {
    Plan {
        workloads: places(&["register", "bank"]),
        client_timeout: REQUEST_TIMEOUT,
        ..Plan::calm(seed, NODES)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    let mut random = StdRng::seed_from_u64(!plan.seed);
    liveness.whole("after forming").await?;
    for _ in 0..ROUNDS {
        let groups = cluster.groups().await.unwrap_or_default();
        let Some((Some(third), leader)) = roles(&groups) else {
            // One node still leads all groups.
            sleep(CALM).await;
            continue;
        };
        let Some(node) = (0..NODES).find(|node| ![third, leader].contains(node)) else { continue };
        let host = cluster.host(node);
        let copy = host.copy_disk();
        sleep(CALM).await;
        cluster.part(leader, third);
        sleep(Duration::from_millis(random.random_range(50..400))).await;
        cluster.crash(node).await;
        host.put_back(copy);
        cluster.isolate(leader);
        cluster.boots_or_fails(node).await;
        sleep(NOTICED_MAX).await;
        if !host.has_failed() {
            return Err(format!("n{} goes on with an older copy of its disk", node + 1).into());
        }
        cluster.heal(leader);
        cluster.lose_disk(node, true).await;
        cluster.recovers(node).await;
        liveness.whole("after the node was admitted again").await?;
    }
    liveness.ends_well().await
}
