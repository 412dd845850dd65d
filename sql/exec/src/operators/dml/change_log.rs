//! Writes the changes of published rows to the [change log](trandb_sql_catalog::change_log).

use super::large;
use super::write::{are_identical, own_version};
use crate::operators::Exec;
use bytes::Bytes;
use std::borrow::Cow;
use std::sync::Arc;
use trandb_sql_catalog::change_log::{Change, LoggedRow};
use trandb_sql_catalog::definitions::{Index, Table};
use trandb_sql_catalog::large::encode_update;
use trandb_sql_catalog::row_version::RowVersion;
use trandb_sql_catalog::stored::{StoredRow, row_key, row_value};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

#[inline]
pub(in crate::operators) fn is_logged(table: &Arc<Table>, exec: &Exec<'_>) -> bool {
    exec.environment.catalog.logs_changes(table) || exec.logs_changes(table)
}

/// A version of the row `before`. It points to the large values that it keeps, and has the others inline.
fn logged(table: &Table, before: &StoredRow, key: Bytes, values: &[Value]) -> Result<LoggedRow> {
    let row = match before.large.is_empty() {
        true => row_value(table, values, &before.others)?,
        false => encode_update(table, before, (&key, values, RowVersion::NONE), &|| None)?.row,
    };
    Ok((key, row))
}

fn differs(table: &Table, index: &Index, old: &[Value], new: &[Value]) -> bool {
    index.needs().filter_map(|column| table.place(column)).any(|place| old[place] != new[place])
}

/// The stored form of a row that has only the columns of its replica identity.
fn identity(table: &Table, index: &Index, row: &[Value]) -> Result<Bytes> {
    let mut values = vec![Value::Null; row.len()];
    for place in index.needs().filter_map(|column| table.place(column)) {
        values[place] = row[place].clone();
    }
    row_value(table, &values, &[])
}

/// As much of an old row as identifies it.
fn old_row(table: &Table, row: &StoredRow) -> Result<LoggedRow> {
    match table.logged_identity() {
        Some(index) => Ok((row.key.clone(), identity(table, index, &row.values)?)),
        None => logged(table, row, row.key.clone(), &row.values),
    }
}

/// The row, without pointers to large values that may never be committed under their keys.
async fn with_own_values<'r>(
    table: &Table,
    (row, new): (&'r mut StoredRow, Option<&mut [Value]>),
    exec: &mut Exec<'_>,
) -> Result<Cow<'r, StoredRow>> {
    let is_needed = !row.large.is_empty()
        && (new.is_some() || table.logged_identity().is_none())
        && (row.version.xmin() == own_version(exec).xmin() || exec.changes_schema());
    if !is_needed {
        return Ok(Cow::Borrowed(row));
    }
    large::complete(table, (&mut *row, new), |_| true, exec).await?;
    Ok(Cow::Owned(StoredRow::with_key(row.key.clone(), row.values.clone())))
}

pub(super) async fn insert(table: &Table, values: &[Value], exec: &mut Exec<'_>) -> Result<()> {
    let key = row_key(table, values);
    let change = Change::Insert { table: table.id, new: (key.clone(), row_value(table, values, &[])?) };
    exec.log_change(table, &key, change).await
}

/// Must precede the update, which frees large values.
pub(super) async fn update(
    table: &Table,
    old: &mut StoredRow,
    new: &mut [Value],
    exec: &mut Exec<'_>,
) -> Result<()> {
    let old = with_own_values(table, (old, Some(&mut *new)), exec).await?;
    let (old, new) = (&*old, &*new);
    let needs_old = match table.logged_identity() {
        Some(index) if are_identical(table, index.needs(), &old.values, new) => false,
        // Equal values can differ, as 1.0 and 1.00 do.
        Some(index) => {
            differs(table, index, &old.values, new)
                || identity(table, index, &old.values)? != identity(table, index, new)?
        }
        None => true,
    };
    let key = row_key(table, new);
    let change = Change::Update {
        table: table.id,
        old: needs_old.then(|| old_row(table, old)).transpose()?,
        new: logged(table, old, key.clone(), new)?,
    };
    exec.log_change(table, &key, change).await
}

/// Must precede the delete.
pub(in crate::operators) async fn delete(
    table: &Table,
    row: &mut StoredRow,
    exec: &mut Exec<'_>,
) -> Result<()> {
    let row = with_own_values(table, (row, None), exec).await?;
    exec.log_change(table, &row.key, Change::Delete { table: table.id, old: old_row(table, &row)? }).await
}
