//! Each node in turn is killed while it holds row locks, waits in their queues and commits over several partitions. Within a second,
//! another node updates the same rows and keys. Odd seeds spread the data and the leaders, and even seeds use the default placement.
//!
//! Before that, running nodes are falsely reported to have exited: their transactions stay atomic, and they keep their advisory locks.
//!
//! Finds `orphans-skip-anchor`, where a partition drops the intents of such a node without the anchor's decision.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::fault::{Injection, false_exit};
use crate::liveness::Liveness;
use crate::plan::{COLOCATED, Plan};
use crate::workload::{Board, Session, places};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};
use trandb_client::{Client, Error};

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "failover",
    about: "a node is killed with open transactions: their rows can be updated within a second",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const NODES: usize = 3;

/// From a kill to the end of the updates.
const FAILOVER_MAX: Duration = Duration::from_secs(1);

/// How long each node is falsely reported.
const MISREPORTED: Duration = Duration::from_secs(1);

/// Long enough for leaders to return to their preferred nodes, and for requests in flight to end.
const CALM: Duration = Duration::from_secs(2);

/// Enough keys to span several partitions.
const KEYS: usize = 12;

const SCHEMA: [&str; 2] = [
    "CREATE TABLE busy (id int PRIMARY KEY, n int)",
    "INSERT INTO busy SELECT g, 0 FROM generate_series(1, 8) g",
];

const UPDATE: &str = "UPDATE busy SET n = n + 1";

fn plan(seed: u64) -> Plan {
    Plan {
        partitions: if seed.is_multiple_of(2) { COLOCATED } else { 4 },
        latency_max: Duration::from_millis(2),
        workloads: places(&["bank", "locks", "sql"]),
        ..Plan::calm(seed, NODES)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board.clone())?;
    liveness.whole("after forming").await?;
    for statement in SCHEMA {
        run(&mut Session::new(&cluster, 0), statement).await?;
    }
    sleep(CALM).await;
    for node in 0..NODES {
        misreport(&cluster, node).await?;
    }

    // The workloads' own waits would hide the ones that are measured.
    board.rest(true);
    for restarts_at_once in [false, true] {
        for victim in 0..NODES {
            sleep(CALM).await;
            liveness.releases("before a kill").await?;
            fail_over(&cluster, &board, victim, restarts_at_once).await?;
            cluster.host(victim).set_killed(false);
            liveness.whole("after a restart").await?;
        }
    }
    liveness.ends_well().await
}

async fn run(session: &mut Session, sql: &str) -> turmoil::Result<Vec<Vec<String>>> {
    session.query(sql).await.map_err(|failure| format!("{sql}: {failure}").into())
}

async fn misreport(cluster: &Cluster, node: usize) -> turmoil::Result {
    let [mut holder, mut rival] = [node, (node + 1) % NODES].map(|node| Session::new(cluster, node));
    run(&mut holder, &format!("SELECT pg_advisory_lock({node})")).await?;
    (false_exit::FAULT.inflict)(cluster.clone(), Injection { node, lasts: MISREPORTED, random: 0 }).await;
    if run(&mut rival, &format!("SELECT pg_try_advisory_lock({node})")).await? != [["f"]] {
        return Err(format!("n{} lost an advisory lock to a false report of its exit", node + 1).into());
    }
    Ok(())
}

async fn fail_over(
    cluster: &Cluster,
    board: &Board,
    victim: usize,
    restarts_at_once: bool,
) -> turmoil::Result {
    let survivor = (victim + 1) % NODES;
    let [mut holder, mut waiter, mut updater] =
        [victim, victim, survivor].map(|node| Session::new(cluster, node));
    let (doomed, client) = (cluster.client(victim, 1)?, cluster.client(survivor, 2)?);
    run(&mut holder, "BEGIN").await?;
    run(&mut holder, UPDATE).await?;
    run(&mut waiter, "BEGIN").await?;

    let commit = async {
        sleep(Duration::from_millis(100)).await;
        put_keys(&doomed).await
    };
    let prepared = async {
        while board.entries.held(|_| true).is_empty() {
            sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::select! {
        biased;
        () = prepared => {}
        ended = commit => return Err(format!("a commit ended without a prepare: {ended:?}").into()),
        ended = run(&mut waiter, UPDATE) => return Err(format!("an update did not wait: {ended:?}").into()),
    }
    let deadline = Instant::now() + FAILOVER_MAX;
    cluster.kill(victim).await;
    cluster.host(victim).set_killed(!restarts_at_once);

    let late = |what: &str| format!("{what} of n{} were blocked {FAILOVER_MAX:?} after its kill", victim + 1);
    let rows = timeout_at(deadline, async {
        while updater.query(UPDATE).await.is_err() {
            sleep(Duration::from_millis(5)).await;
        }
    });
    let keys = timeout_at(deadline, async {
        while put_keys(&client).await.is_err() {
            sleep(Duration::from_millis(5)).await;
        }
    });
    let (rows, keys) = futures_util::join!(rows, keys);
    rows.map_err(|_| late("the locked rows"))?;
    keys.map_err(|_| late("the prepared keys"))?;
    Ok(())
}

/// Writes all keys in one transaction.
async fn put_keys(client: &Client) -> Result<(), Error> {
    let txn = client.begin().await?;
    let keys = (0..KEYS).map(|key| txn.put(format!("failover-{key}"), "value"));
    futures_util::future::try_join_all(keys).await?;
    txn.commit().await.map(drop)
}
