//! Schema changes and the transactions that are open meanwhile.
//!
//! ```text
//! changer:  publish hidden objects ─▶ expire all catalog copies ─▶ wait for running commits ─▶ fill indexes, check rows
//! writer:   before each statement and before its commit, bring its own rows up to the newest catalog
//! ```
//!
//! So each row is either committed before the schema change reads the table, or written under the new definition. A writer's commit carries
//! a [`Lease`], so the schema change needs no response from the writer's node.

use crate::Session;
use crate::replication::change_log::follow_publications;
use crate::schema::conflicts::{is_replaced, replaced_since, replaces_column, rows_agree};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, Index, Object, TEMPORARY, Table};
use trandb_sql_catalog::index::markers;
use trandb_sql_catalog::store::{Begin, Lease, Mutation};
use trandb_sql_exec::kv::{Database, repeat_if_unknown, replaced};
use trandb_sql_exec::operators::dml::catch_up;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::LockMode;

/// The indexes of a table that a later definition lacks, or has in another keyspace.
fn dropped<'a>(table: &'a Table, later: &'a Table) -> impl Iterator<Item = &'a Index> {
    table.indexes.iter().filter(|index| later.indexes.iter().all(|other| other.keyspace != index.keyspace))
}

/// Whether one of a session's weak table locks was revoked between two catalogs.
fn is_revoked(uses: &[(u32, u8)], then: &Catalog, now: &Catalog) -> bool {
    let revocations = |catalog: &Catalog, table| {
        let modes = [LockMode::AccessShare, LockMode::RowShare, LockMode::RowExclusive];
        modes.map(|mode| catalog.access.table_locks.get(table).map_or(0, |locks| locks.revocations(mode)))
    };
    uses.iter().any(|(table, mode)| {
        revocations(then, table).get(usize::from(*mode)) != revocations(now, table).get(usize::from(*mode))
    })
}

/// Marks as incomplete the automatic indexes that were started during a commit. The commit is decided later, so a snapshot with its rows
/// includes the markers.
async fn abandon_missed_indexes(
    database: &dyn Database,
    then: &Catalog,
    written: &BTreeSet<Arc<str>>,
    now: &Catalog,
) -> Result<()> {
    let mut puts = Vec::new();
    for table in then.tables_in(written) {
        let indexes = now.table(table.id).into_iter().flat_map(|later| later.automatic_indexes());
        puts.extend(indexes.filter(|index| !table.maintains(index)).map(|index| {
            Mutation::new(
                index.keyspace.clone(),
                markers::of_transaction(database.random()),
                Some(Bytes::new()),
                false,
            )
        }));
    }
    if puts.is_empty() {
        return Ok(());
    }
    repeat_if_unknown(|| async {
        let mut store = database.begin(Begin::default()).await?;
        store.write_all(puts.clone()).await?;
        store.commit().await
    })
    .await
}

impl Session {
    /// The catalog for the next statement. The rows that the transaction has written agree with it afterwards.
    pub(crate) async fn statement_catalog(&mut self) -> Result<Arc<Catalog>> {
        // An enclosing statement goes on writing by its catalog.
        if self.nesting.is_catalog_fixed {
            return self.catalog(false).await;
        }
        if self.locks.are_held() {
            Box::pin(self.locks.verify()).await?;
        }
        if self.open.as_ref().is_some_and(|open| open.has_new_catalog) {
            Box::pin(self.follow_other_changes()).await?;
        }
        let catalog = self.catalog(false).await?;
        if self
            .open
            .as_ref()
            .is_some_and(|open| !open.has_new_catalog && open.written_by.version < catalog.version)
        {
            Box::pin(self.follow(&catalog)).await?;
        }
        Ok(catalog)
    }

    /// Brings the transaction's rows up to a catalog that others have committed.
    ///
    /// # Errors
    /// Violations of new constraints. `40001` if a table that it has written to was truncated or rewritten, or if its database has lost its name.
    pub(super) async fn follow(&mut self, now: &Arc<Catalog>) -> Result<()> {
        let Some(open) = self.open.as_mut().filter(|open| open.written_by.version < now.version) else {
            return Ok(());
        };
        if open.has_run && open.written_by.placement_id() != now.placement_id() {
            let message =
                format!("database \"{}\" was renamed or dropped during the transaction", now.database_name());
            return Err(SqlError::new(state::SERIALIZATION_FAILURE, message));
        }
        let then = std::mem::replace(&mut open.written_by, now.clone());
        // A new object gets a higher OID than those that it can refer to.
        open.ddl.oids = None;
        // A table that was dropped refuses the commit by itself.
        let tables: Vec<_> = then
            .tables_in(&open.store.written_keyspaces())
            .into_iter()
            .filter(|table| table.schema != TEMPORARY)
            .filter_map(|table| Some((table, now.table(table.id)?)))
            .collect();
        for (table, later) in &tables {
            if is_replaced(table, later, &then, now) || replaces_column(table, later) {
                return Err(replaced(&table.name));
            }
            for index in dropped(table, later) {
                Box::pin(self.discard_writes(&index.keyspace)).await?;
            }
        }
        for (table, later) in tables {
            Box::pin(async {
                follow_publications(self, [table, later], &then, now).await?;
                let usable = self.without_later_indexes(now).unwrap_or_else(|| now.clone());
                let environment = self.environment(usable);
                catch_up(&then, table, later, &mut self.exec(&environment, &[])).await
            })
            .await?;
        }
        Ok(())
    }

    /// Brings the written rows up to the node's catalog, and gives the commit a lease on that catalog.
    pub(super) async fn lease_catalog(&mut self) -> Result<()> {
        let (catalog, verified_at) = self.shared.verified_catalog(false).await?;
        let now = self.catalog_view(catalog);
        match self.open.as_ref().is_some_and(|open| open.has_new_catalog) {
            true => Box::pin(self.rebase(&now)).await?,
            false => self.follow(&now).await?,
        }

        // A schema change has locked the catalog's version by now.
        let Some(open) = self.open.as_mut().filter(|open| !open.changes_schema()) else { return Ok(()) };
        let (shared, locks, database) = (self.shared.clone(), self.locks.clone(), self.database.clone());
        let commit =
            Arc::new((shared, locks, database, open.written_by.clone(), open.store.written_keyspaces()));
        let renew = move || {
            let commit = commit.clone();
            Box::pin(async move {
                let (shared, locks, database, then, written) = &*commit;
                let (now, at) = shared.verified_catalog(true).await?;
                locks.require_held().await?;
                let now = shared.of_database(now, database.as_ref());
                let is_revoked = is_revoked(&locks.weak_locks.entries(), then, &now);
                if is_revoked || !rows_agree(then, written, &now) {
                    return Ok(None);
                }
                abandon_missed_indexes(&*shared.database, then, written, &now).await?;
                Ok(Some(at))
            }) as BoxFuture<'static, Result<Option<u64>>>
        };
        open.store.set_lease(Lease { verified_at, renew: Arc::new(renew) });
        Ok(())
    }

    /// For a transaction with one snapshot: the catalog without the indexes that were unfilled at that snapshot. None if there are none.
    pub(crate) fn without_later_indexes(&mut self, catalog: &Arc<Catalog>) -> Option<Arc<Catalog>> {
        let open = self
            .open
            .as_mut()
            .filter(|open| open.store.has_single_snapshot() && open.begin.read_scope.is_none())?;
        let first = open.first_catalog.get_or_insert_with(|| catalog.clone());
        if first.version == catalog.version {
            return None;
        }
        // Its own changes come after those that it has followed.
        let committed = if open.has_new_catalog { &open.written_by } else { catalog };
        replaced_since(first, committed).for_each(|table| open.store.refuse(table));

        let shrunk_trees = first.trees_shrunk_in(committed);
        let mut usable = (!shrunk_trees.is_empty()).then(|| Catalog::clone(catalog));
        if let Some(usable) = &mut usable {
            usable.shrunk_trees = shrunk_trees;
        }
        for table in catalog.changed_tables(first) {
            let Some(known) = first.table(table.id).map(|then| &then.indexes) else { continue };
            let is_late =
                |index: &Index| !known.iter().any(|known| known.id == index.id && !known.is_building);
            if table.indexes.iter().any(is_late) {
                let mut table = (**table).clone();
                table.indexes.iter_mut().for_each(|index| index.is_building |= is_late(index));
                usable.get_or_insert_with(|| (**catalog).clone()).put(Object::Table(Arc::new(table)));
            }
        }
        usable.map(Arc::new)
    }
}
