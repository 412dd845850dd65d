//! Brings the rows that an open transaction has written up to a newer definition of their table.

use super::references::Written;
use super::write;
use crate::catalog::{Catalog, OnChange, Table};
use crate::error::Result;
use crate::exec::{Exec, Outer};
use crate::kv::Store;
use crate::store::{Begin, Once, Range, Reading};
use crate::stored::{StoredRow, read_row, row_value};
use bytes::Bytes;
use std::sync::Arc;

/// Rows that are looked at together.
const ROWS_AT_ONCE: usize = 500;

/// Writes the entries of new indexes, and checks new constraints. `then` is the catalog that the rows were written by, with `old` in it.
///
/// # Errors
/// Those of the new constraints.
pub(crate) async fn catch_up(
    then: &Catalog,
    old: &Table,
    table: &Arc<Table>,
    exec: &mut Exec<'_>,
) -> Result<()> {
    let known = then.references_to(table.id);
    let mut references = exec.environment.catalog.references_to(table.id);
    references.retain(|(_, key)| known.iter().all(|(_, known)| known.id != key.id));
    if old.writes_as(table) && references.is_empty() {
        return Ok(());
    }
    // It is not known any more whether a row was deleted or got another key, so no action can be chosen.
    references.iter_mut().for_each(|(_, key)| key.on_delete = OnChange::NoAction);
    let is_new = |&place: &usize| !old.maintains(&table.indexes[place]);
    let indexes: Vec<usize> = (0..table.indexes.len()).filter(is_new).collect();
    let (rules, outer): (_, Outer) = (crate::bind::rules(table, exec.environment)?, Arc::from([]));
    // The rows are locked, so what is committed is what they were before.
    let begin = Begin { read_only: true, once: Some(Once::More), ..Begin::default() };
    let mut committed = exec.database.begin(begin).await?;
    exec.store.begin_statement().await?;

    // All old entries go before any new one comes: two rows may have swapped their values.
    let mut next = Some(Bytes::new());
    while let Some(keys) = written_keys(table, &mut next, exec).await? {
        for before in rows(&mut *committed, table, keys).await? {
            for &place in &indexes {
                write::unindex_row(table, &table.indexes[place], &before, exec).await?;
            }
        }
    }
    next = Some(Bytes::new());
    while let Some(keys) = written_keys(table, &mut next, exec).await? {
        for StoredRow { key, mut values, others } in rows(exec.store, table, keys).await? {
            write::complete(table, &rules, &mut values, &outer, exec).await?;
            exec.store
                .write(&table.rows.keyspace, key.clone(), Some(row_value(table, &values, &others)?))
                .await?;
            let values = Arc::from(values);
            for &place in &indexes {
                write::index_row(table, place, &values, &key, exec).await?;
            }
        }
    }
    exec.store.settle().await?;

    // Foreign keys may read the new indexes.
    let has_new_keys =
        table.foreign_keys.iter().any(|key| old.foreign_keys.iter().all(|known| known.id != key.id));
    next = (has_new_keys || !references.is_empty()).then(Bytes::new);
    while let Some(keys) = written_keys(table, &mut next, exec).await? {
        let mut written = Written::default();
        for before in rows(&mut *committed, table, keys.clone()).await? {
            for (from, key) in &references {
                written.follow(table, from, key, (&before.values, None), &outer, exec).await?;
            }
        }
        if has_new_keys {
            rows(exec.store, table, keys).await?.iter().for_each(|row| written.added(table, &row.values));
        }
        written.settle(&outer, exec).await?;
    }
    committed.abort().await;
    Ok(())
}

/// The next keys of rows that the transaction has written or removed; none at the end.
async fn written_keys(
    table: &Table,
    next: &mut Option<Bytes>,
    exec: &mut Exec<'_>,
) -> Result<Option<Vec<Bytes>>> {
    let Some(start) = next.take() else { return Ok(None) };
    exec.check()?;
    let keyspace = table.rows.keyspace.clone();
    let page = exec
        .store
        .written(Range { keyspace, start, end: None, limit: ROWS_AT_ONCE, how: Reading::Snapshot })
        .await?;
    *next = page.next;
    Ok(Some(page.entries.into_iter().map(|(key, _)| key).collect()))
}

/// The rows of those keys that have one.
async fn rows(store: &mut dyn Store, table: &Table, keys: Vec<Bytes>) -> Result<Vec<StoredRow>> {
    let values = store.get_all(&table.rows.keyspace, keys.clone(), Reading::Snapshot).await?;
    keys.into_iter().zip(values).filter_map(|(key, value)| Some(read_row(table, key, value?))).collect()
}
