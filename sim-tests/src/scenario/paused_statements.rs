//! A statement or a transaction is paused while another node changes the schema. It must keep its definitions, get the new ones, or fail with 40001.
//!
//! Finds `queries-take-no-locks`, `index-build-skips-wait` and `definitions-unchecked`.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::{Board, Session, places};
use futures_util::try_join;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;
use tokio::time::sleep;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "paused_statements",
    about: "schema changes run beside paused statements, and beside those of an isolated node",
    // Nodes listen for SQL only with an SQL workload.
    plan: |seed| Plan { partitions: 2, workloads: places(&["rows"]), ..Plan::calm(seed, NODES) },
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const NODES: usize = 3;
const ROUNDS: usize = 4;

/// Longer than a schema change that waits for nobody.
const PAUSE: Duration = Duration::from_secs(2);

/// The values that a statement returns, or its SQLSTATE.
async fn ask(session: &mut Session, sql: &str) -> String {
    session.query(sql).await.map_or_else(|failure| failure.code().to_owned(), |rows| rows.concat().join(" "))
}

/// Fails with `fault` unless a statement has one of these answers.
async fn expect(session: &mut Session, sql: &str, answers: &[&str], fault: &str) -> Result<(), String> {
    let answer = ask(session, sql).await;
    if answers.contains(&answer.as_str()) { Ok(()) } else { Err(format!("{fault}: {sql} gave {answer:?}")) }
}

async fn run(session: &mut Session, sql: &str) -> Result<(), String> {
    expect(session, sql, &[""], "a statement failed").await
}

async fn reader_keeps_its_columns(reader: &mut Session, changer: &mut Session) -> Result<(), String> {
    run(reader, "BEGIN; SELECT FROM t").await?;
    let read = async {
        sleep(PAUSE).await;
        expect(reader, "SELECT * FROM t; COMMIT", &["1 10 old"], "a change did not wait for a reader").await
    };
    try_join!(read, run(changer, "ALTER TABLE t ADD m int DEFAULT 7")).map(drop)
}

async fn index_gets_open_write(writer: &mut Session, changer: &mut Session) -> Result<(), String> {
    run(writer, "BEGIN; INSERT INTO t VALUES (2, 20)").await?;
    let commit = async {
        sleep(PAUSE).await;
        run(writer, "COMMIT").await
    };
    try_join!(commit, run(changer, "CREATE UNIQUE INDEX ON t (n)"))?;
    expect(changer, "INSERT INTO t VALUES (3, 20)", &["23505"], "an index lacks a row").await
}

async fn locked_row_gets_its_label(sessions: &mut [Session; NODES]) -> Result<(), String> {
    let [waiter, changer, holder] = sessions;
    run(holder, "BEGIN; SELECT FROM t WHERE id = 1 FOR UPDATE").await?;
    let change = async {
        sleep(PAUSE / 4).await;
        run(changer, "ALTER TYPE label ADD VALUE 'new'").await?;
        run(holder, "UPDATE t SET kind = 'new' WHERE id = 1; COMMIT").await
    };
    let locking = "BEGIN; SELECT kind::text FROM t WHERE id = 1 FOR UPDATE; COMMIT";
    try_join!(change, expect(waiter, locking, &["new", "40001"], "a row was read with an old type")).map(drop)
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let (liveness, mut random) = (Liveness::new(&cluster, &plan, board)?, StdRng::seed_from_u64(plan.seed));
    for _ in 0..ROUNDS {
        liveness.whole("before a round").await?;
        let first = random.random_range(0..NODES);
        let mut sessions = [0, 1, 2].map(|next| Session::new(&cluster, (first + next) % NODES));
        let [paused, changer, _] = &mut sessions;
        let schema = "DROP TABLE IF EXISTS t; DROP TYPE IF EXISTS label; CREATE TYPE label AS ENUM ('old');
            CREATE TABLE t (id int PRIMARY KEY, n int, kind label); INSERT INTO t VALUES (1, 10, 'old')";
        run(changer, schema).await?;
        reader_keeps_its_columns(paused, changer).await?;
        index_gets_open_write(paused, changer).await?;
        locked_row_gets_its_label(&mut sessions).await?;

        let [paused, changer, _] = &mut sessions;
        run(paused, "BEGIN; INSERT INTO t VALUES (4, 40)").await?;
        cluster.isolate(first);
        sleep(PAUSE).await;
        run(changer, "ALTER TABLE t ADD CHECK (n < 40)").await?;
        cluster.heal(first);
        liveness.whole("after an isolation").await?;
        expect(paused, "COMMIT", &["40001"], "an isolated node's writer has missed a change").await?;
    }
    liveness.ends_well().await
}
