//! Sends a request about a node's process to one member or to all of them.

use super::problem::Failure;
use super::query::Query;
use super::{Http, RequestInfo};
use futures_util::future::join_all;
use serde_json::{Value, json};
use std::time::Duration;
use trandb_cluster::wire::{Message, decode};
use trandb_cluster::{Error, ErrorCode, NodeId};
use trandb_runtime::node_request::NodeRequest;

/// How long a node may take to report its logs or measurements. After that, the response names it as unreachable.
pub(super) const REPORT_WAIT: Duration = Duration::from_secs(4);

/// The results of a request to several nodes.
pub(super) struct Responses<T> {
    pub(super) received: Vec<(NodeId, T)>,
    pub(super) failed: Vec<(NodeId, Error)>,
}

impl<T> Responses<T> {
    /// The failures as JSON.
    pub(super) fn unreachable(&self) -> Vec<Value> {
        self.failed.iter().map(|(node, error)| json!({ "node": node, "error": error.message })).collect()
    }
}

/// The node that the parameter `node` names.
pub(super) fn named_node(query: &Query) -> Result<Option<NodeId>, Failure> {
    query.parsed("node", "a node such as 3 or n3")
}

/// That node, or else all members.
pub(super) fn chosen_nodes(http: &Http, query: &Query) -> Result<Vec<NodeId>, Failure> {
    let named = named_node(query)?;
    let members = http.backend.cluster_view().nodes.into_iter().filter(|node| node.state != "removed");
    let members: Vec<NodeId> = members.map(|node| node.id).collect();
    match named {
        _ if members.is_empty() => Err(Error::unavailable("the node has not joined its cluster yet").into()),
        None => Ok(members),
        Some(node) if members.contains(&node) => Ok(vec![node]),
        Some(node) => Err(Error::not_found(format!("{node} is not a member of the cluster")).into()),
    }
}

pub(super) async fn query_node<T: Message>(
    http: &Http,
    info: RequestInfo,
    node: NodeId,
    request: &NodeRequest,
    within: Duration,
) -> Result<T, Error> {
    // Each of these requests can be repeated safely, so a timeout is not an unknown outcome.
    let response =
        info.run_within(within, false, |context| http.backend.extension(request.to(node), context));
    decode(&response.await??)
}

/// Sends the request to the nodes concurrently. Fails as a whole only if the user lacks the right.
pub(super) async fn query_nodes<T: Message>(
    http: &Http,
    info: RequestInfo,
    nodes: Vec<NodeId>,
    request: &NodeRequest,
    within: Duration,
) -> Result<Responses<T>, Failure> {
    let asked: Vec<_> =
        nodes.iter().map(|node| query_node::<T>(http, info, *node, request, within)).collect();
    let mut responses = Responses { received: Vec::new(), failed: Vec::new() };
    for (node, result) in nodes.into_iter().zip(join_all(asked).await) {
        match result {
            Ok(response) => responses.received.push((node, response)),
            Err(error) if matches!(error.code, ErrorCode::Denied | ErrorCode::Unauthenticated) => {
                return Err(error.into());
            }
            Err(error) => responses.failed.push((node, error)),
        }
    }
    Ok(responses)
}
