//! `trandb.staleness`: queries in autocommit mode and read-only transactions read a recent snapshot that the nearest replicas can serve.
//!
//! A stale snapshot is used only if it has the current catalog. So statements never see an outdated schema, or a table whose storage is gone.

use super::Session;
use std::sync::PoisonError;
use trandb_sql_catalog::catalog::Catalog;
use trandb_sql_catalog::store::{Begin, Once, ReadAt};
use trandb_sql_exec::kv::catalog::read_version;
use trandb_sql_types::error::Result;

impl Session {
    /// None if the transaction has to read the current state.
    pub(super) async fn stale_snapshot(&self, catalog: &Catalog) -> Result<Option<ReadAt>> {
        let database = &self.shared.database;
        let Some(snapshot) = self.settings.known().staleness.and_then(|it| database.stale_snapshot(it))
        else {
            return Ok(None);
        };
        let known = || self.shared.of_node.catalog_since.lock().unwrap_or_else(PoisonError::into_inner);
        let at = Some(ReadAt::Snapshot(snapshot));
        if known().is_some_and(|(version, since)| version == catalog.version && since <= snapshot.0) {
            return Ok(at);
        }

        let mut store =
            database.begin(Begin { read_only: true, once: Some(Once::Key), at, ..Begin::default() }).await?;
        let version = read_version(&mut *store).await;
        store.abort().await;
        if version? != catalog.version {
            return Ok(None);
        }
        *known() = Some((catalog.version, snapshot.0));
        Ok(at)
    }

    /// Whether a read-only transaction block is about to run its first query, so that its modes and settings are final.
    pub(super) fn may_become_stale(&self) -> bool {
        self.settings.known().staleness.is_some()
            && !self.is_nested()
            && self.temporary.is_empty()
            && self.open.as_ref().is_some_and(|open| {
                let is_unused = !open.has_run && open.savepoints.is_empty() && !open.store.locks.has_tables();
                is_unused
                    && !open.is_implicit
                    && open.begin.read_only
                    && open.begin.at.is_none()
                    && !open.has_new_catalog
            })
    }

    /// Moves such a transaction to a stale snapshot, if there is one.
    pub(super) async fn become_stale(&mut self) -> Result<()> {
        let catalog = self.catalog(false).await?;
        if let Some(at) = self.stale_snapshot(&catalog).await? {
            let (begin, now) = (self.transaction().begin, self.transaction().now);
            self.restart_with(Begin { at: Some(at), ..begin }, Some(catalog)).await?;
            self.transaction().now = now;
        }
        Ok(())
    }
}
