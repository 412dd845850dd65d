//! Deferrable unique constraints. Their indexes allow duplicates, which are looked for at the end of the statement.
//!
//! The check locks the common prefix of the entries, so that a second writer of the same values waits. A lock can be lost, so the
//! entries are also read as [`Reading::Checked`].

use super::references::columns;
use super::write;
use crate::exec::keys::after;
use crate::exec::{Exec, rows_with};
use bytes::Bytes;
use std::sync::Arc;
use trandb_sql_catalog::catalog::{Deferral, Index, Table};
use trandb_sql_catalog::deferred::Waiting;
use trandb_sql_catalog::store::{Lock, LockMode, Range, Reading};
use trandb_sql_catalog::stored::entry_key;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value};

/// The prefix that a row's entry shares with its duplicates. None unless the index is deferrable and the row can have any.
pub fn deferrable_key(table: &Table, index: &Index, row: &[Value]) -> Option<Bytes> {
    let has_null = || columns(table, &column_ids(index), row).iter().any(Value::is_null);
    (index.deferral != Deferral::Never && (index.options.nulls_not_distinct || !has_null()))
        .then(|| entry_key(table, index, row, &Bytes::new()).0)
}

fn column_ids(index: &Index) -> Vec<u32> {
    index.columns.iter().map(|part| part.column).collect()
}

/// Queues the checks of the constraints that a row has new values for.
pub(super) fn note_row(table: &Arc<Table>, old: Option<&Row>, row: &Row, exec: &mut Exec<'_>) -> Result<()> {
    for (position, index) in table.indexes.iter().enumerate() {
        let key = deferrable_key(table, index, row);
        if key.is_some() && key != old.and_then(|old| deferrable_key(table, index, old)) {
            let values = columns(table, &column_ids(index), row);
            exec.charge(values.iter().map(Value::weight).sum())?;
            exec.pending().unique.push((table.clone(), position, values));
        }
    }
    Ok(())
}

pub(super) async fn check_queued(exec: &mut Exec<'_>) -> Result<()> {
    for (table, position, values) in std::mem::take(&mut exec.pending().unique) {
        let index = &table.indexes[position];
        let Some(row) = Box::pin(find_duplicate(&table, index, &values, exec)).await? else { continue };
        if !exec.environment.deferred.defers(index.id, index.deferral) {
            return Err(write::duplicate(&table, index, &row));
        }
        exec.environment.deferred.push(Waiting {
            table: table.id,
            key: index.id,
            wanted: values,
            row: None,
        })?;
    }
    Ok(())
}

/// If several rows have these values in an index, returns a row with only these values.
pub(super) async fn find_duplicate(
    table: &Arc<Table>,
    index: &Index,
    values: &[Value],
    exec: &mut Exec<'_>,
) -> Result<Option<Row>> {
    let (ids, mut row) = (column_ids(index), vec![Value::Null; table.columns.len()]);
    ids.iter()
        .filter_map(|id| table.place(*id))
        .zip(values)
        .for_each(|(place, value)| row[place] = value.clone());
    let Some(prefix) = deferrable_key(table, index, &row) else { return Ok(None) };
    exec.pause(1).await?;
    exec.lock(&index.keyspace, &prefix, Lock::Any(LockMode::Update)).await?;

    let (end, mut next, mut count) = (after(&prefix), Some(prefix), 0);
    while let Some(start) = next.filter(|_| count < 2) {
        let range = Range {
            keyspace: index.keyspace.clone(),
            start,
            end: end.clone(),
            limit: 2,
            how: Reading::Checked,
        };
        let page = exec.store.scan(range).await?;
        (next, count) = (page.next, count + page.entries.len());
    }
    if index.is_building {
        count = count.max(rows_with(exec, table, &ids, values).await?.len());
    }
    Ok((count > 1).then_some(row))
}
