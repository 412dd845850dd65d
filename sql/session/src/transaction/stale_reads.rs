//! `trandb.staleness`: queries in autocommit mode and read-only transactions read a recent snapshot that the nearest replicas can serve.
//!
//! A stale snapshot is used only if it has the current catalog. So statements never see an outdated schema, or a table whose storage is gone.

use crate::planning::explain_options::analyzed;
use crate::planning::{Planned, Plans};
use crate::{Prepared, Session};
use std::sync::PoisonError;
use trandb_sql_catalog::definitions::Catalog;
use trandb_sql_catalog::store::{Begin, Isolation, ReadAt, ReadScope};
use trandb_sql_exec::kv::catalog::read_version;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::Statement;

impl Session {
    /// None if the transaction has to read the current state.
    pub(super) async fn stale_snapshot(&self, catalog: &Catalog) -> Result<Option<ReadAt>> {
        let database = &self.shared.database;
        let Some(snapshot) = self.settings.known().staleness.and_then(|it| database.stale_snapshot(it))
        else {
            return Ok(None);
        };
        let known = || self.shared.node.catalog_since.lock().unwrap_or_else(PoisonError::into_inner);
        let at = Some(ReadAt::Snapshot(snapshot));
        if known().is_some_and(|(version, since)| version == catalog.version && since <= snapshot.0) {
            return Ok(at);
        }

        let mut store = database
            .begin(Begin { read_only: true, read_scope: Some(ReadScope::Key), at, ..Begin::default() })
            .await?;
        let version = read_version(&mut store).await;
        store.abort().await;
        if version? != catalog.version {
            return Ok(None);
        }
        *known() = Some((catalog.version, snapshot.0));
        Ok(at)
    }

    /// Whether the staleness applies to a query that needs a transaction, as one with a `STABLE` function does.
    pub(crate) fn may_run_stale(&self, plans: &Plans) -> bool {
        self.settings.known().staleness.is_some()
            && self.temporary.is_empty()
            && !plans.calls_native
            && matches!(&*plans.generic, Planned::Query(query) if !query.plan.is_volatile())
    }

    /// Makes the new transaction of such a query a read-only one at a stale snapshot, if there is one.
    pub(crate) async fn make_query_stale(
        &mut self,
        prepared: &Prepared,
        statement: &Statement,
    ) -> Result<()> {
        let begin = self.transaction().begin;
        let is_query = matches!(analyzed(statement).unwrap_or(statement), Statement::Query(_));
        if !is_query || begin.at.is_some() {
            return Ok(());
        }
        let catalog = self.catalog(false).await?;
        let plans = self.planned(prepared, &catalog, false)?;
        if !self.may_run_stale(&plans) {
            return Ok(());
        }
        match self.stale_snapshot(&catalog).await? {
            None => Ok(()),
            at => self.restart(Begin { at, read_only: true, ..begin }, Some(catalog)).await,
        }
    }

    /// Whether such a query has tried to write, through a volatile function that a stable one calls. It then runs again on the current data.
    pub(crate) fn is_stale_write(&self, error: &SqlError) -> bool {
        error.state() == state::READ_ONLY_SQL_TRANSACTION
            && self.open.as_ref().is_some_and(|open| open.begin.at.is_some() && !open.catalog.is_past())
    }

    /// With a staleness, a read-only transaction has one snapshot even if no stale one is available.
    pub(super) fn effective_isolation(&self, begin: Begin) -> Isolation {
        let is_raised = begin.read_only
            && !begin.isolation.has_single_snapshot()
            && self.settings.known().staleness.is_some();
        if is_raised { Isolation::RepeatableRead } else { begin.isolation }
    }

    /// Whether a read-only transaction block is about to run its first query, so that its modes and settings are final.
    pub(crate) fn may_become_stale(&self) -> bool {
        !self.is_nested()
            && self.temporary.is_empty()
            && self.open.as_ref().is_some_and(|open| {
                open.begin.read_only
                    && !open.is_implicit
                    && !open.has_run
                    && open.savepoints.is_empty()
                    && !open.store.locks.tables.has_grants()
                    && open.begin.at.is_none()
                    && !open.has_new_catalog
            })
    }

    /// Moves such a transaction to a stale snapshot, if there is one. It may also have set or reset the staleness since it began.
    pub(crate) async fn become_stale(&mut self) -> Result<()> {
        let catalog = self.catalog(false).await?;
        let at = self.stale_snapshot(&catalog).await?;
        let (begin, now) = (self.transaction().begin, self.transaction().now);
        let needs_single_snapshot = self.effective_isolation(begin).has_single_snapshot();
        if at.is_some() || needs_single_snapshot != self.transaction().store.has_single_snapshot() {
            self.restart(Begin { at, ..begin }, Some(catalog)).await?;
            self.transaction().now = now;
        }
        Ok(())
    }
}
