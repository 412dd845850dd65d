//! Several statements on one session.

use super::connection::{Params, Rows};
use super::error::SqlError;
use super::pool::Lease;
use crate::Error;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;
use tokio_postgres::types::BorrowToSql;
use trandb_protocol::ErrorCode;

/// The SQLSTATE of statements that follow a failed one.
const IN_FAILED_TRANSACTION: &str = "25P02";

/// A session on one node, from [`Client::session`](crate::Client::session) or in a transaction closure. Clones share it.
///
/// Statements are not retried. The session ends, and rolls back, when a call times out or is cancelled, or its last clone is dropped.
#[derive(Clone)]
pub struct Session {
    state: Arc<Mutex<State>>,
    timeout: Duration,
}

#[derive(Default)]
struct State {
    lease: Option<Lease>,
    /// The client commits its transaction, so a statement that gets no response has no effect.
    is_managed: bool,
    /// The error that made the transaction fail.
    failure: Option<SqlError>,
}

impl State {
    fn lease(&mut self) -> Result<&mut Lease, Error> {
        let is_managed = self.is_managed;
        let lease =
            self.lease.as_mut().ok_or_else(|| Error::invalid("the transaction closure has returned"))?;
        match (lease.is_open(), lease.is_in_transaction()) {
            (false, _) => Err(Error::unavailable("the SQL session has ended")),
            (true, false) if is_managed => {
                Err(Error::invalid("a statement of the closure has ended its transaction"))
            }
            _ => Ok(lease),
        }
    }

    fn record<T>(&mut self, mut result: Result<T, SqlError>) -> Result<T, SqlError> {
        if self.is_managed && result.as_ref().is_err_and(|error| error.code == ErrorCode::Unknown) {
            self.lease.iter_mut().for_each(|lease| lease.close());
            result = result.map_err(SqlError::without_effect);
        }
        if !result.as_ref().is_err_and(|error| error.sqlstate() == Some(IN_FAILED_TRANSACTION)) {
            self.failure = result.as_ref().err().cloned();
        }
        result
    }
}

impl Session {
    pub(super) fn new(lease: Lease, is_managed: bool, timeout: Duration) -> Self {
        Self { state: Arc::new(Mutex::new(State { lease: Some(lease), is_managed, failure: None })), timeout }
    }

    /// Takes the connection back from all clones, with the error of the last statement.
    pub(super) async fn reclaim(self) -> (Lease, Option<SqlError>) {
        let State { lease, failure, .. } = std::mem::take(&mut *self.state.lock().await);
        (lease.expect("it is reclaimed once"), failure)
    }

    /// Runs one statement.
    ///
    /// # Errors
    /// The statement's error; `unavailable` once the session has ended.
    pub async fn execute(&self, sql: &str, params: Params<'_>) -> Result<Rows, SqlError> {
        let (mut state, deadline) = (self.state.lock().await, Instant::now() + self.timeout);
        let run = async {
            if state.is_managed && is_commit(sql) {
                // The closure could be rerun after it has taken effect.
                return Err(Error::invalid("the transaction commits when its closure returns").into());
            }
            let lease = state.lease()?;
            let statement = lease.prepare(sql, false, deadline).await?;
            lease.execute(&statement, params, deadline).await
        };
        let result = run.await;
        state.record(result)
    }

    /// Inserts rows in the open transaction: see [`Client::bulk_insert`](crate::Client::bulk_insert).
    ///
    /// # Errors
    /// `invalid` outside a transaction block; otherwise as [`execute`](Self::execute).
    pub async fn bulk_insert<R>(
        &self,
        table: &str,
        columns: &[&str],
        rows: impl IntoIterator<Item = R>,
    ) -> Result<u64, SqlError>
    where
        R: IntoIterator<Item: BorrowToSql, IntoIter: ExactSizeIterator>,
    {
        let mut state = self.state.lock().await;
        let result = match state.lease() {
            Ok(lease) if lease.is_in_transaction() => lease.copy(table, columns, rows, self.timeout).await,
            // The driver returns before an implicit transaction commits, and would miss its error.
            Ok(_) => {
                Err(Error::invalid("bulk_insert on a session needs a transaction: run BEGIN first").into())
            }
            Err(error) => Err(error.into()),
        };
        state.record(result)
    }
}

/// Whether the first word after any comments is `COMMIT` or `END`.
fn is_commit(sql: &str) -> bool {
    let (mut rest, mut depth) = (sql.as_bytes(), 0_usize);
    loop {
        (rest, depth) = match rest {
            [b'/', b'*', tail @ ..] => (tail, depth + 1),
            [b'*', b'/', tail @ ..] if depth > 0 => (tail, depth - 1),
            [b'-', b'-', ..] if depth == 0 => {
                (&rest[rest.iter().take_while(|byte| !b"\r\n".contains(byte)).count()..], 0)
            }
            [byte, tail @ ..] if depth > 0 || !byte.is_ascii_alphabetic() => (tail, depth),
            _ => break,
        };
    }
    let word = &rest[..rest.iter().take_while(|byte| byte.is_ascii_alphabetic()).count()];
    word.eq_ignore_ascii_case(b"commit") || word.eq_ignore_ascii_case(b"end")
}

#[cfg(test)]
mod tests {
    use super::is_commit;

    #[test]
    fn a_commit_is_found_behind_any_comments() {
        let prefixes = ["", " ;", "-- select /*\n", "/* a /* é */ commit -- */"];
        for prefix in prefixes.iter().flat_map(|first| prefixes.map(|second| format!("{first}{second}"))) {
            let found = ["Commit;", "end", "select 'end'", "/* end", ""]
                .map(|sql| is_commit(&format!("{prefix}{sql}")));
            assert_eq!(found, [true, true, false, false, false], "{prefix}");
        }
    }
}
