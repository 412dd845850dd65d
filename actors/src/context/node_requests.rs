//! Sends a `NodeRequest` to another member.

use super::NodeContext;
use crate::mailboxes::{ControlAnswer, ControlCall, ControlMessage};
use bytes::Bytes;
use std::time::Duration;
use trandb_cluster::{Error, NodeId};

impl NodeContext {
    /// Both the request and the response are encoded. The other node checks no rights.
    pub(crate) async fn ask_other_node(
        &self,
        node: NodeId,
        request: Bytes,
        within: Duration,
    ) -> Result<Bytes, Error> {
        if self.system().nodes.get(&node).is_none_or(|member| member.removed) {
            return Err(Error::not_found(format!("{node} is not a member of the cluster")));
        }

        let weight = request.len();
        let make = |reply| ControlMessage::Control(ControlCall::Node(request), reply);
        match self.hub.call(node, "control", within, weight, make).await {
            Ok(Ok(ControlAnswer::Node(response))) => response,
            Ok(other) => Err(Error::internal(format!("unexpected response from {node}: {other:?}"))),
            Err(error) => Err(Error::unavailable(format!("{node} did not respond: {error}"))),
        }
    }
}
