//! The identity, topology and health of the cluster.

use crate::database::Database;
use crate::database::policies::write_compliance;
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
        self.context.cluster_version()
    }

    fn topology(&self) -> Topology {
        Database::topology(self)
    }

    /// Needs `authorize_monitoring`, which the caller checks.
    fn endpoints(&self) -> Vec<Endpoint> {
        Database::endpoints(self)
    }

    fn cluster_view(&self) -> ClusterView {
        Database::cluster_view(self)
    }

    fn health(&self) -> Health {
        Database::health(self)
    }

    /// Needs no right: it changes nothing.
    fn check_policy(&self, policy: &Policy) -> Result<(), String> {
        let survey = Survey::now(&self.context);
        survey.state.check_policy(policy)?;
        survey.check_policy_is_up(policy)
    }

    /// Needs no right: it changes nothing.
    fn write_compliance(&self, policy: &Policy, keyspaces: &[String]) -> Compliance {
        write_compliance(&Survey::now(&self.context), policy, keyspaces)
    }

    fn node(&self) -> NodeId {
        Database::node(self)
    }

    fn cluster_id(&self) -> Option<ClusterId> {
        Database::cluster_id(self)
    }
}
