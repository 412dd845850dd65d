//! The identity, topology and health of the cluster.

use super::Database;
use crate::admin::write_compliance;
use crate::status::StatusReader;
use crate::survey::Survey;
use trandb_backend::{ClusterStatus, Endpoint};
use trandb_cluster::health::Health;
use trandb_cluster::regions::{Compliance, Policy};
use trandb_cluster::version::ClusterVersion;
use trandb_cluster::wire::{ClusterView, Topology};
use trandb_cluster::{ClusterId, NodeId};

impl ClusterStatus for Database {
    /// Needs no right: it is not shown to clients.
    fn cluster_version(&self) -> ClusterVersion {
        self.kv.context.cluster_version()
    }

    fn topology(&self) -> Topology {
        StatusReader::of(&self.kv).topology()
    }

    /// Needs `authorize_monitoring`, which the caller checks.
    fn endpoints(&self) -> Vec<Endpoint> {
        StatusReader::of(&self.kv).endpoints()
    }

    fn cluster_view(&self) -> ClusterView {
        StatusReader::of(&self.kv).cluster_view()
    }

    fn health(&self) -> Health {
        StatusReader::of(&self.kv).health()
    }

    /// Needs no right: it changes nothing.
    fn check_policy(&self, policy: &Policy) -> Result<(), String> {
        let survey = Survey::now(&self.kv.context);
        survey.state.check_policy(policy)?;
        survey.check_policy_is_up(policy)
    }

    /// Needs no right: it changes nothing.
    fn write_compliance(&self, policy: &Policy, keyspaces: &[String]) -> Compliance {
        write_compliance(&Survey::now(&self.kv.context), policy, keyspaces)
    }

    fn node(&self) -> NodeId {
        self.kv.context.node
    }

    fn cluster_id(&self) -> Option<ClusterId> {
        self.kv.cluster_id()
    }
}
