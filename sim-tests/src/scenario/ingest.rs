//! A table is loaded in sorted batches while a node crashes, and is indexed concurrently with a writer. Then all nodes lose power.
//!
//! Finds `index-keeps-outdated-entries` and `ingested-blocks-lost`.

use super::{Scenario, Script, storm};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::settings::Settings;
use crate::workload::{Board, Session, places};
use futures_util::future::join;
use std::cell::Cell;
use std::time::Duration;
use tokio::time::sleep;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "ingest",
    about: "a bulk load across a crash, an index build beside a writer, and a power failure",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// Finds `ingest-ignores-guards`.
pub(super) const IMPORTS: Scenario = Scenario {
    name: "imports",
    about: "sorted batches replace keys that transactions read",
    plan: |seed| Plan { partitions: 4, workloads: places(&["imports"]), ..Plan::calm(seed, NODES) },
    script: |cluster, plan, board| -> Script {
        Box::pin(storm::script_until(cluster, plan, board, async { sleep(CHECKPOINTED).await }))
    },
};

const NODES: usize = 3;
const ROWS: u64 = 1500;

/// Longer than the interval of checkpoints.
const CHECKPOINTED: Duration = Duration::from_secs(5);

const ATTEMPTS_MAX: usize = 50;

const SUMS: &str = "SELECT count(*), sum(id), sum(v) FROM";

/// The planner uses the index for a range of this many values.
const RANGE_VALUES: u64 = 40;

fn plan(seed: u64) -> Plan {
    Plan {
        partitions: 2,
        settings: vec![Settings::default().with_bulk_rows(25)],
        // A workload without clients, for which nodes listen for SQL.
        workloads: places(&["deadlocks"]),
        clients: 0,
        limit: Duration::from_secs(180),
        ..Plan::calm(seed, NODES)
    }
}

/// Repeats statements until they succeed.
async fn persist(session: &mut Session, sql: &str) -> Result<Vec<String>, String> {
    let mut last = String::new();
    for _ in 0..ATTEMPTS_MAX {
        match session.query(sql).await {
            Ok(rows) => return Ok(rows.concat()),
            // A failure of the cluster must not look like a duplicate.
            Err(failure) if failure.to_string().contains("23505") => return Err(format!("{sql}: {failure}")),
            Err(failure) => last = failure.to_string(),
        }
        sleep(Duration::from_millis(200)).await;
    }
    Err(format!("{sql}: {last}"))
}

/// Rewrites a table with a primary key, and crashes another node once the first batches are applied.
async fn load(cluster: &Cluster, board: &Board, session: &mut Session, victim: usize) -> Result<(), String> {
    let table = format!("SELECT n * 7 % {ROWS} AS id, n AS v FROM generate_series(1, {ROWS}) n");
    persist(session, &format!("DROP TABLE IF EXISTS loaded; CREATE TABLE loaded AS {table}")).await?;

    let ingested = || board.coverage.sum("trandb_ingested_keys_total");
    let before = ingested();
    let crash = async {
        while ingested() == before {
            sleep(Duration::from_millis(1)).await;
        }
        cluster.crash(victim).await;
        sleep(Duration::from_secs(2)).await;
        cluster.bounce(victim).await;
    };
    let rewrite =
        "ALTER TABLE loaded DROP CONSTRAINT IF EXISTS loaded_pkey; ALTER TABLE loaded ADD PRIMARY KEY (id)";
    join(persist(session, rewrite), crash).await.0.map(drop)
}

async fn build_index(builder: &mut Session, writer: &mut Session) -> Result<(), String> {
    let is_built = Cell::new(false);
    let build = async {
        let built = persist(builder, "CREATE UNIQUE INDEX IF NOT EXISTS loaded_v ON loaded (v)").await;
        is_built.set(true);
        built
    };
    let write = async {
        let mut id = 0;
        while !is_built.get() {
            id += 1;
            // The new row takes the value of a deleted one, whose entry the snapshot may have.
            let change = match id % 2 {
                0 => format!("UPDATE loaded SET v = v + {ROWS} WHERE id = {id}"),
                _ => format!(
                    "WITH old AS (DELETE FROM loaded WHERE id = {id} RETURNING v) INSERT INTO loaded SELECT -{id}, v FROM old"
                ),
            };
            persist(writer, &change).await?;
        }
        Ok::<_, String>(())
    };
    let (built, written) = join(build, write).await;
    built.and(written)
}

/// Returns the sums of the table, if its index has the same.
async fn audit(session: &mut Session) -> Result<Vec<String>, String> {
    let range =
        |low: u64| format!("SELECT id, v FROM loaded WHERE v BETWEEN {low} AND {}", low + RANGE_VALUES - 1);
    let ranges: Vec<String> = (1..=2 * ROWS).step_by(RANGE_VALUES as usize).map(range).collect();
    let by_index = format!("{SUMS} ({}) s", ranges.join(" UNION ALL "));
    let plan = persist(session, &format!("EXPLAIN {by_index}")).await?.join("; ");
    let indexed = persist(session, &by_index).await?;
    let stored = persist(session, &format!("{SUMS} loaded WHERE v + 0 >= 0")).await?;
    if !plan.contains("loaded_v") || plan.contains("Seq Scan") {
        return Err(format!("the index is not read: {plan}"));
    }
    if stored.first() != Some(&ROWS.to_string()) || indexed != stored {
        return Err(format!("ingested rows differ: the index has {indexed:?}, and the table {stored:?}"));
    }
    Ok(stored)
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board.clone())?;
    liveness.whole("after forming").await?;
    let (mut first, mut second) = (Session::new(&cluster, 0), Session::new(&cluster, 1));
    // A partition stores batches as blocks once it has a checkpoint.
    persist(&mut first, "CREATE TABLE IF NOT EXISTS early AS SELECT generate_series(1, 20) AS id").await?;
    sleep(CHECKPOINTED).await;

    load(&cluster, &board, &mut first, 1 + plan.seed as usize % 2).await?;
    liveness.whole("after the load").await?;
    build_index(&mut first, &mut second).await?;
    let before = audit(&mut second).await?;

    sleep(CHECKPOINTED).await;
    for node in 0..NODES {
        cluster.crash(node).await;
    }
    for node in 0..NODES {
        cluster.bounce(node).await;
    }
    liveness.whole("after the power failure").await?;
    let after = audit(&mut first).await?;
    if after != before {
        return Err(format!(
            "ingested rows differ: {before:?} before the power failure, and {after:?} after it"
        )
        .into());
    }
    liveness.ends_well().await
}
