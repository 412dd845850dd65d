//! The database as the protocol listeners use it: accepts any operation on any node, and routes it to the partition of its key.
//!
//! Operations are grouped by partition and sent to the partition's leader, local or remote. An operation that certainly had no effect is
//! retried while a new leader is awaited, within `limits.leader_wait_ms` and the deadline. A write that may have been applied is never
//! retried: its outcome is `unknown`.

mod access;
mod admission;
mod announce;
mod audit;
mod backend;
mod checkpoint;
mod closing;
mod colocation;
pub(crate) mod coordinators;
mod destinations;
mod expiry;
mod feed;
mod feed_reader;
mod follower_reads;
mod for_partitions;
mod history;
mod holds;
mod import;
mod ingest;
mod invitations;
mod jobs;
mod keyspaces;
mod layout;
mod local_reads;
mod node_requests;
mod orphans;
mod policies;
mod promotion;
mod pushdown;
mod quota;
mod removal;
mod replaced_rows;
mod replication;
mod reroute;
mod results;
mod round_trips;
mod row_changes;
mod scan;
mod scram;
mod sessions;
mod slot_feed;
mod stale_reads;
mod standby_change;
mod standby_version;
mod switchover;
mod system_change;
mod table_feed;
mod timelines;
mod timestamps;
mod txn;
mod upgrade;
mod verify;
mod view;

pub(crate) use announce::{ANNOUNCEMENTS_MAX, notify_clients};
pub(crate) use closing::receive_closed;
pub(crate) use coordinators::CoordinatorsActor;
pub(crate) use for_partitions::ForPartitions;
pub(crate) use history::{history_is_gone, partitions_since};
pub(crate) use holds::unservable_keyspaces;
pub(crate) use ingest::{Ingestion, may_repeat_ingest};
pub(crate) use node_requests::serve_node_request;
pub(crate) use pushdown::serve_fragment;
pub(crate) use removal::remove;
pub(crate) use replication::{STANDBY_POSITION, StandbyPosition};
pub(crate) use sessions::serve_sessions;
pub(crate) use txn::ended;

use crate::context::NodeContext;
use crate::mailboxes::{Answer, Execute, LocalPartition, PartitionMessage};
use crate::partition::deliver;
use futures_util::future::join_all;
use ractor::rpc::CallResult;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;
use trandb_backend::LARGE_BYTES;
pub(crate) use trandb_backend::{OpReply, RequestContext};
use trandb_cluster::compression::{self, Compression};
use trandb_cluster::keyspace::is_hidden;
use trandb_cluster::reshape::is_moved;
use trandb_cluster::times::Lifetime;
use trandb_cluster::wire::{KeyOp, KeyResult, Message, Versioned};
use trandb_cluster::{ClusterId, EncodedKey, Epoch, Error, KeyspaceId, NodeId, PartitionId};
use trandb_replica::keyspace_dropped;
use trandb_runtime::fault::{Planted, is_planted};
use trandb_runtime::rpc::{Reply, RpcError};
use trandb_runtime::telemetry::RoundTrips;

/// The delay before a misrouted operation is retried, unless the routes change earlier.
const RETRY: Duration = Duration::from_millis(15);

/// A put stops waiting for memory this long before its deadline, so that it has the time to commit.
const MEMORY_MARGIN: Duration = Duration::from_millis(500);

/// The time reserved for a large read or write after its waits, capped at half of its remaining time.
const LARGE_MARGIN: Duration = Duration::from_secs(2);

/// When a large read or write stops waiting for its turn or for memory. If it began later, its response might miss the deadline.
fn last_start(deadline: Instant) -> Instant {
    deadline - LARGE_MARGIN.min(deadline.saturating_duration_since(Instant::now()) / 2)
}

/// The maximum number of operations in one call to a partition. It bounds the size of the messages.
const OPS_PER_CALL_MAX: usize = 256;

/// The maximum size of one call to a partition. A call always holds at least one operation.
const BYTES_PER_CALL_MAX: usize = 1 << 20;

/// A handle to the database. Clones share the same state.
#[derive(Clone)]
pub struct Database {
    context: Arc<NodeContext>,
    /// Requests come from SQL, which has checked the user's privileges. Only code of the node can set this.
    is_sql: bool,
    /// This handle coordinates an SQL transaction, whose anchor may depend on the current leaders.
    coordinates_sql: bool,
    /// Requests come from a job. It needs no rights, sees hidden keyspaces, and can write to a read-only cluster.
    is_job: bool,
    /// Gets may be served by a follower that is at most this far behind.
    staleness: Option<Duration>,
}

fn refuse_all(ops: &[KeyOp], error: &Error) -> Vec<OpReply> {
    ops.iter().map(|_| OpReply { result: Err(error.clone()), forwarded: false }).collect()
}

/// Decompresses a stored value.
fn restore_value(keyspace: KeyspaceId, found: &mut Versioned) -> Result<(), Error> {
    if keyspace.compression() != Compression::None {
        found.value = compression::restored(keyspace, &found.value)?;
    }
    Ok(())
}

/// Decompresses the value in the result of an operation.
fn restore(keyspace: KeyspaceId, answer: &mut Result<KeyResult, Error>) {
    if let Ok(KeyResult::Value(Some(found))) = answer
        && let Err(error) = restore_value(keyspace, found)
    {
        *answer = Err(error);
    }
}

/// The operations of one call to a partition, and their positions in the request.
struct Group {
    partition: PartitionId,
    /// The epoch of the partition map that routed the operations.
    epoch: Epoch,
    ops: Arc<Vec<KeyOp>>,
    places: Vec<usize>,
    writes: bool,
}

impl Database {
    /// The database of a node.
    pub(crate) fn new(context: Arc<NodeContext>) -> Self {
        Self { context, is_sql: false, coordinates_sql: false, is_job: false, staleness: None }
    }

    /// The database as jobs use it.
    pub(crate) fn for_jobs(context: Arc<NodeContext>) -> Self {
        Self { is_job: true, ..Self::new(context) }
    }

    /// This node.
    pub fn node(&self) -> NodeId {
        self.context.node
    }

    /// The ID of this node's cluster. None while the cluster is bootstrapping.
    pub fn cluster_id(&self) -> Option<ClusterId> {
        self.context.system().cluster_id
    }

    /// Resolves a keyspace name. `None` stands for `default`.
    ///
    /// # Errors
    /// `not_found` if the keyspace does not exist, `unavailable` while the node does not know its cluster.
    pub fn keyspace(&self, name: Option<&str>) -> Result<KeyspaceId, Error> {
        match name.filter(|name| is_hidden(name) && !self.is_job) {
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
            return format!("sql-group-{}", id.number());
        }
        self.context.routes.borrow().table.keyspace_name(id).map_or_else(|| id.to_string(), str::to_owned)
    }

    /// Checks that there is capacity for a put of this size, both on this node, which buffers it until the commit, and at its partition.
    /// The commit of a spilled transaction is expensive to repeat, so it waits for memory even if none is being freed.
    ///
    /// # Errors
    /// `overloaded` if either lacks memory; `unavailable` for lack of disk space.
    pub(crate) async fn admit(
        &self,
        key: &EncodedKey,
        bytes: usize,
        is_spilled: bool,
        request: &RequestContext,
    ) -> Result<(), Error> {
        let partition = self.partition_of(key);
        // Without a partition map nothing can commit, and the commit reports that error.
        let Some(partition) = partition else { return Ok(()) };
        let may_wait = || Instant::now() + MEMORY_MARGIN < request.deadline;
        loop {
            match self.context.admit(partition, Some(key.keyspace()), 1, key.as_bytes().len() + bytes) {
                Err(rejection)
                    if (rejection.is_transient || is_spilled && rejection.error.out_of_memory)
                        && may_wait() =>
                {
                    tokio::time::sleep(RETRY).await;
                }
                result => return result.map_err(|rejection| rejection.error),
            }
        }
    }

    /// Corrupts one byte of a key's value in the memory of the local replica, optionally with its digest. Only debug builds expose this,
    /// for tests.
    ///
    /// # Errors
    /// `not_found` when there is no replica here, or no value to change.
    pub async fn flip_byte(&self, key: EncodedKey, with_digest: bool) -> Result<(), Error> {
        let partition = self.partition_of(&key);
        let actor = partition.and_then(|partition| self.context.partition(partition));
        let actor = actor.ok_or_else(|| Error::not_found("no replica of the key's partition runs here"))?;
        let flip = |reply| PartitionMessage::Local(LocalPartition::Flip(key, with_digest, reply));
        match actor.call(flip, Some(Duration::from_secs(5))).await {
            Ok(CallResult::Success(true)) => Ok(()),
            Ok(CallResult::Success(false)) => {
                Err(Error::not_found("the key has no value, or its value is empty"))
            }
            _ => Err(Error::unavailable("the partition's actor did not respond")),
        }
    }

    /// Executes key operations in any order, and returns their results in the order of the request.
    pub async fn execute(&self, ops: Vec<KeyOp>, context: &RequestContext) -> Vec<OpReply> {
        if let Err(error) = self.check_past(&ops, context).await {
            return refuse_all(&ops, &error);
        }
        let refused = self.refuse_over_quota(&ops, context).await;
        let replies = self.execute_unanswered(ops, refused, context).await.into_iter();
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
        self.execute_unanswered(ops, replies, context).await
    }

    /// Executes the operations that have no reply yet.
    async fn execute_unanswered(
        &self,
        ops: Vec<KeyOp>,
        mut replies: Vec<Option<OpReply>>,
        context: &RequestContext,
    ) -> Vec<OpReply> {
        let groups = match self.group(ops, &mut replies) {
            Ok(groups) => groups,
            Err((total, error)) => {
                return (0..total)
                    .map(|_| OpReply { result: Err(error.clone()), forwarded: false })
                    .collect();
            }
        };
        let runs = groups.into_iter().map(|group| async move {
            let done = self.run(&group, context).await;
            (group.places, done)
        });
        for (places, done) in join_all(runs).await {
            match done {
                Ok((results, forwarded)) => {
                    for (place, result) in places.into_iter().zip(results) {
                        replies[place] = Some(OpReply { result, forwarded });
                    }
                }
                Err(error) => {
                    for place in places {
                        replies[place] = Some(OpReply { result: Err(error.clone()), forwarded: false });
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
    fn group(&self, ops: Vec<KeyOp>, replies: &mut [Option<OpReply>]) -> Result<Vec<Group>, (usize, Error)> {
        /// Operations, their positions in the request, and their total size.
        type Part = (Vec<KeyOp>, Vec<usize>, usize);
        let routes = self.context.routes.borrow().clone();
        let (total, epoch) = (ops.len(), routes.table.epoch());
        let mut parts: BTreeMap<(PartitionId, bool), Part> = BTreeMap::new();
        let mut full: Vec<Group> = Vec::new();
        for (place, mut op) in ops.into_iter().enumerate() {
            if replies[place].is_some() {
                continue;
            }
            if routes.table.is_forgotten(op.key().keyspace()) {
                replies[place] = Some(OpReply { result: Err(keyspace_dropped()), forwarded: false });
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
            let Some(partition) = routes.table.map().partition_of(op.key()) else {
                return Err((total, Error::unavailable("the partition map is not loaded yet")));
            };
            let writes = op.is_write();
            let (ops, places, bytes) = parts.entry((partition, writes)).or_default();
            let weight = op.weight();
            if !ops.is_empty() && (ops.len() >= OPS_PER_CALL_MAX || *bytes + weight > BYTES_PER_CALL_MAX) {
                let (ops, places) = (std::mem::take(ops), std::mem::take(places));
                *bytes = 0;
                full.push(Group { partition, epoch, ops: Arc::new(ops), places, writes });
            }
            ops.push(op);
            places.push(place);
            *bytes += weight;
        }
        full.extend(parts.into_iter().map(|((partition, writes), (ops, places, _))| Group {
            partition,
            epoch,
            ops: Arc::new(ops),
            places,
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
            let (results, forwarded) = self.ask(group, context).await?;
            let mut results = self.without_expired(group, results, context).await;
            for (op, result) in group.ops.iter().zip(&mut results) {
                restore(op.key().keyspace(), result);
            }
            self.check_headroom(results.iter().map(results::value_bytes).sum())?;
            Ok((results, forwarded))
        };
        self.read_within_memory(!group.writes, context, attempt).await
    }

    async fn ask(
        &self,
        group: &Group,
        context: &RequestContext,
    ) -> Result<(Vec<Result<KeyResult, Error>>, bool), Error> {
        let (mut results, mut forwarded) = match self.ask_partition(group, context).await {
            Err(error) if is_moved(&error) => (vec![Err(error); group.ops.len()], false),
            answered => answered?,
        };
        if results.iter().any(|result| result.as_ref().is_err_and(is_moved)) {
            self.reroute_keys(group, &mut results, context).await;
            forwarded = true;
        }
        Ok((results, forwarded))
    }

    async fn ask_partition(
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
            Some(self.context.large_writes.turn(large, last_start(context.deadline)).await?)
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
        let answer = self.at_leader(&call, context, make).await?;
        self.count_entry(measured, group.partition, true);
        Ok(answer)
    }

    /// Sends a message to a partition's leader, local or remote, and retries if it certainly had no effect.
    async fn at_leader<T>(
        &self,
        call: &Call,
        context: &RequestContext,
        make: impl Fn(Reply<Answer<T>>) -> PartitionMessage,
    ) -> Result<(T, bool), Error>
    where
        T: Send + 'static,
        Answer<T>: Message,
    {
        let wait_until = context
            .deadline
            .min(Instant::now() + Duration::from_millis(self.context.live.get().limits.leader_wait_ms));
        let memory_until = match call.writes && call.weight > LARGE_BYTES {
            true => last_start(context.deadline),
            false => context.deadline - MEMORY_MARGIN,
        };
        let partition = call.partition;
        let (mut hint, mut woke_at, mut known) = (None, None, 0);
        loop {
            let leader = hint.take().or_else(|| {
                let routes = self.context.routes.borrow();
                known = routes.changes;
                routes.leader(partition)
            });
            let why = match leader {
                None => Error::unavailable(format!("{partition} has no leader")),
                Some(leader) => match self.call(leader, call, context.deadline, &make).await {
                    Ok(Answer::Done(value)) => return Ok((value, leader != self.context.node)),
                    Ok(Answer::NotLeader { leader: other }) => {
                        hint = other.filter(|&other| other != leader);
                        Error::unavailable(format!("{leader} does not lead {partition}"))
                    }
                    // This node is cut off from its peers, so it will not learn of another leader either.
                    Ok(Answer::CutOff(error)) if leader == self.context.node => return Err(error),
                    Ok(Answer::CutOff(error)) => error,
                    // The caller must first free the results that it has read from other partitions.
                    Ok(Answer::Failed(error)) if error.out_of_memory && !call.writes => return Err(error),
                    Ok(Answer::Failed(error)) if error.is_retryable() => error,
                    Ok(Answer::Failed(error) | Answer::Elsewhere(error)) => return Err(error),
                    Err(error) => {
                        self.context.wake_replicas(partition, &mut woke_at);
                        self.classify_rpc_error(error, leader, call)?
                    }
                },
            };
            if leader.is_none() {
                self.context.wake_replicas(partition, &mut woke_at);
            }
            if self.context.system().is_dropped(partition) {
                return Err(keyspace_dropped());
            }

            // A leader fails a whole call for lack of memory only while it is freeing some.
            let until = if why.out_of_memory { memory_until } else { wait_until };
            if Instant::now() + RETRY >= until {
                return Err(why);
            }
            // A change of any leader ends the wait, at the cost of one lookup. Otherwise the call is retried after the delay.
            let mut routes = self.context.routes.subscribe();
            let _ = tokio::time::timeout(RETRY, routes.wait_for(|routes| routes.changes != known)).await;
        }
    }

    /// Classifies a failed call. `Ok` allows a retry, and holds the error to report if that fails too. `Err` is final.
    fn classify_rpc_error(&self, error: RpcError, leader: NodeId, call: &Call) -> Result<Error, Error> {
        let partition = call.partition;
        match error {
            RpcError::Unreachable => {
                Ok(Error::unavailable(format!("{leader}, which leads {partition}, is not reachable")))
            }
            RpcError::Overloaded => {
                Err(Error::overloaded(format!("too many requests in flight to {leader}")))
            }
            RpcError::TooLarge => Err(Error::too_large(format!("a message to {leader} is over the limit"))),
            RpcError::Decode => Err(Error::internal(format!(
                "cannot decode messages exchanged with {leader} (different versions?)"
            ))),
            RpcError::Timeout | RpcError::Lost if !call.writes || is_planted(Planted::RetryUnknown) => {
                Ok(Error::unavailable(format!("{leader}, which leads {partition}, did not respond")))
            }
            RpcError::Timeout | RpcError::Lost => Err(Error::unknown(format!(
                "{leader}, which leads {partition}, did not respond: the write may or may not have been applied"
            ))),
        }
    }

    async fn call<T>(
        &self,
        leader: NodeId,
        call: &Call,
        deadline: Instant,
        make: &impl Fn(Reply<Answer<T>>) -> PartitionMessage,
    ) -> Result<Answer<T>, RpcError>
    where
        T: Send + 'static,
        Answer<T>: Message,
    {
        let timeout = deadline.saturating_duration_since(Instant::now());
        if leader != self.context.node {
            let name = call.partition.to_string();
            return Box::pin(self.context.hub.call(leader, &name, timeout, call.weight, make)).await;
        }
        let replica = self.context.replica(call.partition).ok_or(RpcError::Unreachable)?;
        let (port, answer) = oneshot::channel();
        if !deliver(&self.context, call.partition, &replica, make(Reply::Local(port.into()))) {
            return Err(RpcError::Unreachable);
        }
        match tokio::time::timeout(timeout, answer).await {
            Ok(Ok(answer)) => Ok(answer),
            // A dying partition drops only requests that it has not proposed; a proposal sends its own reply.
            Ok(Err(_)) => Err(RpcError::Unreachable),
            Err(_) => Err(RpcError::Timeout),
        }
    }
}

/// The properties of a call that are needed to route and retry it.
struct Call {
    partition: PartitionId,
    writes: bool,
    weight: usize,
}
