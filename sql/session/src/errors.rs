//! The errors that several modules report.

use std::sync::atomic::{AtomicBool, Ordering};
use trandb_sql_types::error::{Result, SqlError, state};

pub(crate) fn without_transaction() -> SqlError {
    SqlError::internal("a statement has no transaction")
}

pub fn failed() -> SqlError {
    let message = "current transaction is aborted, commands ignored until end of transaction block";
    SqlError::new(state::IN_FAILED_SQL_TRANSACTION, message)
}

pub fn concurrent_change() -> SqlError {
    SqlError::new(
        state::SERIALIZATION_FAILURE,
        "could not serialize access due to a concurrent schema change",
    )
}

/// Fails with `57014` if the flag is set.
pub(crate) fn check_cancelled(is_cancelled: &AtomicBool) -> Result<()> {
    if is_cancelled.load(Ordering::Relaxed) { Err(SqlError::canceled()) } else { Ok(()) }
}

pub(crate) fn read_only_transaction(command: &str) -> SqlError {
    let message = format!("cannot execute {command} in a read-only transaction");
    SqlError::new(state::READ_ONLY_SQL_TRANSACTION, message)
}

pub fn inside_transaction_block(command: &str) -> SqlError {
    SqlError::new(state::ACTIVE_SQL_TRANSACTION, format!("{command} cannot run inside a transaction block"))
}
