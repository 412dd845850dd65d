//! A storm during which an operator splits, merges, moves and drains at random, and followers serve linearizable reads.

use super::{Scenario, Script, storm};
use crate::cluster::Cluster;
use crate::draw;
use crate::fault::{self, Injection};
use crate::plan::{Plan, Planned};
use crate::workload::{Board, REGISTERS, ROWS_READY, WORKLOADS, register};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_client::{Client, Error};
use trandb_cluster::PartitionId;
use trandb_cluster::colocation::DatabaseRequest;
use trandb_cluster::layout::{Departure, LayoutReport, LayoutRequest};
use trandb_cluster::settings::{MERGE, RETIRED_KEEP, SPLIT};

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "elastic",
    about: "a storm with splits, merges, moves, drains and follower reads",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// The same on three nodes, of which one is slow and so has an old map.
pub(super) const CALM: Scenario = Scenario {
    name: "reshapes",
    about: "splits and merges under transactions, while one node learns of them late",
    plan: calm_plan,
    ..SCENARIO
};

/// Each split or merge leaves groups behind, which slow the simulation down.
const CHANGES: usize = 10;

/// The number of splits and merges of SQL partitions that the operator starts before any move or drain, which blocks them for seconds.
const SQL_RESHAPES_MIN: u64 = 2;

/// How long a storm waits for them after its last fault.
const SQL_RESHAPES_WAIT_MAX: Duration = Duration::from_secs(4);

/// The log message for each of them.
const SQL_RESHAPE: &str = "a split or merge begins under SQL";

/// How long the operator works.
const WORK_MAX: Duration = Duration::from_secs(15);

/// How long splits and merges may take to complete after the last fault.
const SETTLE_MAX: Duration = Duration::from_secs(30);

pub(super) fn plan(seed: u64) -> Plan {
    with_reshapes(draw::storm(seed))
}

/// Adds the operator and the follower reads to a storm.
pub(super) fn with_reshapes(mut plan: Plan) -> Plan {
    plan.reshapes = true;
    // A drain changes which nodes vote, and can make a removal impossible.
    (plan.outage, plan.awaits_votes, plan.removal) = (None, false, None);
    if !plan.workloads.contains(&0) {
        plan.workloads.push(0);
    }
    plan.limit += SETTLE_MAX;
    plan
}

fn calm_plan(seed: u64) -> Plan {
    let injection = Injection { node: seed as usize % 3, lasts: Duration::from_secs(4), random: seed };
    let slow = fault::find("slow").into_iter().map(|fault| Planned {
        fault,
        injection,
        after: Duration::from_secs(1),
    });
    let places = WORKLOADS
        .iter()
        .enumerate()
        .filter(|(_, kind)| ["register", "bank", "lists", "scans"].contains(&kind.name));
    Plan {
        faults: slow.collect(),
        workloads: places.map(|(place, _)| place).collect(),
        limit: Duration::from_secs(400),
        ..Plan::calm(seed, 3)
    }
}

pub(super) async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let clients =
        (0..plan.founders()).map(|node| cluster.client(node, plan.seed.wrapping_add(200 + node as u64)));
    let clients: Vec<Client> = clients.collect::<Result<_, _>>()?;
    // Merges may leave a single partition.
    let merged = Plan { partitions: 1, ..plan.clone() };
    let stormy =
        storm::script_until(cluster.clone(), merged, board.clone(), await_sql_reshapes(&plan, &board));
    tokio::select! {
        biased;
        ended = stormy => ended?,
        never = operate(&clients, &plan, &board) => match never {},
        never = read(&cluster, &plan, &board) => match never {},
    }

    let until = Instant::now() + SETTLE_MAX;
    loop {
        match clients[0].layout(LayoutRequest::Report).await {
            Ok(report) if report.reshapes.is_empty() => break,
            report if Instant::now() > until => {
                return Err(format!("a split or merge does not end: {report:?}").into());
            }
            _ => sleep(Duration::from_millis(100)).await,
        }
    }
    if plan.seed % 50 == 10 && plan.faults.len() == 1 {
        await_removal(&clients[0]).await?;
    }
    Ok(())
}

async fn await_sql_reshapes(plan: &Plan, board: &Board) {
    let until = Instant::now() + SQL_RESHAPES_WAIT_MAX;
    while plan.runs("rows") && board.observer.count(SQL_RESHAPE) < SQL_RESHAPES_MIN && Instant::now() < until
    {
        sleep(Duration::from_millis(100)).await;
    }
}

/// Retired partitions are removed after the shortest retention, and the others still serve.
async fn await_removal(client: &Client) -> turmoil::Result {
    for (setting, value) in [(SPLIT, "off"), (MERGE, "off"), (RETIRED_KEEP, "3m")] {
        client.layout(LayoutRequest::Set(setting.name.to_owned(), Some(value.to_owned()))).await?;
    }
    sleep(Duration::from_secs(200)).await;
    let (active, existing) = (
        client.layout(LayoutRequest::Report).await?.partitions.len(),
        client.verify().await?.partitions.len(),
    );
    client.put("after the removal", "").await?;
    if active == existing {
        Ok(())
    } else {
        Err(format!("{active} of {existing} partitions are active").into())
    }
}

/// The partitions that can hold SQL rows.
async fn sql_partitions(client: &Client) -> BTreeSet<PartitionId> {
    let databases = client.databases(DatabaseRequest::List).await.unwrap_or_default();
    databases.into_iter().flat_map(|database| database.partitions).collect()
}

fn choose(
    mut report: LayoutReport,
    preferred: &BTreeSet<PartitionId>,
    random: &mut StdRng,
) -> Option<LayoutRequest> {
    if !preferred.is_empty() && random.random_ratio(3, 4) {
        report.partitions.retain(|partition| preferred.contains(&partition.id));
    }
    let (partition, node) = (report.partitions.choose(random)?, report.nodes.choose(random)?);
    let drained = report.nodes.iter().find(|node| node.departure.is_some());
    Some(match random.random_range(0..10) {
        0..4 => LayoutRequest::Split(partition.id, None),
        4..8 => LayoutRequest::Merge(partition.id),
        8 => LayoutRequest::Move(partition.id, *partition.replicas.choose(random)?, node.id),
        _ => LayoutRequest::Depart(drained.unwrap_or(node).id, drained.is_none().then_some(Departure::Drain)),
    })
}

async fn operate(clients: &[Client], plan: &Plan, board: &Board) -> Infallible {
    let has_sql = plan.runs("rows");
    while has_sql && board.observer.count(ROWS_READY) == 0 {
        sleep(Duration::from_millis(100)).await;
    }

    let (mut random, mut changes, until) = (StdRng::seed_from_u64(plan.seed), 0, Instant::now() + WORK_MAX);
    while changes < CHANGES && Instant::now() < until {
        sleep(Duration::from_millis(random.random_range(20..500))).await;
        let client = &clients[random.random_range(0..clients.len())];
        let of_sql = if has_sql { sql_partitions(client).await } else { BTreeSet::new() };
        let Some(request) = client
            .layout(LayoutRequest::Report)
            .await
            .ok()
            .and_then(|report| choose(report, &of_sql, &mut random))
        else {
            continue;
        };
        let is_reshape = matches!(request, LayoutRequest::Split(..) | LayoutRequest::Merge(_));
        if has_sql && !is_reshape && board.observer.count(SQL_RESHAPE) < SQL_RESHAPES_MIN {
            continue;
        }
        let result = client.layout(request.clone()).await.map(drop);
        tracing::info!(?request, ?result, "the operator's request");
        if let LayoutRequest::Split(partition, _) | LayoutRequest::Merge(partition) = request
            && result.is_ok()
            && of_sql.contains(&partition)
        {
            tracing::debug!("{SQL_RESHAPE}");
        }
        changes += usize::from(result.is_ok());
    }
    std::future::pending().await
}

async fn read(cluster: &Cluster, plan: &Plan, board: &Board) -> Infallible {
    let reader = async |node: usize| -> Result<(), Error> {
        let mut random = StdRng::seed_from_u64(plan.seed.wrapping_add(300 + node as u64));
        let client = cluster.user(node, random.random()).await?;
        while board.should_continue(&mut random).await {
            board.get_nearby(&client, &register(random.random_range(0..REGISTERS))).await;
        }
        Ok(())
    };
    futures_util::future::join_all((0..plan.founders()).map(reader)).await;
    std::future::pending().await
}
