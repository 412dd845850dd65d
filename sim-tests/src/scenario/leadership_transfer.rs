//! A node restarts, so that leadership is transferred back to it. The old leader then receives no more messages.
//!
//! Its successor waits for no lease, so it must give up its own when the transfer begins.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::settings::Settings;
use crate::workload::{Board, places};
use futures_util::future::join_all;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_client::Condition;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "leadership_transfer",
    about: "a leader transfers its leadership, and does not hear of its successor",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const NODES: usize = 3;

const ROUNDS: usize = 2;

/// Enough keys for some to be in the transferred partition.
const KEYS: usize = 12;

/// A leader holds its reads for a little less than this during a transfer. The lease of this scenario is longer.
const READS_HELD: Duration = Duration::from_millis(850);

/// The timeout of requests for those keys.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(300);

/// How long the node is down: more than a lease.
const OUTAGE: Duration = Duration::from_millis(2_500);

/// How long a transfer is waited for.
const TRANSFER_MAX: Duration = Duration::from_secs(15);

fn plan(seed: u64) -> Plan {
    let settings = vec![Settings::with_raft((100, 1_500, 1_800))];
    Plan { settings, partitions: 3, workloads: places(&["register"]), ..Plan::calm(seed, NODES) }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board.clone())?;
    let mut random = StdRng::seed_from_u64(!plan.seed);
    liveness.whole("after forming").await?;
    for round in 0..ROUNDS {
        let Some(node) = cluster.leader_of(1 + round).await else { continue };
        cluster.crash(node).await;
        sleep(OUTAGE).await;
        let groups = cluster.groups().await.unwrap_or_default();
        board.observer.take_transfer();
        cluster.bounce(node).await;

        let until = Instant::now() + TRANSFER_MAX;
        let mut transferred = None;
        while transferred.is_none() && Instant::now() < until {
            sleep(Duration::from_millis(1)).await;
            transferred = board.observer.take_transfer();
        }
        if let Some(leader) = transferred.and_then(|group| groups.get(group)?.leader) {
            // By then it may have sent its transfer request, but no response has arrived.
            sleep(random.random_range(Duration::ZERO..=plan.latency_max / 2)).await;
            (0..NODES).filter(|&other| other != leader).for_each(|other| cluster.silence(other, leader));
            sleep(READS_HELD).await;
            let client =
                |node| cluster.client(node, plan.seed).map(|client| client.with_timeout(REQUEST_TIMEOUT));
            let (writer, reader, board) = (&client(node)?, &client(leader)?, &board);
            let probe = |number| async move {
                // The history check validates the responses.
                let key = format!("transfer-{round}-{number}");
                let _ = board.put(writer, &key, key.clone().into(), Condition::Any).await;
                let _ = board.get(reader, &key).await;
            };
            join_all((0..KEYS).map(probe)).await;
            cluster.heal_all();
        }
        liveness.whole("after a transfer").await?;
    }
    liveness.ends_well().await
}
