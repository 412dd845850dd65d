//! One link of the system leader breaks, in one direction or both, and stays broken. Within five seconds every node serves every key,
//! the two at its ends included.
//!
//! Finds `never-relay`: a partition's leader at the far end keeps its majority but gets no timestamps.

use super::{Scenario, Script, roles};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::{Board, places};
use std::time::Duration;
use tokio::time::sleep;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "broken_link",
    about: "one link breaks, in each direction and in both: all nodes serve again within five seconds",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// How long the workload runs undisturbed before each break: leaders are spread and links are direct by then.
const CALM: Duration = Duration::from_secs(6);

/// How long service may take to return.
const RECOVERY_MAX: Duration = Duration::from_secs(5);

fn plan(seed: u64) -> Plan {
    let nodes = if seed.is_multiple_of(2) { 5 } else { 3 };
    Plan { partitions: 5, clients: 1, workloads: places(&["register", "bank"]), ..Plan::calm(seed, nodes) }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    liveness.whole("after forming").await?;
    for (outward, inward) in [(true, true), (true, false), (false, true)] {
        sleep(CALM).await;
        let groups = cluster.groups().await.unwrap_or_default();
        let Some((Some(oracle), leader)) = roles(&groups) else {
            return Err("leaders are not spread".into());
        };
        if outward {
            cluster.silence(oracle, leader);
        }
        if inward {
            cluster.silence(leader, oracle);
        }

        let serves = async {
            liveness.serves((0..plan.nodes).collect(), "with a broken link").await?;
            liveness.whole("with a broken link").await
        };
        tokio::time::timeout(RECOVERY_MAX, serves)
            .await
            .map_err(|_| format!("no service {RECOVERY_MAX:?} after one link broke"))??;
        cluster.heal_all();
    }
    liveness.ends_well().await
}
