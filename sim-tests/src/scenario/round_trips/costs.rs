//! Bounds the allocations and peer messages of the commonest operations, through the leader and through a follower.
//!
//! The counts are those of the whole process, less those of an idle cluster. So they include the driver and the simulated network.

use super::meter::COUNTING_LATENCY;
use super::{NODES, plan, stable_leaders};
use crate::allocator::allocations;
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::{COLOCATED, Plan};
use crate::scenario::{Scenario, Script};
use crate::workload::{Board, Session};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
use trandb_client::Client;

/// The scenario.
pub(in crate::scenario) const SCENARIO: Scenario = Scenario {
    name: "costs",
    about: "the allocations and messages of a select, TPC-B, a put and a new session, checked against budgets",
    plan: |seed| plan(seed, COLOCATED),
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const SCHEMA: &str = "
    CREATE TABLE branches (id int PRIMARY KEY, balance int);
    CREATE TABLE tellers (id int PRIMARY KEY, branch int, balance int);
    CREATE TABLE accounts (id int PRIMARY KEY, branch int, balance int, filler char(84));
    CREATE TABLE history (teller int, branch int, account int, delta int, made timestamp);
    INSERT INTO branches VALUES (1, 0);
    INSERT INTO tellers VALUES (1, 1, 0);
    INSERT INTO accounts VALUES (1, 1, 0, '')";

const SELECT: &str = "SELECT balance FROM accounts WHERE id = 1";

const TPC_B: [&str; 7] = [
    "BEGIN",
    "UPDATE accounts SET balance = balance + 5 WHERE id = 1",
    SELECT,
    "UPDATE tellers SET balance = balance + 5 WHERE id = 1",
    "UPDATE branches SET balance = balance + 5 WHERE id = 1",
    "INSERT INTO history VALUES (1, 1, 1, 5, current_timestamp)",
    "COMMIT",
];

#[derive(Debug, Clone, Copy)]
enum Work {
    Sql(&'static [&'static str]),
    Put,
    /// Connects, runs one statement and disconnects.
    Session,
}

/// Allocations and peer messages.
type Cost = [f64; 2];

/// Each operation, with its budgets through the leader and through a follower.
const OPERATIONS: [(&str, Work, [Cost; 2]); 4] = [
    ("select", Work::Sql(&[SELECT]), [[45.0, 0.5], [125.0, 2.5]]),
    ("tpc-b", Work::Sql(&TPC_B), [[690.0, 4.5], [990.0, 13.5]]),
    ("put", Work::Put, [[290.0, 4.5], [325.0, 6.5]]),
    ("session", Work::Session, [[540.0, 0.5], [550.0, 0.5]]),
];

/// The runs of one measurement, and the time that it lasts. The heartbeats in that time vary by a few, which many runs make negligible.
const RUNS: u32 = 120;
const PERIOD: Duration = Duration::from_secs(2);

/// The lowest of so many measurements counts. The first fills the caches, and periodic work can add to another.
const MEASUREMENTS: usize = 3;

/// The counts of a [`PERIOD`] that includes `work`.
async fn count(board: &Board, work: impl Future<Output = turmoil::Result>) -> turmoil::Result<Cost> {
    let (until, messages) = (Instant::now() + PERIOD, board.coverage.messages(None));
    let before = allocations();
    work.await?;
    if Instant::now() > until {
        return Err("the runs have outlasted their measurement".into());
    }
    sleep_until(until).await;
    Ok([allocations() - before, board.coverage.messages(None) - messages].map(|count| count as f64))
}

async fn lowest(mut measure: impl AsyncFnMut() -> turmoil::Result<Cost>) -> turmoil::Result<Cost> {
    let mut lowest = [f64::MAX; 2];
    for _ in 0..MEASUREMENTS {
        let cost = measure().await?;
        lowest = [lowest[0].min(cost[0]), lowest[1].min(cost[1])];
    }
    Ok(lowest)
}

async fn repeat(
    work: Work,
    (cluster, node): (&Cluster, usize),
    session: &mut Session,
    client: &Client,
) -> turmoil::Result {
    for _ in 0..RUNS {
        match work {
            Work::Sql(statements) => {
                for statement in statements {
                    session.execute(statement).await.map_err(|failure| format!("{statement}: {failure}"))?;
                }
            }
            Work::Put => _ = client.put("key", "value").await?,
            Work::Session => {
                Session::new(cluster, node)
                    .execute("SELECT 1")
                    .await
                    .map_err(|failure| failure.to_string())?;
            }
        }
    }
    Ok(())
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    cluster.set_latency(COUNTING_LATENCY).await;
    Liveness::new(&cluster, &plan, board.clone())?.whole("after forming").await?;
    Session::new(&cluster, 0).execute(SCHEMA).await.map_err(|failure| format!("the schema: {failure}"))?;
    let leader = stable_leaders(&cluster).await.first().copied().flatten().ok_or("there is no leader")?;

    println!("measured   operation through  allocations  budget  messages  budget");
    let mut over = Vec::new();
    for (place, (role, node)) in
        [("leader", leader), ("follower", (leader + 1) % NODES)].into_iter().enumerate()
    {
        let (mut session, client) = (Session::new(&cluster, node), cluster.client(node, plan.seed)?);
        for (name, work, budgets) in OPERATIONS {
            let busy =
                lowest(async || count(&board, repeat(work, (&cluster, node), &mut session, &client)).await)
                    .await?;
            // Measured at once, because groups that have fallen asleep would send no heartbeats.
            let idle = count(&board, async { Ok(()) }).await?;
            let [allocations, messages] = [0, 1].map(|kind| (busy[kind] - idle[kind]) / f64::from(RUNS));
            let [allocations_max, messages_max] = budgets[place];
            println!(
                "measured   {name:10}{role:9}{allocations:11.0}{allocations_max:8}{messages:10.1}{messages_max:8}"
            );
            if allocations > allocations_max || messages > messages_max || allocations < 1.0 {
                over.push(format!("{name} through the {role}"));
            }
        }
    }
    if over.is_empty() { Ok(()) } else { Err(format!("over budget: {}", over.join(", ")).into()) }
}
