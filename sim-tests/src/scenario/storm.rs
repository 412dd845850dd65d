//! A randomized run: the plan's workloads run while its machine faults and network faults occur concurrently. Then all faults are healed,
//! and the cluster must recover.

use crate::cluster::Cluster;
use crate::fault::Lane;
use crate::liveness::Liveness;
use crate::plan::{Plan, Quiet};
use crate::workload::Board;
use crate::{membership, outage};
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::sleep;

/// How long the workloads continue after the last fault.
const CALM: Duration = Duration::from_secs(1);

pub(super) async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    script_until(cluster, plan, board, async {}).await
}

/// Runs the storm. After the last fault the workloads continue until `done`.
pub(super) async fn script_until(
    cluster: Cluster,
    plan: Plan,
    board: Board,
    done: impl Future<Output = ()>,
) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board.clone())?;
    form(&cluster, &plan, &liveness).await?;
    // The final probes use the plan's keyspace even if no workload does.
    cluster.user(0, plan.seed).await?;
    tokio::select! {
        biased;
        disturbed = disturb(&cluster, &plan, &liveness, &board) => disturbed?,
        never = pace(&plan, &board) => match never {},
    }

    if let Some(outage) = plan.outage {
        board.rest(true);
        liveness.whole("before the outage").await?;
        board.rest(false);
        outage::check_service(outage, &cluster, &plan, &liveness).await?;
    }
    board.rest(false);
    done.await;
    sleep(CALM).await;
    liveness.ends_well().await
}

/// Waits for the founders to form a cluster under background faults. If links time out before lost segments are retransmitted, they are
/// rarely all up at once; the faults are then suspended until the cluster has formed.
async fn form(cluster: &Cluster, plan: &Plan, liveness: &Liveness) -> turmoil::Result {
    let background_faults = cluster.background_faults();
    background_faults.set_enabled(true);
    let formed = liveness.whole_of(plan.founders(), "after forming").await;
    if formed.is_ok() || !background_faults.rages() {
        return formed;
    }
    tracing::info!("the weather clears for the cluster to form");
    background_faults.set_enabled(false);
    liveness.whole_of(plan.founders(), "after forming, in fair weather").await?;
    background_faults.set_enabled(true);
    Ok(())
}

/// Runs all membership changes and faults.
async fn disturb(cluster: &Cluster, plan: &Plan, liveness: &Liveness, board: &Board) -> turmoil::Result {
    let changes = async {
        let (changed, (), (), ()) = futures_util::join!(
            membership::join_and_remove(cluster, plan, liveness),
            membership::lose_disk(cluster, plan),
            inject_lane(cluster, plan, Lane::Network),
            inject_lane(cluster, plan, Lane::Machine)
        );
        // A node gets a vote only after its links have been up without a break.
        cluster.background_faults().set_enabled(false);
        changed?;
        if plan.awaits_votes {
            membership::await_votes(plan, liveness).await?;
        }
        Ok(())
    };
    membership::with_crashes(cluster, plan, &board.observer, changes).await
}

/// Alternates the clients between busy and idle periods, forever.
async fn pace(plan: &Plan, board: &Board) -> Infallible {
    let Some(Quiet { busy, idle }) = plan.quiet else { std::future::pending().await };
    loop {
        sleep(busy).await;
        tracing::info!("clients rest");
        board.rest(true);
        sleep(idle).await;
        board.rest(false);
    }
}

/// Injects the faults of one lane in sequence.
async fn inject_lane(cluster: &Cluster, plan: &Plan, lane: Lane) {
    for planned in plan.lane(lane) {
        sleep(planned.after).await;
        tracing::info!(fault = planned.fault.name, node = planned.injection.node + 1, "fault begins");
        (planned.fault.inflict)(cluster.clone(), planned.injection).await;
        tracing::info!(fault = planned.fault.name, "fault over");
    }
}
