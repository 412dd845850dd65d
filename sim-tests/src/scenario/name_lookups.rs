//! Every name has a dead first address, and lookups are slow or fail. The cluster forms, restores lost links, and takes back a restarted
//! node.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::name_service::DEAD;
use crate::plan::Plan;
use crate::workload::{Board, places};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;
use tokio::time::sleep;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "name_lookups",
    about: "links are lost while name lookups are slow or fail, and each name's first address is dead",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// Nodes of this scenario.
const NODES: usize = 3;

/// The C library's delay when the first name server is down.
const SLOW: Duration = Duration::from_secs(5);

/// Long enough for all links to be cut.
const APART: Duration = Duration::from_secs(2);

fn plan(seed: u64) -> Plan {
    Plan {
        sync_max: Duration::from_millis(4),
        workloads: places(&["register"]),
        clients: 1,
        ..Plan::calm(seed, NODES)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    let mut random = StdRng::seed_from_u64(!plan.seed);
    set_lookups(&cluster, Duration::ZERO, true);
    liveness.whole("after forming").await?;

    for (delay, succeeds) in [(Duration::ZERO, false), (SLOW, false), (SLOW, true)] {
        set_lookups(&cluster, delay, succeeds);
        (0..NODES).for_each(|node| cluster.isolate(node));
        sleep(APART).await;
        cluster.heal_all();
        liveness.whole("after all links were lost").await?;
    }

    // The last node dials no peer, so it would need no lookup.
    let restarted = random.random_range(0..NODES - 1);
    cluster.crash(restarted).await;
    cluster.bounce(restarted).await;
    liveness.whole("after a restart with slow lookups").await?;
    liveness.ends_well().await
}

fn set_lookups(cluster: &Cluster, delay: Duration, succeeds: bool) {
    for name in cluster.names() {
        let addresses = if succeeds { vec![DEAD, turmoil::lookup(name.as_str())] } else { Vec::new() };
        cluster.name_service().set(name, delay, addresses);
    }
}
