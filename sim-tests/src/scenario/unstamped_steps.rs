//! Batches write to all partitions of an otherwise idle cluster, so all but the anchor log only prepares and resolutions, which take no
//! timestamps. Followers must still see every committed batch.
//!
//! Finds `resolve-keeps-timestamp`: a follower reads at its applied timestamp, which is then older than its newest version.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::Board;
use std::time::Duration;
use tokio::time::sleep;
use trandb_client::Batch;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "unstamped_steps",
    about: "partitions that log only prepares and resolutions serve current follower reads",
    plan: |seed| Plan { partitions: 4, workloads: Vec::new(), ..Plan::calm(seed, NODES) },
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const NODES: usize = 3;

/// Enough to reach several partitions.
const KEYS: usize = 8;

/// The pauses between a commit and its reads, so that the reads encounter intents, resolutions in flight, and resolved keys.
const PAUSES_MS: [u64; 4] = [0, 55, 100, 400];

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    liveness.whole("after forming").await?;
    let clients = (0..NODES).map(|node| cluster.client(node, plan.seed.wrapping_add(node as u64)));
    let clients = clients.collect::<Result<Vec<_>, _>>()?;
    let keys: Vec<String> = (0..KEYS).map(|nth| format!("unstamped-{nth}")).collect();

    for (round, pause_ms) in PAUSES_MS.into_iter().enumerate() {
        let batch = keys.iter().fold(Batch::new(), |batch, key| batch.put(key, round.to_string()));
        let committed = clients[round % NODES].batch(batch).await?.at;
        sleep(Duration::from_millis(pause_ms)).await;
        for key in &keys {
            for client in &clients {
                let version = client.get_nearby(key, Duration::ZERO).await?.map(|found| found.version);
                if version != Some(committed) {
                    return Err(format!("a stale read of {key}: {version:?} instead of {committed}").into());
                }
            }
        }
    }
    liveness.releases("at the end").await
}
