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
    about: "the allocations and messages of a select, TPC-B, a put, a new session and short statements, checked against budgets",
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
    ("select", Work::Sql(&[SELECT]), [[32.5, 0.5], [105.0, 2.5]]),
    ("tpc-b", Work::Sql(&TPC_B), [[488.0, 4.5], [749.0, 13.5]]),
    ("put", Work::Put, [[261.0, 4.5], [314.0, 6.5]]),
    ("session", Work::Session, [[540.0, 0.5], [550.0, 0.5]]),
];

/// The tables of [`STATEMENTS`].
const STATEMENT_SCHEMA: &str = "
    CREATE TABLE members (id int PRIMARY KEY, owner int NOT NULL, balance bigint NOT NULL CHECK (balance > -1000), mail text NOT NULL, note text);
    CREATE UNIQUE INDEX ON members (mail);
    CREATE INDEX ON members (owner);
    CREATE TABLE owners (id int PRIMARY KEY, name text);
    CREATE TABLE events (id bigint PRIMARY KEY, kind int, body text);
    CREATE TABLE payments (id bigint PRIMARY KEY, member int NOT NULL REFERENCES members, cents bigint);
    CREATE INDEX ON payments (member);
    CREATE TABLE counters (name int PRIMARY KEY, n bigint);
    INSERT INTO members SELECT n, n / 10, 0, 'user' || n, 'a note' FROM generate_series(1, 1000) n;
    INSERT INTO owners SELECT n, 'owner' || n FROM generate_series(0, 100) n;
    ANALYZE";

/// Short statements, with the most allocations of one execution in a function's loop on the leader. These include its share of the commit,
/// on all replicas. `k` is the ID of a member, and `fresh` is a new ID.
const STATEMENTS: [(&str, &str, f64); 11] = [
    ("select", "SELECT balance INTO x FROM members WHERE id = k", 17.0),
    ("select-unique", "SELECT balance INTO x FROM members WHERE mail = 'user' || k", 37.0),
    ("select-range", "SELECT sum(balance) INTO x FROM members WHERE id BETWEEN k AND k + 19", 44.0),
    ("select-index", "SELECT max(balance) INTO x FROM members WHERE owner = k / 10", 47.5),
    ("select-top", "SELECT id INTO x FROM members WHERE id > k ORDER BY id LIMIT 1", 47.0),
    (
        "join",
        "SELECT length(o.name) INTO x FROM members m JOIN owners o ON o.id = m.owner WHERE m.id = k",
        44.5,
    ),
    ("update", "UPDATE members SET balance = balance + 1 WHERE id = k", 41.0),
    ("update-indexed", "UPDATE members SET owner = (owner + 1) % 100 WHERE id = k", 70.0),
    ("insert", "INSERT INTO events VALUES (fresh, k, 'something has happened')", 41.0),
    ("insert-child", "INSERT INTO payments VALUES (fresh, k, 100)", 95.0),
    (
        "upsert",
        "INSERT INTO counters VALUES (k, 1) ON CONFLICT (name) DO UPDATE SET n = counters.n + 1",
        47.5,
    ),
];

/// The executions of a statement in one call.
const LOOP: u32 = 20;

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

/// The lowest counts during `work`, less those of an idle cluster in that time.
async fn net_cost(board: &Board, work: impl AsyncFnMut() -> turmoil::Result) -> turmoil::Result<Cost> {
    let (busy, duration) = lowest(board, work).await?;
    let wait = async || {
        sleep(duration).await;
        Ok(())
    };
    let (idle, _) = lowest(board, wait).await?;
    Ok([0, 1].map(|kind| busy[kind] - idle[kind]))
}

/// Returns the [`STATEMENTS`] that exceed their budgets.
async fn measure_statements(mut session: Session, board: &Board) -> turmoil::Result<Vec<String>> {
    let mut execute = async |sql: &str| -> turmoil::Result {
        Ok(session.execute(sql).await.map(drop).map_err(|failure| format!("{sql}: {failure}"))?)
    };
    execute(STATEMENT_SCHEMA).await?;
    let (mut over, mut first) = (Vec::new(), 0);
    for (name, statement, budget) in STATEMENTS {
        execute(&format!(
            "CREATE FUNCTION \"{name}\"(first bigint) RETURNS void LANGUAGE plpgsql AS $$ DECLARE x bigint; k int; fresh bigint; BEGIN
                FOR i IN 1..{LOOP} LOOP fresh := first + i; k := 40 * i; {statement}; END LOOP; END $$"
        ))
        .await?;
        let call = async || {
            first += LOOP;
            execute(&format!("SELECT \"{name}\"({first})")).await
        };
        let allocations = net_cost(board, call).await?[0] / f64::from(LOOP);
        println!("measured   {name:19}{allocations:11.1}{budget:8}");
        over.extend((!(1.0..=budget).contains(&allocations)).then(|| format!("the statement {name}")));
    }
    Ok(over)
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
            let total =
                net_cost(&board, async || repeat(work, (&cluster, node), &mut session, &client).await)
                    .await?;
            let [allocations, messages] = total.map(|count| count / f64::from(RUNS));
            let [allocations_max, messages_max] = budgets[place];
            println!(
                "measured   {name:10}{role:9}{allocations:11.0}{allocations_max:8}{messages:10.1}{messages_max:8}"
            );
            if allocations > allocations_max || messages > messages_max || allocations < 1.0 {
                over.push(format!("{name} through the {role}"));
            }
        }
    }
    over.append(&mut measure_statements(Session::new(&cluster, leader), &board).await?);
    if over.is_empty() { Ok(()) } else { Err(format!("over budget: {}", over.join(", ")).into()) }
}
