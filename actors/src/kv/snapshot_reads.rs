//! Reads of committed data for a transaction.
//!
//! A read that needs a new snapshot would wait for the oracle and then for the leader. If one other node is both, it does both in one round
//! trip.

use super::{KvClient, value_of};
use crate::mailboxes::{COORDINATORS, CoordinatorsMessage};
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::calls::{ReadTarget, SnapshotRead, SnapshotReadCall};
use trandb_cluster::wire::{KeyOp, Page, Versioned};
use trandb_cluster::{EncodedKey, Error, NodeId, PartitionId, Timestamp};
use trandb_coordinator::KeyRange;

/// Keys of a read that travels with the request for its snapshot. This bounds the size of the response.
const KEYS_MAX: usize = 256;

impl KvClient {
    /// Reads each key at its timestamp, which is not in the future. Without one, it reads the latest version.
    pub(crate) async fn read_values(
        &self,
        keys: impl IntoIterator<Item = (EncodedKey, Option<Timestamp>)>,
        context: &RequestContext,
    ) -> Result<Vec<Option<Versioned>>, Error> {
        let gets: Vec<KeyOp> = keys.into_iter().map(|(key, at)| KeyOp::Get { key, at }).collect();
        if let [get] = &gets[..]
            && let Some(value) = self.get_local(get, context)
        {
            return Ok(vec![value]);
        }
        let replies = Box::pin(self.execute_settled(gets, context)).await.into_iter();
        replies.map(|reply| value_of(Some(reply))).collect()
    }

    /// Takes a new snapshot, and reads keys at it.
    pub(crate) async fn read_at_new_snapshot(
        &self,
        keys: Vec<EncodedKey>,
        context: &RequestContext,
    ) -> Result<(Timestamp, Vec<Option<Versioned>>), Error> {
        let partitions = || keys.iter().filter_map(|key| self.partition_of(key)).collect();
        if keys.len() <= KEYS_MAX
            && let Some(node) = self.oracle_that_leads(partitions)
            && let Some(SnapshotRead::Values(at, values)) =
                Box::pin(self.read_at_oracle(node, ReadTarget::Keys(keys.clone()), context)).await
        {
            self.context.time.note_granted(at);
            return Ok((at, values));
        }
        let at = self.timestamp(context).await?;
        Ok((at, self.read_values(keys.into_iter().map(move |key| (key, Some(at))), context).await?))
    }

    /// Takes a new snapshot, and reads the first page of a range at it.
    pub(crate) async fn scan_at_new_snapshot(
        &self,
        range: &KeyRange,
        limit: usize,
        keys_only: bool,
        context: &RequestContext,
    ) -> Result<Page, Error> {
        if let Some(node) = self.oracle_that_leads(|| range.partitions(&self.context.routes.borrow().table)) {
            let KeyRange { start, end, partition, is_reverse, .. } = range.clone();
            let target = ReadTarget::Range { start, end, partition, is_reverse, limit, keys_only };
            if let Some(SnapshotRead::Page(page)) = Box::pin(self.read_at_oracle(node, target, context)).await
            {
                self.context.time.note_granted(page.at);
                return Ok(page);
            }
        }
        let at = self.timestamp(context).await?;
        self.scan_range(range, limit, at, keys_only, context).await
    }

    /// The oracle's node, if that is another one and leads all of these partitions.
    fn oracle_that_leads(&self, partitions: impl FnOnce() -> Vec<PartitionId>) -> Option<NodeId> {
        let context = &self.context;
        let oracle = context.leader(PartitionId::SYSTEM).filter(|oracle| *oracle != context.node)?;
        let leads_all = partitions().into_iter().all(|partition| context.leader(partition) == Some(oracle));
        leads_all.then_some(oracle)
    }

    /// None after any failure. The caller then reads in two steps, which find a new leader or report the error.
    async fn read_at_oracle(
        &self,
        node: NodeId,
        target: ReadTarget,
        context: &RequestContext,
    ) -> Option<SnapshotRead> {
        let weight = match &target {
            ReadTarget::Keys(keys) => keys.iter().map(|key| key.as_bytes().len() + 16).sum(),
            ReadTarget::Range { .. } => 256,
        };
        let within = context.deadline.saturating_duration_since(Instant::now());
        let call = SnapshotReadCall { target, within_ms: within.as_millis() as u64, trace: context.trace };
        let make = |reply| CoordinatorsMessage::SnapshotRead(call, reply);
        self.context.hub.call(node, COORDINATORS, within, weight, make).await.ok()?.ok()
    }

    /// Serves another node's [`SnapshotReadCall`].
    pub(crate) async fn serve_snapshot_read(
        &self,
        target: ReadTarget,
        context: &RequestContext,
    ) -> Result<SnapshotRead, Error> {
        let at = self.timestamp(context).await?;
        match target {
            ReadTarget::Keys(keys) => {
                let values = self.read_values(keys.into_iter().map(move |key| (key, Some(at))), context);
                Ok(SnapshotRead::Values(at, values.await?))
            }
            ReadTarget::Range { start, end, partition, is_reverse, limit, keys_only } => {
                let range = KeyRange { start, end, at: None, partition, is_reverse };
                self.scan_range(&range, limit, at, keys_only, context).await.map(SnapshotRead::Page)
            }
        }
    }
}
