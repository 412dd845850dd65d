//! Errors that several statements share.

use trandb_sql_catalog::definitions::Table;
use trandb_sql_types::error::{Result, SqlError, state};

pub(super) fn fail<T>(state: &'static str, message: impl Into<String>) -> Result<T> {
    Err(SqlError::new(state, message))
}

/// Fails with `42P16`.
pub(super) fn invalid_table<T>(message: impl Into<String>) -> Result<T> {
    fail(state::INVALID_TABLE_DEFINITION, message)
}

/// Fails with `42809`.
pub(super) fn wrong_object<T>(message: impl Into<String>) -> Result<T> {
    fail(state::WRONG_OBJECT_TYPE, message)
}

/// Fails with `42804`.
pub(super) fn mismatch<T>(message: impl Into<String>) -> Result<T> {
    fail(state::DATATYPE_MISMATCH, message)
}

pub(super) fn missing_schema(name: &str) -> SqlError {
    SqlError::new(state::INVALID_SCHEMA_NAME, format!("schema \"{name}\" does not exist"))
}

pub(super) fn column_error(state: &'static str, table: &Table, name: &str, fault: &str) -> SqlError {
    SqlError::new(state, format!("column \"{name}\" of relation \"{}\" {fault}", table.name))
}

pub(super) fn repeated_column(name: &str) -> SqlError {
    SqlError::new(state::DUPLICATE_COLUMN, format!("column \"{name}\" specified more than once"))
}

pub(super) fn missing_constraint(table: &Table, name: &str) -> SqlError {
    let message = format!("constraint \"{name}\" of relation \"{}\" does not exist", table.name);
    SqlError::new(state::UNDEFINED_OBJECT, message)
}

pub(super) fn duplicate_constraint(table: &Table, name: &str) -> SqlError {
    let message = format!("constraint \"{name}\" for relation \"{}\" already exists", table.name);
    SqlError::new(state::DUPLICATE_OBJECT, message)
}

/// Returns the position of a visible column, or fails with `42703`.
pub(super) fn place_of(table: &Table, name: &str) -> Result<usize> {
    let found = table.columns.iter().position(|column| column.is_visible() && column.name == name);
    found.ok_or_else(|| column_error(state::UNDEFINED_COLUMN, table, name, "does not exist"))
}

pub(super) fn invalid_value(name: &str, value: &str) -> SqlError {
    SqlError::new(state::INVALID_PARAMETER_VALUE, format!("invalid value for option \"{name}\": \"{value}\""))
}

pub(super) fn invalid_placement(value: &str) -> SqlError {
    invalid_value("placement", value).hint("It can be column, range or reference.")
}
