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
use tokio::time::{Instant, sleep};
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

/// The runs of one measurement. They are few, so that some measurements fall between two heartbeats.
const RUNS: u32 = 4;

/// The lowest of so many measurements counts. The first fills the caches, and periodic work adds to others.
const MEASUREMENTS: usize = 40;

/// The lowest counts during `work`, and its shortest duration.
async fn lowest(
    board: &Board,
    mut work: impl AsyncFnMut() -> turmoil::Result,
) -> turmoil::Result<(Cost, Duration)> {
    let (mut lowest, mut shortest) = ([f64::MAX; 2], Duration::MAX);
    let totals = || [allocations(), board.coverage.messages(None)];
    for _ in 0..MEASUREMENTS {
        let (began, before) = (Instant::now(), totals());
        work().await?;
        let after = totals();
        lowest = [0, 1].map(|kind| lowest[kind].min((after[kind] - before[kind]) as f64));
        shortest = shortest.min(began.elapsed());
    }
    Ok((lowest, shortest))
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
            let (busy, duration) =
                lowest(&board, async || repeat(work, (&cluster, node), &mut session, &client).await).await?;
            let wait = async || {
                sleep(duration).await;
                Ok(())
            };
            let (idle, _) = lowest(&board, wait).await?;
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
