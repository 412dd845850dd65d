//! Migrations beside other transactions. Schema changes take no table locks, so conflicts are detected instead:
//!
//! - A transaction that has scanned a table and then discards its data or its name fails if another one has written to the table since the scan.
//! - Truncating or dropping a table counts as a scan, unless the transaction ends with that statement.
//! - A transaction that has written to a table fails if the table was replaced before its commit.
//! - A transaction with one snapshot fails when it accesses a table that was replaced after the snapshot, where it would find no rows.
//!   It also fails for a table that was bulk loaded after the snapshot, where it could find some of them, and for one that has lost a
//!   partition or child.
//!
//! **Caveat:** a commit that is already running while a table is renamed, and not dropped, may still add its rows to the renamed table.

use super::Session;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::catalog::{Catalog, ForeignKey, Object, ObjectId, TEMPORARY, Table};
use trandb_sql_catalog::store::Amendment;
use trandb_sql_exec::kv::KvTransaction;
use trandb_sql_types::error::{Result, SqlError, state};

/// The error for a transaction that has used a table that was replaced meanwhile.
pub(super) fn replaced(table: &str) -> SqlError {
    let message =
        format!("could not serialize access: table \"{table}\" was truncated or rewritten concurrently");
    SqlError::new(state::SERIALIZATION_FAILURE, message)
}

/// Whether `other` lacks a visible column of `table`.
fn lacks_column(table: &Table, other: &Table) -> bool {
    table.columns.iter().any(|column| column.is_visible() && other.column(column.id).is_none())
}

/// Whether rows written to `table` would miss a migration: its rows have moved, its name belongs to another table, one column has replaced another,
/// a domain has a new constraint, or a partition was detached.
pub(super) fn is_replaced(table: &Table, later: &Table, then: &Catalog, catalog: &Catalog) -> bool {
    table.rows.keyspace != later.rows.keyspace
        || catalog.named(table.schema, &table.name).is_some_and(|named| named.id() != table.id)
        || lacks_column(table, later) && lacks_column(later, table)
        || catalog.has_stricter_domains(then, table)
        || is_detached(table, then, catalog)
        || later
            .foreign_keys
            .iter()
            .flat_map(|key| then.members(key.to))
            .any(|referenced| is_detached(referenced, then, catalog))
}

/// Whether a partition has left one of its ancestors.
fn is_detached(table: &Table, then: &Catalog, now: &Catalog) -> bool {
    let has_left =
        |old: &Table| old.is_partition() && now.table(old.id).is_none_or(|new| new.parents != old.parents);
    has_left(table) || then.ancestors(table).iter().any(|ancestor| has_left(ancestor))
}

/// The tables of `now` that a snapshot taken under `first` must not access.
pub(super) fn replaced_since<'a>(first: &'a Catalog, now: &'a Catalog) -> impl Iterator<Item = &'a Table> {
    let had_other_rows = |table: &&Table| {
        if table.is_ingested && first.object(table.id).is_none() {
            return true;
        }
        let earlier = [first.object(table.id), first.named(table.schema, &table.name)];
        earlier.into_iter().flatten().any(|earlier| match earlier {
            Object::Table(earlier) => earlier.rows.keyspace != table.rows.keyspace,
            other => other.id() != table.id,
        })
    };
    now.changed_tables(first).into_iter().map(|table| &**table).filter(had_other_rows)
}

/// The permanent tables of `before` that have changed, or whose ancestor has been detached or has new triggers.
fn affected_tables<'a>(before: &'a Catalog, after: &Catalog) -> Vec<&'a Arc<Table>> {
    let mut ids = BTreeSet::new();
    for table in before.changed_tables(after) {
        ids.insert(table.id);
        if is_detached(table, before, after) {
            ids.extend(before.descendants(table.id).iter().map(|descendant| descendant.id));
        }
        if after.table(table.id).is_some_and(|later| after.has_new_triggers(later, before)) {
            ids.extend(after.descendants(table.id).iter().map(|descendant| descendant.id));
        }
    }
    ids.into_iter().filter_map(|id| before.table(id)).filter(|table| table.schema != TEMPORARY).collect()
}

impl Session {
    /// Observes the tables that a statement has truncated or dropped, so that [`Self::guard_migrated_tables`] protects later writes to them.
    /// The writes beside a single statement need no protection, because they are concurrent with it.
    pub(super) async fn watch_discarded_rows(
        &mut self,
        after: &Catalog,
        changed: &BTreeSet<ObjectId>,
    ) -> Result<()> {
        let Some(open) = self.open.as_mut().filter(|open| !open.store.is_single_statement()) else {
            return Ok(());
        };
        let (committed, before) = (open.written_by.clone(), open.catalog.clone());
        for table in changed.iter().filter_map(|id| committed.table(*id)) {
            let has_rows = |catalog: &Catalog| {
                catalog.table(table.id).is_some_and(|other| other.rows.keyspace == table.rows.keyspace)
            };
            if has_rows(&before) && !has_rows(after) {
                open.store.amend(Amendment::Observe(table.rows.keyspace.clone())).await?;
            }
        }
        Ok(())
    }

    /// Before the commit of a schema change: makes it fail if it would discard a write that it has not seen.
    pub(super) async fn guard_migrated_tables(&mut self) -> Result<()> {
        let Some(open) = &mut self.open else { return Ok(()) };
        let (before, after) = (open.written_by.clone(), open.catalog.clone());

        let mut affects_writers = false;
        for table in affected_tables(&before, &after) {
            let kept = after.table(table.id).filter(|later| later.rows.keyspace == table.rows.keyspace);
            if kept.is_none_or(|later| later.name != table.name || lacks_column(table, later))
                || is_detached(table, &before, &after)
                || kept.is_some_and(|later| after.has_new_triggers(later, &before))
            {
                let indexes = table.indexes.iter().map(|index| index.keyspace.clone()).collect();
                let (rows, closes) = (table.rows.keyspace.clone(), kept.is_none());
                open.store.amend(Amendment::ForbidWrites { rows, indexes, closes }).await?;
                affects_writers = true;
            }
        }

        // A writer that waits for one of this transaction's locks goes on before its node hears of the commit.
        let is_new = |table: &Table, key: &ForeignKey| {
            before.table(table.id).is_none_or(|then| then.foreign_keys.iter().all(|known| known.id != key.id))
        };
        affects_writers |= after.changed_tables(&before).into_iter().any(|table| {
            table.foreign_keys.iter().any(|key| before.table(key.to).is_some() && is_new(table, key))
        });
        if affects_writers {
            self.shared.database.announce_change().await;
        }
        Ok(())
    }
}
