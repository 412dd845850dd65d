//! Statements that lock a row while slow disks hold up the commit of its previous writer. Each must either return at once or wait for
//! that commit, and give the result that it would have given after it.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::{COLOCATED, Plan};
use crate::workload::{Board, Failure, Session, places};
use futures_util::future::{join, join_all};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "predecessors",
    about: "which statements wait for the commit that precedes their lock, and what they see of it",
    // The workload has no clients. It makes the nodes listen for SQL.
    plan: |seed| Plan {
        partitions: COLOCATED,
        latency_max: Duration::from_millis(1),
        sync_max: Duration::from_millis(1),
        workloads: places(&["sql"]),
        clients: 0,
        ..Plan::calm(seed, NODES)
    },
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const NODES: usize = 3;

/// The delay of each disk operation. A commit takes at least this long.
const STALL: Duration = Duration::from_millis(100);

/// It is enough for a statement to reach its leader.
const STEP: Duration = Duration::from_millis(5);

/// After this time the disks have caught up, and all nodes have the catalog.
const REST: Duration = Duration::from_millis(700);

const SCHEMA: &str = "
    CREATE TABLE shows (id int PRIMARY KEY, sold int NOT NULL CHECK (sold < 100), code int UNIQUE);
    CREATE INDEX ON shows (sold);
    CREATE TABLE seats (show int REFERENCES shows, seat int, PRIMARY KEY (show, seat));
    CREATE TABLE totals (id int PRIMARY KEY, n int);
    CREATE TABLE counters (id int PRIMARY KEY, n int);
    CREATE TABLE others (id int PRIMARY KEY);
    CREATE FUNCTION sell() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO seats VALUES (NEW.id, NEW.sold);
        UPDATE totals SET n = n + 1 WHERE id = 1;
        IF NEW.sold = 50 THEN RAISE NOTICE 'half sold'; END IF;
        IF NEW.sold = 60 THEN PERFORM pg_advisory_xact_lock(1); END IF;
        IF NEW.sold = 70 THEN PERFORM set_config('application_name', 'nearly sold', true); END IF;
        RETURN NULL;
    END $$;
    CREATE TRIGGER sell AFTER UPDATE OF sold ON shows FOR EACH ROW EXECUTE FUNCTION sell()";

const RESET: &str = "DELETE FROM seats; DELETE FROM shows; DELETE FROM totals;
    INSERT INTO shows VALUES (1, 0, 1), (2, 0, 2); INSERT INTO totals VALUES (1, 0);
    DELETE FROM counters; INSERT INTO counters SELECT generate_series(1, 17), 0";

/// It sells seat 1, frees the code 2, and raises all counters.
const PREDECESSOR: &str = "BEGIN; UPDATE shows SET code = 20 WHERE id = 2; UPDATE counters SET n = n + 1;
    UPDATE shows SET sold = sold + 1 WHERE id = 1";

/// `SELL` stands for this in a case.
const SELL: &str = "UPDATE shows SET sold = sold + 1 WHERE id = 1";

const RAISE: &str = "UPDATE totals SET n = n + 1 WHERE id = 1";

/// Statements in a block, whether they wait, and their rows, their SQLSTATE or `WARNING`.
const CASES: [(&str, bool, &str); 22] = [
    ("SELL", false, ""),
    ("SELL AND sold >= 0", false, ""),
    ("SELL; SELL; SAVEPOINT s; RELEASE s", false, ""),
    ("INSERT INTO shows VALUES (1, 0) ON CONFLICT (id) DO UPDATE SET sold = shows.sold + 1", false, ""),
    ("SELL RETURNING sold", true, "2"),
    ("SELECT sold FROM shows WHERE id = 1 FOR UPDATE", true, "1"),
    ("SELL AND sold = 0", true, ""),
    ("UPDATE shows SET sold = 1 / (sold - 1) WHERE id = 1", true, "22012"),
    ("UPDATE shows SET sold = sold + 99 WHERE id = 1", true, "23514"),
    ("UPDATE shows SET sold = sold + 49 WHERE id = 1", true, ""),
    ("UPDATE shows SET sold = sold + 59 WHERE id = 1", true, ""),
    ("UPDATE shows SET sold = sold + 69 WHERE id = 1", true, ""),
    ("SELL; SELECT count(*) FROM seats", true, "2"),
    ("SELL; SELECT seat FROM seats WHERE show = 1 AND seat = 1", true, "1"),
    ("SELL; INSERT INTO seats VALUES (1, 1)", true, "23505"),
    ("SELL; INSERT INTO shows VALUES (3, 0, 2) RETURNING id", true, "3"),
    ("SAVEPOINT s; SELL; ROLLBACK TO s", true, ""),
    ("SELL; ROLLBACK; BEGIN; SELECT sold FROM shows WHERE id = 1", true, "1"),
    ("SET lock_timeout = 20; SELL; ROLLBACK; BEGIN", false, "WARNING"),
    ("SELL; SHOW server_encoding", true, "UTF8"),
    ("SAVEPOINT s; SET lock_timeout = 20; SELL RETURNING sold", false, "55P03"),
    ("SAVEPOINT s; SET statement_timeout = 20; SELL RETURNING sold", false, "57014"),
];

async fn run(session: &mut Session, statements: &str) -> Result<String, String> {
    let rows = session.query(statements).await.map_err(|failure| format!("{statements}: {failure}"))?;
    Ok(rows.concat().join(" "))
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    liveness.whole("after forming").await?;
    run(&mut Session::new(&cluster, 0), SCHEMA).await?;

    // A transaction holds at most 16 pending values.
    let raise =
        |rows: u32| (1..=rows).map(|id| format!("UPDATE counters SET n = n + 1 WHERE id = {id};")).collect();
    let (at_bound, beyond): (String, String) = (raise(16), raise(17));
    let cases = CASES.into_iter().chain([(&*at_bound, false, ""), (&*beyond, true, "")]);

    let mut wrong = Vec::new();
    for (number, (statements, waits, expected)) in cases.enumerate() {
        let outcome = follow(&cluster, (number + plan.seed as usize) % NODES, statements).await?;
        if outcome != (waits, expected.to_owned()) {
            wrong.push(format!("{statements} gave {outcome:?} instead of {:?}", (waits, expected)));
        }
    }
    if !wrong.is_empty() {
        return Err(wrong.join("; ").into());
    }
    add_index(&cluster).await?;
    liveness.ends_well().await
}

/// Runs statements through a node behind the [`PREDECESSOR`]. Returns whether they have waited, and their result.
async fn follow(cluster: &Cluster, node: usize, statements: &str) -> Result<(bool, String), String> {
    let (mut first, mut second) = (Session::new(cluster, node), Session::new(cluster, node));
    run(&mut first, RESET).await?;
    sleep(REST).await;
    run(&mut first, PREDECESSOR).await?;
    run(&mut second, "BEGIN").await?;

    cluster.slow_disks(STALL);
    let successor = async {
        sleep(STEP).await;
        let began = Instant::now();
        let result = second.query(&statements.replace("SELL", SELL)).await;
        let shown =
            result.map_or_else(|failure: Failure| failure.code().to_owned(), |rows| rows.concat().join(" "));
        (began.elapsed() > STALL - 4 * STEP, shown + &"WARNING".repeat(second.warnings()))
    };
    let (committed, outcome) = join(run(&mut first, "COMMIT"), successor).await;
    cluster.slow_disks(Duration::ZERO);
    committed?;
    run(&mut second, "COMMIT").await?;
    Ok(outcome)
}

/// A successor that learns of a new index at its commit must remove the entry of its predecessor, even while that is only queued.
async fn add_index(cluster: &Cluster) -> turmoil::Result {
    let [mut first, mut second, mut builder] = [(); 3].map(|()| Session::new(cluster, 0));
    run(&mut first, RESET).await?;
    run(&mut first, &format!("BEGIN; {RAISE}")).await?;
    let build = async {
        sleep(STALL).await;
        run(&mut builder, "CREATE UNIQUE INDEX CONCURRENTLY ON totals (n)").await
    };
    // These fill the entries in flight.
    let insert = async |id: u32| {
        sleep(STEP * id).await;
        run(&mut Session::new(cluster, 0), &format!("INSERT INTO others VALUES ({id})")).await
    };
    let commit = async {
        sleep(4 * REST).await;
        run(&mut first, "UPDATE totals SET n = n WHERE id = 1").await?;
        cluster.slow_disks(STALL);
        let late = async {
            sleep(14 * STEP).await;
            run(&mut first, "COMMIT").await
        };
        let (inserted, committed) = join(join_all((0..10).map(insert)), late).await;
        cluster.slow_disks(Duration::ZERO);
        inserted.into_iter().collect::<Result<String, _>>().and(committed)
    };
    futures_util::try_join!(run(&mut second, RAISE), build, commit)?;

    match &*run(&mut first, "INSERT INTO totals VALUES (2, 1), (3, 0); SELECT n FROM totals ORDER BY n")
        .await?
    {
        "0 1 2" => Ok(()),
        other => Err(format!("the new index has the entries {other}").into()),
    }
}
