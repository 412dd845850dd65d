//! Requests about the SQL sessions of any node.

use super::{Database, RequestContext};
use crate::context::NodeContext;
use crate::mailboxes::{ControlAnswer, ControlCall, ControlMessage};
use bytes::Bytes;
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::{Activity, SessionRequest};
use trandb_cluster::{Error, NodeId};

/// The weight of a request in a link's budget, in bytes.
const REQUEST_WEIGHT: usize = 64;

/// Answers a request about this node's sessions, and adds the transactions that they wait for.
pub(crate) async fn serve_sessions(context: &NodeContext, request: SessionRequest) -> Vec<Activity> {
    let mut sessions = context.sql.serve_sessions(request).await;
    let locking = context.transactions.locking();
    sessions.iter_mut().for_each(|session| session.add_blockers(|txn| locking.waits.blockers(txn)));
    sessions
}

impl Database {
    /// Asks another node for the statements that its sessions have run.
    pub(super) async fn ask_workload(&self, node: NodeId, within: Duration) -> Option<Bytes> {
        let make = |reply| ControlMessage::Control(ControlCall::Workload, reply);
        match self.context.hub.call(node, "control", within, REQUEST_WEIGHT, make).await {
            Ok(Ok(ControlAnswer::Workload(workload))) => Some(workload),
            _ => None,
        }
    }

    /// Asks this node or another one about its sessions.
    pub(super) async fn ask_sessions(
        &self,
        node: NodeId,
        request: SessionRequest,
        context: &RequestContext,
    ) -> Result<Vec<Activity>, Error> {
        if node == self.node() {
            return Ok(serve_sessions(&self.context, request).await);
        }

        let within = context.deadline.saturating_duration_since(Instant::now());
        let make = |reply| ControlMessage::Control(ControlCall::Sessions(request), reply);
        match self.context.hub.call(node, "control", within, REQUEST_WEIGHT, make).await {
            Ok(Ok(ControlAnswer::Sessions(sessions))) => Ok(sessions),
            Ok(other) => {
                Err(Error::internal(format!("unexpected response to a request about sessions: {other:?}")))
            }
            Err(error) => Err(Error::unavailable(format!(
                "{node} did not respond to a request about its sessions: {error}"
            ))),
        }
    }
}
