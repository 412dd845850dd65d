//! Orders SQL commits and schema changes across nodes.

use super::Database;
use crate::context::RunningCommit;
use crate::txn::SchemaLeases;
use futures_util::future::BoxFuture;
use trandb_backend::CatalogLeases;
use trandb_cluster::Timestamp;

impl CatalogLeases for Database {
    /// Needs no right: it only counts, and the commit itself is checked.
    fn begin_commit(&self) -> Box<dyn Send> {
        Box::new(RunningCommit::new(self.kv.context.clone()))
    }

    fn catalog_epoch(&self) -> (u64, u64) {
        let now_ms = self.kv.context.time.uptime_ms();
        (self.kv.context.transactions.sql_commits.invalidations(now_ms), now_ms)
    }

    fn lease_timestamp(&self) -> Option<Timestamp> {
        // A single node's commits have no lease. If a node joins, one from this timestamp has expired, and is renewed.
        let recent = self.kv.context.time.recent_timestamp();
        recent.or_else(|| (!self.kv.context.has_other_nodes()).then_some(Timestamp::ZERO))
    }

    /// Needs no right: it only makes nodes read the catalog again.
    fn expire_catalogs(&self, is_pending: bool) -> BoxFuture<'static, ()> {
        let kv = self.kv.clone();
        Box::pin(async move { SchemaLeases::of(&kv).expire_catalogs(is_pending).await })
    }

    fn needs_catalog_leases(&self) -> bool {
        self.kv.context.has_other_nodes()
    }

    /// Needs no right: it only waits.
    fn wait_for_commits(&self) -> BoxFuture<'static, ()> {
        let kv = self.kv.clone();
        Box::pin(async move { SchemaLeases::of(&kv).drain_commits().await })
    }
}
