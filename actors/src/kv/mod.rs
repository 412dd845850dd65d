//! The routing core: accepts any key operation or scan on any node, and sends it to the partitions of its keys.
//!
//! Operations are grouped by partition and sent to the partition's leader, local or remote. An operation that certainly had no effect is
//! retried while a new leader is awaited, within `limits.leader_wait_ms` and the deadline. A write that may have been applied is never
//! retried: its outcome is `unknown`.

mod expiry;
mod follower_reads;
mod history;
mod ingest;
mod leaders;
mod local_reads;
mod lost_partitions;
mod memory;
mod node_scans;
mod quota;
mod reroute;
mod round_trips;
mod scan;
mod snapshot_reads;
mod stale_reads;
mod timestamps;
mod txn_steps;

pub(crate) use history::{PAGE_BYTES, history_is_gone, partitions_since};
pub(crate) use ingest::{Ingestion, may_repeat_ingest, pause_after};
pub(crate) use lost_partitions::{DROPPED_LOST_AFTER, lost_for, voters};
pub(crate) use memory::MEMORY_MARGIN;
pub(crate) use quota::Growth;

use crate::context::{NodeContext, Principal};
use crate::mailboxes::{Execute, PartitionMessage};
use futures_util::future::join_all;
use leaders::Call;
use memory::last_start;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use trandb_backend::{Backend, LARGE_BYTES, OpReply, RequestContext};
use trandb_cluster::access::Rules;
use trandb_cluster::compression::Compression;
use trandb_cluster::keyspace::is_hidden;
use trandb_cluster::reshape::is_moved;
use trandb_cluster::times::Lifetime;
use trandb_cluster::wire::{KeyOp, KeyResult, Versioned};
use trandb_cluster::{
    ClusterId, EncodedKey, Epoch, Error, KeyspaceId, PartitionId, Timestamp, compression, payload,
};
use trandb_replica::keyspace_dropped;
use trandb_runtime::telemetry::RoundTrips;

/// The delay before a misrouted operation is retried, unless the routes change earlier.
const RETRY: Duration = Duration::from_millis(15);

/// The maximum number of operations in one call to a partition. It bounds the size of the messages.
const OPS_PER_CALL_MAX: usize = 256;

/// The operations for which a new group has capacity.
const GROUP_OPS_RESERVED: usize = 16;

/// The maximum size of one call to a partition. A call always holds at least one operation.
const BYTES_PER_CALL_MAX: usize = 1 << 20;

/// Routes key operations, scans and transaction steps to partitions. It checks no privileges.
#[derive(Clone)]
pub(crate) struct KvClient {
    pub(crate) context: Arc<NodeContext>,
    pub(crate) principal: Principal,
    /// Gets may be served by a follower that is at most this far behind.
    staleness: Option<Duration>,
}

/// Defines types that borrow a [`KvClient`] to do one job with it. They hold no state, and cost nothing to create.
macro_rules! handles {
    ($($(#[$doc:meta])* $name:ident;)*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy)]
        pub(crate) struct $name<'a> {
            kv: &'a $crate::kv::KvClient,
            context: &'a std::sync::Arc<$crate::context::NodeContext>,
        }

        impl<'a> $name<'a> {
            pub(crate) fn of(kv: &'a $crate::kv::KvClient) -> Self {
                Self { kv, context: &kv.context }
            }
        }
    )*};
}
pub(crate) use handles;

pub(crate) fn refuse_all(ops: &[KeyOp], error: &Error) -> Vec<OpReply> {
    ops.iter().map(|_| OpReply { result: Err(error.clone()), forwarded: false }).collect()
}

/// The value in the reply to a get.
pub(crate) fn value_of(reply: Option<OpReply>) -> Result<Option<Versioned>, Error> {
    payload!(reply.map(|reply| reply.result).transpose()?, Some(KeyResult::Value(value)) => value)
}

/// Decompresses a stored value.
pub(crate) fn restore_value(keyspace: KeyspaceId, found: &mut Versioned) -> Result<(), Error> {
    if keyspace.compression() != Compression::None {
        found.value = compression::restored(keyspace, &found.value)?;
    }
    Ok(())
}

/// Decompresses the value in the result of an operation.
fn restore(keyspace: KeyspaceId, response: &mut Result<KeyResult, Error>) {
    if let Ok(KeyResult::Value(Some(found))) = response
        && let Err(error) = restore_value(keyspace, found)
    {
        *response = Err(error);
    }
}

/// The operations of one call to a partition, and their positions in the request.
struct Group {
    partition: PartitionId,
    /// The epoch of the partition map that routed the operations.
    epoch: Epoch,
    ops: Arc<Vec<KeyOp>>,
    positions: Vec<usize>,
    writes: bool,
}

/// The error until the node has its first partition map.
pub(crate) fn no_map() -> Error {
    Error::unavailable("the partition map is not loaded yet")
}

impl KvClient {
    /// A client that acts for the node itself, or for a key-value client.
    pub(crate) fn new(context: Arc<NodeContext>) -> Self {
        Self::acting_as(Principal::Client, context)
    }

    pub(crate) fn acting_as(principal: Principal, context: Arc<NodeContext>) -> Self {
        Self { context, principal, staleness: None }
    }

    /// A copy whose gets may be served by a follower that is at most this far behind.
    pub(crate) fn with_staleness(&self, staleness: Option<Duration>) -> Self {
        Self { staleness, ..self.clone() }
    }

    /// The interface through which SQL calls back into the node, as this principal.
    pub(crate) fn backend(&self, principal: Principal) -> Arc<dyn Backend> {
        (self.context.backend)(principal, self.context.clone())
    }

    /// The ID of this node's cluster. None while the cluster is bootstrapping.
    pub(crate) fn cluster_id(&self) -> Option<ClusterId> {
        self.context.system().cluster_id
    }

    /// Resolves a keyspace name. `None` stands for `default`.
    ///
    /// # Errors
    /// `not_found` if the keyspace does not exist, `unavailable` while the node does not know its cluster.
    pub(crate) fn keyspace(&self, name: Option<&str>) -> Result<KeyspaceId, Error> {
        match name.filter(|name| is_hidden(name) && !self.principal.is_job()) {
            Some(name) => Err(Error::missing_keyspace(&format!("{name:.64}"))),
            None => self.context.routes.borrow().table.keyspace(name),
        }
    }

    /// The default TTL of the key's keyspace. None if values do not expire by default.
    pub(crate) fn lifetime(&self, key: &EncodedKey) -> Option<Lifetime> {
        self.context.routes.borrow().table.lifetime(key.keyspace())
    }

    /// The name of a keyspace or colocation group, for a label.
    pub(crate) fn keyspace_name(&self, id: KeyspaceId) -> String {
        if id.is_group() {
            return crate::context::limits::group_name(id);
        }
        self.context.routes.borrow().table.keyspace_name(id).map_or_else(|| id.to_string(), str::to_owned)
    }

    /// Executes key operations in any order, and returns their results in the order of the request.
    pub(crate) async fn execute(&self, ops: Vec<KeyOp>, context: &RequestContext) -> Vec<OpReply> {
        if let Err(error) = self.check_past(&ops, context).await {
            return refuse_all(&ops, &error);
        }
        let refused = self.refuse_over_quota(&ops, context).await;
        let replies = self.execute_remaining(ops, refused, context).await.into_iter();
        replies
            .map(|OpReply { result, forwarded }| OpReply {
                result: result.map_err(Error::of_chosen_past),
                forwarded,
            })
            .collect()
    }

    /// Executes reads whose timestamps are known not to be in the future.
    pub(crate) async fn execute_settled(&self, ops: Vec<KeyOp>, context: &RequestContext) -> Vec<OpReply> {
        let replies = vec![None; ops.len()];
        self.execute_remaining(ops, replies, context).await
    }

    /// Executes the operations that have no reply yet.
    async fn execute_remaining(
        &self,
        ops: Vec<KeyOp>,
        mut replies: Vec<Option<OpReply>>,
        context: &RequestContext,
    ) -> Vec<OpReply> {
        let groups = match self.group(ops, &mut replies) {
            Ok(groups) => groups,
            Err(error) => return vec![OpReply { result: Err(error), forwarded: false }; replies.len()],
        };
        let runs = groups.into_iter().map(|group| async move {
            let done = self.run(&group, context).await;
            (group.positions, done)
        });
        for (positions, done) in join_all(runs).await {
            match done {
                Ok((results, forwarded)) => {
                    for (position, result) in positions.into_iter().zip(results) {
                        replies[position] = Some(OpReply { result, forwarded });
                    }
                }
                Err(error) => {
                    for position in positions {
                        replies[position] = Some(OpReply { result: Err(error.clone()), forwarded: false });
                    }
                }
            }
        }
        let missing = || Error::internal("a partition returned fewer results than requested");
        replies
            .into_iter()
            .map(|reply| reply.unwrap_or_else(|| OpReply { result: Err(missing()), forwarded: false }))
            .collect()
    }

    /// Groups operations by partition, and separates reads from writes, which complete at different times. Skips operations that already
    /// have a reply, and fails those on forgotten keyspaces.
    fn group(&self, ops: Vec<KeyOp>, replies: &mut [Option<OpReply>]) -> Result<Vec<Group>, Error> {
        /// Operations, their positions in the request, and their total size.
        type Part = (Vec<KeyOp>, Vec<usize>, usize);
        let routes = self.context.routes.borrow().clone();
        let epoch = routes.table.epoch();
        let mut parts: BTreeMap<(PartitionId, bool), Part> = BTreeMap::new();
        let mut full: Vec<Group> = Vec::new();
        // Most requests have few groups, and growing a vector is slower than a few unused slots.
        let expected = ops.len().min(GROUP_OPS_RESERVED);
        for (position, mut op) in ops.into_iter().enumerate() {
            if replies[position].is_some() {
                continue;
            }
            if routes.table.is_forgotten(op.key().keyspace()) {
                replies[position] = Some(OpReply { result: Err(keyspace_dropped()), forwarded: false });
                continue;
            }
            if let KeyOp::Write(write) = &mut op
                && write.lifetime.is_none()
                && write.is_put()
            {
                write.lifetime = routes.table.lifetime(write.key.keyspace());
            }
            if let KeyOp::Write(write) = &mut op {
                write.value =
                    write.value.take().map(|value| compression::stored(write.key.keyspace(), value));
            }
            let partition = routes.table.map().partition_of(op.key()).ok_or_else(no_map)?;
            let writes = op.is_write();
            let (ops, positions, bytes) = parts
                .entry((partition, writes))
                .or_insert_with(|| (Vec::with_capacity(expected), Vec::with_capacity(expected), 0));
            let weight = op.weight();
            if !ops.is_empty() && (ops.len() >= OPS_PER_CALL_MAX || *bytes + weight > BYTES_PER_CALL_MAX) {
                let (ops, positions) = (std::mem::take(ops), std::mem::take(positions));
                *bytes = 0;
                full.push(Group { partition, epoch, ops: Arc::new(ops), positions, writes });
            }
            ops.push(op);
            positions.push(position);
            *bytes += weight;
        }
        full.extend(parts.into_iter().map(|((partition, writes), (ops, positions, _))| Group {
            partition,
            epoch,
            ops: Arc::new(ops),
            positions,
            writes,
        }));
        Ok(full)
    }

    async fn run(
        &self,
        group: &Group,
        context: &RequestContext,
    ) -> Result<(Vec<Result<KeyResult, Error>>, bool), Error> {
        let attempt = || async move {
            let (results, forwarded) = self.send_group(group, context).await?;
            let mut results = self.without_expired(group, results, context).await;
            for (op, result) in group.ops.iter().zip(&mut results) {
                restore(op.key().keyspace(), result);
            }
            self.check_headroom(results.iter().map(memory::value_bytes).sum())?;
            Ok((results, forwarded))
        };
        self.read_within_memory(!group.writes, context, attempt).await
    }

    async fn send_group(
        &self,
        group: &Group,
        context: &RequestContext,
    ) -> Result<(Vec<Result<KeyResult, Error>>, bool), Error> {
        let (mut results, mut forwarded) = match self.send_to_partition(group, context).await {
            Err(error) if is_moved(&error) => (vec![Err(error); group.ops.len()], false),
            result => result?,
        };
        if results.iter().any(|result| result.as_ref().is_err_and(is_moved)) {
            self.reroute_keys(group, &mut results, context).await;
            forwarded = true;
        }
        Ok((results, forwarded))
    }

    async fn send_to_partition(
        &self,
        group: &Group,
        context: &RequestContext,
    ) -> Result<(Vec<Result<KeyResult, Error>>, bool), Error> {
        if let Some(staleness) = self.staleness
            && let Some(results) = Box::pin(self.get_at_follower(group, staleness)).await
        {
            return Ok((results, false));
        }
        if !group.writes
            && let Some(results) = self.read_local(group.partition, &group.ops, context.trace.as_ref())
        {
            return Ok((results, false));
        }
        let weight = group.ops.iter().map(KeyOp::weight).sum();
        let large = group.ops.iter().map(KeyOp::weight).filter(|&weight| weight > LARGE_BYTES).sum();
        let _turn = if group.writes && weight > LARGE_BYTES {
            Some(self.context.budgets.large_writes.turn(large, last_start(context.deadline)).await?)
        } else {
            None
        };
        let epoch = group.epoch;
        let call = Call { partition: group.partition, writes: group.writes, weight };
        let make = |reply| {
            PartitionMessage::Execute(Execute { ops: group.ops.clone(), epoch, trace: context.trace }, reply)
        };
        if let Some(KeyOp::Get { at: Some(at), .. }) = group.ops.first()
            && let Some(results) = self
                .past_at_follower(&call, *at, context, |core| core.holds_past_keys(&group.ops), &make)
                .await
        {
            return Ok((results, false));
        }
        let measured = group.writes.then(RoundTrips::begin).flatten();
        let response = self.at_leader(&call, context, make).await?;
        self.count_entry(measured, group.partition, true);
        Ok(response)
    }

    /// All data partitions.
    pub(crate) fn partitions(&self) -> Vec<PartitionId> {
        self.context.routes.borrow().table.partitions().collect()
    }

    /// Whether the routing table has a data partition.
    fn has_partition(&self, partition: PartitionId) -> bool {
        !self.context.routes.borrow().table.replicas(partition).is_empty()
    }

    /// The partition of a key. None before the partition map is loaded, and in a forgotten keyspace.
    pub(crate) fn partition_of(&self, key: &EncodedKey) -> Option<PartitionId> {
        self.context.routes.borrow().table.partition_of(key)
    }

    /// This node's copy of the rules. It may be stale just after a start.
    pub(crate) fn rules(&self) -> Arc<Rules> {
        self.context.routes.borrow().table.rules().clone()
    }

    /// Reads a key without checking rights. A keyspace that does not exist has no keys.
    pub(crate) async fn value_at(
        &self,
        (keyspace, key): (&str, &[u8]),
        at: Option<Timestamp>,
        context: &RequestContext,
    ) -> Result<Option<Versioned>, Error> {
        let Some(&keyspace) = self.context.system().keyspaces.get(keyspace) else { return Ok(None) };
        let get = KeyOp::Get { key: EncodedKey::from_parts(keyspace, key), at };
        value_of(self.execute_settled(vec![get], context).await.pop())
    }
}
