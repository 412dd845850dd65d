//! Transactions that write a row and change roles, while their node crashes or is cut off at each step of the commit, or at a random moment.
//!
//! The other nodes must show all of a transaction or nothing, and soon change roles again. Finds `roles-skip-inquiry`.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::{Board, Session, places};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_runtime::fault::{InjectedFault, choose, is_chosen};

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "role_commits",
    about: "nodes fail while they commit changes of roles",
    // Nodes listen for SQL only with an SQL workload.
    plan: |seed| Plan { partitions: 4, workloads: places(&["rows"]), ..Plan::calm(seed, NODES) },
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const NODES: usize = 3;

/// The step that the commit has reached, and whether it waits there for the fault. Otherwise the fault follows within [`DELAY_MS_MAX`].
const MOMENTS: [(&str, bool); 5] = [
    ("roles-prepared", true),
    ("roles-committed", true),
    ("roles-resolved", true),
    ("roles-prepared", false),
    ("roles-prepared", false),
];

/// About the duration of a commit.
const DELAY_MS_MAX: u64 = 40;

/// The time in which a commit must reach its step.
const STEP_MAX: Duration = Duration::from_secs(15);

/// Whether a round's transaction has taken effect.
async fn has_committed(session: &mut Session, round: usize) -> turmoil::Result<bool> {
    let parts = format!(
        "SELECT EXISTS (SELECT FROM rounds WHERE id = {round}), to_regrole('new_{round}') IS NOT NULL, to_regrole('old_{round}') IS NULL"
    );
    let parts = session.persist(&parts).await?.concat();
    match parts.iter().all(|part| *part == parts[0]) {
        true => Ok(parts[0] == "t"),
        false => Err(format!("a part of a transaction took effect in round {round}: {parts:?}").into()),
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let (liveness, mut random) = (Liveness::new(&cluster, &plan, board)?, StdRng::seed_from_u64(plan.seed));
    liveness.whole("after forming").await?;
    Session::new(&cluster, 0).persist("CREATE TABLE rounds (id int PRIMARY KEY); CREATE ROLE probe").await?;

    for round in 0..2 * MOMENTS.len() {
        let ((step, waits), crashes) = (MOMENTS[round / 2], round % 2 == 0);
        let victim = random.random_range(0..NODES);
        let (mut writer, mut other) =
            (Session::new(&cluster, victim), Session::new(&cluster, (victim + 1) % NODES));
        writer.persist(&format!("CREATE ROLE old_{round}")).await?;
        let changes = format!(
            "BEGIN; INSERT INTO rounds VALUES ({round}); CREATE ROLE new_{round}; DROP ROLE old_{round}"
        );
        writer.query(&changes).await.map_err(|failure| format!("{changes}: {failure}"))?;

        choose(None, step, InjectedFault::Slow(Duration::from_millis(if waits { 100 } else { 1 })));
        let delay = Duration::from_millis(if waits { 0 } else { random.random_range(0..DELAY_MS_MAX) });
        let fault = async {
            let deadline = Instant::now() + STEP_MAX;
            while is_chosen(step) {
                if Instant::now() >= deadline {
                    return Err(format!("the commit did not reach {step}").into());
                }
                sleep(Duration::from_millis(1)).await;
            }
            sleep(delay).await;
            if crashes {
                cluster.crash(victim).await
            } else {
                cluster.isolate(victim)
            }
            // This waits for the prepared changes, so the outcome is final afterwards.
            other.persist("DROP ROLE probe; CREATE ROLE probe").await?;
            has_committed(&mut other, round).await
        };
        let (answer, committed) = futures_util::join!(writer.query("COMMIT"), fault);
        let committed = committed?;
        if answer.as_ref().map_or_else(|failure| failure.is_definite() && committed, |_| !committed) {
            return Err(
                format!("COMMIT returned {answer:?} in round {round}, but committed is {committed}").into()
            );
        }

        if crashes {
            cluster.bounce(victim).await
        } else {
            cluster.heal(victim)
        }
        liveness.whole("after a fault").await?;
        if has_committed(&mut Session::new(&cluster, victim), round).await? != committed {
            return Err(format!("the outcome of round {round} has changed").into());
        }
    }
    liveness.ends_well().await
}
