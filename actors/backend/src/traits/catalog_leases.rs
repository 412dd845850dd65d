//! Orders SQL commits and schema changes across nodes.

use futures_util::future::BoxFuture;
use trandb_cluster::Timestamp;

/// Orders SQL commits and schema changes across nodes.
pub trait CatalogLeases {
    /// Registers an SQL commit as running until the returned guard is dropped.
    fn begin_commit(&self) -> Box<dyn Send>;

    /// How often this node's copy of SQL's catalog has been invalidated, and the node's uptime in milliseconds.
    fn catalog_epoch(&self) -> (u64, u64);

    /// The last timestamp that this node received, if it is recent enough to start a catalog lease.
    fn lease_timestamp(&self) -> Option<Timestamp> {
        None
    }

    /// Expires the catalog copies of all nodes. If a change `is_pending`, they trust no copy until the next call.
    fn expire_catalogs(&self, is_pending: bool) -> BoxFuture<'static, ()>;

    /// Whether a schema change may run on another node.
    fn needs_catalog_leases(&self) -> bool;

    /// Expires the catalog copies of all nodes, and waits until no SQL commit that follows an expired copy can succeed.
    fn wait_for_commits(&self) -> BoxFuture<'static, ()>;
}
