//! Serves the requests of other nodes' transactions outside of the supervisor's mailbox, which must not wait for them.

use super::locks::Locks;
use crate::context::NodeContext;
use crate::kv::KvClient;
use crate::mailboxes::CoordinatorsMessage;
use futures_util::FutureExt;
use ractor::ActorRef;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::Error;
use trandb_cluster::calls::{
    LockAndReadCall, NodeScanCall, NodeScanPages, ReadTarget, SnapshotRead, SnapshotReadCall,
};
use trandb_cluster::txn::LockReply;
use trandb_cluster::wire::{Message, TraceContext};
use trandb_runtime::rpc::Reply;

/// The maximum number of concurrent requests from other nodes. Further ones fail with `overloaded`.
const FROM_PEERS_MAX: usize = 16_384;

/// The keys of a request that may start on the task of its link, whose later messages wait meanwhile.
const INLINE_KEYS_MAX: usize = 16;

/// Where the work for a request starts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    /// On the caller's task. It gets a task of its own only if it has to wait.
    AtOnce,
    InTask,
}

/// Takes a message from a peer's link. Reads and locks need nothing from the supervisor, so they skip its mailbox.
pub(crate) fn deliver(
    context: &Arc<NodeContext>,
    supervisor: &ActorRef<CoordinatorsMessage>,
    message: CoordinatorsMessage,
) {
    match message {
        CoordinatorsMessage::LockAndRead(call, reply) => lock_and_read(context, call, reply),
        CoordinatorsMessage::SnapshotRead(call, reply) => read_snapshot(context, call, reply),
        CoordinatorsMessage::NodeScan(call, reply) => scan_partitions(context, call, reply),
        // A supervisor that has just stopped drops the message, and the sender receives an error.
        message => drop(supervisor.cast(message)),
    }
}

pub(super) fn lock_and_read(
    context: &Arc<NodeContext>,
    call: LockAndReadCall,
    reply: Reply<Result<LockReply, Error>>,
) {
    let request = peer_request(call.within_ms, call.trace);
    let is_short = call.request.keys.len() <= INLINE_KEYS_MAX
        && call.request.condition.as_ref().is_none_or(|rows| rows.filter.is_none());
    serve_peer(context, reply, if is_short { Start::AtOnce } else { Start::InTask }, |kv| async move {
        kv.context.check_caught_up()?;
        Locks::of(&kv).grant_locks(&call.request, &request).await
    });
}

pub(super) fn read_snapshot(
    context: &Arc<NodeContext>,
    call: SnapshotReadCall,
    reply: Reply<Result<SnapshotRead, Error>>,
) {
    let request = peer_request(call.within_ms, call.trace);
    let is_short = matches!(&call.target, ReadTarget::Keys(keys) if keys.len() <= INLINE_KEYS_MAX);
    serve_peer(context, reply, if is_short { Start::AtOnce } else { Start::InTask }, |kv| async move {
        kv.context.check_caught_up()?;
        kv.serve_snapshot_read(call.target, &request).await
    });
}

pub(super) fn scan_partitions(
    context: &Arc<NodeContext>,
    call: NodeScanCall,
    reply: Reply<Result<NodeScanPages, Error>>,
) {
    serve_peer(context, reply, Start::InTask, |kv| async move { kv.serve_node_scan(&call) });
}

pub(super) fn peer_request(within_ms: u64, trace: Option<TraceContext>) -> RequestContext {
    RequestContext { trace, ..RequestContext::until(Instant::now() + Duration::from_millis(within_ms)) }
}

pub(super) fn serve_peer<T: Send + 'static, F: Future<Output = Result<T, Error>> + Send + 'static>(
    context: &Arc<NodeContext>,
    reply: Reply<Result<T, Error>>,
    start: Start,
    work: impl FnOnce(KvClient) -> F,
) where
    Result<T, Error>: Message,
{
    let in_flight = &context.transactions.from_peers;
    if in_flight.fetch_add(1, Ordering::Relaxed) >= FROM_PEERS_MAX {
        in_flight.fetch_sub(1, Ordering::Relaxed);
        reply.send(Err(Error::overloaded(format!("{FROM_PEERS_MAX} requests of peers, the limit"))));
        return;
    }

    let (work, context) = (work(KvClient::new(context.clone())), context.clone());
    let mut serving = Box::pin(async move {
        let response = work.await;
        context.transactions.from_peers.fetch_sub(1, Ordering::Relaxed);
        reply.send(response);
    });
    if start == Start::InTask || serving.as_mut().now_or_never().is_none() {
        tokio::spawn(serving);
    }
}
