//! The response to a node's catalog renewal is delayed until a schema change has returned. The node must not use its old catalog
//! afterwards. Before that, statements after pauses must not wait for the catalog.
//!
//! Finds `renewal-overwrites-invalidation` and `catalog-log-omits-changes`.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::plan::Plan;
use crate::workload::{Session, places};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "late_catalog_renewal",
    about: "a schema change overtakes a node's renewal of its SQL catalog",
    plan,
    script: |cluster, _, _| -> Script { Box::pin(script(cluster)) },
};

const NODES: usize = 3;

const LATENCY: Duration = Duration::from_millis(10);

/// A little more than the time between two renewals.
const RENEWAL_INTERVAL: Duration = Duration::from_millis(260);

/// In some rounds the delayed request is not the renewal's read, but its request for a timestamp.
const ROUNDS: u32 = 6;

fn plan(seed: u64) -> Plan {
    Plan {
        partitions: 1,
        latency_min: LATENCY,
        latency_max: LATENCY,
        // A workload without clients, for which nodes listen for SQL.
        workloads: places(&["deadlocks"]),
        clients: 0,
        ..Plan::calm(seed, NODES)
    }
}

async fn run(session: &mut Session, sql: &str) -> Result<Vec<Vec<String>>, String> {
    session.query(sql).await.map_err(|failure| format!("{sql}: {failure}"))
}

async fn script(cluster: Cluster) -> turmoil::Result {
    let mut sessions: Vec<_> = (0..NODES).map(|node| Session::new(&cluster, node)).collect();
    for session in &mut sessions {
        while session.query("CREATE TABLE IF NOT EXISTS t ()").await.is_err() {
            sleep(RENEWAL_INTERVAL).await;
        }
    }

    for (pauses, session) in (3..).zip(&mut sessions) {
        sleep(RENEWAL_INTERVAL * pauses).await;
        let began = Instant::now();
        run(session, "SELECT 1").await?;
        if began.elapsed() >= LATENCY * 4 {
            return Err(format!("a statement after a pause took {:?}", began.elapsed()).into());
        }
    }

    for round in 1..=ROUNDS {
        let leader = cluster.leader_of(1).await.ok_or("the catalog has no leader")?;
        let (reader, changer) = ((leader + 1) % NODES, (leader + 2) % NODES);
        let link = (&*cluster.names()[leader], &*cluster.names()[reader]);
        // A change that queries wait for would renew their node's catalog in another way.
        let change = format!("BEGIN; COMMENT ON TABLE t IS '{round}'");
        run(&mut sessions[changer], &change).await?;
        sleep(RENEWAL_INTERVAL * round / 2).await;

        // The next renewal waits on the link. It then reaches the leader, and its response waits.
        turmoil::hold(link.0, link.1);
        sleep(RENEWAL_INTERVAL).await;
        turmoil::release(link.0, link.1);
        sleep(LATENCY / 2).await;
        turmoil::hold(link.0, link.1);
        run(&mut sessions[changer], "COMMIT").await?;
        turmoil::release(link.0, link.1);

        let rows = run(&mut sessions[reader], "SELECT obj_description('t'::regclass)").await?;
        if rows != [[round.to_string()]] {
            return Err(format!("a stale catalog was used after schema change {round}: {rows:?}").into());
        }
    }
    Ok(())
}
