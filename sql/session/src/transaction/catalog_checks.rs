//! Orders a commit with the schema changes of other transactions.
//!
//! Locks do that while all nodes respond. A writer's commit also carries a [`Lease`], so a change needs no response from the writer's node.
//! A change that no lock covers is announced before it commits.

use crate::errors::concurrent_change;
use crate::schema::table_locks::weak::require_table_locks;
use crate::{Open, Session};
use futures_util::future::{BoxFuture, Either, select};
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::definitions::Catalog;
use trandb_sql_catalog::store::{Begin, CATALOG, Isolation, Lease, Lock, LockMode};
use trandb_sql_exec::kv::catalog::{ANNOUNCED, Announcement};
use trandb_sql_exec::kv::{Feature, repeat_if_unknown};
use trandb_sql_exec::locks::{Changes, WeakLocks, changed_definition};
use trandb_sql_types::error::Result;

/// How long a change waits for running commits, in microseconds. One of them may be waiting for a row that the change has locked.
const COMMITS_MICROS: u64 = 5_000_000;

/// Fails if a table that a serializable transaction has read is about to gain a descendant, whose rows its commit would not validate.
fn require_whole_reads(locks: &WeakLocks, announced: Option<&Announcement>, catalog: &Catalog) -> Result<()> {
    let mut grown = announced.into_iter().flat_map(|announced| &announced.grown);
    grown
        .find(|table| locks.validates(**table))
        .map_or(Ok(()), |table| Err(changed_definition(*table, catalog)))
}

impl Session {
    /// Checks the table locks of a transaction that has written nothing. A single query has checked its reads already.
    pub(super) async fn check_read_locks(&mut self) -> Result<()> {
        let Some(Open { store, .. }) = self.open.as_deref() else { return Ok(()) };
        let held = &store.locks.tables;
        if held.is_empty() || store.is_single_statement() && !held.has_grants() {
            return Ok(());
        }
        let catalog = self.committed_catalog(held.grants().any(|grant| grant.token.is_some())).await?;
        let open = self.transaction();
        open.store.locks.tables.weak.validate_reads(false);
        require_table_locks(open, &catalog)
    }

    /// Checks a writer's table locks against the node's catalog, and gives the commit a lease on that catalog.
    pub(super) async fn lease_catalog(&mut self) -> Result<()> {
        let current = self.shared.verified_catalog(false).await?;
        let now = self.catalog_view(current.catalog);
        self.require_own_database(&now)?;
        if self.transaction().has_new_catalog {
            Box::pin(self.rebase(&now)).await?;
        }
        let open = self.transaction();
        require_table_locks(open, &now)?;
        require_whole_reads(&open.store.locks.tables.weak, current.announced.as_deref(), &now)?;
        if !self.shared.database.needs_leases() {
            return Ok(());
        }

        let weak = self.transaction().store.locks.tables.weak.clone();
        let commit = Arc::new((self.shared.clone(), self.locks.clone(), weak));
        let renew = move || {
            let commit = commit.clone();
            Box::pin(async move {
                let (shared, locks, weak) = &*commit;
                let now = shared.verified_catalog(true).await?;
                locks.require_held().await?;
                weak.clone().follow(&now.catalog, &BTreeSet::new())?;
                require_whole_reads(weak, now.announced.as_deref(), &now.catalog)?;
                Ok(now.at)
            }) as BoxFuture<'static, Result<u64>>
        };
        self.transaction().store.set_lease(Lease { verified_at: current.at, renew: Arc::new(renew) });
        Ok(())
    }

    /// Tells all nodes that the transaction is about to commit changes for which statements do not wait. The catalog's version is locked.
    pub(super) async fn announce_changes(&mut self) -> Result<()> {
        let (database, open) = (&self.shared.database, self.require_open()?);
        let Changes { grown, redefined, .. } =
            Changes::of(&open.written_by, &open.catalog, open.changed.iter().copied());
        if grown.is_empty() && redefined.is_empty() || !database.has_feature(Feature::SchemaLocks) {
            return Ok(());
        }

        let announcement = Announcement { version: open.catalog.version, grown };
        repeat_if_unknown(|| async {
            let mut store =
                database.begin(Begin { isolation: Isolation::ReadCommitted, ..Begin::default() }).await?;
            // The lock waits for an earlier announcement whose outcome was unknown.
            store.lock(&CATALOG.into(), &[ANNOUNCED.into()], Lock::Any(LockMode::Exclusive)).await?;
            store.write(&CATALOG.into(), ANNOUNCED.into(), Some(announcement.encode()?)).await?;
            store.commit().await
        })
        .await?;
        if announcement.grown.is_empty() {
            database.wait_for_nodes().await;
        } else if let Either::Right(_) =
            select(database.wait_for_commits(), database.sleep(COMMITS_MICROS)).await
        {
            return Err(concurrent_change());
        }
        Ok(())
    }
}
