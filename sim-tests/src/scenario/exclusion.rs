//! Exclusion constraints on three nodes. No two committed bookings of a room may overlap.
//!
//! First a transaction loses its locks while its node is cut off, and a rival books the same time. Then sessions of all isolation levels
//! contend while a node crashes. Finds `exclusion-checks-unguarded`, where a check relies on its locks alone.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::{Board, Session, places};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;
use tokio::time::sleep;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "exclusion",
    about: "sessions book overlapping ranges while locks are lost and a node crashes",
    // Nodes listen for SQL only with an SQL workload.
    plan: |seed| Plan { partitions: 4, workloads: places(&["rows"]), ..Plan::calm(seed, NODES) },
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const NODES: usize = 3;

const LEVELS: [&str; NODES] = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"];

/// Longer than an election and the revocation of a lock together.
const CUT_OFF: Duration = Duration::from_secs(6);

/// The transactions of each contending session.
const ATTEMPTS: usize = 30;

const SCHEMA: &str = "CREATE EXTENSION btree_gist; \
    CREATE TABLE bookings (room int, during int4range, EXCLUDE USING gist (room WITH =, during WITH &&))";

const OVERLAPS: &str = "SELECT room, during, earlier FROM \
    (SELECT *, lag(during) OVER (PARTITION BY room ORDER BY during) AS earlier FROM bookings) sorted WHERE during && earlier";

async fn run(session: &mut Session, sql: &str) -> turmoil::Result<Vec<Vec<String>>> {
    session.query(sql).await.map_err(|failure| format!("{sql}: {failure}").into())
}

async fn audit(cluster: &Cluster, when: &str) -> turmoil::Result {
    let overlaps = run(&mut Session::new(cluster, 0), OVERLAPS).await?;
    if overlaps.is_empty() { Ok(()) } else { Err(format!("bookings overlap {when}: {overlaps:?}").into()) }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    liveness.whole("after forming").await?;
    run(&mut Session::new(&cluster, 0), SCHEMA).await?;

    // The last holder has enough rows to lock its whole room.
    let (victim, mut holders) = (plan.seed as usize % NODES, Vec::new());
    for (room, (level, rows)) in
        LEVELS.map(|level| (level, 1)).into_iter().chain([(LEVELS[0], 300)]).enumerate()
    {
        let mut holder = Session::new(&cluster, victim);
        let insert = format!(
            "INSERT INTO bookings SELECT {room}, int4range(n, n + 1) FROM generate_series(1, {rows}) n"
        );
        run(&mut holder, &format!("BEGIN ISOLATION LEVEL {level}; {insert}")).await?;
        holders.push(holder);
    }
    cluster.isolate(victim);
    sleep(CUT_OFF).await;
    let rival =
        format!("INSERT INTO bookings SELECT n - 1, '[0,2)' FROM generate_series(1, {}) n", holders.len());
    run(&mut Session::new(&cluster, (victim + 1) % NODES), &rival).await?;
    cluster.heal(victim);
    liveness.whole("after a partition").await?;
    for mut holder in holders {
        // The audit checks the outcome.
        drop(holder.query("COMMIT").await);
    }
    audit(&cluster, "after lost locks").await?;

    let sessions = (0..2 * NODES)
        .map(|number| contend(Session::new(&cluster, number % NODES), (plan.seed << 8) + number as u64));
    let (commits, ()) = futures_util::join!(futures_util::future::join_all(sessions), async {
        sleep(Duration::from_secs(1)).await;
        cluster.crash(victim).await;
        sleep(Duration::from_secs(1)).await;
        cluster.bounce(victim).await;
    });
    liveness.whole("after a restart").await?;
    if commits.iter().sum::<usize>() == 0 {
        return Err("no contending booking has committed".into());
    }
    audit(&cluster, "after contention").await?;
    liveness.ends_well().await
}

/// Returns the number of its commits. Bookings only grow, so an overlap stays until the audit.
async fn contend(mut session: Session, seed: u64) -> usize {
    let (mut random, mut commits) = (StdRng::seed_from_u64(seed), 0);
    for attempt in 0..ATTEMPTS {
        let (room, start) = (100 + attempt / 3, random.random_range(0..300));
        let end = start + random.random_range(1..120);
        let insert = format!("INSERT INTO bookings VALUES ({room}, '[{start},{end})')");
        let statement = match random.random_range(0..4) {
            0 => format!(
                "UPDATE bookings SET during = during + '[{start},{end})' WHERE room = {room} AND during @> {start}"
            ),
            1 => insert + " ON CONFLICT DO NOTHING",
            _ => insert,
        };
        let level = LEVELS[random.random_range(0..LEVELS.len())];
        match session.query(&format!("BEGIN ISOLATION LEVEL {level}; {statement}; COMMIT")).await {
            Ok(_) => commits += 1,
            Err(_) => drop(session.query("ROLLBACK").await),
        }
        sleep(Duration::from_millis(random.random_range(0..80))).await;
    }
    commits
}
