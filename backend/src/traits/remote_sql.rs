//! Requests to the SQL service of any node.

use crate::request::RequestContext;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use trandb_cluster::activity::{Activity, SessionRequest};
use trandb_cluster::wire::ScanRequest;
use trandb_cluster::{Error, NodeId, PartitionId};

/// Requests to the SQL service of any node.
pub trait RemoteSql {
    /// The partitions that can have keys of a range, and who leads them, as far as that is known.
    fn placed(&self, scan: &ScanRequest) -> Result<Vec<(PartitionId, Option<NodeId>)>, Error>;

    /// Runs a SQL plan fragment on another node: see [`SqlService::run_fragment`](crate::SqlService::run_fragment).
    fn fragment(
        &self,
        node: NodeId,
        fragment: Bytes,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<Bytes, Error>>;

    /// Asks a node about its SQL sessions.
    fn ask_sessions(
        &self,
        node: NodeId,
        request: SessionRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<Vec<Activity>, Error>>;

    /// Another node's [`SqlService::workload`](crate::SqlService::workload), if it answers in time.
    fn ask_workload(&self, node: NodeId, within: std::time::Duration) -> BoxFuture<'_, Option<Bytes>>;
}
