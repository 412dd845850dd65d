//! Sends one request to several nodes, through the connected one.

use crate::failure::{self, Failure};
use futures_util::future::join_all;
use trandb_client::{Client, Error};
use trandb_cluster::NodeId;
use trandb_cluster::wire::{Message, decode};
use trandb_runtime::node_request::NodeRequest;

/// The response of each member, or of `only` that one. A member that is known to be down fails without a wait.
pub(crate) async fn query_members<T: Message>(
    client: &Client,
    only: Option<NodeId>,
    request: &NodeRequest,
) -> Result<Vec<(NodeId, Result<T, Error>)>, Failure> {
    let mut members = client.cluster_status().await?.nodes;
    members.retain(|member| member.state != "removed" && only.is_none_or(|node| node == member.id));
    if let Some(node) = only.filter(|_| members.is_empty()) {
        return Err(Failure::new(failure::FAILED, format!("{node} is not a member of the cluster")));
    }

    let responses = members.iter().map(|member| async move {
        let response = match member.state.as_str() {
            "down" => Err(Error::unavailable("the node is down")),
            _ => client.ask_node(member.id, request.encoded()).await,
        };
        (member.id, response.and_then(|response| decode(&response)))
    });
    Ok(join_all(responses).await)
}

/// Combines the errors of several nodes into one failure, with the exit code of the first.
pub(crate) fn check(errors: Vec<(NodeId, Error)>) -> Result<(), Failure> {
    let Some((_, first)) = errors.first() else { return Ok(()) };
    let lines: Vec<_> = errors.iter().map(|(node, error)| format!("{node}: {error}")).collect();
    Err(Failure::new(first.code.row().exit, lines.join("\ntrandb: ")))
}
