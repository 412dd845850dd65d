//! Converts the errors of the key-value layer to SQL errors.

use trandb_api::{Error, ErrorCode, Reason};
use trandb_sql_catalog::store::{CATALOG, table_of_keyspace};
use trandb_sql_types::budget::check_cancelled;
use trandb_sql_types::error::{SqlError, SqlReason, state};

/// The error of a transaction that has lost its locks.
pub fn lost_locks() -> SqlError {
    SqlError::new(
        state::SERIALIZATION_FAILURE,
        "could not serialize access: the transaction has lost its locks",
    )
    .detail("The session's node was unreachable.")
}

/// The error of a statement for which the node lacks memory.
pub fn node_out_of_memory(why: Error) -> SqlError {
    SqlError::new(state::OUT_OF_MEMORY, "out of memory")
        .detail(why.message)
        .hint("Run fewer large statements at once, or raise memory.limit.")
}

/// The error for a conflict over a key. The key itself would mean nothing to the client.
fn conflict_in(keyspace: &str) -> SqlError {
    let cause = if keyspace == CATALOG { "a concurrent schema change" } else { "concurrent update" };
    let error =
        SqlError::new(state::SERIALIZATION_FAILURE, format!("could not serialize access due to {cause}"));
    match table_of_keyspace(keyspace) {
        Some(table) => error.in_table(table),
        None => error,
    }
}

/// The same as [`translated`] for a lock request. A deadlock names the table of the keyspace, if it has one.
pub(super) fn lock_error(error: Error, keyspace: &str) -> SqlError {
    let Some(Reason::Deadlock(cycle)) = error.reason() else {
        return translated(error);
    };
    let error = match table_of_keyspace(keyspace) {
        Some(table) => {
            SqlError::new(state::DEADLOCK_DETECTED, "deadlock detected while locking a row").in_table(table)
        }
        None => SqlError::new(state::DEADLOCK_DETECTED, "deadlock detected"),
    };
    error.detail(format!("Transaction {cycle}."))
}

/// The same error with a SQLSTATE.
pub fn translated(error: Error) -> SqlError {
    if (error.is(Reason::BehindStagedCommit) || error.code == ErrorCode::Unavailable)
        && let Err(cancelled) = check_cancelled()
    {
        return cancelled;
    }
    match error.reason() {
        Some(Reason::NodeMemory) => node_out_of_memory(error),
        Some(Reason::ConflictIn(keyspace)) => conflict_in(keyspace),
        Some(Reason::MissingKeyspace(keyspace)) => match table_of_keyspace(keyspace) {
            Some(table) => SqlError::new(
                state::SERIALIZATION_FAILURE,
                "could not serialize access due to a concurrent change",
            )
            .in_table(table),
            None => of_code(error),
        },
        Some(Reason::Deadlock(_)) => SqlError::new(state::DEADLOCK_DETECTED, error.message),
        Some(Reason::ReadOnly) => SqlError::new(state::READ_ONLY_SQL_TRANSACTION, error.message),
        Some(Reason::Aborted) => of_code(error).because(SqlReason::Aborted),
        _ => of_code(error),
    }
}

/// The same error with the SQLSTATE of its code.
fn of_code(error: Error) -> SqlError {
    let state = match error.code {
        // A missing keyspace belonged to a table that was dropped or truncated. The retry of the statement detects that.
        ErrorCode::Conflict | ErrorCode::NotFound => state::SERIALIZATION_FAILURE,
        // See `Write::unless_locked`.
        ErrorCode::ConditionFailed => state::SERIALIZATION_FAILURE,
        ErrorCode::Unknown => state::STATEMENT_COMPLETION_UNKNOWN,
        ErrorCode::Unavailable => state::CANNOT_CONNECT_NOW,
        ErrorCode::Overloaded => state::OUT_OF_MEMORY,
        ErrorCode::TooLarge | ErrorCode::Invalid => state::PROGRAM_LIMIT_EXCEEDED,
        ErrorCode::Denied => state::INSUFFICIENT_PRIVILEGE,
        ErrorCode::Unauthenticated => state::INVALID_AUTHORIZATION,
        _ => state::INTERNAL_ERROR,
    };
    SqlError::new(state, error.message)
}
