//! Sends a `NodeRequest` to another member.

use super::NodeContext;
use crate::mailboxes::{ControlCall, ControlMessage, ControlResponse};
use bytes::Bytes;
use futures_util::TryFutureExt;
use std::time::Duration;
use trandb_cluster::{Error, NodeId};
use trandb_codecs::Rare;
use trandb_runtime::rpc::RpcError;

impl NodeContext {
    /// Calls the control actor of any node. `weight` is the size of the call in the link's budget.
    pub(crate) fn call_control(
        &self,
        node: NodeId,
        call: ControlCall,
        within: Duration,
        weight: usize,
    ) -> impl Future<Output = Result<Result<ControlResponse, String>, RpcError>> {
        let message = |reply| ControlMessage::Control(Rare(call), reply);
        self.hub.call(node, "control", within, weight, message).map_ok(|Rare(response)| response)
    }

    /// Both the request and the response are encoded. The other node checks no rights.
    pub(crate) async fn query_other_node(
        &self,
        node: NodeId,
        request: Bytes,
        within: Duration,
    ) -> Result<Bytes, Error> {
        if self.system().nodes.get(&node).is_none_or(|member| member.removed) {
            return Err(Error::not_found(format!("{node} is not a member of the cluster")));
        }

        let weight = request.len();
        match self.call_control(node, ControlCall::Node(request), within, weight).await {
            Ok(Ok(ControlResponse::Node(response))) => response,
            Ok(Ok(_)) => Err(Error::unexpected_response()),
            Ok(Err(why)) => Err(Error::internal(format!("{node}: {why}"))),
            Err(error) => Err(Error::unavailable(format!("{node} did not respond: {error}"))),
        }
    }
}
