//! Writing single rows, with their index entries.

use super::{large, movement};
use crate::operators::Exec;
use bytes::Bytes;
use std::sync::Arc;
use trandb_api::fault::{Planted, is_planted};
use trandb_sql_catalog::definitions::{Index, LoadState, Table};
use trandb_sql_catalog::index::{Entry, entries, remove_common};
use trandb_sql_catalog::large::{Encoded, encode_update, split};
use trandb_sql_catalog::row_patch::RowPatch;
use trandb_sql_catalog::row_version::RowVersion;
use trandb_sql_catalog::store::{DuplicateError, Lock, LockMode};
use trandb_sql_catalog::stored::{StoredRow, row_key, versioned_value};
use trandb_sql_expr::functions::definitions::as_index_key;
use trandb_sql_expr::functions::routines::transaction_id;
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_expr::plan::Rules;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::zone::Clock;
use trandb_sql_types::value::{Row, Value, to_text};

/// The patch that encodes a row's new version, and its old stored form.
pub(super) type Patched<'a> = (&'a RowPatch, Bytes);

/// Whether an update is known to change no column of an index or a foreign key.
#[inline]
pub(super) fn keeps_keys(patched: Option<&Patched<'_>>) -> bool {
    patched.is_some_and(|(patch, _)| patch.keeps_keys)
}

/// Computes the generated columns, and the hidden ones of indexes.
pub(in crate::operators) async fn generate(rules: &Rules, row: &mut Row, exec: &mut Exec<'_>) -> Result<()> {
    for (place, expr) in &rules.generated {
        row[*place] = Clock::without(exec.of_row(expr, row)).await?;
    }
    Ok(())
}

pub(super) async fn check_partition(
    table: &Table,
    rules: &Rules,
    row: &[Value],
    exec: &mut Exec<'_>,
) -> Result<()> {
    if exec.condition_holds(rules.partition.as_ref(), row).await? {
        Ok(())
    } else {
        Err(outside_partition(table, row))
    }
}

pub(super) fn outside_partition(table: &Table, row: &[Value]) -> SqlError {
    SqlError::new(
        state::CHECK_VIOLATION,
        format!("new row for relation \"{}\" violates partition constraint", table.name),
    )
    .detail(format!("Failing row contains ({}).", shown(table, row)))
    .table(&table.name)
    .in_schema(table.schema)
}

/// Checks the `NOT NULL` and `CHECK` constraints.
///
/// # Errors
/// `23502`, `23514`, and those of expressions.
pub(in crate::operators) async fn check(
    table: &Table,
    rules: &Rules,
    row: &[Value],
    exec: &mut Exec<'_>,
) -> Result<()> {
    check_patched(table, rules, (row, None), exec).await
}

/// The same for a row that may be decoded only in part.
pub(super) async fn check_patched(
    table: &Table,
    rules: &Rules,
    (row, patched): (&[Value], Option<&Patched<'_>>),
    exec: &mut Exec<'_>,
) -> Result<()> {
    trandb_sql_types::value::size::announce(row.iter().map(Value::weight).sum())?;
    let failing = || match patched {
        Some((patch, stored)) => shown(table, &patch.completed(table, stored, row)),
        None => shown(table, row),
    };
    for (place, (column, value)) in table.columns.iter().zip(row).enumerate() {
        if value.is_null()
            && patched.is_none_or(|(patch, _)| patch.reads(place))
            && table.refuses_null(column)
        {
            let message = format!(
                "null value in column \"{}\" of relation \"{}\" violates not-null constraint",
                column.name, table.name
            );
            return Err(SqlError::new(state::NOT_NULL_VIOLATION, message)
                .detail(format!("Failing row contains ({}).", failing()))
                .table(&table.name)
                .in_schema(table.schema)
                .column(&column.name));
        }
    }
    for (name, condition) in &rules.checks {
        if matches!(exec.of_row(condition, row).await?, Value::Bool(false)) {
            let message =
                format!("new row for relation \"{}\" violates check constraint \"{name}\"", table.name);
            return Err(SqlError::new(state::CHECK_VIOLATION, message)
                .detail(format!("Failing row contains ({}).", failing()))
                .table(&table.name)
                .in_schema(table.schema)
                .constraint(name));
        }
    }
    Ok(())
}

fn shown(table: &Table, row: &[Value]) -> String {
    let visible = table.columns.iter().zip(row).filter(|(column, _)| column.is_visible());
    let text = |(column, value): (&trandb_sql_catalog::definitions::Column, &Value)| match value {
        Value::Null => "null".to_owned(),
        _ if value.is_unloaded() => "...".to_owned(),
        _ => to_text(value, column.ty()),
    };
    visible.map(text).collect::<Vec<_>>().join(", ")
}

/// Shows the key columns of an index with these values.
pub fn key_values_text(table: &Table, index: &Index, values: &[Value]) -> String {
    let (names, values): (Vec<String>, Vec<String>) = index
        .columns
        .iter()
        .zip(values)
        .filter_map(|(part, value)| {
            let column = table.column(part.column)?;
            let name = match column.generated.as_ref().filter(|_| column.is_computed()) {
                Some(expression) => as_index_key(expression.clone()),
                None => quote_name(&column.name),
            };
            Some((name, if value.is_null() { "null".to_owned() } else { to_text(value, column.ty()) }))
        })
        .unzip();
    format!("({})=({})", names.join(", "), values.join(", "))
}

pub(in crate::operators) fn duplicate(table: &Table, index: &Index, row: &[Value]) -> SqlError {
    let values: Row =
        index.columns.iter().filter_map(|part| Some(row[table.place(part.column)?].clone())).collect();
    let message = format!("duplicate key value violates unique constraint \"{}\"", index.name);
    SqlError::new(state::UNIQUE_VIOLATION, message)
        .detail(format!("Key {} already exists.", key_values_text(table, index, &values)))
        .table(&table.name)
        .in_schema(table.schema)
        .constraint(&index.name)
}

/// The duplicate key error for a new row. `index` is the position of a secondary index, or `None` for the primary one.
fn duplicate_key_error(table: &Arc<Table>, index: Option<usize>, row: &[Value]) -> DuplicateError {
    let (table, row) = (table.clone(), row.to_vec());
    Box::new(move || duplicate(&table, index.map_or(&table.rows, |place| &table.indexes[place]), &row))
}

/// Removes a row from an index.
pub(in crate::operators) async fn unindex_row(
    table: &Table,
    index: &Index,
    row: &StoredRow,
    exec: &mut Exec<'_>,
) -> Result<()> {
    delete_entries(index, entries(table, index, &row.values, &row.key), exec).await
}

async fn insert_entries(
    table: &Arc<Table>,
    place: usize,
    row: &[Value],
    entries: Vec<Entry>,
    exec: &mut Exec<'_>,
) -> Result<()> {
    let index = &table.indexes[place];
    if index.only_deletes {
        return Ok(());
    }
    for entry in entries {
        if index.is_automatic && !super::automatic::is_maintained(index, &entry, exec).await? {
            continue;
        }
        let (is_new, error) = (entry.is_unique(), || duplicate_key_error(table, Some(place), row));
        exec.store.put(&index.keyspace, &entry.key, Some(entry.value), is_new.then_some(&error)).await?;
    }
    Ok(())
}

async fn delete_entries(index: &Index, entries: Vec<Entry>, exec: &mut Exec<'_>) -> Result<()> {
    if index.load_state == LoadState::Loading {
        return Ok(());
    }
    for entry in entries {
        if index.is_automatic && !super::automatic::is_maintained(index, &entry, exec).await? {
            continue;
        }
        // The backfill may have written the entry after the snapshot. With the lock, that is no conflict.
        if index.is_building && exec.store.has_single_snapshot() {
            exec.lock(&index.keyspace, &entry.key, Lock::Any(LockMode::Update)).await?;
        }
        // Until a unique index is filled, the entry may be that of another row with the same values.
        if index.is_building
            && entry.is_unique()
            && exec.lock(&index.keyspace, &entry.key, Lock::Any(LockMode::Update)).await? != Some(entry.value)
        {
            continue;
        }
        exec.store.write(&index.keyspace, entry.key, None).await?;
    }
    Ok(())
}

/// The version of the rows that the transaction inserts.
#[inline]
pub(super) fn own_version(exec: &Exec<'_>) -> RowVersion {
    RowVersion::inserted_by(transaction_id(exec.environment))
}

/// Inserts a row. A duplicate key may be reported later: by another write, or at the end of the statement.
///
/// # Errors
/// `23505` for a duplicate key.
pub(in crate::operators) async fn insert(
    table: &Arc<Table>,
    row: &[Value],
    exec: &mut Exec<'_>,
) -> Result<()> {
    let version = own_version(exec);
    insert_version(table, row, version, exec).await
}

/// Inserts a row with a given version.
pub(in crate::operators) async fn insert_version(
    table: &Arc<Table>,
    row: &[Value],
    version: RowVersion,
    exec: &mut Exec<'_>,
) -> Result<()> {
    let (key, value) = (row_key(table, row), versioned_value(table, row, &[], version)?);
    let Encoded { row: value, writes } = split(table, &key, value, &|| Some(large::salt(table, &key, exec)))?;
    if !writes.is_empty() {
        large::write_values(table, writes, exec).await?;
    }
    // A generated row ID is always unique.
    let (is_new, error) = (table.has_primary_key(), || duplicate_key_error(table, None, row));
    exec.store.put(&table.rows.keyspace, &key, Some(value), is_new.then_some(&error)).await?;
    for (place, index) in table.indexes.iter().enumerate() {
        insert_entries(table, place, row, entries(table, index, row, &key), exec).await?;
    }
    Ok(())
}

/// Whether two values certainly have the same encoding.
fn is_identical(old: &Value, new: &Value) -> bool {
    match (old, new) {
        (Value::Null, Value::Null) => true,
        (Value::Int(old), Value::Int(new)) => old == new,
        (Value::Bool(_) | Value::Text(_) | Value::Uuid(_) | Value::Timestamp(_), _) => old == new,
        _ => false,
    }
}

/// Whether some columns of two rows certainly have the same encoding.
pub(super) fn are_identical(
    table: &Table,
    mut ids: impl Iterator<Item = u32>,
    old: &[Value],
    new: &[Value],
) -> bool {
    ids.all(|id| table.place(id).is_some_and(|place| is_identical(&old[place], &new[place])))
}

/// Updates a locked row.
///
/// # Errors
/// `23505` if another row has the new key.
pub(super) async fn update(
    table: &Arc<Table>,
    before: &StoredRow,
    (row, patched): (&[Value], Option<&Patched<'_>>),
    exec: &mut Exec<'_>,
) -> Result<()> {
    let is_kept = |index: &Index| are_identical(table, index.needs(), &before.values, row);
    let new_key = (patched.is_none() && !is_kept(&table.rows)).then(|| row_key(table, row));
    let key = new_key.as_ref().unwrap_or(&before.key);
    let version = before.version.updated_by(own_version(exec), &before.key);
    let salt = || Some(large::salt(table, key, exec));
    let Encoded { row: value, mut writes } = match patched {
        Some((patch, stored)) => split(table, key, patch.apply(stored, row, version)?, &salt)?,
        None => encode_update(table, before, (&key[..], row, version), &salt)?,
    };
    if !writes.is_empty() || !before.large.is_empty() {
        writes.append(&mut large::planted_deletions(before));
        large::write_values(table, writes, exec).await?;
    }
    let is_moved = new_key.as_ref().is_some_and(|key| *key != before.key);
    if is_moved {
        Box::pin(movement::record(table, before, Some(key), exec)).await?;
        exec.store.write(&table.rows.keyspace, before.key.clone(), None).await?;
    }
    let error = || duplicate_key_error(table, None, row);
    exec.store.put(&table.rows.keyspace, key, Some(value), is_moved.then_some(&error)).await?;
    if keeps_keys(patched) {
        return Ok(());
    }
    for (place, index) in table.indexes.iter().enumerate() {
        if !is_moved && is_kept(index) {
            continue;
        }
        if is_planted(Planted::SpatialIndexIgnoresUpdates) && index.options.is_spatial()
            || is_planted(Planted::InvertedIndexIgnoresUpdates) && index.options.method.is_inverted()
        {
            continue;
        }
        let mut old = entries(table, index, &before.values, &before.key);
        let mut new = entries(table, index, row, key);
        remove_common(&mut old, &mut new);
        delete_entries(index, old, exec).await?;
        if !new.is_empty() {
            insert_entries(table, place, row, new, exec).await?;
        }
    }
    Ok(())
}

/// Deletes a locked row.
///
/// # Errors
/// Storage errors.
pub(in crate::operators) async fn delete(
    table: &Table,
    before: &StoredRow,
    exec: &mut Exec<'_>,
) -> Result<()> {
    exec.store.write(&table.rows.keyspace, before.key.clone(), None).await?;
    large::write_values(table, large::deletions(before), exec).await?;
    for index in &table.indexes {
        unindex_row(table, index, before, exec).await?;
    }
    Ok(())
}
