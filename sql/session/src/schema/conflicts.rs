//! The conflicts between schema changes and other transactions that table locks do not prevent. Each gives `40001`:
//!
//! - A transaction has read a table without a lock, another one has written to it, and the first then discards its data or its name.
//! - A transaction has written to a table by a definition that was replaced, which takes a lost lock or a trigger's fixed catalog.
//! - A transaction with one snapshot accesses a table that was replaced after the snapshot, where it would find no rows. The same holds
//!   for a table that was bulk loaded after the snapshot, where it could find some of them, and for one that has lost a partition or child.

use super::table_locks::is_permanent;
use crate::Open;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, Object, ObjectId, TEMPORARY, Table};
use trandb_sql_types::error::{Result, SqlError, state};

/// Whether `other` lacks a visible column of `table`.
fn lacks_column(table: &Table, other: &Table) -> bool {
    table.columns.iter().any(|column| column.is_visible() && other.column(column.id).is_none())
}

/// Whether one column has replaced another. Single statements do that without a lock, and their backfill misses an open writer's rows.
pub(crate) fn replaces_column(table: &Table, later: &Table) -> bool {
    lacks_column(table, later) && lacks_column(later, table)
}

/// Whether rows written to `table` cannot be brought up to a later definition: that was made under a lock against writers, the rows have
/// moved, the name belongs to another table, a domain has a new constraint, or a partition was detached.
pub(crate) fn is_replaced(table: &Table, later: &Table, then: &Catalog, catalog: &Catalog) -> bool {
    (table.generation, &table.rows.keyspace) != (later.generation, &later.rows.keyspace)
        || catalog.named(table.schema, &table.name).is_some_and(|named| named.id() != table.id)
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
pub(crate) fn replaced_since<'a>(first: &'a Catalog, now: &'a Catalog) -> impl Iterator<Item = &'a Table> {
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

fn written_since_read(table: &Table) -> SqlError {
    let message = format!(
        "could not serialize access: table \"{}\" was written after this transaction read it",
        table.name
    );
    SqlError::new(state::SERIALIZATION_FAILURE, message)
        .detail("The statement would discard changes that the transaction has not seen.")
        .hint("Run LOCK TABLE on it at the start of the transaction.")
        .table(&table.name)
        .in_schema(table.schema)
}

/// Fails if a statement discards the data or the name of a table with writes that the transaction has not seen. It has locked the table.
pub(super) async fn guard_discarded_tables(
    open: &mut Open,
    (before, after): (&Catalog, &Catalog),
    changed: &BTreeSet<ObjectId>,
    truncates: bool,
) -> Result<()> {
    let committed = open.written_by.clone();
    for old in changed.iter().filter_map(|id| before.table(*id)).filter(|old| old.schema != TEMPORARY) {
        let new = after.table(old.id);
        let is_discarded = new.is_none_or(|new| {
            truncates && new.rows.keyspace != old.rows.keyspace
                || (new.schema, &new.name) != (old.schema, &old.name)
                || lacks_column(old, new)
                || is_detached(old, before, after)
        });
        let members = if old.is_partitioned() {
            committed.members(old.id)
        } else {
            Vec::from_iter(committed.table(old.id))
        };
        for table in members.into_iter().filter(|_| is_discarded) {
            let others = table.indexes.iter().map(|index| &index.keyspace).chain(table.batch_keyspace());
            let (rows, indexes) = (table.rows.keyspace.clone(), Vec::from_iter(others.cloned()));
            for keyspace in indexes.iter().chain([&rows]) {
                if open.store.has_outdated_reads(keyspace).await? {
                    return Err(written_since_read(table));
                }
            }
            let checked = open.store.forbid_writes(&rows, &indexes).await;
            checked.map_err(|error| if error.is_retryable() { written_since_read(table) } else { error })?;
        }
    }
    Ok(())
}

/// Whether the rows that were written to these keyspaces under `then` can be committed unchanged under `now`, apart from automatic indexes.
pub(crate) fn rows_agree(then: &Catalog, written: &BTreeSet<Arc<str>>, now: &Catalog) -> bool {
    let agrees = |table: &Arc<Table>| {
        // A table that was dropped refuses the commit by itself.
        let Some(later) = now.table(table.id) else { return true };
        let references = |catalog: &Catalog, table: &Table| -> BTreeSet<_> {
            catalog
                .references_to(table.id)
                .iter()
                .chain(&catalog.references_through_ancestors(table))
                .map(|(_, key)| key.id)
                .collect()
        };
        !is_replaced(table, later, then, now)
            && !now.has_new_triggers(later, then)
            && table.writes_as_declared(later)
            && (then.logs_changes(table) || !now.logs_changes(later))
            && !then.logs_too_little_for(table, later)
            && now.aggregates_not_in(then, table.id).next().is_none()
            && is_permanent(then, table.id) == is_permanent(now, table.id)
            && references(now, later).is_subset(&references(then, table))
    };
    then.version == now.version || then.tables_in(written).into_iter().all(agrees)
}
