//! Clients of one node increment counters in autocommit mode, while the leader that runs their statements loses its replies or crashes.
//! Every increment must return the next value, without an error.
//!
//! Finds `forwarded-runs-twice`, where a statement runs again after a lost reply.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::{Board, Session, places};
use futures_util::future::try_join_all;
use std::cell::Cell;
use std::time::Duration;
use tokio::time::sleep;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "forwarding",
    about: "a leader loses the replies to forwarded statements, or crashes: each takes effect once",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const NODES: usize = 3;

/// Each session has its own counter. The last one's result is too large for the log entry.
const PADDINGS: [usize; 4] = [0, 0, 0, 2000];

const SCHEMA: [&str; 3] = [
    "CREATE TABLE tallies (id int PRIMARY KEY, n int)",
    "INSERT INTO tallies SELECT generate_series(0, 3), 0",
    "CREATE FUNCTION tally(wanted int) RETURNS int LANGUAGE sql AS 'UPDATE tallies SET n = n + 1 WHERE id = wanted RETURNING n'",
];

/// How long the sessions work before a fault, and during it.
const BEFORE: Duration = Duration::from_millis(300);
const DURING: Duration = Duration::from_millis(1500);

/// Long enough for leaders to return to their preferred nodes.
const CALM: Duration = Duration::from_secs(2);

#[derive(Clone, Copy)]
enum Failure {
    /// The leader commits with the third node, and its replies are lost.
    LostReplies,
    Crash,
    Kill,
}

fn plan(seed: u64) -> Plan {
    // Nodes listen for SQL only with an SQL workload.
    Plan { partitions: 1, clients: 1, workloads: places(&["rows"]), ..Plan::calm(seed, NODES) }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board.clone())?;
    liveness.whole("after forming").await?;
    let mut setup = Session::new(&cluster, 0);
    for statement in SCHEMA {
        setup.query(statement).await.map_err(|failure| format!("{statement}: {failure}"))?;
    }

    let counters = PADDINGS.map(|_| Cell::new(0));
    for failure in [Failure::LostReplies, Failure::Crash, Failure::Kill] {
        sleep(CALM).await;
        let leader = cluster.leader_of(1).await.ok_or("the partition has no leader")?;
        let (origin, is_over) = ((leader + 1) % NODES, Cell::new(false));
        let sessions = counters
            .iter()
            .enumerate()
            .map(|(id, counter)| increment(Session::new(&cluster, origin), id, counter, &is_over));
        let fault = async {
            sleep(BEFORE).await;
            match failure {
                Failure::LostReplies => cluster.silence(leader, origin),
                Failure::Crash => cluster.crash(leader).await,
                Failure::Kill => cluster.kill(leader).await,
            }
            sleep(DURING).await;
            match failure {
                Failure::LostReplies => cluster.heal_all(),
                Failure::Crash => cluster.bounce(leader).await,
                Failure::Kill => cluster.host(leader).set_killed(false),
            }
            is_over.set(true);
        };
        futures_util::join!(try_join_all(sessions), fault).0?;
        liveness.whole("after a failure of the leader").await?;
    }

    if board.coverage.sum("trandb_txn_forwarded_total") == 0 {
        return Err("no statement was forwarded".into());
    }
    liveness.ends_well().await
}

async fn increment(
    mut session: Session,
    id: usize,
    counter: &Cell<u64>,
    is_over: &Cell<bool>,
) -> turmoil::Result {
    let statement = format!("SELECT tally({id}), repeat('x', {})", PADDINGS[id]);
    while !is_over.get() {
        let rows =
            session.query(&statement).await.map_err(|failure| format!("an increment failed: {failure}"))?;
        counter.set(counter.get() + 1);
        if rows[0][0] != counter.get().to_string() {
            return Err(format!("increment {} of a counter returned {}", counter.get(), rows[0][0]).into());
        }
    }
    Ok(())
}
