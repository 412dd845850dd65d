//! Every message takes 250 to 450 ms, so a round trip is longer than a lease. The cluster forms and serves, holds no needless
//! elections, and survives the loss of the system leader.
//!
//! Finds `fixed-timeouts`, where nodes ignore the round trips that they measure.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::plan::Plan;
use crate::workload::{Board, REGISTERS, register};
use futures_util::future::join_all;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_client::{Client, Condition, Error};

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "slow_links",
    about: "all links have 300 ms of delay and jitter: no needless elections, and failover still works",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const NODES: usize = 3;

/// How long forming, spreading leaders, or a failover may take.
const SETTLE_MAX: Duration = Duration::from_secs(40);

/// How long no election may happen.
const OBSERVED: Duration = Duration::from_secs(20);

/// How long a request may take: it needs up to seven round trips.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

fn plan(seed: u64) -> Plan {
    Plan {
        partitions: 2,
        latency_min: Duration::from_millis(250),
        latency_max: Duration::from_millis(450),
        clients: 0,
        limit: Duration::from_secs(200),
        ..Plan::calm(seed, NODES)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let client =
        |node| Ok::<_, Error>(cluster.client(node, plan.seed + node as u64)?.with_timeout(REQUEST_TIMEOUT));
    let clients: Vec<Client> = (0..NODES).map(client).collect::<Result<_, _>>()?;

    let deadline = Instant::now() + SETTLE_MAX;
    let is_spread =
        |view: trandb_client::ClusterView| view.health.ready && view.nodes.iter().all(|node| node.leads == 1);
    while !clients[0].cluster_status().await.is_ok_and(is_spread) {
        if Instant::now() >= deadline {
            return Err(format!(
                "not settled within {SETTLE_MAX:?}: {:?}",
                clients[0].cluster_status().await
            )
            .into());
        }
        sleep(Duration::from_millis(500)).await;
    }

    let before = terms(&clients[0]).await?;
    let until = Instant::now() + OBSERVED;
    while Instant::now() < until {
        serve(&clients, &board).await?;
    }
    let after = terms(&clients[0]).await?;
    if after != before {
        return Err(format!("needless elections: terms went from {before:?} to {after:?}").into());
    }

    let leader = clients[0].cluster_status().await?.partitions[0].leader;
    let leader = (0..NODES).find(|&node| cluster.host(node).member() == leader).ok_or("no system leader")?;
    cluster.crash(leader).await;
    let survivors: Vec<Client> = (1..NODES).map(|next| clients[(leader + next) % NODES].clone()).collect();
    let deadline = Instant::now() + SETTLE_MAX;
    while let Err(error) = serve(&survivors, &board).await {
        if Instant::now() >= deadline {
            return Err(format!("no service {SETTLE_MAX:?} after the leader's crash: {error}").into());
        }
    }
    Ok(())
}

async fn terms(client: &Client) -> Result<Vec<u64>, Error> {
    Ok(client.cluster_status().await?.partitions.iter().map(|partition| partition.term).collect())
}

/// Writes and reads every register through every client, all at once.
async fn serve(clients: &[Client], board: &Board) -> Result<(), Error> {
    let pairs = clients
        .iter()
        .enumerate()
        .flat_map(|client| (0..REGISTERS).map(move |index| (client, register(index))));
    let probes = pairs.map(|((place, client), key)| async move {
        let value = format!("{key} by client {place} at {:?}", turmoil::elapsed());
        board.put(client, &key, value.into(), Condition::Any).await?;
        board.get(client, &key).await
    });
    join_all(probes).await.into_iter().try_for_each(|probe| probe.map(drop))
}
