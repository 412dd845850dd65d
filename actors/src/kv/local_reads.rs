//! Reads from this node's own replica, without any message. Any replica serves a past timestamp that it has the data for, and a leader that
//! holds a lease serves any timestamp.

use super::leaders::Call;
use super::memory::value_bytes;
use super::{KvClient, restore};
use crate::mailboxes::{LeaderResponse, PartitionMessage, WaitingCaller};
use crate::partition::step;
use std::slice::from_ref;
use trandb_backend::RequestContext;
use trandb_cluster::keyspace::Placement;
use trandb_cluster::partition::PartitionState;
use trandb_cluster::wire::{KeyOp, KeyResult, Message, RangePage, RangeScan, TraceContext, Versioned};
use trandb_cluster::{EncodedKey, Error, PartitionId, Timestamp};
use trandb_replica::Replica;
use trandb_runtime::rpc::Reply;

impl KvClient {
    /// The result of one get, if this node can answer it at once and without the oracle.
    pub(crate) fn get_local(&self, get: &KeyOp, context: &RequestContext) -> Option<Option<Versioned>> {
        let KeyOp::Get { key, at } = get else { return None };
        if let Some(at) = *at {
            self.check_readable(key.keyspace(), at).ok().filter(|()| self.is_known_past(at))?;
        }
        let mut result =
            self.read_local(self.partition_of(key)?, from_ref(get), context.trace.as_ref())?.pop()?;
        restore(key.keyspace(), &mut result);
        self.check_headroom(value_bytes(&result)).ok()?;
        match result {
            // Only the oracle knows whether the latest value has expired.
            Ok(KeyResult::Value(found))
                if at.is_some() || found.as_ref().is_none_or(|found| found.ends.is_none()) =>
            {
                Some(found)
            }
            _ => None,
        }
    }

    /// See [`trandb_backend::RemoteSql::token_snapshot`].
    pub(crate) fn token_snapshot(&self, prefixes: &[EncodedKey]) -> Option<Timestamp> {
        let context = &self.context;
        let at = self.timestamp_now().or_else(|| {
            let mut partitions = prefixes.iter().map(|prefix| {
                self.partition_of(prefix).filter(|_| prefix.keyspace().placement() == Placement::Column)
            });
            let partition =
                partitions.next()?.filter(|first| partitions.all(|other| other == Some(*first)))?;
            // Partitions retain the history of an older snapshot only for `storage.history_ms`.
            let floor = context.time.recent_timestamp()?;
            let (now, lease) = (context.time.now(), context.granted_lease());
            let at = context
                .replicas
                .get(partition)?
                .core_now(|core| core.token_snapshot(prefixes, floor, now, lease))??;
            prefixes.iter().try_for_each(|prefix| self.check_readable(prefix.keyspace(), at)).ok()?;
            metrics::counter!("trandb_sql_token_snapshots_total").increment(1);
            Some(at)
        })?;
        context.time.granted.note_past(at);
        Some(at)
    }

    /// Results of reads that this node can answer at once.
    pub(super) fn read_local(
        &self,
        partition: PartitionId,
        ops: &[KeyOp],
        trace: Option<&TraceContext>,
    ) -> Option<Vec<Result<KeyResult, Error>>> {
        let context = &self.context;
        let replica = context.replicas.get(partition)?;
        let leads = context.leader(partition) == Some(context.node);
        let (now, lease) = (context.time.now(), context.granted_lease());
        let found = replica.core_now(|core| match leads {
            true => core.read_inline(ops, now, lease),
            false => core.past_keys(ops),
        })??;
        drop(step("partition read", trace, context.node, partition));
        if leads {
            replica.load().read(ops.len(), ops.first().map(KeyOp::key));
        } else {
            metrics::counter!("trandb_follower_reads_total").increment(1);
        }
        Some(found)
    }

    /// Asks a follower for a read at `at`: the nearest one if that timestamp is closed, or else this node's if `holds_past` says that its runs
    /// have the answer.
    pub(super) async fn past_at_follower<T>(
        &self,
        call: &Call,
        at: Timestamp,
        context: &RequestContext,
        holds_past: impl FnOnce(&Replica<WaitingCaller>) -> bool,
        make: &impl Fn(Reply<LeaderResponse<T>>) -> PartitionMessage,
    ) -> Option<T>
    where
        T: Send + 'static,
        LeaderResponse<T>: Message,
    {
        let own =
            || self.context.replicas.get(call.partition)?.core_now(holds_past)?.then_some(self.context.node);
        let node = self.stale_reader(call.partition, at).or_else(own)?;
        if self.context.leader(call.partition) == Some(node) {
            return None;
        }
        let Ok(LeaderResponse::Done(found)) = self.call(node, call, context.deadline, make).await else {
            return None;
        };
        metrics::counter!("trandb_follower_reads_total").increment(1);
        Some(found)
    }

    /// The first page of a range that lies in this partition alone, if this node leads it.
    pub(super) fn scan_led(
        &self,
        partition: PartitionId,
        scan: &RangeScan,
        trace: Option<&TraceContext>,
    ) -> Option<(RangePage, Timestamp)> {
        let context = &self.context;
        let replica = context.replicas.get(partition)?;
        let (now, lease) = (context.time.now(), context.granted_lease());
        let found = replica.core_now(|core| core.scan_inline(scan, now, lease))??;
        drop(step("partition scan", trace, context.node, partition));
        replica.load().read(1, Some(&scan.start));
        Some(found)
    }

    /// A page of a range at a snapshot, if this node can read it at once.
    pub(super) fn scan_local<T>(
        &self,
        partition: PartitionId,
        scan: &RangeScan,
        trace: Option<&TraceContext>,
        read: fn(&PartitionState, &RangeScan) -> Option<T>,
    ) -> Option<T> {
        let context = &self.context;
        let replica = context.replicas.get(partition)?;
        let leads = context.leader(partition) == Some(context.node);
        let (now, lease) = (context.time.now(), context.granted_lease());
        let found = replica.core_now(|core| match leads {
            true => core.state_for_scan(scan, now, lease).and_then(|state| read(state, scan)),
            false => core.past_state_for_scan(scan).and_then(|state| read(state, scan)),
        })??;
        drop(step("partition scan", trace, context.node, partition));
        if leads {
            replica.load().read(1, Some(&scan.start));
        } else {
            metrics::counter!("trandb_follower_reads_total").increment(1);
        }
        Some(found)
    }
}
