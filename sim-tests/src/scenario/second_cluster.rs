//! All members are off. A new node starts with one seed, a name for all machines with its own address first,
//! without and with the join token. Then two of the three members
//! start with empty disks. None of them may found a cluster, and the new node joins once the members are back with their data.
//!
//! Finds `first-address-only`, where the new node takes itself for its only seed, and `majority-founds`, where the two empty nodes replace
//! the cluster.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::{Board, places};
use std::time::Duration;
use tokio::time::sleep;
use trandb_cluster::ClusterId;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "second_cluster",
    about: "nodes with empty disks start while the members are off, one with a seed that names all machines",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// The number of founders, which is also the index of the new node.
const FOUNDERS: usize = 3;

/// The name for all machines.
const SHARED_NAME: &str = "db";

/// Long enough to time out on the silent seeds and found a cluster.
const ALONE: Duration = Duration::from_secs(5);

fn plan(seed: u64) -> Plan {
    Plan {
        sync_max: Duration::from_millis(4),
        workloads: places(&["register", "bank"]),
        clients: 1,
        joins: vec![Duration::ZERO],
        ..Plan::calm(seed, FOUNDERS + 1)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    liveness.whole_of(FOUNDERS, "after forming").await?;
    let original = cluster.host(0).cluster();
    for node in 0..FOUNDERS {
        cluster.crash(node).await;
    }

    let addresses = cluster.names().iter().rev().map(|name| turmoil::lookup(name.as_str())).collect();
    cluster.name_service().set(SHARED_NAME, Duration::ZERO, addresses);
    cluster.host(FOUNDERS).set_seed(SHARED_NAME);
    cluster.host(FOUNDERS).invite(false);
    cluster.host(FOUNDERS).arrive();
    sleep(ALONE).await;
    expect_only(&cluster, original)?;

    cluster.crash(FOUNDERS).await;
    cluster.host(FOUNDERS).invite(true);
    cluster.bounce(FOUNDERS).await;
    sleep(ALONE).await;
    expect_only(&cluster, original)?;

    let survivor = plan.seed as usize % FOUNDERS;
    let mut disks = Vec::new();
    for node in (0..FOUNDERS).filter(|&node| node != survivor) {
        disks.push((node, cluster.host(node).copy_disk()));
        cluster.host(node).replace_disk(false);
        cluster.bounce(node).await;
    }
    sleep(ALONE).await;
    expect_only(&cluster, original)?;

    for (node, disk) in disks {
        cluster.crash(node).await;
        cluster.host(node).put_back(disk);
        cluster.bounce(node).await;
    }
    cluster.bounce(survivor).await;
    liveness.has_members(FOUNDERS + 1).await?;
    liveness.ends_well().await?;
    expect_only(&cluster, original)
}

fn expect_only(cluster: &Cluster, original: Option<ClusterId>) -> turmoil::Result {
    let is_in_other = |&node: &usize| cluster.host(node).cluster().is_some_and(|id| Some(id) != original);
    match (0..cluster.nodes()).find(is_in_other) {
        Some(node) => Err(format!("n{} is in a second cluster", node + 1).into()),
        None => Ok(()),
    }
}
