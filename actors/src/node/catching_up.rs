//! A node that starts catches up with the system group before it serves data.
//!
//! It starts from its last checkpoint, which may lack users, revocations and keyspaces. A request authorized under those stale rules would
//! be executed as soon as its partition had a leader. So the node answers `unavailable` until it has caught up once.
//!
//! **Caveat:** status and metrics are needed most when there is no majority. They are served meanwhile, to the users in the node's own log.

use crate::context::NodeContext;
use crate::replica::SystemMachine;
use std::sync::Arc;
use std::time::Duration;

/// The interval between checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// Sets [`Lifecycle::caught_up`](crate::context::Lifecycle::caught_up) once that is true.
pub(super) async fn watch(context: Arc<NodeContext>, machine: Arc<SystemMachine>) {
    while !has_caught_up(&context, &machine) {
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    if !context.cluster_version().is_served() {
        super::upgrade::finalize_if_outdated(&context).await;
        while !has_caught_up(&context, &machine) {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }
    super::upgrade::finalize_single_node(&context).await;
    super::first_admin::create(&context).await;
    context.lifecycle.caught_up.set(()).expect("only this task sets it");
    super::upgrade::warn_about_logins(&context).await;
}

/// Keeps the listeners closed for a moment, so that the first clients of a healthy cluster are not refused.
pub(super) async fn wait(context: &NodeContext) {
    let wait_max = Duration::from_millis(context.live.get().limits.leader_wait_ms);
    if tokio::time::timeout(wait_max, context.lifecycle.caught_up.wait()).await.is_err() {
        tracing::info!("data is unavailable until the node has caught up with the system group");
    }
}

fn has_caught_up(context: &NodeContext, machine: &SystemMachine) -> bool {
    let Some((Some(leader), term)) =
        context.replicas.system_group.core(|group| (group.leader(), group.term()))
    else {
        return false;
    };
    // An entry of this term follows everything that earlier leaders committed. The leader's epoch covers its own changes.
    if machine.applied_term() < term {
        return false;
    }
    let (own, routes) = (context.system().epoch, context.routes.borrow().clone());
    let of_leader = if leader == context.node { Some(own) } else { routes.epochs.get(&leader).copied() };
    let is_founded = routes.table.partitions().len() > 0;
    is_founded && of_leader.is_some_and(|epoch| routes.table.epoch() >= epoch.max(own))
}
