//! A reference table and a local index, while partitions split and nodes are cut off or crash.
//!
//! A read of the reference table must see every acknowledged write, and agree with a plain table that the same transactions write. That
//! finds `reference-writes-unannounced`. A scan of the index returns every row once, which finds `node-scan-ignores-splits`.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::{Board, Session, places, tolerate};
use futures_util::future::try_join_all;
use std::cell::Cell;
use std::time::Duration;
use tokio::time::sleep;
use trandb_cluster::colocation::DatabaseRequest;
use trandb_cluster::layout::LayoutRequest;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "placements",
    about: "a reference table and a local index, while partitions split and nodes fail",
    // The workload has no clients. It makes the nodes listen for SQL.
    plan: |seed| Plan { partitions: 6, workloads: places(&["sql"]), clients: 0, ..Plan::calm(seed, NODES) },
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const NODES: usize = 3;

/// The time after a write by which the nodes have loaded their copies again.
const RELOAD: Duration = Duration::from_secs(3);

/// The pause between two reads of a client.
const PAUSE: Duration = Duration::from_millis(15);

/// The time for one split.
const SPLIT: Duration = Duration::from_millis(400);

/// How long a node's messages are held back during the splits. It is too short for an election.
const DELAY: Duration = Duration::from_millis(80);

const EVENTS: usize = 60;

const SCHEMA: &str = "CREATE TABLE rates (id int PRIMARY KEY, version int) WITH (placement = 'reference');
    CREATE INDEX ON rates (version);
    CREATE TABLE audit (id int PRIMARY KEY, version int);
    CREATE TABLE events (id int PRIMARY KEY, made timestamp);
    CREATE INDEX ON events (made);
    INSERT INTO rates SELECT n, 0 FROM generate_series(1, 6) n;
    INSERT INTO audit VALUES (1, 0);
    INSERT INTO events SELECT n, timestamp '2030-01-01' + n * interval '1 hour' FROM generate_series(1, 60) n";

const WRITE: &str =
    "WITH noted AS (UPDATE audit SET version = version + 1) UPDATE rates SET version = version + 1";

/// Each returns the lowest and the highest version that it has seen.
const READS: [&str; 5] = [
    "SELECT version, version FROM rates WHERE id = 3",
    "SELECT min(version), max(version) FROM rates",
    "SELECT min(r.version), max(a.version) FROM rates r, audit a",
    "BEGIN; SELECT version, version FROM rates WHERE id = 4; COMMIT",
    "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT (SELECT version FROM audit), min(version) FROM rates; COMMIT",
];

const SCAN: &str = "SELECT id FROM events WHERE made > '2030-01-01' ORDER BY made";

#[derive(Default)]
struct Progress {
    /// The acknowledged writes.
    writes: Cell<i64>,
    is_splitting: Cell<bool>,
    scans: Cell<usize>,
    is_over: Cell<bool>,
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    liveness.whole("after forming").await?;
    Session::new(&cluster, 0).query(SCHEMA).await.map_err(|failure| format!("the schema: {failure}"))?;

    let progress = Progress::default();
    futures_util::try_join!(
        try_join_all((0..NODES).map(|node| read(&cluster, node, &progress))),
        try_join_all((0..NODES).map(|node| scan(&cluster, node, &progress))),
        operate(&cluster, plan.seed, &progress),
    )?;
    liveness.whole("after a restart").await?;
    if progress.writes.get() == 0 || progress.scans.get() == 0 {
        return Err("the clients made no progress".into());
    }
    liveness.ends_well().await
}

async fn write(cluster: &Cluster, node: usize, progress: &Progress) -> turmoil::Result {
    let written = Session::new(cluster, node).execute(WRITE).await.map(drop);
    progress.writes.update(|count| count + i64::from(written.is_ok()));
    Ok(tolerate(written).await?)
}

async fn operate(cluster: &Cluster, seed: u64, progress: &Progress) -> turmoil::Result {
    let (victim, writer) = (seed as usize % NODES, (seed as usize + 1) % NODES);
    sleep(RELOAD).await;
    write(cluster, writer, progress).await?;

    let client = cluster.client(writer, seed)?;
    let databases = client.databases(DatabaseRequest::List).await?;
    progress.is_splitting.set(true);
    let split = async {
        for partition in databases.into_iter().flat_map(|database| database.partitions).take(4) {
            client.layout(LayoutRequest::Split(partition, None)).await?;
            sleep(SPLIT).await;
        }
        progress.is_splitting.set(false);
        turmoil::Result::Ok(())
    };
    futures_util::try_join!(split, delay_nodes(cluster, progress))?;

    // The victim still has clients, and does not hear of the write.
    sleep(RELOAD).await;
    cluster.hold(victim);
    write(cluster, writer, progress).await?;
    sleep(RELOAD / 3).await;
    cluster.release(victim);

    // The writer dies at some point of its commit.
    sleep(RELOAD).await;
    let crash = async {
        sleep(Duration::from_millis(seed % 16 * 5)).await;
        cluster.crash(writer).await;
    };
    futures_util::join!(write(cluster, writer, progress), crash).0?;
    cluster.bounce(writer).await;
    sleep(RELOAD).await;
    progress.is_over.set(true);
    Ok(())
}

/// Makes scans that began before a split arrive after it.
async fn delay_nodes(cluster: &Cluster, progress: &Progress) -> turmoil::Result {
    for node in (0..NODES).cycle().take_while(|_| progress.is_splitting.get()) {
        cluster.hold(node);
        sleep(DELAY).await;
        cluster.release(node);
        sleep(PAUSE).await;
    }
    Ok(())
}

async fn read(cluster: &Cluster, node: usize, progress: &Progress) -> turmoil::Result {
    let mut session = Session::new(cluster, node);
    for query in READS.into_iter().cycle().take_while(|_| !progress.is_over.get()) {
        let acknowledged = progress.writes.get();
        match session.integers::<2>(query).await {
            Ok(rows) if matches!(rows[..], [[low, high]] if low == high && low >= acknowledged) => {}
            Ok(rows) => {
                return Err(format!("a stale read: {query} gave {rows:?} after {acknowledged} writes").into());
            }
            Err(failure) => {
                tolerate(Err(failure)).await?;
                session = Session::new(cluster, node);
            }
        }
        sleep(PAUSE).await;
    }
    Ok(())
}

async fn scan(cluster: &Cluster, node: usize, progress: &Progress) -> turmoil::Result {
    let mut session = Session::new(cluster, node);
    while !progress.is_over.get() {
        if !progress.is_splitting.get() {
            sleep(PAUSE).await;
            continue;
        }
        match session.integers::<1>(SCAN).await {
            Ok(rows) if rows.as_flattened().iter().copied().eq(1..=EVENTS as i64) => {
                progress.scans.update(|count| count + 1)
            }
            Ok(rows) => return Err(format!("a wrong scan: {} of {EVENTS} rows", rows.len()).into()),
            Err(failure) => tolerate(Err(failure)).await?,
        }
    }
    Ok(())
}
