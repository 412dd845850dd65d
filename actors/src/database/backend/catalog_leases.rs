//! Orders SQL commits and schema changes across nodes.

use crate::context::RunningCommit;
use crate::database::Database;
use futures_util::future::BoxFuture;
use trandb_backend::CatalogLeases;
use trandb_cluster::Timestamp;

impl CatalogLeases for Database {
    /// Needs no right: it only counts, and the commit itself is checked.
    fn begin_commit(&self) -> Box<dyn Send> {
        Box::new(RunningCommit::new(self.context.clone()))
    }

    fn catalog_epoch(&self) -> (u64, u64) {
        let now_ms = self.context.uptime_ms();
        (self.context.transactions.sql_commits.invalidations(now_ms), now_ms)
    }

    fn lease_timestamp(&self) -> Option<Timestamp> {
        // A single node's commits have no lease. If a node joins, one from this timestamp has expired, and is renewed.
        let recent = self.context.granted.recent(self.context.uptime_ms());
        recent.or_else(|| (!self.has_other_nodes()).then_some(Timestamp::ZERO))
    }

    /// Needs no right: it only makes nodes read the catalog again.
    fn expire_catalogs(&self, is_pending: bool) -> BoxFuture<'static, ()> {
        let database = self.clone();
        Box::pin(async move { Database::expire_catalogs(&database, is_pending).await })
    }

    fn needs_catalog_leases(&self) -> bool {
        self.has_other_nodes()
    }

    /// Needs no right: it only waits.
    fn wait_for_commits(&self) -> BoxFuture<'static, ()> {
        let database = self.clone();
        Box::pin(async move { database.drain_commits().await })
    }
}
