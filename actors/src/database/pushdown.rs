//! Sends SQL plan fragments to other nodes, and runs theirs.

use super::{Database, RequestContext};
use crate::context::NodeContext;
use crate::mailboxes::{ControlAnswer, ControlCall, ControlMessage, FragmentCall};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::{Error, NodeId};

/// Runs another node's fragment.
pub(crate) async fn serve_fragment(context: &Arc<NodeContext>, call: FragmentCall) -> Result<Bytes, Error> {
    let FragmentCall { fragment, within_ms, user, from } = call;
    let until = Instant::now() + Duration::from_millis(within_ms);
    let asked = RequestContext { user, from, ..RequestContext::until(until) };
    let backend = Arc::new(Database { is_sql: true, ..Database::new(context.clone()) });
    context.sql.run_fragment(backend, fragment, asked).await
}

impl Database {
    /// Runs a fragment on another node.
    ///
    /// # Errors
    /// Those of that node, and `unavailable` if it cannot be asked.
    pub(super) async fn send_fragment(
        &self,
        node: NodeId,
        fragment: Bytes,
        context: &RequestContext,
    ) -> Result<Bytes, Error> {
        let within = context.deadline.saturating_duration_since(Instant::now());
        let weight = fragment.len();
        let call = FragmentCall {
            fragment,
            within_ms: within.as_millis() as u64,
            user: context.user,
            from: context.from,
        };
        let make = |reply| ControlMessage::Control(ControlCall::Fragment(call), reply);
        match self.context.hub.call(node, "control", within, weight, make).await {
            Ok(Ok(ControlAnswer::Fragment(done))) => done,
            Ok(Ok(other)) => {
                Err(Error::internal(format!("unexpected response to a plan fragment: {other:?}")))
            }
            Ok(Err(error)) => Err(Error::internal(error)),
            Err(error) => Err(Error::unavailable(format!("{node} did not execute a plan fragment: {error}"))),
        }
    }
}
