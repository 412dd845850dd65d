//! Deferred checks of foreign keys and unique constraints.
//!
//! Each statement checks its rows at once, and defers only the violations. A satisfied key stays satisfied: its referenced row is locked, and the
//! transaction's own later changes are checked again.

use super::parents::parent_exists;
use super::references::{referencing_tables, still_refers};
use super::unique::find_duplicate;
use super::violations::{missing, still_needed};
use super::write::duplicate;
use crate::exec::{Exec, rows_with, table_access};
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::catalog::{ForeignKey, Table};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

/// Makes sure that what has waited holds now: all of it, or what must not wait any longer. It is remembered all the same, since a savepoint may
/// bring back how things were.
///
/// # Errors
/// `23503`, `23505`.
pub fn check_deferred<'f>(exec: &'f mut Exec<'_>, all: bool) -> BoxFuture<'f, Result<()>> {
    Box::pin(async move {
        let deferred = exec.environment.deferred.clone();
        let waiting = deferred.waiting();
        for waiting in waiting {
            let Some(from) = exec.environment.catalog.table(waiting.table).cloned() else { continue };
            if let Some(index) = from.indexes.iter().find(|index| index.id == waiting.key)
                && (all || !deferred.defers(index.id, index.deferral))
                && let Some(row) = find_duplicate(&from, index, &waiting.wanted, exec).await?
            {
                return Err(duplicate(&from, index, &row));
            }
            let Some(key) = from.foreign_keys.iter().find(|key| key.id == waiting.key) else { continue };
            if !all && deferred.waits(key) || parent_exists(key, &waiting.wanted, exec).await? {
                continue;
            }
            let is_broken = match &waiting.row {
                Some((keyspace, row))
                    if *keyspace == from.rows.keyspace && table_access(&from).stores_rows_by_key(&from) =>
                {
                    still_refers(&from, key, row, &waiting.wanted, exec).await?
                }
                // A table rewrite may have given the row another key, and the access method may have moved it.
                _ => has_children(&from, key, &waiting.wanted, exec).await?,
            };
            if is_broken {
                let error = if waiting.row.is_some() { missing } else { still_needed };
                return Err(error(&from, key, &waiting.wanted, &exec.environment.catalog));
            }
        }
        Ok(())
    })
}

async fn has_children(
    from: &Arc<Table>,
    key: &ForeignKey,
    wanted: &[Value],
    exec: &mut Exec<'_>,
) -> Result<bool> {
    for (table, columns) in referencing_tables(from, key, &exec.environment.catalog) {
        if !rows_with(exec, table, &columns, wanted).await?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}
