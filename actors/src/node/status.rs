//! The answers of the probe listener. They concern this node alone, so that a partial outage does not empty a load balancer.

use crate::context::NodeContext;
use crate::partition::digest;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use trandb_backend::{ProbeTarget, Startup};
use trandb_cluster::health::names;
use trandb_cluster::{NodeId, PartitionId};

/// Log entries by which another replica may trail this one and still count as caught up.
const LAG_MAX: u64 = 1024;

/// Groups that are checked at once.
const CHECKS_MAX: usize = 32;

/// The state of a node from before it opens its data directory until it has stopped.
#[derive(Default)]
pub struct NodeStatus {
    phase: Mutex<Phase>,
    /// Probes need no sign-in, so only one at a time may call other nodes.
    checking: tokio::sync::Mutex<()>,
}

#[derive(Clone, Default)]
struct Phase {
    startup: Option<Startup>,
    context: Weak<NodeContext>,
    is_serving: bool,
}

impl NodeStatus {
    /// Reports the node as not ready, for the reason in `startup`.
    pub fn set_starting(&self, startup: Startup) {
        *self.phase() = Phase { startup: Some(startup), ..Phase::default() };
    }

    /// Call this before the node's replicas start.
    pub(super) fn attach(&self, context: &Arc<NodeContext>) {
        self.phase().context = Arc::downgrade(context);
    }

    pub(super) fn set_serving(&self) {
        self.phase().is_serving = true;
    }

    fn phase(&self) -> MutexGuard<'_, Phase> {
        self.phase.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ProbeTarget for NodeStatus {
    fn ready(&self) -> Result<(), String> {
        let Phase { startup, context, is_serving } = self.phase().clone();
        if !is_serving {
            return Err(startup.map_or_else(|| "the node is recovering its log".to_owned(), |it| it.reason()));
        }
        let context =
            context.upgrade().filter(|it| !it.lifecycle.is_stopping()).ok_or("the node is stopping")?;
        context.check_caught_up().map_err(|why| why.message)?;
        context.why_log_is_stuck().or_else(|| context.replicas.health.catching_up()).map_or(Ok(()), Err)
    }

    fn safe_to_stop(&self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let _turn = self.checking.lock().await;
            // No majority depends on a node whose replicas do not run.
            let Some(context) = self.phase().context.upgrade() else { return Ok(()) };
            context.check_caught_up().map_err(|why| why.message)?;

            let state = context.system();
            let groups: Vec<_> = [PartitionId::SYSTEM]
                .into_iter()
                .chain(state.partitions.keys().copied().filter(|id| !state.is_of_dropped_keyspace(*id)))
                .collect();
            let checks = futures_util::stream::iter(groups).map(|id| dependent(context.clone(), id));
            let checked: Vec<_> = checks.buffered(CHECKS_MAX).collect().await;
            let dependent: Vec<_> = checked.into_iter().flatten().collect();
            match dependent.is_empty() {
                true => Ok(()),
                false => {
                    Err(format!("{} would have no caught-up majority without this node", names(&dependent)))
                }
            }
        })
    }
}

/// Returns the group if its majority depends on this node.
async fn dependent(context: Arc<NodeContext>, id: PartitionId) -> Option<PartitionId> {
    let (membership, applied) =
        context.replicas.with_group(id, |group| (group.membership().clone(), group.applied().index))?;
    if !membership.votes(context.node) {
        return None;
    }
    let mut others = BTreeSet::new();
    for node in &membership.voters | &membership.outgoing {
        if node != context.node && is_caught_up(&context, node, id, applied).await {
            others.insert(node);
        }
    }
    (!membership.is_quorum(&others)).then_some(id)
}

async fn is_caught_up(context: &NodeContext, node: NodeId, id: PartitionId, applied: u64) -> bool {
    let routes = context.routes.borrow().clone();
    let is_fit = context.is_node_up(node) && !routes.stopping.contains(&node) && !routes.is_catching_up(node);
    is_fit
        && (id.is_system()
            || digest(context, node, id, None).await.is_ok_and(|it| it.applied + LAG_MAX >= applied))
}
