//! Locks from the coordinator's side: requested from the nodes that lead their keys, and released at the end.

mod commit;
mod deadlocks;
mod grants;
mod holders;
mod parts;
mod queued;
mod revoke;

pub(crate) use commit::CommitLocks;
pub(crate) use queued::QueuedLock;

use super::trace::phase;
use crate::context::NodeContext;
use crate::kv::{KvClient, handles, no_map};
use crate::mailboxes::{COORDINATORS, CoordinatorsMessage, LockOperation};
use futures_util::future::join_all;
use grants::MARGIN;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::future::poll_fn;
use std::slice::from_ref;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use trandb_api::boxed;
use trandb_backend::RequestContext;
use trandb_cluster::calls::LockAndReadCall;
use trandb_cluster::reshape::is_moved;
use trandb_cluster::txn::{
    KeyLock, KeyLockRequest, LOCK_SILENCE_MS_MAX, LockMode, LockReply, LockSpans, WhenBusy,
};
use trandb_cluster::txn::{KeyOutcome, LockedValue};
use trandb_cluster::{EncodedKey, Error, ErrorCode, NodeId, PartitionId, Timestamp, TxnId};
use trandb_runtime::telemetry::LockWait;

/// The timeout of a lock message. If a release is lost, the leader's next check frees the locks.
const MESSAGE_MAX: Duration = Duration::from_millis(LOCK_SILENCE_MS_MAX / 2);

/// How long an interrupted request may still be on its way to a leader. If it takes longer, the leader's next check releases its lock.
const IN_FLIGHT_MAX: Duration = Duration::from_millis(200);

/// Keys of one request to a node. This bounds the size of the response, like that of a read.
const KEYS_MAX: usize = 256;

/// Keys whose locks are weakened at once.
const LOWERED_MAX: usize = 1024;

/// How long a request waits for a lock although its statement was cancelled before. Such a statement may be cleaning up.
const CLEANUP_WAIT_MAX: Duration = Duration::from_secs(1);

/// The pause between two attempts to end a cancelled wait, and between two checks of a pinned transaction.
const RETRY: Duration = Duration::from_millis(50);

/// Follows the partition map, and repeats the escalated locks of this node's transactions to their leaders.
pub(super) fn repeat_escalated_locks(context: &Arc<NodeContext>) {
    for (txn, partition, message) in span_messages(context) {
        send(context, partition, txn, message);
    }
}

/// The messages that tell leaders the escalated locks.
fn span_messages(context: &NodeContext) -> Vec<(TxnId, PartitionId, LockOperation)> {
    let table = context.routing_table();
    let held = &mut context.transactions.locking().held;
    held.follow(table.map());
    held.escalated()
        .map(|(txn, partition, spans)| (txn, partition, LockOperation::Spans(spans.clone())))
        .collect()
}

fn send(
    context: &Arc<NodeContext>,
    partition: PartitionId,
    txn: TxnId,
    message: LockOperation,
) -> JoinHandle<()> {
    let kv = KvClient::new(context.clone());
    tokio::spawn(async move {
        let request = RequestContext::until(Instant::now() + MESSAGE_MAX);
        let _ = kv.lock_call(partition, txn, &message, &request).await;
    })
}

/// Lock releases in flight to leaders. They continue if this is dropped.
#[derive(Default)]
pub(super) struct Releases(Vec<JoinHandle<()>>);

impl Releases {
    /// Waits until other transactions find the keys free, for at most [`MESSAGE_MAX`].
    pub(super) async fn wait(self) {
        for release in self.0 {
            let _ = release.await;
        }
    }

    /// Responds to the client after that wait, without holding up the caller.
    pub(super) fn then(self, respond: impl FnOnce() + Send + 'static) {
        if self.0.is_empty() {
            return respond();
        }
        tokio::spawn(async move {
            self.wait().await;
            respond();
        });
    }
}

/// Removes a transaction from the graph of waits when its wait ends or is cancelled.
struct Waiting<'a>(&'a NodeContext, TxnId);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.transactions.end_wait(self.1);
    }
}

/// Makes the siblings of a transaction wait with it, for the duration of a lock request.
pub(super) struct Siblings<'a>(&'a NodeContext, &'a [TxnId]);

impl<'a> Siblings<'a> {
    /// None if it has none.
    pub(super) fn of(context: &'a NodeContext, txn: TxnId, siblings: &'a [TxnId]) -> Option<Self> {
        (!siblings.is_empty()).then(|| {
            context.transactions.locking().waits.set_requester(siblings, Some(txn));
            Self(context, siblings)
        })
    }
}

impl Drop for Siblings<'_> {
    fn drop(&mut self) {
        self.0.transactions.locking().waits.set_requester(self.1, None);
    }
}

/// The node that executes a request for a key. None: this one.
type Executor = Option<NodeId>;

handles! {
    /// Acquires, recovers and releases key locks.
    Locks;
}

impl Locks<'_> {
    /// Locks keys and reads them. The locks that an incomplete request has taken before the busy key stay.
    ///
    /// # Errors
    /// Those of reads. `unavailable` if [`WhenBusy::Queue`] reaches the deadline, `conflict` if waiting has closed a cycle.
    pub(super) async fn lock_keys(
        self,
        request: KeyLockRequest,
        context: &RequestContext,
    ) -> Result<LockReply, Error> {
        let (_span, context) = phase("txn lock wait", self.context.node, Some(request.txn), context);
        let KeyLockRequest { txn, floor, keys, when_busy, condition } = &request;
        let first = if let WhenBusy::Skip(count) = when_busy { keys.get(..*count) } else { Some(&keys[..]) };
        match first.filter(|_| condition.is_none()).and_then(|keys| self.lock_local(*txn, *floor, keys)) {
            Some(reply) => Ok(reply),
            None => boxed(|| self.lock_at_leaders(request, &context)).await,
        }
    }

    /// The usual case: this node leads the one partition of the keys, and none is busy.
    fn lock_local(self, txn: TxnId, floor: Timestamp, keys: &[KeyLock]) -> Option<LockReply> {
        let partition = self.kv.common_partition(keys.iter().map(|lock| &lock.key))?;
        self.note_request(txn, partition);
        // The replica serves others between two parts.
        let mut reply = LockReply::default();
        for part in keys.chunks(KEYS_MAX) {
            let mut outcomes = self.grant_inline(txn, partition, part, floor).ok()?;
            if outcomes.len() < part.len() {
                return None;
            }
            match reply.keys.is_empty() {
                true => reply.keys = outcomes,
                false => reply.keys.append(&mut outcomes),
            }
        }
        self.record_grants(txn, keys, &reply.keys, false).is_ok().then_some(reply)
    }

    /// The same for one key of a keyspace without compression, and without an allocation. It raises `floor` like any request.
    pub(super) fn lock_free_key(
        self,
        (txn, asked): (TxnId, &mut Option<PartitionId>),
        partition: PartitionId,
        floor: Timestamp,
        lock: &KeyLock,
    ) -> Option<LockedValue> {
        let context = self.context;
        let outcome = context.replicas.with(partition, |replica| {
            if asked.replace(partition) != Some(partition) {
                self.note_request(txn, partition);
            }
            let (now, lease) = (context.time.now(), context.granted_lease());
            let floor = floor.max(context.time.granted.recent(now.as_millis() as u64).unwrap_or_default());
            let outcome = replica.change_now(|core| {
                let grant = core.begin_inline_grant(now, lease)?;
                core.lock_key_inline((txn, grant), lock, floor, now)
            });
            outcome?.inspect(|_| replica.load().read(1, Some(&lock.key)))
        })?;
        self.record_grants(txn, from_ref(lock), from_ref(&outcome), false).ok()?;
        outcome.found
    }

    /// Must precede a request for a lock, so that the leader's check finds the transaction.
    fn note_request(self, txn: TxnId, partition: PartitionId) {
        self.context
            .transactions
            .locking()
            .held
            .record_request(txn, partition, || self.context.lock_time(txn));
    }

    async fn lock_at_leaders(
        self,
        mut request: KeyLockRequest,
        context: &RequestContext,
    ) -> Result<LockReply, Error> {
        let routes = self.context.routes.borrow().clone();
        let locate = |lock: &KeyLock| {
            if routes.table.is_forgotten(lock.key.keyspace()) {
                return Err(trandb_replica::keyspace_dropped());
            }
            let partition = routes.table.map().partition_of(&lock.key).ok_or_else(no_map)?;
            Ok((partition, routes.leader(partition).filter(|leader| *leader != self.context.node)))
        };
        let places: Vec<(PartitionId, Executor)> =
            request.keys.iter().map(locate).collect::<Result<_, Error>>()?;
        let Some(&(first_partition, first)) = places.first() else { return Ok(LockReply::default()) };
        let together = places.iter().take(KEYS_MAX).take_while(|(_, executor)| *executor == first).count();
        let is_whole = together == places.len();

        match request.when_busy {
            WhenBusy::Skip(_) => request.keys.truncate(together),
            _ if let Some(condition) = request.condition.as_ref().filter(|_| !is_whole) => {
                return self.lock_rows_in_parts(&request, condition, &places, context).await;
            }
            WhenBusy::Stop if is_whole => {}
            _ if is_whole && places.iter().all(|(partition, _)| *partition == first_partition) => {}
            _ if request.condition.is_some() => {}
            _ => return self.lock_in_parts(&request, &places, context).await,
        }
        self.request_locks(first, request, context).await
    }

    /// Has one node execute a request, takes part in deadlock detection meanwhile, and records the grants.
    async fn request_locks(
        self,
        mut executor: Executor,
        request: KeyLockRequest,
        context: &RequestContext,
    ) -> Result<LockReply, Error> {
        let (node, request) = (self.context, Arc::new(request));
        let (txn, is_queued) = (request.txn, request.when_busy == WhenBusy::Queue);
        let may_wait = is_queued || matches!(request.when_busy, WhenBusy::Wait { .. });
        loop {
            let partitions: BTreeSet<PartitionId> =
                request.keys.iter().filter_map(|lock| self.kv.partition_of(&lock.key)).collect();
            partitions.iter().for_each(|&partition| self.note_request(txn, partition));
            let began = Instant::now();
            let execution = self.execute_locks(executor, &request, context);
            let result = if may_wait {
                let victim = node.transactions.begin_wait(&request);
                let _waiting = Waiting(node, txn);
                tokio::select! {
                    biased;
                    Ok(deadlock) = victim => Err(deadlock),
                    result = execution => result,
                }
            } else {
                execution.await
            };

            let reply = result.inspect_err(|error| {
                if may_wait {
                    node.stats.gauges.waited_for_lock(began.elapsed());
                }
                if may_wait && !(is_queued && error.code == ErrorCode::Unavailable) {
                    self.give_up_waits(&request);
                }
            })?;
            measure_waits(node, &reply);
            match self.record_grants(txn, &request.keys, &reply.keys, reply.has_timed_out) {
                Err(error) if is_moved(&error) && Instant::now() < context.deadline => executor = None,
                Err(error) => return Err(error),
                // A late duplicate of an earlier request has taken this one's place as the waiter.
                Ok(()) if is_queued && reply.has_timed_out => {}
                Ok(()) => return Ok(reply),
            }
        }
    }

    async fn execute_locks(
        self,
        executor: Executor,
        request: &Arc<KeyLockRequest>,
        context: &RequestContext,
    ) -> Result<LockReply, Error> {
        if let Some(node) = executor {
            let within = context.deadline.saturating_duration_since(Instant::now());
            let within_ms = within.saturating_sub(MARGIN).as_millis() as u64;
            let call = LockAndReadCall { request: request.clone(), within_ms, trace: context.trace };
            let filter = request.condition.iter().flat_map(|rows| &rows.filter).map(|filter| filter.len());
            let weight = request.keys.iter().map(|lock| lock.key.as_bytes().len() + 32).chain(filter).sum();
            let make = |reply| CoordinatorsMessage::LockAndRead(call, reply);
            match self.context.hub.call(node, COORDINATORS, within, weight, make).await {
                Ok(Ok(reply)) => return Ok(reply),
                Ok(Err(error))
                    if error.code != ErrorCode::Unavailable || request.when_busy == WhenBusy::Queue =>
                {
                    return Err(error);
                }
                // Locks can be requested twice. From here, each step finds the partition's next leader.
                Ok(Err(_)) | Err(_) => {}
            }
        }
        boxed(|| self.grant_locks(request, context)).await
    }

    /// See [`HeldLocks::granted`](trandb_cluster::txn::HeldLocks::granted).
    fn record_grants(
        self,
        txn: TxnId,
        locks: &[KeyLock],
        outcomes: &[KeyOutcome],
        has_timed_out: bool,
    ) -> Result<(), Error> {
        let mut locking = self.context.transactions.locking();
        if !has_timed_out {
            locking.waits.forget_blockers(txn);
        }
        locks.iter().zip(outcomes).try_for_each(|(lock, outcome)| {
            let Some((partition, grant)) = outcome.grant else { return Ok(()) };
            if grant.is_early {
                metrics::counter!("trandb_txn_early_locks_total").increment(1);
            }
            locking.held.granted(txn, partition, grant, from_ref(&lock.key), lock.mode)
        })
    }

    /// Leaves the queues that a failed request may be in. Its locks stay.
    fn give_up_waits(self, request: &KeyLockRequest) {
        self.forget_blockers(request.txn);
        let keys = request.keys.iter().map(|lock| (lock.key.clone(), Some(LockMode::Exclusive)));
        for (partition, keys) in self.by_partition(keys) {
            send(self.context, partition, request.txn, LockOperation::Lower(keys));
        }
    }

    /// Ends a transaction's wait once its statement is cancelled, so that the request returns as after a timeout. It sets no timer until
    /// then: the statement's task is woken by the cancellation.
    pub(super) async fn interrupt_wait(self, txn: TxnId, is_cancelled: fn() -> bool) -> Infallible {
        if is_cancelled() {
            boxed(|| sleep(CLEANUP_WAIT_MAX)).await;
        }
        poll_fn(|_| if is_cancelled() { Poll::Ready(()) } else { Poll::Pending }).await;
        loop {
            // The request may not have reached its queue yet.
            if let Some(request) = self.context.transactions.waiting_request(txn) {
                self.give_up_waits(&request);
            }
            boxed(|| sleep(RETRY)).await;
        }
    }

    fn by_partition<T>(
        self,
        keys: impl IntoIterator<Item = (EncodedKey, T)>,
    ) -> BTreeMap<PartitionId, Vec<(EncodedKey, T)>> {
        let mut places: BTreeMap<PartitionId, Vec<_>> = BTreeMap::new();
        for (key, detail) in keys {
            if let Some(partition) = self.kv.partition_of(&key) {
                places.entry(partition).or_default().push((key, detail));
            }
        }
        places
    }

    /// See [`Waits::forget_blockers`](trandb_cluster::txn::Waits::forget_blockers).
    pub(super) fn forget_blockers(self, txn: TxnId) {
        self.context.transactions.locking().waits.forget_blockers(txn);
    }

    /// Weakens locks, and releases those without a mode. If the request does not reach a leader, its locks stay until the transaction ends.
    pub(super) async fn lower_locks(
        self,
        txn: TxnId,
        keys: Vec<(EncodedKey, Option<LockMode>)>,
        request: &RequestContext,
    ) {
        // A commit whose outcome is unknown may still rely on them.
        let is_pinned = || self.context.transactions.locking().held.is_pinned(txn);
        while is_pinned() {
            if Instant::now() + RETRY >= request.deadline {
                return;
            }
            boxed(|| sleep(RETRY)).await;
        }

        for (partition, keys) in self.by_partition(keys) {
            for keys in keys.chunks(LOWERED_MAX) {
                self.context.transactions.locking().held.lower(txn, keys);
                // It is awaited, so that the next request for one of these locks cannot overtake it.
                let _ =
                    self.kv.lock_call(partition, txn, &LockOperation::Lower(keys.to_vec()), request).await;
            }
        }
    }

    /// Replaces a transaction's escalated locks. A leader that misses the message receives them when they are repeated.
    pub(super) async fn set_lock_spans(self, txn: TxnId, spans: LockSpans, request: &RequestContext) {
        self.context.transactions.locking().held.set_spans(txn, spans);
        let mut own = span_messages(self.context);
        own.retain(|(holder, ..)| *holder == txn);
        let request = RequestContext { deadline: Instant::now() + MESSAGE_MAX, ..*request };
        join_all(
            own.iter().map(|(_, partition, message)| self.kv.lock_call(*partition, txn, message, &request)),
        )
        .await;
    }

    /// Releases the locks of a transaction whose operation was interrupted. A release can overtake that operation's request for a lock,
    /// so it is sent twice.
    pub(super) fn release_interrupted_locks(self, txn: TxnId) -> Releases {
        let (partitions, mut releases) = (self.forget_holder(txn), Releases::default());
        for (partition, _) in partitions {
            let context = self.context.clone();
            releases.0.push(send(&context, partition, txn, LockOperation::Release));
            tokio::spawn(async move {
                sleep(IN_FLIGHT_MAX).await;
                send(&context, partition, txn, LockOperation::Release);
            });
        }
        releases
    }

    /// Releases all locks of a transaction.
    pub(super) fn release_locks(self, txn: TxnId) -> Releases {
        let (context, mut releases) = (self.context, Releases::default());
        for (partition, has_locks) in self.forget_holder(txn) {
            let local = context.replicas.get(partition);
            if local.and_then(|local| local.change_now(|core| core.unlock_inline(txn))) != Some(true) {
                let release = send(context, partition, txn, LockOperation::Release);
                releases.0.extend(has_locks.then_some(release));
            }
        }
        releases
    }

    /// See [`HeldLocks::end`](trandb_cluster::txn::HeldLocks::end).
    fn forget_holder(self, txn: TxnId) -> Vec<(PartitionId, bool)> {
        let mut locking = self.context.transactions.locking();
        locking.waits.forget_blockers(txn);
        locking.held.end(txn)
    }
}

/// Reports the waits of a request to the metrics, `EXPLAIN ANALYZE` and traces.
fn measure_waits(node: &NodeContext, reply: &LockReply) {
    for (number, (key, micros)) in (1..).zip(&reply.waits) {
        let elapsed = Duration::from_micros(*micros);
        node.stats.gauges.waited_for_lock(elapsed);
        let Some(wait) = LockWait::begin(key).map(|wait| wait.earlier_by(elapsed)) else { continue };
        if number < reply.waits.len() || !reply.has_timed_out {
            wait.granted();
        }
    }
}
