//! Deferred foreign key checks.
//!
//! Each statement checks its rows at once, and defers only the violations. A satisfied key stays satisfied: its referenced row is locked, and the
//! transaction's own later changes are checked again.

use super::parents::parent_exists;
use super::references::still_refers;
use super::write::reference_error;
use crate::catalog::{ForeignKey, Table};
use crate::error::{Result, SqlError};
use crate::exec::{Exec, rows_with};
use crate::value::Row;

/// Makes sure that what has waited holds now: all of it, or what must not wait any longer. It is remembered all the same, since a savepoint may
/// bring back how things were.
///
/// # Errors
/// `23503`.
pub async fn check_deferred(exec: &mut Exec<'_>, all: bool) -> Result<()> {
    let deferred = exec.environment.deferred.clone();
    let waiting = deferred.waiting();
    for waiting in waiting {
        let Some(from) = exec.environment.catalog.table(waiting.table).cloned() else { continue };
        let Some(key) = from.foreign_keys.iter().find(|key| key.id == waiting.key) else { continue };
        if !all && deferred.waits(key) || parent_exists(key, &waiting.wanted, exec).await? {
            continue;
        }
        let is_broken = match &waiting.row {
            Some((keyspace, row)) if *keyspace == from.rows.keyspace => {
                still_refers(&from, key, row, &waiting.wanted, exec).await?
            }
            // A table rewrite may have given the row another key.
            _ => !rows_with(exec, &from, &key.columns, &waiting.wanted).await?.is_empty(),
        };
        if is_broken {
            let error = if waiting.row.is_some() { missing } else { still_needed };
            return Err(error(&from, key, &waiting.wanted, exec));
        }
    }
    Ok(())
}

fn name_of(key: &ForeignKey, exec: &Exec<'_>) -> String {
    exec.environment.catalog.table(key.to).map_or_else(String::new, |to| to.name.clone())
}

/// A row refers to nothing.
pub(super) fn missing(from: &Table, key: &ForeignKey, wanted: &Row, exec: &Exec<'_>) -> SqlError {
    let message = format!(
        "insert or update on table \"{}\" violates foreign key constraint \"{}\"",
        from.name, key.name
    );
    let text = super::references::key_text(from, &key.columns, wanted);
    let detail = format!("{text} is not present in table \"{}\".", name_of(key, exec));
    reference_error(message, detail, from, &key.name)
}

/// A row went that others refer to.
pub(super) fn still_needed(from: &Table, key: &ForeignKey, wanted: &Row, exec: &Exec<'_>) -> SqlError {
    let to = name_of(key, exec);
    let message = format!(
        "update or delete on table \"{to}\" violates foreign key constraint \"{}\" on table \"{}\"",
        key.name, from.name
    );
    let text = exec
        .environment
        .catalog
        .table(key.to)
        .map_or_else(String::new, |to| super::references::key_text(to, &key.to_columns, wanted));
    reference_error(
        message,
        format!("{text} is still referenced from table \"{}\".", from.name),
        from,
        &key.name,
    )
}
