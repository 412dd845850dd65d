//! Calls between the SQL services of different nodes: plan fragments, and requests about sessions.

use crate::context::{NodeContext, Principal};
use crate::mailboxes::{ControlCall, ControlResponse, FragmentCall};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::{Activity, RequestContext, SessionRequest};
use trandb_cluster::{Error, NodeId};

/// The weight of a request in a link's budget, in bytes.
const REQUEST_WEIGHT: usize = 64;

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
        Ok(Ok(_)) => Err(Error::unexpected_response()),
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
        Ok(Ok(_)) => Err(Error::unexpected_response()),
        Ok(Err(why)) => Err(Error::internal(format!("{node}: {why}"))),
        Err(error) => Err(Error::unavailable(format!(
            "{node} did not respond to a request about its sessions: {error}"
        ))),
    }
}
