//! Requests to the SQL service of any node.

use crate::forwarding::{ForwardedStatement, Leader};
use crate::request::RequestContext;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use trandb_cluster::access::SignedIn;
use trandb_cluster::activity::{Activity, SessionRequest};
use trandb_cluster::wire::ScanRequest;
use trandb_cluster::{Error, NodeId, PartitionId};

/// Requests to the SQL service of any node.
pub trait RemoteSql {
    /// The partitions that may contain keys of a range, and their leaders if known.
    fn placed(&self, scan: &ScanRequest) -> Result<Vec<(PartitionId, Option<NodeId>)>, Error>;

    /// The node that leads the partition of a key, as far as that is known.
    fn leader_of_key(&self, _keyspace: &str, _key: &[u8]) -> Option<NodeId> {
        None
    }

    /// Whether the leaders of these keyspaces are on several nodes, and are not about to be gathered on one.
    fn are_leaders_spread(&self, _keyspaces: &mut dyn Iterator<Item = &str>) -> bool {
        false
    }

    /// Runs a SQL plan fragment, or a request for a sequence, on another node: see [`SqlService::run_fragment`](crate::SqlService::run_fragment).
    fn fragment(
        &self,
        node: NodeId,
        fragment: Bytes,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<Bytes, Error>>;

    /// The node that leads all partitions of these keyspaces, if it is another one and this user's statements may run there.
    fn sole_leader(
        &self,
        keyspaces: &mut dyn Iterator<Item = &str>,
        user: Option<SignedIn>,
    ) -> Option<Leader>;

    /// Runs a statement at its leader, and returns the result. None if it has had no effect, and never will.
    ///
    /// Fails only with `unknown`, if neither the leader nor the partitions can tell the outcome.
    fn forward(
        &self,
        leader: Leader,
        statement: ForwardedStatement,
    ) -> BoxFuture<'_, Result<Option<Bytes>, Error>>;

    /// Asks a node about its SQL sessions.
    fn query_sessions(
        &self,
        node: NodeId,
        request: SessionRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<Vec<Activity>, Error>>;

    /// Another node's [`SqlService::workload`](crate::SqlService::workload), if it answers in time.
    fn query_workload(&self, node: NodeId, within: std::time::Duration) -> BoxFuture<'_, Option<Bytes>>;
}
