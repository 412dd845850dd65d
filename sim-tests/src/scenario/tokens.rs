//! Work with one token in a spread database, while partitions split and a node crashes.
//!
//! A read of one tenant must see every acknowledged write, which finds `token-snapshot-ignores-intents`. A function that is forwarded by
//! its token runs at most once, which finds `forwarded-runs-twice`, and its sequence rises within each session. Reports that run at the
//! leaders count every row once, which finds `fragment-splits-token`.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::{Board, Failure, Session, places, tolerate};
use futures_util::future::try_join_all;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::Cell;
use std::time::Duration;
use tokio::time::sleep;
use trandb_cluster::colocation::DatabaseRequest;
use trandb_cluster::layout::LayoutRequest;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "tokens",
    about: "reads, functions and reports by tenant, while partitions split and a node crashes",
    // The workload has no clients. It makes the nodes listen for SQL.
    plan: |seed| Plan { partitions: 3, workloads: places(&["sql"]), clients: 0, ..Plan::calm(seed, NODES) },
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const NODES: usize = 3;
const TENANTS: usize = 8;

/// The time between two steps of the operator.
const PAUSE: Duration = Duration::from_millis(700);

/// A partition has several pages of `lines`, which end within a tenant.
const SCHEMA: [&str; 3] = [
    "CREATE TABLE counters (tenant int, id int, n int, PRIMARY KEY (tenant, id));
     CREATE TABLE calls (tenant int, id bigserial, call int, PRIMARY KEY (tenant, id));
     CREATE TABLE sales (tenant int, id int, PRIMARY KEY (tenant, id));
     CREATE TABLE lines (tenant int, sale int, line int, PRIMARY KEY (tenant, sale, line));
     CREATE FUNCTION note_call(number int, shop int) RETURNS bigint LANGUAGE sql
         AS 'INSERT INTO calls (tenant, call) VALUES (shop, number) RETURNING id';
     INSERT INTO counters SELECT tenant, 1, 0 FROM generate_series(0, 7) tenant;
     INSERT INTO sales SELECT tenant, id FROM generate_series(0, 7) tenant, generate_series(1, 300) id;
     INSERT INTO lines SELECT tenant, id, line FROM sales, generate_series(1, 3) line",
    "ANALYZE sales",
    "ANALYZE lines",
];

/// Each with its result.
const REPORTS: [(&str, i64); 5] = [
    (
        "SELECT count(*) FROM sales s LEFT JOIN lines l ON l.tenant = s.tenant AND l.sale = s.id AND l.sale + line < 203",
        5_592,
    ),
    ("SELECT sum(n) FROM (SELECT count(DISTINCT line) AS n FROM lines GROUP BY tenant) tenants", 24),
    ("SELECT sum(line) FROM sales s JOIN lines l ON l.tenant = s.tenant AND l.sale = s.id", 14_400),
    (
        "SELECT sum(s.id) FROM lines l JOIN sales s ON s.tenant = l.tenant AND s.id = l.sale + l.line",
        1_083_520,
    ),
    (
        "SELECT count(*) FROM sales s WHERE EXISTS (SELECT FROM lines l WHERE l.tenant = s.tenant AND l.sale = s.id)",
        2_400,
    ),
];

const REPEATED_CALLS: &str = "SELECT call FROM calls GROUP BY call HAVING count(*) > 1";

#[derive(Default)]
struct Progress {
    /// The acknowledged increments of each tenant's counter.
    increments: [Cell<i64>; TENANTS],
    calls: Cell<i64>,
    reports: Cell<usize>,
    is_over: Cell<bool>,
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    liveness.whole("after forming").await?;
    let mut session = Session::new(&cluster, 0);
    for script in SCHEMA {
        session.query(script).await.map_err(|failure| format!("{script}: {failure}"))?;
    }
    sleep(PAUSE).await;

    let progress = Progress::default();
    let seed_of = |number: usize| StdRng::seed_from_u64((plan.seed << 8) + number as u64);
    futures_util::try_join!(
        try_join_all((0..NODES).map(|node| increment(&cluster, node, &progress, seed_of(node)))),
        try_join_all((0..2 * NODES).map(|number| call(
            &cluster,
            number % NODES,
            &progress,
            seed_of(NODES + number)
        ))),
        report(&cluster, &progress),
        operate(&cluster, plan.seed, &progress),
    )?;
    liveness.whole("after a restart").await?;

    let repeated =
        Session::new(&cluster, 0).query(REPEATED_CALLS).await.map_err(|failure| failure.to_string())?;
    if !repeated.is_empty() {
        return Err(format!("calls ran twice: {repeated:?}").into());
    }
    if progress.reports.get() == 0 || progress.increments.iter().any(|count| count.get() == 0) {
        return Err("the clients made no progress".into());
    }
    liveness.ends_well().await
}

async fn operate(cluster: &Cluster, seed: u64, progress: &Progress) -> turmoil::Result {
    let (client, victim) = (cluster.client(0, seed)?, seed as usize % NODES);
    for step in 0..2 {
        sleep(PAUSE).await;
        let partitions = client
            .databases(DatabaseRequest::List)
            .await?
            .into_iter()
            .flat_map(|database| database.partitions);
        let partition = Vec::from_iter(partitions).get(step).copied().ok_or("the database is not spread")?;
        client.layout(LayoutRequest::Split(partition, None)).await?;
    }
    sleep(2 * PAUSE).await;
    cluster.crash(victim).await;
    sleep(PAUSE).await;
    cluster.bounce(victim).await;
    sleep(2 * PAUSE).await;
    progress.is_over.set(true);
    Ok(())
}

/// The only value of a query. None after a tolerable failure.
async fn value(session: &mut Session, sql: &str) -> Result<Option<i64>, String> {
    match session.integers::<1>(sql).await {
        Ok(rows) => Ok(Some(rows.first().ok_or_else(|| format!("{sql}: no row"))?[0])),
        Err(failure) => tolerate(Err(failure)).await.map(|()| None),
    }
}

/// Increments two tenants in one commit, which leaves an intent behind its response, and reads both at once.
async fn increment(
    cluster: &Cluster,
    node: usize,
    progress: &Progress,
    mut random: StdRng,
) -> turmoil::Result {
    let (mut writer, mut reader) = (Session::new(cluster, node), Session::new(cluster, (node + 1) % NODES));
    while !progress.is_over.get() {
        let first = random.random_range(0..TENANTS);
        let tenants = [first, (first + random.random_range(1..TENANTS)) % TENANTS];
        let update = format!(
            "UPDATE counters SET n = n + 1 WHERE id = 1 AND tenant IN ({}, {})",
            tenants[0], tenants[1]
        );
        let updated: Result<(), Failure> = writer.execute(&update).await.map(drop);
        if updated.is_ok() {
            tenants.iter().for_each(|tenant| progress.increments[*tenant].update(|count| count + 1));
        }
        tolerate(updated).await?;

        for tenant in tenants {
            let (acknowledged, query) = (
                progress.increments[tenant].get(),
                format!("SELECT sum(n) FROM counters WHERE tenant = {tenant}"),
            );
            let query = if random.random() { query } else { format!("BEGIN; {query}; COMMIT") };
            match value(&mut reader, &query).await? {
                Some(seen) if seen < acknowledged => {
                    return Err(format!(
                        "a stale read of tenant {tenant}: {seen} after {acknowledged} increments"
                    )
                    .into());
                }
                Some(_) => {}
                None => drop(reader.query("ROLLBACK").await),
            }
        }
        sleep(Duration::from_millis(random.random_range(0..60))).await;
    }
    Ok(())
}

async fn call(cluster: &Cluster, node: usize, progress: &Progress, mut random: StdRng) -> turmoil::Result {
    let (mut session, mut last) = (Session::new(cluster, node), 0);
    while !progress.is_over.get() {
        progress.calls.update(|count| count + 1);
        let call = format!("SELECT note_call({}, {})", progress.calls.get(), random.random_range(0..TENANTS));
        last = match value(&mut session, &call).await? {
            Some(id) if id <= last => return Err(format!("a sequence went back from {last} to {id}").into()),
            // After a failure, the session may be a new one.
            id => id.unwrap_or(0),
        };
        sleep(Duration::from_millis(random.random_range(0..30))).await;
    }
    Ok(())
}

async fn report(cluster: &Cluster, progress: &Progress) -> turmoil::Result {
    let mut sessions: Vec<Session> = (0..NODES).map(|node| Session::new(cluster, node)).collect();
    for (round, (query, expected)) in
        REPORTS.into_iter().cycle().enumerate().take_while(|_| !progress.is_over.get())
    {
        match value(&mut sessions[round % NODES], query).await? {
            Some(found) if found != expected => {
                return Err(format!("a wrong report: {query} gave {found}").into());
            }
            found => progress.reports.update(|count| count + usize::from(found.is_some())),
        }
        sleep(PAUSE / 3).await;
    }
    Ok(())
}
