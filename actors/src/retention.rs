//! Keeps the log short. A group with few writes would otherwise pin old segments forever, because Raft keeps thousands of entries for
//! lagging followers regardless of their age.
//!
//! Once a second the log reports the groups that pin segments too far behind. The threshold depends on the node's live data
//! (`cluster::log_bounds`). Such a group is checkpointed until the entries in those segments are below its previous checkpoint, and then
//! they are purged. A follower that still needs them gets a snapshot instead.
//!
//! # Caveats
//!
//! A group without a majority cannot commit its entries, so they and their segments stay, and a warning is logged. Moving them into a new
//! segment would require a record that replaces an entry and keeps those after it.

use crate::context::NodeContext;
use crate::mailboxes::{LocalPartition, PartitionMessage, SystemMessage};
use crate::replica::SystemMachine;
use crate::wal::WalMessage;
use ractor::ActorRef;
use ractor::rpc::CallResult;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::PartitionId;
use trandb_cluster::log_bounds::LogBounds;
use trandb_runtime::config::StorageConfig;
use trandb_runtime::wal::Pinned;

/// The interval between checks of the log.
const TICK: Duration = Duration::from_secs(1);

/// The timeout for querying the log, which answers between two batches.
const LOG_DEADLINE: Duration = Duration::from_secs(10);

/// The interval between warnings about a group that keeps pinning segments.
const WARN_AFTER: Duration = Duration::from_secs(60);

/// How many segments behind the current one a segment should be released. `measure` is the sum over the node's partitions.
fn segments_behind(storage: &StorageConfig, measure: u64) -> usize {
    let bounds = LogBounds { checkpoint_bytes_max: storage.checkpoint_log_bytes };
    bounds.segments_behind(measure, storage.wal_segment_bytes)
}

/// Releases old segments. Runs until the node stops.
pub(crate) async fn keep_log_short(
    context: Arc<NodeContext>,
    system: Arc<SystemMachine>,
    log: ActorRef<WalMessage>,
) {
    let mut since: BTreeMap<PartitionId, Instant> = BTreeMap::new();
    let mut tick = tokio::time::interval(TICK);
    tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        tick.tick().await;
        let measure =
            context.replicas.local.load().values().map(|replica| replica.load().log_measure()).sum();
        let behind = segments_behind(&context.config.storage, measure);
        // A busy or failed log is handled elsewhere.
        let Ok(CallResult::Success(pinned)) =
            log.call(|reply| WalMessage::PinnedBy(behind, reply), Some(LOG_DEADLINE)).await
        else {
            continue;
        };
        since.retain(|id, _| pinned.iter().any(|pinned| pinned.group == *id));
        for Pinned { group, upto } in pinned {
            let from = since.entry(group).or_insert_with(Instant::now);
            if from.elapsed() >= WARN_AFTER {
                *from = Instant::now();
                tracing::warn!(partition = %group, upto, segments = behind,
                    "the group's entries cannot be purged, so old log segments are retained");
            }
            unpin(&context, &system, group, upto).await;
        }
    }
}

/// One step towards purging the group's entries up to `upto`. A group that is being restarted is tried again.
async fn unpin(context: &NodeContext, system: &SystemMachine, group: PartitionId, upto: u64) {
    if group.is_system() {
        if system.purgeable() < Some(upto)
            && let Err(error) = system.checkpoint().await
        {
            tracing::error!(%error, "the system group's checkpoint failed; its log is kept");
            context.stats.gauges.checkpoint_failed();
            return;
        }
        if let Some(actor) = context.replicas.system_group.actor() {
            let _ = actor.cast(SystemMessage::Purge);
        }
    } else if let Some(replica) = context.replicas.get(group)
        && let Some(actor) = replica.actor()
    {
        // An actor that has just died is asked again when its successor runs.
        if replica.purgeable() < Some(upto) {
            let _ = actor.cast(PartitionMessage::Local(LocalPartition::Checkpoint));
        }
        let _ = actor.cast(PartitionMessage::Local(LocalPartition::Purge(upto)));
    }
}

#[cfg(test)]
#[path = "retention_tests.rs"]
mod tests;
