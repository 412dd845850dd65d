//! Concurrent changes of the rows that `UPDATE`, `DELETE`, `MERGE` and `FOR UPDATE` have found.
//!
//! A statement filters on its snapshot, so it locks only rows that its policies and conditions pass. The lock returns the row's newest
//! version. If that is another one, it replaces the row's part of the joined row, and the [`Recheck`] steps decide whether the statement
//! goes on with it. At `REPEATABLE READ` and above, that is a serialization failure instead.

use super::access::Seen;
use super::member::Layout;
use super::movement::{self, is_same_row};
use super::write::own_version;
use crate::kv::large::load;
use crate::operators::{Exec, Outer, table_access};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use trandb_sql_catalog::definitions::Table;
use trandb_sql_catalog::encoding::has_pointers;
use trandb_sql_catalog::row_version::RowVersion;
use trandb_sql_catalog::store::{LockMode, ReadMode, Values};
use trandb_sql_catalog::stored::{StoredRow, read_row};
use trandb_sql_expr::plan::{Expr, LockWait, Recheck};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Value, equal};

pub(in crate::operators) fn concurrent_update() -> SqlError {
    SqlError::new(state::SERIALIZATION_FAILURE, "could not serialize access due to concurrent update")
}

/// Whether the statement had changed a row by the time that it read this version.
pub(super) async fn is_touched(table: &Table, row: &StoredRow, exec: &mut Exec<'_>) -> Result<bool> {
    let is_by_other = row.version != RowVersion::NONE && row.version.xmin() != own_version(exec).xmin();
    Ok(!is_by_other && exec.has_touched(table, &row.key).await?)
}

/// Locks rows of the target, and returns the newest version of each that still exists, even under another key. None if one is locked
/// and the statement does not wait.
pub(super) async fn lock_newest(
    layout: &Layout,
    seen: &[Seen<'_>],
    lock_options: (LockMode, LockWait),
    exec: &mut Exec<'_>,
) -> Result<Option<Vec<Option<StoredRow>>>> {
    let table = &layout.table;
    let Some(values) = table_access(table).lock_rows(table, seen, lock_options, exec).await? else {
        return Ok(None);
    };
    newest_versions(layout, seen, values, lock_options, exec).await
}

/// The same once the keys are locked, and have these values.
pub(super) async fn newest_versions(
    layout: &Layout,
    seen: &[Seen<'_>],
    mut values: Values,
    lock_options: (LockMode, LockWait),
    exec: &mut Exec<'_>,
) -> Result<Option<Vec<Option<StoredRow>>>> {
    let table = &layout.table;
    exec.sequence_values().expire_reserves();
    if values.iter().flatten().any(|row| has_pointers(row)) {
        Box::pin(load_like_seen(layout, seen, &mut values, lock_options.0, exec)).await?;
    }

    let (mut rows, mut gone) = (Vec::with_capacity(seen.len()), Vec::new());
    for (&(key, row), value) in seen.iter().zip(values) {
        let version = layout.version_in(row);
        let newest = value.map(|value| read_row(table, key.clone(), value)).transpose()?;
        let newest = newest.filter(|newest| is_same_row(table, (key, version), newest));
        if newest.is_none() && !exec.has_touched(table, key).await? {
            gone.push((rows.len(), (key, version)));
        }
        rows.push(newest);
    }

    if !gone.is_empty() && exec.store.has_single_snapshot() {
        return Err(concurrent_update());
    }
    // `SKIP LOCKED` may leave out a row that has just moved.
    if !gone.is_empty() && lock_options.1 != LockWait::Skip {
        let (places, gone): (Vec<usize>, Vec<_>) = gone.into_iter().unzip();
        let Some(moved) = Box::pin(movement::follow(layout, &gone, lock_options, exec)).await? else {
            return Ok(None);
        };
        for (place, mut row) in places.into_iter().zip(moved) {
            if let Some(row) = row.as_mut().filter(|row| !row.large.is_empty()) {
                let found = seen[place].1;
                let is_needed = |place: usize| layout.is_loaded(found, table.columns[place].id);
                Box::pin(super::large::complete(table, (row, None), is_needed, exec)).await?;
            }
            rows[place] = row;
        }
    }
    Ok(Some(rows))
}

/// Loads the large values of locked rows, in the columns in which the statement has seen values.
async fn load_like_seen(
    layout: &Layout,
    seen: &[Seen<'_>],
    rows: &mut [Option<Bytes>],
    mode: LockMode,
    exec: &mut Exec<'_>,
) -> Result<()> {
    let (table, keys) = (&layout.table, Vec::from_iter(seen.iter().map(|(key, _)| Bytes::clone(key))));
    let is_wanted = |row: usize, column| table.is_key_column(column) || layout.is_loaded(seen[row].1, column);
    // This mode accepts a row whose other columns have changed since the snapshot.
    let is_lenient = mode == LockMode::KeyShare && exec.store.has_single_snapshot();
    let read_mode = if is_lenient { ReadMode::Snapshot } else { ReadMode::Current };
    load(&mut exec.store, &table.rows.keyspace, (&keys[..], rows), read_mode, &is_wanted).await
}

/// Whether a row was updated between two reads, possibly to equal values.
///
/// # Errors
/// `40001` if so, and all statements of the transaction share one snapshot.
pub(super) fn is_updated(
    (seen, seen_version): (&[Value], RowVersion),
    (newest, version): (&[Value], RowVersion),
    exec: &Exec<'_>,
) -> Result<bool> {
    // `NaN` is equal to itself only in the second comparison.
    let has_other_values = seen != newest && !equal(seen, newest);
    let is_by_other = version != seen_version && version.xmin() != own_version(exec).xmin();
    if exec.store.has_single_snapshot() && (has_other_values || is_by_other) {
        return Err(concurrent_update());
    }
    Ok(has_other_values || version != seen_version)
}

/// Puts the newest version of a row at the start of `found`. Returns whether that needs a [`recheck`].
pub(super) fn replace_seen(
    layout: &Layout,
    found: &mut [Value],
    newest: &StoredRow,
    exec: &Exec<'_>,
) -> Result<bool> {
    let (current, seen_version) = (layout.in_target(&newest.values), layout.version_in(found));
    let seen = &mut found[..current.len()];
    if newest.version == seen_version && *current == *seen {
        return Ok(false);
    }
    let is_updated = is_updated((seen, seen_version), (&current, newest.version), exec)?;
    seen.clone_from_slice(&current);
    found[current.len()] = newest.version.superseding(is_updated).into();
    Ok(true)
}

/// Runs the steps on a row after [`replace_seen`], and returns whether it passes. `versions` are the positions of the new versions.
pub(super) async fn recheck(
    steps: &[Recheck],
    row: &mut [Value],
    versions: &[usize],
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<bool> {
    if !run(steps, row, Pass::Query, outer, exec).await? {
        return Ok(false);
    }
    for &place in versions {
        if let Some(version) = RowVersion::of(&row[place]) {
            row[place] = version.superseding(false).into();
        }
    }
    run(steps, row, Pass::Outputs, outer, exec).await
}

/// Which steps run.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    Query,
    NullableSide,
    /// Only the computed columns, because `ctid` was NULL in them.
    Outputs,
}

fn run<'a>(
    steps: &'a [Recheck],
    row: &'a mut [Value],
    pass: Pass,
    outer: &'a Outer,
    exec: &'a mut Exec<'_>,
) -> BoxFuture<'a, Result<bool>> {
    Box::pin(async move {
        for step in steps {
            let is_passed = match (step, pass) {
                (Recheck::Compute(place, expr), _) => {
                    row[*place] = exec.compute(expr, row, outer).await?;
                    true
                }
                (Recheck::Nullable(columns, side), Pass::Outputs) => {
                    is_absent(&row[columns.clone()]) || run(side, row, pass, outer, exec).await?
                }
                (_, Pass::Outputs) | (Recheck::Exists(_), Pass::Query) => true,
                (Recheck::Require(condition), _) => exec.compute(condition, row, outer).await?.is_true(),
                (Recheck::Exists(columns), _) => !is_absent(&row[columns.clone()]),
                (Recheck::Nullable(columns, side), _) => {
                    if !run(side, row, Pass::NullableSide, outer, exec).await? {
                        row[columns.clone()].fill(Value::Null);
                    }
                    true
                }
            };
            if !is_passed {
                return Ok(false);
            }
        }
        Ok(true)
    })
}

/// Whether these are the columns of the row that an outer join adds.
pub(super) fn is_absent(columns: &[Value]) -> bool {
    columns.iter().all(Value::is_null)
}

/// [`replace_seen`] and [`recheck`] for the target of a change. Returns None if the row is unchanged, or else whether it passes.
pub(super) async fn recheck_target(
    layout: &Layout,
    found: &mut [Value],
    newest: &StoredRow,
    condition: Option<&Expr>,
    exec: &mut Exec<'_>,
) -> Result<Option<bool>> {
    if !replace_seen(layout, found, newest, exec)? {
        return Ok(None);
    }
    let (steps, versions) = (Recheck::requiring(condition), [layout.version_place()]);
    Box::pin(recheck(&steps, found, &versions, &Outer::default(), exec)).await.map(Some)
}
