//! Counts the sequential round trips of common statements on three nodes, and compares them with their budgets.
//!
//! Every message between nodes takes the same time, and clients, disks and processors take none, so a duration is a count of messages
//! in sequence. The result is a table, followed by the requests that each operation sent through its slowest node.

pub(super) mod costs;
mod meter;
mod operations;
mod report;

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::{COLOCATED, Plan};
use crate::settings::Settings;
use crate::workload::{Board, places};
use meter::Meter;
use operations::OPERATIONS;
use report::Row;
use std::time::Duration;
use tokio::time::sleep;

/// The scenario in the default placement.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "round_trips",
    about: "a table of the round trips, messages and log entries of common statements, checked against budgets",
    plan: |seed| plan(seed, COLOCATED),
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// The same with data and leaders on all nodes.
pub(super) const SPREAD: Scenario = Scenario {
    name: "round_trips_spread",
    about: "the same table with six partitions, checked against budgets for the mean of the nodes",
    plan: |seed| plan(seed, 6),
    ..SCENARIO
};

const NODES: usize = 3;

/// The placement is final once no leader has moved for so many seconds.
const STABLE_SECONDS: usize = 5;

/// Measurements of an operation that stays over its budget. The lowest counts, because periodic work such as an automatic `ANALYZE` can
/// add to one of them.
const ATTEMPTS: usize = 3;

fn plan(seed: u64, partitions: u32) -> Plan {
    Plan {
        partitions,
        settings: vec![Settings::shipped()],
        latency_min: Duration::ZERO,
        latency_max: Duration::ZERO,
        // The workload has no clients. It makes the nodes listen for SQL.
        workloads: places(&["sql"]),
        clients: 0,
        limit: Duration::from_secs(900),
        ..Plan::calm(seed, NODES)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    cluster.set_latency(meter::COUNTING_LATENCY).await;
    Liveness::new(&cluster, &plan, board.clone())?.whole("after forming").await?;
    let mut meter = Meter::new(&cluster, board, plan.seed)?;
    meter.create_schema().await?;
    let placed = stable_leaders(&cluster).await;
    println!("leaders    {}, of which the first issues timestamps", names(&placed));

    let idle = meter.idle().await;
    let mut rows = Vec::new();
    for operation in OPERATIONS {
        let mut row = Row::new(operation, plan.is_colocated(), meter.count(operation, idle).await?);
        for _ in 1..ATTEMPTS {
            if row.has_too_many_messages() || row.has_too_many_entries() {
                row.add_traffic(meter.count(operation, idle).await?);
            }
        }
        rows.push(row);
    }

    cluster.set_latency(meter::TIMING_LATENCY).await;
    for row in &mut rows {
        for attempt in 0..ATTEMPTS {
            if attempt == 0 || row.has_too_many_round_trips() {
                row.add(meter.time(row.operation).await?);
            }
        }
    }
    report::print(&rows);

    let now = leaders(&cluster).await;
    if now != placed {
        return Err(format!("the leaders moved during the measurement, to {}", names(&now)).into());
    }
    let over: Vec<_> =
        rows.iter().filter(|row| !row.faults().is_empty()).map(|row| row.operation.name).collect();
    if over.is_empty() { Ok(()) } else { Err(format!("over budget: {}", over.join(", ")).into()) }
}

async fn leaders(cluster: &Cluster) -> Vec<Option<usize>> {
    cluster.groups().await.unwrap_or_default().iter().map(|group| group.leader).collect()
}

/// The plan's time limit bounds the wait.
async fn stable_leaders(cluster: &Cluster) -> Vec<Option<usize>> {
    let (mut last, mut seconds) = (Vec::new(), 0);
    while seconds < STABLE_SECONDS {
        sleep(Duration::from_secs(1)).await;
        let now = leaders(cluster).await;
        seconds = if now == last { seconds + 1 } else { 0 };
        last = now;
    }
    last
}

fn names(leaders: &[Option<usize>]) -> String {
    let name = |leader: &Option<usize>| leader.map_or("none".to_owned(), |node| format!("n{}", node + 1));
    leaders.iter().map(name).collect::<Vec<_>>().join(" ")
}
