//! Publishes closed timestamps. In each round a node takes one timestamp, closes it in all partitions that it leads, and sends every other
//! node one message. `trandb_replica` decides when a partition has closed it.

use crate::context::NodeContext;
use crate::kv::handles;
use crate::mailboxes::ControlCall;
use crate::txn::TxnIds;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};
use trandb_backend::RequestContext;
use trandb_cluster::calls::ClosedPartitions;
use trandb_cluster::settings::FOLLOWER_READS;
use trandb_cluster::{NodeId, PartitionId, Timestamp};

/// The minimum interval between two rounds, and the interval for each partition that this node leads.
const ROUND: Duration = Duration::from_millis(500);
const ROUND_PER_PARTITION: Duration = Duration::from_millis(1);

/// How long a round waits for its timestamp, and a message for its response.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// A node without a replica uses a closed timestamp only after this, when the followers have applied its log index.
const APPLY_MARGIN: Duration = Duration::from_millis(100);

/// How often a node with stale reads asks the others to close timestamps, in a cluster with one region.
const DEMAND_INTERVAL: Duration = Duration::from_secs(5);

/// The number of rounds whose timestamps a node remembers. A timestamp that takes longer to close is not published.
const ATTEMPTS_MAX: usize = 64;

/// Replicas that are visited before the task yields.
const REPLICAS_PER_YIELD: usize = 64;

/// Records the closed timestamps that a leader has published. The leader may be this node.
pub(crate) async fn receive_closed(context: &NodeContext, from: NodeId, published: Vec<ClosedPartitions>) {
    let delay_ms = context.hub.round_trip_to(from).map_or(0, |time| time.as_millis() as u64);
    let sent_ms = context.time.uptime_ms().saturating_sub(delay_ms);
    for closed in &published {
        context.time.granted.note_past(closed.at);
        for chunk in closed.indexes.chunks(REPLICAS_PER_YIELD) {
            for (replica, index) in
                chunk.iter().filter_map(|(id, index)| Some((context.replicas.get(*id)?, *index)))
            {
                replica.core(|core| core.note_closed(index, closed.at));
            }
            tokio::task::yield_now().await;
        }
    }
    sleep(APPLY_MARGIN).await;
    for ClosedPartitions { at, age_ms, indexes } in published {
        context.time.closed.note(
            at,
            sent_ms.saturating_sub(age_ms),
            indexes.into_iter().map(|(partition, _)| partition),
        );
    }
}

/// A message that is lost is replaced by that of the next round.
fn send_to_peers(context: &Arc<NodeContext>, call: &ControlCall, weight: usize) {
    let system = context.system();
    for (node, _) in system.members().filter(|(node, _)| *node != context.node && context.is_node_up(*node)) {
        let (context, call) = (context.clone(), call.clone());
        tokio::spawn(async move {
            if let Err(error) = context.call_control(node, call, WAIT_MAX, weight).await {
                tracing::debug!(%node, %error, "a message about closed timestamps was not delivered");
            }
        });
    }
}

handles! {
    /// Closes timestamps in the partitions that this node leads.
    Publisher;
}

impl Publisher<'_> {
    /// Runs until the node stops. A cluster with several regions always closes timestamps, and another one while it has stale reads.
    pub(crate) async fn close_timestamps(self) {
        let (context, mut attempts) = (self.context, BTreeMap::new());
        let mut demanded_at: Option<Instant> = None;
        loop {
            let (began, system) = (Instant::now(), context.system());
            let (is_wanted_locally, is_wanted) = context.time.closed.demand(context.time.uptime_ms());
            let has_regions = system.layout.regions.are_several();
            let is_on = system.version().is_served() && system.layout.settings.is_on(FOLLOWER_READS);
            if !is_on || !(has_regions || is_wanted) {
                drop(system);
                sleep(ROUND).await;
                continue;
            }
            if is_wanted_locally
                && !has_regions
                && demanded_at.is_none_or(|at| at.elapsed() >= DEMAND_INTERVAL)
            {
                demanded_at = Some(began);
                send_to_peers(context, &ControlCall::WantClosed, 64);
            }
            let histories = system.keyspace_settings.values().filter_map(|settings| settings.history_ms);
            let history_ms = histories.fold(context.live.get().storage.history_ms, u64::min);
            let active: BTreeSet<PartitionId> = system.active_partitions().map(|(id, _)| id).collect();
            context.time.closed.prune(history_ms / 2, |partition| active.contains(&partition));
            // A read-only transaction takes its ID from these, and so need not ask the oracle.
            TxnIds::of(self.kv).spare_timestamp();

            let led: Vec<PartitionId> =
                active.into_iter().filter(|id| context.leader(*id) == Some(context.node)).collect();
            let round = ROUND.max(ROUND_PER_PARTITION * led.len() as u32);
            if !led.is_empty()
                && let Ok(at) = self.kv.timestamp(&RequestContext::until(began + WAIT_MAX)).await
            {
                attempts.insert(at, began);
                if attempts.len() > ATTEMPTS_MAX {
                    attempts.pop_first();
                }
                // Finish the previous round's slow attempts first, so that they do not delay this round.
                self.publish_closed(&led, &attempts).await;
                self.begin_closing(&led, at).await;
                sleep(round / 2).await;
                self.publish_closed(&led, &attempts).await;
            }
            sleep_until(began + round).await;
        }
    }

    async fn begin_closing(self, led: &[PartitionId], at: Timestamp) {
        let context = self.context;
        for chunk in led.chunks(REPLICAS_PER_YIELD) {
            for replica in chunk.iter().filter_map(|id| context.replicas.get(*id)) {
                let is_due =
                    replica.core(|core| core.begin_closing(at, context.time.now(), context.granted_lease()));
                if let Some(input_queue) = replica.input_queue().filter(|_| is_due == Some(true)) {
                    context.replicas.turns.want(&input_queue);
                }
            }
            tokio::task::yield_now().await;
        }
    }

    /// `attempts` has the time at which each timestamp was requested.
    async fn publish_closed(self, led: &[PartitionId], attempts: &BTreeMap<Timestamp, Instant>) {
        let (context, mut closed) = (self.context, BTreeMap::<Timestamp, Vec<_>>::new());
        for chunk in led.chunks(REPLICAS_PER_YIELD) {
            for (id, replica) in chunk.iter().filter_map(|id| Some((*id, context.replicas.get(*id)?))) {
                let Some((index, at, is_due)) =
                    replica.core(|core| core.finish_closing(context.time.now())).flatten()
                else {
                    continue;
                };
                closed.entry(at).or_default().push((id, index));
                if let Some(input_queue) = replica.input_queue().filter(|_| is_due) {
                    context.replicas.turns.want(&input_queue);
                }
            }
            tokio::task::yield_now().await;
        }
        let with_age = |(at, indexes)| {
            Some(ClosedPartitions { at, age_ms: attempts.get(&at)?.elapsed().as_millis() as u64, indexes })
        };
        let published: Vec<ClosedPartitions> = closed.into_iter().filter_map(with_age).collect();
        if !published.is_empty() {
            send_to_peers(context, &ControlCall::Closed(context.node, published.clone()), 16 * led.len());
            let context = context.clone();
            tokio::spawn(async move { receive_closed(&context, context.node, published).await });
        }
    }
}
