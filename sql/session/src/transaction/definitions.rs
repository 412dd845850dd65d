//! Chooses the catalog of each statement, so that its definitions fit its snapshot.
//!
//! A statement usually has the newest catalog. The executor checks its reads for changes that are later still. This module covers the
//! opposite case: a snapshot that is older than the catalog.

use crate::Session;
use crate::schema::table_locks::weak::lock_written_tables;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, Column, Index, Object, Table};
use trandb_sql_types::error::Result;

/// Whether a table's rows from the time of an earlier catalog would be missing or misread under its present definition.
fn is_replaced(table: &Table, first: &Catalog, now: &Catalog) -> bool {
    let existed = |object: &Object| {
        first
            .object(object.id())
            .or_else(|| object.qualified_name().and_then(|(schema, name)| first.named(schema, &name)))
    };
    let Some(earlier) = now.object(table.id).and_then(existed) else {
        // A bulk load is partly visible before its commit, and a view may have shown the same rows from another table.
        let users = now.object(table.id).map(|object| now.users_of(object)).unwrap_or_default();
        return table.is_ingested
            || users.into_iter().any(|user| matches!(user, Object::View(_)) && existed(user).is_some());
    };
    let Object::Table(earlier) = earlier else { return true };
    let is_renamed = |column: &Column| {
        earlier.column(column.id).is_some_and(|old| old.name != column.name)
            || earlier.column_named(&column.name).is_some_and(|old| old.id != column.id)
    };
    earlier.rows.keyspace != table.rows.keyspace
        || first.named(table.schema, &table.name).is_some_and(|named| named.id() != table.id)
        || earlier.security != table.security
        || table.visible_columns().any(is_renamed)
}

/// The catalog without some indexes of the tables in which it differs from another one. None if it has no such index.
fn without_indexes(
    catalog: &Catalog,
    other: &Catalog,
    is_unusable: impl Fn(&Table, &Index) -> bool,
) -> Option<Catalog> {
    let mut usable = None;
    for table in catalog.changed_tables(other) {
        if table.indexes.iter().any(|index| is_unusable(table, index)) {
            let mut reduced = Table::clone(table);
            reduced.indexes.iter_mut().for_each(|index| index.is_building |= is_unusable(table, index));
            usable.get_or_insert_with(|| catalog.clone()).put(Object::Table(Arc::new(reduced)));
        }
    }
    usable
}

impl Session {
    /// The catalog for the next statement.
    pub(crate) async fn statement_catalog(&mut self) -> Result<Arc<Catalog>> {
        if self.nesting.keeps_catalog() {
            return self.catalog(false).await;
        }
        if self.locks.are_held() {
            Box::pin(self.locks.verify()).await?;
        }
        if self.open.as_ref().is_some_and(|open| open.has_new_catalog) {
            Box::pin(lock_written_tables(self)).await?;
            Box::pin(self.follow_other_changes()).await?;
            return self.open_catalog();
        }
        let catalog = self.catalog(false).await?;
        if self.open.as_ref().is_some_and(|open| open.written_by.version < catalog.version) {
            Box::pin(lock_written_tables(self)).await?;
            self.follow(&catalog)?;
        }
        Ok(catalog)
    }

    /// Moves the transaction to a catalog that others have committed.
    ///
    /// # Errors
    /// `40001` if one of their changes has not waited for it.
    pub(super) fn follow(&mut self, now: &Arc<Catalog>) -> Result<()> {
        if let Some(open) = self.open.as_mut().filter(|open| open.written_by.version < now.version) {
            open.store.locks.tables.weak.follow(now, &BTreeSet::new())?;
            // A new object gets a higher OID than those that it can refer to.
            (open.written_by, open.ddl.oids) = (now.clone(), None);
        }
        Ok(())
    }

    /// Reduces a statement's catalog to the parts that can be read at its snapshot. None if all can.
    pub(crate) fn catalog_for_snapshot(&mut self, catalog: &Arc<Catalog>) -> Option<Arc<Catalog>> {
        if self.nesting.shared_catalog.is_some() {
            // An index that was dropped since has been complete at the snapshot, but its storage may be gone.
            let (now, database) = (self.shared.node.cached_catalog(), &self.shared.database);
            let is_gone = |_: &Table, index: &Index| database.keyspace_id(&index.keyspace).is_none();
            return (now.version > catalog.version)
                .then(|| without_indexes(catalog, &now, is_gone))?
                .map(Arc::new);
        }

        let open = self
            .open
            .as_mut()
            .filter(|open| open.store.has_single_snapshot() && open.begin.read_scope.is_none())?;
        // Its own changes come after those that it has followed.
        let committed = if open.has_new_catalog { &open.written_by } else { catalog };
        open.first_catalog.take_if(|_| !open.store.may_have_snapshot());
        let first = open.first_catalog.get_or_insert_with(|| committed.clone());
        // A stale snapshot precedes its transaction, so later grants do not apply to it.
        let stale_at = open.begin.at.filter(|_| !catalog.is_past()).map(|at| at.timestamp().0);
        let has_new_grants = |at| self.shared.database.authority().has_grants_after(at);
        if first.version == catalog.version && !stale_at.is_some_and(has_new_grants) {
            return None;
        }
        let changed = committed.changed_tables(first).into_iter();
        changed
            .filter(|table| is_replaced(table, first, committed))
            .for_each(|table| open.store.refuse(table));

        let is_late = |table: &Table, index: &Index| {
            let known = first.table(table.id).map(|then| &then.indexes);
            known.is_some_and(|known| !known.iter().any(|known| known.id == index.id && !known.is_building))
        };
        let (mut usable, shrunk_trees) =
            (without_indexes(catalog, first, is_late), first.trees_shrunk_in(committed));
        if !shrunk_trees.is_empty() {
            usable.get_or_insert_with(|| Catalog::clone(catalog)).shrunk_trees = shrunk_trees;
        }
        if let Some(at) = stale_at {
            usable = Some(usable.unwrap_or_else(|| Catalog::clone(catalog)).reading(at, first.clone()));
        }
        usable.map(Arc::new)
    }
}
