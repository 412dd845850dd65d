//! `SET TRANSACTION SNAPSHOT`. A snapshot is a timestamp, so any node can import it for as long as the history of that time is stored.

use crate::{Session, StatementResult};
use futures_util::future::BoxFuture;
use trandb_sql_catalog::store::{ReadAt, Snapshot};
use trandb_sql_types::error::{Result, SqlError, state};

impl Session {
    /// Restarts the open transaction, which has not run a query yet, as a read-only one at an exported snapshot.
    pub fn import_snapshot<'f>(&'f mut self, identifier: &'f str) -> BoxFuture<'f, Result<StatementResult>> {
        Box::pin(async move {
            let open = self.open.as_ref().filter(|open| !open.is_implicit);
            if open.is_some_and(|open| open.has_run || !open.savepoints.is_empty()) {
                let message = "SET TRANSACTION SNAPSHOT must be called before any query";
                return Err(SqlError::new(state::ACTIVE_SQL_TRANSACTION, message));
            }
            let Some(mut begin) =
                open.map(|open| open.begin).filter(|begin| begin.isolation.has_single_snapshot())
            else {
                let message = "a snapshot-importing transaction must have isolation level SERIALIZABLE or REPEATABLE READ";
                return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message));
            };
            let invalid = || {
                SqlError::new(
                    state::INVALID_PARAMETER_VALUE,
                    format!("invalid snapshot identifier: \"{identifier}\""),
                )
            };
            (begin.at, begin.read_only) =
                (Some(ReadAt::Snapshot(Snapshot::parse(identifier).ok_or_else(invalid)?)), true);

            // The store refuses a timestamp in the future, and one whose history is gone.
            self.restart(begin, None).await.map_err(|error| {
                let is_refused = error.is_retryable() || error.state() == state::PROGRAM_LIMIT_EXCEEDED;
                if is_refused { invalid().detail(error.fields().message.clone()) } else { error }
            })?;
            if let Some(open) = &mut self.open {
                open.has_run = true;
            }
            Ok(StatementResult::Done("SET".to_owned()))
        })
    }
}
