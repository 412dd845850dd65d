//! Deferred checks of foreign keys, and of unique and exclusion constraints.
//!
//! Each statement checks its rows at once, and defers only the violations. A satisfied key stays satisfied: its referenced row is locked, and the
//! transaction's own later changes are checked again.

use super::children::{Searches, Wanted};
use super::exclusion::find_violations;
use super::parents::parents_exist;
use super::references::{ROWS_PER_BATCH, still_refers};
use super::unique::{NewValues, find_duplicates};
use super::violations::{missing, still_needed};
use crate::operators::{Exec, table_access};
use futures_util::future::BoxFuture;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::deferred::Waiting;
use trandb_sql_catalog::definitions::{ForeignKey, Table};
use trandb_sql_catalog::store::LockMode;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::Value;

/// The checks that run together. There are many, because a referencing table without an index is read once for each window.
const WINDOW: usize = 64 * ROWS_PER_BATCH;

/// Checks the deferred violations: all, or those that are no longer deferred. They stay listed, because a rollback to a savepoint may
/// bring them back.
///
/// # Errors
/// `23503`, `23505`, `23P01`.
pub fn check_deferred<'f>(exec: &'f mut Exec<'_>, all: bool) -> BoxFuture<'f, Result<()>> {
    Box::pin(async move {
        let waiting = exec.environment.deferred.waiting();
        for window in waiting.chunks(WINDOW) {
            check_window(window, all, exec).await?;
        }
        Ok(())
    })
}

/// Checks each constraint's violations together, and reports the oldest one that remains.
async fn check_window(window: &[Arc<Waiting>], all: bool, exec: &mut Exec<'_>) -> Result<()> {
    let mut groups: BTreeMap<_, (Vec<usize>, Vec<&Waiting>)> = BTreeMap::new();
    for (position, waiting) in window.iter().enumerate() {
        groups.entry((waiting.table, waiting.key)).or_default().extend([(position, &**waiting)]);
    }

    let (environment, mut errors) = (exec.environment, BTreeMap::new());
    for ((table, constraint), (positions, waiting)) in groups {
        let Some(table) = environment.catalog.table(table) else { continue };
        let index = table.indexes.iter().position(|index| index.id == constraint);
        let found = match (index, table.foreign_keys.iter().find(|key| key.id == constraint)) {
            (Some(index), _)
                if all || !environment.deferred.defers(constraint, table.indexes[index].deferral) =>
            {
                first_duplicate(table, index, &waiting, exec).await?
            }
            (_, Some(key)) if all || !environment.deferred.waits(key) => {
                first_orphan(table, key, &waiting, exec).await?
            }
            _ => None,
        };
        errors.extend(found.map(|(number, error)| (positions[number], error)));
    }
    errors.pop_first().map_or(Ok(()), |(_, error)| Err(error))
}

async fn first_duplicate(
    table: &Arc<Table>,
    position: usize,
    waiting: &[&Waiting],
    exec: &mut Exec<'_>,
) -> Result<Option<(usize, SqlError)>> {
    for (number, batch) in waiting.chunks(ROWS_PER_BATCH).enumerate() {
        let batch: Vec<NewValues> = (batch.iter())
            .map(|waiting| NewValues { table: table.clone(), position, values: waiting.wanted.clone() })
            .collect();
        let found = match table.indexes[position].is_exclusion() {
            true => Box::pin(find_violations(&batch, 1, exec)).await?.pop(),
            false => {
                find_duplicates(&batch, exec).await?.first().map(|&first| (first, batch[first].violation()))
            }
        };
        if let Some((first, error)) = found {
            return Ok(Some((number * ROWS_PER_BATCH + first, error)));
        }
    }
    Ok(None)
}

async fn first_orphan(
    from: &Arc<Table>,
    key: &ForeignKey,
    waiting: &[&Waiting],
    exec: &mut Exec<'_>,
) -> Result<Option<(usize, SqlError)>> {
    let mut exist = Vec::with_capacity(waiting.len());
    for batch in waiting.chunks(ROWS_PER_BATCH) {
        let wanted: Vec<&[Value]> = batch.iter().map(|waiting| &waiting.wanted[..]).collect();
        exist.extend(parents_exist(key, &wanted, exec).await?);
        exec.pause(batch.len()).await?;
    }

    // A table rewrite may have given a row another key, and the access method may have moved it.
    let is_by_key = table_access(from).stores_rows_by_key(from);
    let (mut suspects, mut wanted) = (Vec::new(), Vec::new());
    for (number, waiting) in waiting.iter().enumerate() {
        if exist[number] {
            continue;
        }
        let row = waiting.row.as_ref().filter(|(keyspace, _)| is_by_key && *keyspace == from.rows.keyspace);
        if row.is_none() && waiting.wanted.iter().any(Value::is_null) {
            continue;
        }
        suspects.push((number, row));
        wanted.extend(row.is_none().then_some(Wanted {
            from,
            key,
            values: &waiting.wanted,
            mode: LockMode::KeyShare,
        }));
    }

    let (mut searches, places) = Searches::new(wanted, exec);
    let mut places = places.into_iter();
    for (number, row) in suspects {
        let Waiting { wanted, row: child, .. } = waiting[number];
        let is_broken = match (row, row.is_none().then(|| places.next()).flatten()) {
            (Some((_, row)), _) => still_refers(from, key, row, wanted, exec).await?,
            (None, Some(place)) => searches.lock_next(place, exec).await?.is_some(),
            (None, None) => false,
        };
        if is_broken {
            let error = if child.is_some() { missing } else { still_needed };
            return Ok(Some((number, error(from, key, wanted, &exec.environment.catalog))));
        }
        exec.pause(1).await?;
    }
    Ok(None)
}
