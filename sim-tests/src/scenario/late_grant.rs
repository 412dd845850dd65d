//! A waiter's node learns late of its grant, after the former holder has queued behind it. Their nodes' edges then form a cycle that is no deadlock.
//!
//! Finds `deadlocks-unconfirmed`.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::plan::Plan;
use crate::workload::{Session, places};
use futures_util::try_join;
use std::time::Duration;
use tokio::time::sleep;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "late_grant",
    about: "a probe for deadlocks overtakes the grant of a row lock",
    plan: |seed| Plan {
        partitions: 1,
        workloads: places(&["deadlocks"]),
        clients: 0,
        ..Plan::calm(seed, NODES)
    },
    script: |cluster, _, _| -> Script { Box::pin(script(cluster)) },
};

const NODES: usize = 3;

/// Longer than the wait after which a probe starts.
const DELAY: Duration = Duration::from_millis(200);

/// Each has a longer wait, because a waiter has no edges just after it has repeated its request.
const ROUNDS: u32 = 4;

const LOCK: &str = "SELECT FROM t WHERE id = 1 FOR UPDATE";

async fn run(session: &mut Session, sql: &str) -> Result<(), String> {
    session.query(sql).await.map(drop).map_err(|failure| format!("{sql}: {failure}"))
}

async fn script(cluster: Cluster) -> turmoil::Result {
    let table =
        "CREATE TABLE IF NOT EXISTS t (id int PRIMARY KEY); INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING";
    Session::new(&cluster, 0).persist(table).await?;

    for round in 1..=ROUNDS {
        let leader = cluster.leader_of(1).await.ok_or("the table has no leader")?;
        let [first, second] = [1, 2].map(|offset| (leader + offset) % NODES);
        let [mut holder, mut waiter] = [first, second].map(|node| Session::new(&cluster, node));
        let link = (&*cluster.names()[leader], &*cluster.names()[second]);
        run(&mut holder, &format!("BEGIN; SAVEPOINT unlocked; {LOCK}")).await?;

        let waits = async {
            run(&mut waiter, &format!("BEGIN; {LOCK}")).await?;
            run(&mut waiter, "COMMIT").await
        };
        let queues_again = async {
            sleep(DELAY * 2 * round).await;
            turmoil::hold(link.0, link.1);
            run(&mut holder, &format!("ROLLBACK TO unlocked; {LOCK}; COMMIT")).await
        };
        let delivers = async {
            sleep(DELAY * (2 * round + 1)).await;
            turmoil::release(link.0, link.1);
            Ok(())
        };
        try_join!(waits, queues_again, delivers)?;
    }
    Ok(())
}
