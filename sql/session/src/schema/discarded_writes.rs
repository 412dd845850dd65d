//! Keeps a schema change from discarding writes that its transaction has not seen.
//!
//! A query's lock does not exclude writers. So a transaction can read a table, miss a later write, and then drop, truncate or rename the
//! table. PostgreSQL loses that write. Here the statement fails with `40001`.

use crate::Open;
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::{Catalog, ObjectId, TEMPORARY, Table};
use trandb_sql_catalog::store::table_of_keyspace;
use trandb_sql_types::error::{Result, SqlError, state};

/// Whether `other` lacks a visible column of `table`.
fn lacks_column(table: &Table, other: &Table) -> bool {
    table.columns.iter().any(|column| column.is_visible() && other.column(column.id).is_none())
}

/// Whether a partition has left one of its ancestors.
fn is_detached(table: &Table, then: &Catalog, now: &Catalog) -> bool {
    let has_left =
        |old: &Table| old.is_partition() && now.table(old.id).is_none_or(|new| new.parents != old.parents);
    has_left(table) || then.ancestors(table).iter().any(|ancestor| has_left(ancestor))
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
            let (rows, mut indexes) = (table.rows.keyspace.clone(), Vec::from_iter(others.cloned()));
            for keyspace in indexes.iter().chain([&rows]) {
                if open.store.has_outdated_reads(keyspace).await? {
                    return Err(written_since_read(table));
                }
            }
            // An automatic index can have been dropped since it was scanned.
            let scanned = open.store.scanned_keyspaces();
            indexes.extend(scanned.filter(|name| table_of_keyspace(name) == Some(table.id)).cloned());
            let checked = open.store.forbid_writes(&rows, &indexes).await;
            checked.map_err(|error| if error.is_retryable() { written_since_read(table) } else { error })?;
        }
    }
    Ok(())
}
