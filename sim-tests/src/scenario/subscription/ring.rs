//! Three databases subscribe to each other in a ring. A row must reach each of them once, also when nodes crash.
//!
//! Finds `subscription-ignores-rings`.

use super::super::{Scenario, Script};
use super::{AUDIT_INTERVAL, CATCH_UP_MAX, NODES, plan};
use crate::cluster::Cluster;
use crate::host::POSTGRES_PORT;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::{Board, Session};
use tokio::time::{Instant, sleep};

/// The scenario.
pub(in crate::scenario) const SCENARIO: Scenario = Scenario {
    name: "subscription_ring",
    about: "three databases subscribe to each other in a ring: no change returns to its source",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// Each subscribes to the one before it.
const DATABASES: [&str; 3] = ["first", "second", "third"];

/// The rows, and the errors of the database's subscription.
const AUDIT: &str = "SELECT (SELECT count(*) FROM events), apply_error_count FROM pg_stat_subscription_stats WHERE subname = current_database()";

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    liveness.whole("after forming").await?;
    let mut sessions = DATABASES.map(|name| Session::new(&cluster, 0).in_database(name));
    for (name, session) in DATABASES.iter().zip(&mut sessions) {
        run(&mut Session::new(&cluster, 0), &format!("CREATE DATABASE {name}")).await?;
        run(session, "CREATE TABLE events (n int); CREATE PUBLICATION p FOR TABLE events").await?;
    }
    let hosts = cluster.names().join(",");
    for (place, session) in sessions.iter_mut().enumerate() {
        let (name, publisher) = (DATABASES[place], DATABASES[(place + 2) % 3]);
        let connection =
            format!("host={hosts} port={POSTGRES_PORT} user=trandb dbname={publisher} sslmode=disable");
        let create = format!(
            "CREATE SUBSCRIPTION {name} CONNECTION '{connection}' PUBLICATION p WITH (copy_data = false)"
        );
        run(session, &create).await?;
    }

    run(&mut sessions[0], "INSERT INTO events VALUES (1)").await?;
    let mut errors = await_refusal(&mut sessions, 0).await?;
    for node in 0..NODES {
        cluster.crash(node).await;
        cluster.bounce(node).await;
        liveness.whole("after a crash").await?;
        errors = await_refusal(&mut sessions, errors).await?;
    }
    liveness.ends_well().await
}

async fn run(session: &mut Session, statement: &str) -> Result<(), String> {
    session.query(statement).await.map(drop).map_err(|failure| format!("{statement}: {failure}"))
}

/// Waits until all have the row, and the first subscription has more errors. Returns their number.
async fn await_refusal(sessions: &mut [Session], errors: i64) -> Result<i64, String> {
    let (deadline, mut audits) = (Instant::now() + CATCH_UP_MAX, Vec::new());
    while Instant::now() < deadline {
        sleep(AUDIT_INTERVAL).await;
        audits.clear();
        for session in sessions.iter_mut() {
            audits.extend(session.integers::<2>(AUDIT).await.into_iter().flatten());
        }
        match audits[..] {
            [[1, now], [1, 0], [1, 0]] if now > errors => return Ok(now),
            _ if audits.iter().any(|[rows, _]| *rows > 1) => {
                return Err(format!("a row has returned to its source: {audits:?}"));
            }
            _ => {}
        }
    }
    Err(format!("the ring neither stops nor turns: {audits:?}"))
}
