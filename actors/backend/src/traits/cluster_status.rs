//! The identity, topology and health of the cluster.

use trandb_cluster::health::Health;
use trandb_cluster::regions::{Compliance, Policy};
use trandb_cluster::version::ClusterVersion;
use trandb_cluster::wire::{ClusterView, Topology};
use trandb_cluster::{ClusterId, NodeId};

/// A member, as gRPC clients discover it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// The node.
    pub id: NodeId,
    /// Its gRPC address; empty if it has none.
    pub grpc: String,
    /// Empty if it has none.
    pub zone: String,
    /// Empty if it has none.
    pub region: String,
    /// Whether this node can reach it.
    pub is_up: bool,
}

/// The identity, topology and health of the cluster.
pub trait ClusterStatus {
    /// The active cluster version: formats of later versions must not be written or sent.
    fn cluster_version(&self) -> ClusterVersion;

    /// The partition map, for clients that go to leaders directly.
    fn topology(&self) -> Topology;

    /// The members and their gRPC addresses.
    fn endpoints(&self) -> Vec<Endpoint>;

    /// The cluster as `GET /admin/cluster` shows it.
    fn cluster_view(&self) -> ClusterView;

    /// Whether this node can serve.
    fn health(&self) -> Health;

    /// Checks that the members can meet a placement policy.
    ///
    /// # Errors
    /// The reason why they cannot.
    fn check_policy(&self, _policy: &Policy) -> Result<(), String> {
        Err("this node does not know its cluster yet".to_owned())
    }

    /// Whether new writes to these keyspaces follow the regions and the number of replicas of a policy.
    fn write_compliance(&self, _policy: &Policy, _keyspaces: &[String]) -> Compliance {
        Compliance::Unmet("this node does not know its cluster yet".to_owned())
    }

    /// This node.
    fn node(&self) -> NodeId;

    /// Its cluster; none while it is forming.
    fn cluster_id(&self) -> Option<ClusterId>;
}
