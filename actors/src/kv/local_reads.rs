//! Reads from this node's own replica, without any message. Any replica serves a past timestamp that it has the data for, and a leader that
//! holds a lease serves any timestamp.

use super::leaders::Call;
use super::{KvClient, restore_value};
use crate::mailboxes::{LeaderResponse, PartitionMessage, WaitingCaller};
use crate::partition::step;
use std::slice::from_ref;
use std::time::Duration;
use trandb_api::txn::VisitValue;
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
        let (partition, trace) = (self.partition_of(key)?, context.trace.as_ref());
        let Some(mut found) =
            self.at_local_replica(partition, from_ref(get), trace, |core| core.answer_get(get))?
        else {
            return Some(None);
        };
        // Only the oracle knows whether the latest value has expired.
        let is_usable =
            (at.is_some() || found.ends.is_none()) && restore_value(key.keyspace(), &mut found).is_ok();
        (is_usable && self.check_headroom(found.value.len()).is_ok()).then_some(Some(found))
    }

    /// Visits the values of gets, if this node has them at once. `only` is their partition, if that is known.
    #[inline]
    pub(crate) fn visit_local(
        &self,
        only: Option<PartitionId>,
        gets: &[KeyOp],
        visit: VisitValue<'_>,
    ) -> Option<()> {
        let partition = only.or_else(|| self.common_partition(gets.iter().map(KeyOp::key)))?;
        self.at_local_replica(partition, gets, None, |core| core.visit_values(gets, visit))
    }

    /// The partition of some keys, if they all have the same one.
    pub(crate) fn common_partition<'k>(
        &self,
        keys: impl Iterator<Item = &'k EncodedKey>,
    ) -> Option<PartitionId> {
        let routes = self.context.routes.borrow();
        let mut partitions = keys.map(|key| routes.table.partition_of(key));
        partitions.next()?.filter(|first| partitions.all(|other| other == Some(*first)))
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
        self.at_local_replica(partition, ops, trace, |core| core.answer_keys(ops))
    }

    /// Runs `read` on this node's replica, if that can serve these reads without waiting.
    #[inline]
    fn at_local_replica<T>(
        &self,
        partition: PartitionId,
        ops: &[KeyOp],
        trace: Option<&TraceContext>,
        read: impl FnOnce(&Replica<WaitingCaller>) -> Option<T>,
    ) -> Option<T> {
        self.read_replica(
            partition,
            ("partition read", trace),
            (ops.len(), ops.first().map(KeyOp::key)),
            |core, lease| {
                let may = match lease {
                    Some((now, lease)) => core.may_read_inline(ops, now, lease),
                    None => core.holds_past_keys(ops),
                };
                may.then(|| read(core))?
            },
        )
    }

    /// Borrows this node's replica for `count` reads, and traces and counts them. For a leader, `read` also gets the time and the length of a lease.
    #[inline]
    fn read_replica<T>(
        &self,
        partition: PartitionId,
        (name, trace): (&'static str, Option<&TraceContext>),
        (count, key): (usize, Option<&EncodedKey>),
        read: impl FnOnce(&Replica<WaitingCaller>, Option<(Duration, Duration)>) -> Option<T>,
    ) -> Option<T> {
        let context = &self.context;
        context.replicas.with(partition, |replica| {
            let (lease, mut leads) = ((context.time.now(), context.granted_lease()), false);
            let found = replica.core_now(|core| {
                leads = core.group().leads();
                read(core, leads.then_some(lease))
            })??;
            if trace.is_some() {
                drop(step(name, trace, context.node, partition));
            }
            match leads {
                true => replica.load().read(count, key),
                false => metrics::counter!("trandb_follower_reads_total").increment(1),
            }
            Some(found)
        })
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
        self.read_replica(partition, ("partition scan", trace), (1, Some(&scan.start)), |core, lease| {
            lease.and_then(|(now, lease)| core.scan_inline(scan, now, lease))
        })
    }

    /// A page of a range at a snapshot, if this node can read it at once.
    pub(super) fn scan_local<T>(
        &self,
        partition: PartitionId,
        scan: &RangeScan,
        trace: Option<&TraceContext>,
        read: fn(&PartitionState, &RangeScan) -> Option<T>,
    ) -> Option<T> {
        self.read_replica(partition, ("partition scan", trace), (1, Some(&scan.start)), |core, lease| {
            let state = match lease {
                Some((now, lease)) => core.state_for_scan(scan, now, lease),
                None => core.past_state_for_scan(scan),
            };
            read(state?, scan)
        })
    }
}
