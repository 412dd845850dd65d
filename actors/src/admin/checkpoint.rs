//! Checkpoints and compaction on demand: before a node is stopped for long or its disk is copied, and for `VACUUM`.

use super::ClusterAdmin;
use crate::kv::no_map;
use crate::mailboxes::{ControlCall, ControlResponse};
use futures_util::future::join_all;
use std::collections::BTreeSet;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::wire::CheckpointReport;
use trandb_cluster::{Error, NodeId, PartitionId};

/// The size of a call, for the budget of calls to a peer.
const CALL_BYTES: usize = 64;

impl ClusterAdmin<'_> {
    /// Makes every replica of every partition write a checkpoint of all entries that it has applied so far. A node writes its checkpoints
    /// one at a time, so their durations add up.
    ///
    /// # Errors
    /// `unavailable` while the partition map is not known.
    pub(crate) async fn checkpoint(self, context: &RequestContext) -> Result<CheckpointReport, Error> {
        let table = self.context.routing_table();
        let places: Vec<(PartitionId, NodeId)> = table
            .partitions()
            .flat_map(|id| table.replicas(id).iter().map(move |&node| (id, node)))
            .collect();
        if places.is_empty() {
            return Err(no_map());
        }
        let calls = places.into_iter().map(|(id, node)| async move {
            (id, node, self.checkpoint_at(node, id, context.deadline).await)
        });
        let replicas = join_all(calls).await;
        Ok(CheckpointReport { complete: replicas.iter().all(|(_, _, reached)| reached.is_ok()), replicas })
    }

    /// Starts a compaction on each reachable replica of these keyspaces.
    pub(crate) async fn compact_keyspaces(
        self,
        names: &[String],
        request: &RequestContext,
    ) -> Result<(), Error> {
        let (context, table) = (self.context, self.context.routing_table());
        let keyspaces = names.iter().filter_map(|name| table.keyspace(Some(name)).ok());
        let partitions: BTreeSet<PartitionId> =
            keyspaces.flat_map(|id| table.map().partitions_of(id)).collect();
        let places = partitions.iter().flat_map(|&id| table.replicas(id).iter().map(move |&node| (id, node)));
        let within = request.deadline.saturating_duration_since(Instant::now());
        let compact = |(id, node)| context.call_control(node, ControlCall::Compact(id), within, CALL_BYTES);
        join_all(places.filter(|(_, node)| context.is_node_up(*node)).map(compact)).await;
        Ok(())
    }

    async fn checkpoint_at(self, node: NodeId, group: PartitionId, deadline: Instant) -> Result<u64, String> {
        let within = deadline.saturating_duration_since(Instant::now());
        let within_ms = within.as_millis() as u64;
        let call = ControlCall::Checkpoint { group, within_ms };
        match self.context.call_control(node, call, within, CALL_BYTES).await {
            Ok(Ok(ControlResponse::Checkpointed(index))) => Ok(index),
            Ok(Ok(_)) => Err(Error::unexpected_response().message),
            Ok(Err(why)) => Err(why),
            Err(error) => Err(error.to_string()),
        }
    }
}
