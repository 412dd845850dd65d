//! A subscription follows a publisher while its worker is replaced, crashes and is cut off. Its tables have no keys, so they would show
//! a transaction that is applied twice, in part, or not at all. It must stop when the publisher is finally rolled back.
//!
//! Finds `subscription-position-apart` and `subscription-skips-replay`.

mod publisher;
pub(super) mod ring;

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::net::SimNet;
use crate::plan::Plan;
use crate::workload::{Board, Session, places};
use publisher::Publisher;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_runtime::net::Net;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "subscription",
    about: "a subscription's worker and its publisher fail: each transaction is applied once",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const NODES: usize = 3;

const SCHEMA: [&str; 2] = [
    "CREATE TABLE debits (n int); CREATE TABLE credits (n int)",
    "CREATE SUBSCRIPTION ledger CONNECTION 'host=scenario sslmode=disable' PUBLICATION ledger WITH (copy_data = false)",
];

/// All four are the number of applied transactions.
const AUDIT: &str =
    "SELECT count(*), count(DISTINCT n), coalesce(max(n), 0), (SELECT count(*) FROM credits) FROM debits";

const COMMIT_INTERVAL: Duration = Duration::from_millis(70);
const AUDIT_INTERVAL: Duration = Duration::from_millis(400);

/// Longer than the lease of a job.
const CUT_OFF: Duration = Duration::from_secs(11);

const CATCH_UP_MAX: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy)]
enum Failure {
    Altered,
    /// The publisher forgets the confirmed position, as PostgreSQL does in a crash.
    PublisherRestart,
    Crash,
    /// The worker's requests arrive after another node has taken over.
    Delay,
}

fn plan(seed: u64) -> Plan {
    Plan {
        partitions: 2,
        // A workload without clients, for which nodes listen for SQL.
        workloads: places(&["deadlocks"]),
        clients: 0,
        limit: Duration::from_secs(300),
        ..Plan::calm(seed, NODES)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    liveness.whole("after forming").await?;
    let publisher = Rc::new(Publisher::default());
    let listener =
        SimNet { background_faults: cluster.background_faults().clone() }.bind("scenario:5432").await?;
    tokio::task::spawn_local(publisher.clone().serve(listener));
    tokio::task::spawn_local(commit_forever(publisher.clone()));

    let mut session = Session::new(&cluster, 0);
    for statement in SCHEMA {
        session.query(statement).await.map_err(|failure| format!("{statement}: {failure}"))?;
    }
    catch_up(&mut session, &publisher).await?;

    for failure in
        [Failure::Altered, Failure::PublisherRestart, Failure::Altered, Failure::Crash, Failure::Delay]
    {
        let is_worker = |name: &String| Some(turmoil::lookup(name.as_str())) == publisher.subscriber.get();
        let worker = cluster.names().iter().position(is_worker).ok_or("no node streams")?;
        match failure {
            Failure::Altered => {
                session
                    .query("ALTER SUBSCRIPTION ledger ENABLE")
                    .await
                    .map_err(|failure| failure.to_string())?;
            }
            Failure::PublisherRestart => {
                publisher.restarts.set(publisher.restarts.get() + 1);
                publisher.confirmed_lsn.set(0);
            }
            Failure::Crash => {
                cluster.crash(worker).await;
                cluster.bounce(worker).await;
            }
            Failure::Delay => {
                cluster.hold(worker);
                sleep(CUT_OFF).await;
                cluster.release(worker);
            }
        }
        liveness.whole("after a failure of the subscription").await?;
        catch_up(&mut session, &publisher).await.map_err(|reason| format!("after {failure:?}: {reason}"))?;
    }
    stop_after_rollback(&mut session, &publisher).await?;
    session.query("DROP SUBSCRIPTION ledger").await.map_err(|failure| failure.to_string())?;
    liveness.ends_well().await
}

async fn commit_forever(publisher: Rc<Publisher>) {
    loop {
        sleep(COMMIT_INTERVAL).await;
        publisher.committed.set(publisher.committed.get() + 1);
    }
}

/// The publisher returns with other transactions, in a log that is as long as before.
async fn stop_after_rollback(session: &mut Session, publisher: &Publisher) -> Result<(), String> {
    publisher.restarts.set(publisher.restarts.get() + 1);
    publisher.rollbacks.set(publisher.rollbacks.get() + 1);
    publisher.confirmed_lsn.set(0);
    let (length, deadline) = (publisher.committed.get(), Instant::now() + CATCH_UP_MAX);
    while Instant::now() < deadline && publisher.confirmed_lsn.get() <= length + 1 {
        sleep(AUDIT_INTERVAL).await;
        if session
            .query("SELECT state FROM trandb_subscriptions")
            .await
            .is_ok_and(|rows| rows[0][0] == "stopped")
        {
            return Ok(());
        }
    }
    Err("the subscription follows a publisher that was rolled back".to_owned())
}

/// Audits the tables until some further transactions are confirmed.
async fn catch_up(session: &mut Session, publisher: &Publisher) -> Result<(), String> {
    let (wanted, deadline) = (publisher.committed.get() + 10, Instant::now() + CATCH_UP_MAX);
    while Instant::now() < deadline {
        sleep(AUDIT_INTERVAL).await;
        let confirmed = publisher.confirmed_lsn.get().saturating_sub(1);
        let Ok(rows) = session.query(AUDIT).await else { continue };
        let counts: Vec<Option<u64>> = rows[0].iter().map(|count| count.parse().ok()).collect();
        if counts.iter().any(|count| *count != counts[0] || *count < Some(confirmed)) {
            return Err(format!(
                "not applied exactly once: {confirmed} transactions are confirmed, and the audit counts {rows:?}"
            ));
        }
        if confirmed >= wanted {
            return Ok(());
        }
    }
    Err(format!("the subscription is stuck: {:?}", session.query("TABLE trandb_subscriptions").await))
}
