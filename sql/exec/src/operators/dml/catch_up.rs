//! Updates the rows that an open transaction has written to a newer definition of their table.

use super::references::{ParentChange, Reference, note_child, referencing_tables};
use super::statement::run_queues;
use super::{automatic, legacy_records, unique, write};
use crate::kv::SqlTransaction;
use crate::kv::large::load;
use crate::operators::{Exec, WRITE_OBSERVERS};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, Deferral, OnChange, Table};
use trandb_sql_catalog::large::encode_update;
use trandb_sql_catalog::store::{Begin, Range, ReadMode, ReadScope, TransactionSize};
use trandb_sql_catalog::stored::{StoredRow, read_row};
use trandb_sql_types::error::{Result, SqlError, state};

/// The rows in one batch.
const ROWS_PER_BATCH: usize = 500;

pub(in crate::operators) fn changed_concurrently(table: &Table) -> SqlError {
    let message =
        format!("could not serialize access due to a concurrent schema change of \"{}\"", table.name);
    SqlError::new(state::SERIALIZATION_FAILURE, message)
}

/// Writes the entries of new indexes, and checks new constraints. The rows were written under the catalog `then`, which contains `old`.
///
/// # Errors
/// Violations of the new constraints. `40001` if the table has a new trigger, which cannot be fired retroactively.
pub fn catch_up<'f>(
    then: &'f Catalog,
    old: &'f Table,
    table: &'f Arc<Table>,
    exec: &'f mut Exec<'_>,
) -> BoxFuture<'f, Result<()>> {
    Box::pin(async move {
        for observer in WRITE_OBSERVERS {
            observer.catalog_changed(then, table, exec).await?;
        }
        if exec.environment.catalog.has_new_triggers(table, then) {
            return Err(changed_concurrently(table));
        }
        let now = &exec.environment.catalog;
        if now.has_legacy_decoding()
            && then.needs_legacy_records(table.id) != now.needs_legacy_records(table.id)
        {
            legacy_records::mark_incomplete(table, exec).await?;
        }
        let known = then.table(table.id).map(|old| Reference::all_to(old, then)).unwrap_or_default();
        let mut references = Reference::all_to(table, &exec.environment.catalog);
        // A new partition of the referencing table may have brought children.
        let referencing = |reference: &Reference, catalog: &Catalog| -> BTreeSet<_> {
            referencing_tables(&reference.from, &reference.key, catalog)
                .iter()
                .map(|(table, _)| table.id)
                .collect()
        };
        references.retain(|reference| {
            let now = referencing(reference, &exec.environment.catalog);
            !known
                .iter()
                .any(|known| known.key.id == reference.key.id && now.is_subset(&referencing(known, then)))
        });
        if old.writes_as(table) && references.is_empty() {
            return Ok(());
        }
        // It is no longer known whether a row was deleted or its key was updated, so no action can be chosen.
        references
            .iter_mut()
            .for_each(|reference| Arc::make_mut(reference).key.on_delete = OnChange::NoAction);
        let is_new = |&place: &usize| !old.maintains(&table.indexes[place]);
        let indexes: Vec<usize> = (0..table.indexes.len()).filter(is_new).collect();
        let is_only_automatic = old.writes_as_declared(table) && references.is_empty();
        if is_only_automatic && !can_afford_rereading(table, exec).await? {
            for &place in &indexes {
                automatic::abandon(&table.indexes[place], exec).await?;
            }
            return exec.store.flush().await;
        }
        let rules = trandb_sql_planner::bind::write_rules(table, true, exec.environment)?;
        // The rows are locked, so their committed versions are the before-images.
        exec.store.await_predecessors().await?;
        let begin = Begin { read_only: true, read_scope: Some(ReadScope::More), ..Begin::default() };
        let mut committed = exec.database.begin(begin).await?;
        exec.store.begin_statement();

        // All old entries are deleted before any new one is inserted, because two rows may have swapped their values.
        let mut next = Some(Bytes::new());
        while let Some(keys) = written_keys(table, &mut next, exec).await? {
            for before in rows(&mut committed, table, keys).await? {
                for &place in &indexes {
                    write::unindex_row(table, &table.indexes[place], &before, exec).await?;
                }
            }
        }
        next = Some(Bytes::new());
        while let Some(keys) = written_keys(table, &mut next, exec).await? {
            for mut row in rows(&mut exec.store, table, keys).await? {
                let is_needed = |place: usize| !table.columns[place].is_dropped && !is_only_automatic;
                super::large::complete(table, (&mut row, None), is_needed, exec).await?;
                let (key, mut values) = (row.key.clone(), row.values.clone());
                if !is_only_automatic {
                    write::generate(&rules, &mut values, exec).await?;
                    write::check(table, &rules, &values, exec).await?;
                    write::check_partition(table, &rules, &values, exec).await?;
                    let next = (&key[..], &values[..], row.version);
                    let encoded = encode_update(table, &row, next, &|| Some(exec.database.random().into()))?;
                    super::large::write_values(table, encoded.writes, exec).await?;
                    exec.store.write(&table.rows.keyspace, key.clone(), Some(encoded.row)).await?;
                }
                let values = Arc::from(values);
                for &place in &indexes {
                    write::index_row(table, place, &values, &key, exec).await?;
                }
            }
        }
        exec.store.flush().await?;

        // Foreign keys may read the new indexes.
        let has_new_keys =
            table.foreign_keys.iter().any(|key| old.foreign_keys.iter().all(|known| known.id != key.id))
                || indexes.iter().any(|place| table.indexes[*place].deferral != Deferral::Never);
        next = (has_new_keys || !references.is_empty()).then(Bytes::new);
        while let Some(keys) = written_keys(table, &mut next, exec).await? {
            for before in rows(&mut committed, table, keys.clone()).await? {
                let deletion = |reference: &Arc<Reference>| ParentChange {
                    reference: reference.clone(),
                    old: reference.values(&before.values),
                    new: None,
                };
                let parents = &mut exec.pending().foreign_keys().parents;
                references.iter().for_each(|reference| _ = parents.push(deletion(reference)));
            }
            if has_new_keys {
                for row in rows(&mut exec.store, table, keys).await? {
                    note_child(table, None, &row.values, exec);
                    unique::note_row(table, None, &row.values, exec);
                }
            }
            Box::pin(run_queues(exec)).await?;
        }
        committed.abort().await;
        Ok(())
    })
}

/// Whether the transaction may read its rows again for the sake of automatic indexes.
async fn can_afford_rereading(table: &Table, exec: &mut Exec<'_>) -> Result<bool> {
    let mut next = Some(Bytes::new());
    let mut is_affordable = automatic::charge(TransactionSize::default(), exec).await?;
    while is_affordable && let Some(keys) = written_keys(table, &mut next, exec).await? {
        let work = TransactionSize { operations: keys.len() as u64, bytes: 0 };
        is_affordable = automatic::charge(work, exec).await?;
    }
    Ok(is_affordable)
}

/// The next keys of rows that the transaction has written or deleted, or `None` at the end.
pub(super) async fn written_keys(
    table: &Table,
    next: &mut Option<Bytes>,
    exec: &mut Exec<'_>,
) -> Result<Option<Vec<Bytes>>> {
    let Some(start) = next.take() else { return Ok(None) };
    exec.check()?;
    let keyspace = table.rows.keyspace.clone();
    let page = exec
        .store
        .written(Range { keyspace, start, end: None, limit: ROWS_PER_BATCH, read_mode: ReadMode::Snapshot })
        .await?;
    *next = page.next;
    Ok(Some(page.entries.into_iter().map(|(key, _)| key).collect()))
}

/// The existing rows with these keys, with the large values of their key columns.
pub(super) async fn rows(
    store: &mut SqlTransaction,
    table: &Table,
    keys: Vec<Bytes>,
) -> Result<Vec<StoredRow>> {
    let mut values = store.get_all(&table.rows.keyspace, keys.clone(), ReadMode::Snapshot).await?;
    let is_wanted = |_, column| table.is_key_column(column);
    load(store, &table.rows.keyspace, (&keys[..], &mut values[..]), ReadMode::Snapshot, &is_wanted).await?;
    keys.into_iter().zip(values).filter_map(|(key, value)| Some(read_row(table, key, value?))).collect()
}
