//! A node with a stalled router still uses a keyspace that has been dropped and recreated, and sends writes with the old keyspace's ID.
//! Partitions must refuse them, so that no acknowledged write is missing from the new keyspace (`old-map-taken`).

use super::{Scenario, Script, roles};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::{Board, places};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use trandb_client::{
    Client, Compression, Error, KeyKind, KeyspaceRequest, KeyspaceSettings, NewKeyspace, Placement,
};
use trandb_runtime::fault::{InjectedFault, choose, remove_fault};

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "old_map",
    about: "a keyspace is dropped and made again behind the back of a node that still writes to it",
    plan: |seed| Plan { workloads: places(&["register"]), ..Plan::calm(seed, 3) },
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// The keyspace.
const SHOP: &str = "shop";

/// Enough that each partition has some.
const KEYS: usize = 24;

/// How long the router takes for one message: longer than the drop, the creation and the writes together.
const STALL: Duration = Duration::from_secs(5);

/// How long a change of keyspaces may take while a node does not confirm it.
const CHANGED_MAX: Duration = Duration::from_secs(10);

/// The timeout of a write. The node with the old map cannot reach some partitions.
const WRITE_MAX: Duration = Duration::from_millis(200);

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    liveness.whole("after forming").await?;
    for round in 0..3 {
        let (system, leader) = leaders(&cluster).await?;
        let behind = (0..3).find(|node| ![system, leader].contains(node)).expect("there are three");
        let operator = cluster.client(leader, plan.seed + 200 + round)?.with_keyspace(SHOP);
        let user = cluster.client(behind, plan.seed + 300 + round)?.with_keyspace(SHOP);
        change(&operator, make()).await?;
        user.put("before", "it knows the keyspace").await?;
        let router = cluster.host(behind).member();
        choose(router, "router", InjectedFault::Slow(STALL));
        sleep(Duration::from_secs(1)).await;
        change(&operator, KeyspaceRequest::Drop { name: SHOP.to_owned() }).await?;
        change(&operator, make()).await?;
        for key in (0..KEYS).map(|key| format!("order-{key}")) {
            let write = timeout(WRITE_MAX, user.put(&key, "paid")).await;
            if matches!(write, Ok(Ok(_))) && operator.get(&key).await?.is_none() {
                return Err(format!("{key} was acknowledged in round {round}, and is not there").into());
            }
        }
        remove_fault(router, "router", InjectedFault::Slow(STALL));
        sleep(STALL).await;
        liveness.whole("after the keyspace was recreated").await?;
        change(&operator, KeyspaceRequest::Drop { name: SHOP.to_owned() }).await?;
    }
    liveness.ends_well().await
}

/// The system group's leader and that of a partition, once they are two nodes.
async fn leaders(cluster: &Cluster) -> Result<(usize, usize), &'static str> {
    let until = Instant::now() + CHANGED_MAX;
    while Instant::now() < until {
        if let Some((Some(system), leader)) = cluster.groups().await.as_deref().and_then(roles) {
            return Ok((system, leader));
        }
        sleep(Duration::from_millis(250)).await;
    }
    Err("one node leads everything")
}

fn make() -> KeyspaceRequest {
    KeyspaceRequest::Make(NewKeyspace {
        name: SHOP.to_owned(),
        placement: Placement::Hash,
        keys: KeyKind::Text,
        compression: Compression::None,
        bounds: Vec::new(),
        settings: KeyspaceSettings::default(),
    })
}

/// Retries a keyspace change until it succeeds.
async fn change(operator: &Client, request: KeyspaceRequest) -> Result<(), Error> {
    let until = Instant::now() + CHANGED_MAX;
    loop {
        match operator.keyspaces(request.clone()).await {
            Ok(_) => return Ok(()),
            // An earlier attempt succeeded without a response.
            Err(error) if error.code == trandb_client::ErrorCode::NotFound => return Ok(()),
            Err(error) if Instant::now() >= until => return Err(error),
            Err(_) => sleep(Duration::from_millis(100)).await,
        }
    }
}
