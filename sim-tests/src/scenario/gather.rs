//! SQL and key-value clients work while an operator gathers a spread database, splits it and gathers it again.

use super::{Scenario, Script, storm};
use crate::cluster::Cluster;
use crate::fault::{self, Injection};
use crate::plan::{Plan, Planned};
use crate::workload::{Board, places};
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_client::{Client, Error};
use trandb_cluster::colocation::{DatabasePlacement, DatabaseRequest};
use trandb_cluster::layout::LayoutRequest;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "gather",
    about: "a database is gathered in one partition under SQL, while one node is slow and another crashes",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const DATABASE: &str = "trandb";

/// Each split leaves groups behind, which slow the simulation down.
const SPLITS_MAX: usize = 3;

const PAUSE: Duration = Duration::from_millis(200);

/// How long the last gather may take after the last fault.
const SETTLE_MAX: Duration = Duration::from_secs(60);

fn plan(seed: u64) -> Plan {
    let planned = |name, nth: u64, after_ms, lasts_ms| {
        let injection = Injection {
            node: (seed + nth) as usize % 3,
            lasts: Duration::from_millis(lasts_ms),
            random: seed,
        };
        fault::find(name).map(|fault| Planned { fault, injection, after: Duration::from_millis(after_ms) })
    };
    let faults = [planned("slow", 0, 4000, 5000), planned("crash", seed / 3, 4000 + seed % 16 * 250, 500)];
    Plan {
        faults: faults.into_iter().flatten().collect(),
        workloads: places(&["register", "sql"]),
        limit: Duration::from_secs(400),
        ..Plan::calm(seed, 3)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let client = cluster.client(0, plan.seed.wrapping_add(200))?;
    tokio::select! {
        biased;
        ended = storm::script(cluster.clone(), plan, board) => ended?,
        never = operate(&client) => match never {},
    }

    let until = Instant::now() + SETTLE_MAX;
    loop {
        match gather(&client).await {
            Ok(placed) if placed.partitions.len() == 1 && !placed.is_gathering => return Ok(()),
            placed if Instant::now() > until => {
                return Err(format!("the gather does not end: {placed:?}").into());
            }
            _ => sleep(PAUSE).await,
        }
    }
}

async fn gather(client: &Client) -> Result<DatabasePlacement, Error> {
    let placed = client.databases(DatabaseRequest::Gather(DATABASE.to_owned())).await?;
    placed.into_iter().next().ok_or_else(|| Error::internal("the response has no database"))
}

pub(super) async fn operate(client: &Client) -> Infallible {
    let mut splits = 0;
    // The tables are created meanwhile.
    sleep(Duration::from_secs(3)).await;
    loop {
        sleep(PAUSE).await;
        let placed = gather(client).await;
        tracing::info!(?placed, "the operator gathers the database");
        if let Ok(placed) = placed
            && placed.is_colocated
            && splits < SPLITS_MAX
            && let Some(&only) = placed.partitions.first()
            && client.layout(LayoutRequest::Split(only, None)).await.is_ok()
        {
            splits += 1;
        }
    }
}
