//! Calls between the SQL services of different nodes: notifications (`NOTIFY`), plan fragments, and requests about sessions.

use crate::context::{NodeContext, Principal};
use crate::mailboxes::{ControlCall, ControlResponse, FragmentCall};
use bytes::Bytes;
use futures_util::future::join_all;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::{Activity, GAP_DATABASE, RequestContext, SessionRequest};
use trandb_cluster::wire::Announcement;
use trandb_cluster::{Error, NodeId};

/// The released name of this module in logs and `RUST_LOG`.
const LOG_TARGET: &str = "trandb_actors::database::announce";

/// The number of notifications that a node buffers for slow clients. A client that falls further behind loses some, and learns how many.
pub(crate) const ANNOUNCEMENTS_MAX: usize = 4096;

/// A node that has not answered after this time may have missed the notifications.
const PEER_MAX: Duration = Duration::from_secs(1);

/// Notifications in one message to another node.
const NOTIFICATIONS_PER_MESSAGE: usize = 256;

/// The weight of a request in a link's budget, in bytes.
const REQUEST_WEIGHT: usize = 64;

/// Delivers notifications to the clients of this node.
pub(crate) fn notify_clients(context: &NodeContext, announcements: &[Announcement]) {
    for announcement in announcements {
        // Sending fails if no client is listening, which is not an error.
        let _ = context.announcements.send(Arc::new(announcement.clone()));
    }
}

/// Tells the listeners of this node that a link has gone down or come up. Notifications are not stored, so they may have missed some.
pub(crate) fn notify_gap(context: &NodeContext, peer: NodeId) {
    let database = Some(GAP_DATABASE.to_owned());
    notify_clients(
        context,
        &[Announcement { database, channel: String::new(), payload: peer.to_string(), connection: 0 }],
    );
}

/// Delivers notifications to the clients of all nodes, starting with this one.
///
/// # Errors
/// A node that is up may have missed some. A node that is down warns its own listeners.
pub(crate) async fn announce(
    context: &NodeContext,
    announcements: &[Announcement],
    request: &RequestContext,
) -> Result<(), Error> {
    notify_clients(context, announcements);
    let others = context.other_nodes();
    join_all(others.map(|node| announce_to(context, node, announcements, request)))
        .await
        .into_iter()
        .collect()
}

async fn announce_to(
    context: &NodeContext,
    node: NodeId,
    announcements: &[Announcement],
    request: &RequestContext,
) -> Result<(), Error> {
    for announcements in announcements.chunks(NOTIFICATIONS_PER_MESSAGE) {
        let within = PEER_MAX.min(request.deadline.saturating_duration_since(Instant::now()));
        let weight = |one: &Announcement| 64 + one.channel.len() + one.payload.len();
        let weight = announcements.iter().map(weight).sum();
        let call = ControlCall::Announce(announcements.to_vec());
        if let Err(error) = context.call_control(node, call, within, weight).await {
            tracing::warn!(target: LOG_TARGET, %node, %error, "clients of a node were not told what was announced");
            let is_up = context.hub.states().borrow().get(&node).is_some_and(|state| state.is_up());
            return if is_up {
                Err(Error::unavailable(format!("{node} has not confirmed them: {error}")))
            } else {
                Ok(())
            };
        }
    }
    Ok(())
}

/// Runs another node's fragment.
pub(crate) async fn serve_fragment(context: &Arc<NodeContext>, call: FragmentCall) -> Result<Bytes, Error> {
    let FragmentCall { fragment, within_ms, user, from } = call;
    let until = Instant::now() + Duration::from_millis(within_ms);
    let request = RequestContext { user, from, ..RequestContext::until(until) };
    let backend = (context.backend)(Principal::Sql, context.clone());
    context.sql.run_fragment(backend, fragment, request).await
}

/// Runs a fragment on another node.
///
/// # Errors
/// Those of that node, and `unavailable` if it cannot be asked.
pub(crate) async fn send_fragment(
    context: &NodeContext,
    node: NodeId,
    fragment: Bytes,
    request: &RequestContext,
) -> Result<Bytes, Error> {
    let within = request.deadline.saturating_duration_since(Instant::now());
    let weight = fragment.len();
    let call = FragmentCall {
        fragment,
        within_ms: within.as_millis() as u64,
        user: request.user,
        from: request.from,
    };
    match context.call_control(node, ControlCall::Fragment(call), within, weight).await {
        Ok(Ok(ControlResponse::Fragment(done))) => done,
        Ok(Ok(other)) => Err(Error::internal(format!("unexpected response to a plan fragment: {other:?}"))),
        Ok(Err(error)) => Err(Error::internal(error)),
        Err(error) => Err(Error::unavailable(format!("{node} did not execute a plan fragment: {error}"))),
    }
}

/// Answers a request about this node's sessions, and adds the transactions that they wait for.
pub(crate) async fn serve_sessions(context: &NodeContext, request: SessionRequest) -> Vec<Activity> {
    let mut sessions = context.sql.serve_sessions(request).await;
    let locking = context.transactions.locking();
    sessions.iter_mut().for_each(|session| session.add_blockers(|txn| locking.waits.blockers(txn)));
    sessions
}

/// Asks another node for the statements that its sessions have run.
pub(crate) async fn fetch_workload(context: &NodeContext, node: NodeId, within: Duration) -> Option<Bytes> {
    match context.call_control(node, ControlCall::Workload, within, REQUEST_WEIGHT).await {
        Ok(Ok(ControlResponse::Workload(workload))) => Some(workload),
        _ => None,
    }
}

/// Asks this node or another one about its sessions.
pub(crate) async fn request_sessions(
    context: &NodeContext,
    node: NodeId,
    call: SessionRequest,
    request: &RequestContext,
) -> Result<Vec<Activity>, Error> {
    if node == context.node {
        return Ok(serve_sessions(context, call).await);
    }

    let within = request.deadline.saturating_duration_since(Instant::now());
    match context.call_control(node, ControlCall::Sessions(call), within, REQUEST_WEIGHT).await {
        Ok(Ok(ControlResponse::Sessions(sessions))) => Ok(sessions),
        Ok(other) => {
            Err(Error::internal(format!("unexpected response to a request about sessions: {other:?}")))
        }
        Err(error) => Err(Error::unavailable(format!(
            "{node} did not respond to a request about its sessions: {error}"
        ))),
    }
}
