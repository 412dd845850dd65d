//! SQL's catalog for change feeds and restores, with the cluster's errors and users.

use super::roles::authority_of;
use std::sync::Arc;
use trandb_cluster::Error;
use trandb_cluster::access::{Rules, UserId};
use trandb_cluster::keyspace::SQL_PREFIX;
use trandb_sql::external::{CatalogSnapshot, TableRows};
use trandb_sql::privileges::Privileges;
use trandb_sql::{DATABASE, SqlError, state};

/// An error of SQL as the key-value protocols report it.
pub fn from_sql(error: SqlError) -> Error {
    let message = error.fields().message.clone();
    match error.fields().state {
        state::UNDEFINED_TABLE | state::INVALID_CATALOG_NAME | state::INVALID_SCHEMA_NAME => {
            Error::not_found(message)
        }
        state::INSUFFICIENT_PRIVILEGE => Error::denied(message),
        state::INVALID_AUTHORIZATION => Error::unauthenticated(message),
        _ => Error::invalid(message),
    }
}

/// Finds a table in a past catalog, if the current one lets the user read all of its rows. None is the built-in database.
///
/// # Errors
/// `not_found`, `denied` or `unauthenticated`.
pub fn readable_table(
    (past, current): (&CatalogSnapshot, &CatalogSnapshot),
    (database, name): (Option<&str>, &str),
    rules: &Arc<Rules>,
    user: Option<UserId>,
) -> Result<TableRows, Error> {
    let table = past.table(database.unwrap_or(DATABASE), name).map_err(from_sql)?;
    current.authorize(&table, &authority_of(rules, user)).map_err(from_sql)?;
    Ok(table)
}

/// Whether a keyspace of SQL holds values of a table with row-level security. The catalog has some in its statistics.
pub fn has_row_security(keyspace: &str, rules: &Rules) -> bool {
    let markers = &rules.access().acls.public;
    let is_marked = |bits: &u16| bits & Privileges::ROW_SECURITY_MARKER.0 != 0;
    match keyspace.strip_prefix(SQL_PREFIX).and_then(|rest| rest.split_once('.')?.0.parse().ok()) {
        Some(table) => markers.get(&table).is_some_and(is_marked),
        None => markers.values().any(is_marked),
    }
}
