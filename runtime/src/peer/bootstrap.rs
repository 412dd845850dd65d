//! A single request and response on a dedicated connection, between nodes that have no link yet. A starting node uses it to discover the
//! cluster and to join it.

use super::Token;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_cluster::ids::{ClusterId, InstanceId, NodeId};
use trandb_cluster::system::NodeAddresses;

/// Maximum size of a request or response: [`trandb_cluster::limits::NODES_MAX`] members with three addresses of up to 300 bytes each. A
/// larger one closes the connection.
pub(super) const BOOTSTRAP_BYTES_MAX: usize = 128 << 10;

/// A discovery or join request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BootstrapRequest {
    /// Requests the receiver's identity and the members that it knows. The response is [`BootstrapResponse::Discovered`].
    Discover,
    /// Requests to join the cluster, or updates a member's addresses. The response is any [`BootstrapResponse`] other than `Discovered`.
    Join {
        /// The sender's data directory.
        instance: InstanceId,
        /// The sender's node ID; zero requests a new one.
        node: NodeId,
        /// The sender's addresses.
        addresses: NodeAddresses,
        /// The invitation token, if the sender was started with one.
        #[serde(default)]
        token: Option<Token>,
        /// The sender's previous instance ID, if its data was moved aside.
        #[serde(default)]
        was: Option<InstanceId>,
    },
}

/// The response to a [`BootstrapRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BootstrapResponse {
    /// The responder's identity and the members that it knows.
    Discovered {
        /// Its data directory.
        instance: InstanceId,
        /// Its node ID, once assigned.
        node: Option<NodeId>,
        /// Its cluster, once known.
        cluster: Option<ClusterId>,
        /// The cluster that it belongs to, while it is starting or waiting to rejoin.
        #[serde(default)]
        rejoins: Option<ClusterId>,
        /// The seed list that it was started with.
        seeds: Vec<String>,
        /// The members that it knows, itself included once it is one.
        members: BTreeMap<NodeId, NodeAddresses>,
        /// The system group's leader, as far as it knows.
        system_leader: Option<NodeId>,
    },
    /// The requesting node is a member.
    Joined {
        /// Its id.
        node: NodeId,
        /// The cluster's ID.
        cluster: ClusterId,
        /// All members.
        members: BTreeMap<NodeId, NodeAddresses>,
    },
    /// The request must be sent to the system group's leader.
    NotLeader {
        /// Its peer address, where known.
        leader_addr: Option<String>,
    },
    /// The cluster has not been formed yet.
    NotFormed,
    /// The request was refused, with the reason.
    Refused(String),
    /// The requesting node has no valid invitation. The text gives the reason and the remedy.
    Uninvited(String),
    /// The requesting node has been removed from this cluster.
    Removed,
}

/// Handles a [`BootstrapRequest`] from another node. Each call holds a handshake slot and runs for at most [`super::HANDSHAKE_MAX`].
pub type BootstrapHandler =
    Arc<dyn Fn(BootstrapRequest) -> BoxFuture<'static, BootstrapResponse> + Send + Sync>;
