//! The SQL methods of the client, which use pooled sessions and retry.

use super::connection::{Params, Rows};
use super::error::SqlError;
use super::pool::Lease;
use super::session::Session;
use crate::Error;
use crate::client::Client;
use tokio::time::Instant;
use tokio_postgres::Column;
use tokio_postgres::types::{BorrowToSql, Type};

/// A statement that is prepared once on each pooled session that runs it.
#[derive(Debug, Clone)]
pub struct Statement {
    client: Client,
    sql: String,
    description: tokio_postgres::Statement,
}

impl Statement {
    /// Runs the statement.
    ///
    /// # Errors
    /// As [`Client::execute`].
    pub async fn execute(&self, params: Params<'_>) -> Result<Rows, SqlError> {
        self.client.autocommit(&self.sql, true, params).await
    }

    /// The types of its parameters.
    pub fn params(&self) -> &[Type] {
        self.description.params()
    }

    /// The columns of its result when it was prepared.
    pub fn columns(&self) -> &[Column] {
        self.description.columns()
    }
}

impl Client {
    /// Runs one SQL statement in its own transaction, and returns all of its rows. See the [example](crate::sql).
    ///
    /// # Errors
    /// The statement's error, or `unknown` if its response is lost. `invalid` for a statement such as `BEGIN` or `SET`, which needs
    /// [`sql_transact`](Self::sql_transact) or a [`session`](Self::session).
    pub async fn execute(&self, sql: &str, params: Params<'_>) -> Result<Rows, SqlError> {
        self.autocommit(sql, false, params).await
    }

    /// Prepares a statement for repeated use, which saves a round trip and the planning.
    ///
    /// ```no_run
    /// # async fn example(client: trandb_client::Client) -> Result<(), trandb_client::sql::SqlError> {
    /// let find = client.prepare("SELECT name FROM users WHERE id = $1").await?;
    /// let found = find.execute(&[&7_i64]).await?.rows;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The error of parsing or planning it.
    pub async fn prepare(&self, sql: &str) -> Result<Statement, SqlError> {
        let (_, description) = Attempts::new(self).prepare(sql, false).await?;
        Ok(Statement { client: self.clone(), sql: sql.to_owned(), description })
    }

    /// Streams rows into `table` or `schema.table` in one transaction, and returns their number. Names are exact and unquoted, and no
    /// columns means all. The timeout applies to each step. For columns of different types, use `Box<dyn ToSql + Sync + Send>`.
    ///
    /// ```no_run
    /// # async fn example(client: trandb_client::Client) -> Result<(), trandb_client::sql::SqlError> {
    /// client.bulk_insert("squares", &["n", "square"], (0..1_000_000_i64).map(|n| [n, n * n])).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// `unknown` if the response to the commit is lost. After any other error, no row is inserted.
    pub async fn bulk_insert<R>(
        &self,
        table: &str,
        columns: &[&str],
        rows: impl IntoIterator<Item = R>,
    ) -> Result<u64, SqlError>
    where
        R: IntoIterator<Item: BorrowToSql, IntoIter: ExactSizeIterator>,
    {
        let mut lease = Attempts::new(self).begin("BEGIN").await?;
        let count = lease.copy(table, columns, rows, self.timeout).await.map_err(SqlError::without_effect)?;
        self.commit_sql(lease).await.map(|()| count)
    }

    /// Runs a closure in a serializable SQL transaction and commits it. After a conflict or the loss of the node, it reruns the closure
    /// until the timeout. The closure must not run `COMMIT` or `ROLLBACK`.
    ///
    /// ```no_run
    /// # async fn example(client: trandb_client::Client) -> Result<(), trandb_client::sql::SqlError> {
    /// client
    ///     .sql_transact(|txn| async move {
    ///         txn.execute("UPDATE accounts SET balance = balance - 10 WHERE id = 1", &[]).await?;
    ///         txn.execute("UPDATE accounts SET balance = balance + 10 WHERE id = 2", &[]).await
    ///     })
    ///     .await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The closure's error, after a rollback; that of a failed statement which it ignored; `unknown` if the response to the commit is lost.
    pub async fn sql_transact<T, E, F>(&self, mut run: impl FnMut(Session) -> F) -> Result<T, E>
    where
        E: From<SqlError>,
        F: Future<Output = Result<T, E>>,
    {
        let mut attempts = Attempts::new(self);
        loop {
            let session =
                Session::new(attempts.begin("BEGIN ISOLATION LEVEL SERIALIZABLE").await?, true, self.timeout);
            let result = run(session.clone()).await;
            let (mut lease, failure) = session.reclaim().await;

            let (own, cause) = match result {
                Ok(value) if lease.can_commit() => match self.commit_sql(lease).await {
                    Ok(()) => return Ok(value),
                    Err(error) => (None, error),
                },
                result => {
                    // If this fails, the connection is closed, which also rolls back.
                    drop(lease.command("ROLLBACK", attempts.short_deadline()).await);
                    drop(lease);
                    (
                        result.err(),
                        failure.unwrap_or_else(|| {
                            Error::invalid("the transaction ended before its closure returned").into()
                        }),
                    )
                }
            };
            attempts.back_off(cause).await.map_err(|cause| own.unwrap_or_else(|| cause.into()))?;
        }
    }

    /// Opens an SQL session outside the pool, for settings, temporary tables, cursors and advisory locks.
    ///
    /// ```no_run
    /// # async fn example(client: trandb_client::Client) -> Result<(), trandb_client::sql::SqlError> {
    /// let session = client.session().await?;
    /// session.execute("SET search_path = reports", &[]).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// `not_found` if the database does not exist; otherwise as [`get`](Self::get).
    pub async fn session(&self) -> Result<Session, SqlError> {
        let mut attempts = Attempts::new(self);
        loop {
            match self.pool.dedicated(attempts.deadline).await {
                Ok(lease) => return Ok(Session::new(lease, false, self.timeout)),
                Err(error) => attempts.back_off(error).await?,
            }
        }
    }

    async fn autocommit(&self, sql: &str, is_cached: bool, params: Params<'_>) -> Result<Rows, SqlError> {
        let mut attempts = Attempts::new(self);
        loop {
            let (mut lease, statement) = attempts.prepare(sql, is_cached).await?;
            let (result, has_state) =
                (lease.execute(&statement, params, attempts.deadline).await, lease.has_state());
            drop(lease);
            match result {
                Ok(_) if has_state => return Err(Error::invalid("the statement ran, but a pooled session cannot keep a transaction or session state: use sql_transact or session").into()),
                Ok(rows) => return Ok(rows),
                Err(error) => attempts.back_off(error).await?,
            }
        }
    }

    async fn commit_sql(&self, mut lease: Lease) -> Result<(), SqlError> {
        lease
            .command("COMMIT", Instant::now() + self.timeout)
            .await
            .inspect(|()| self.dispatch.record_commit())
    }
}

/// The retries of one call.
struct Attempts<'a> {
    client: &'a Client,
    deadline: Instant,
    count: u32,
}

impl<'a> Attempts<'a> {
    fn new(client: &'a Client) -> Self {
        Self { client, deadline: Instant::now() + client.timeout, count: 0 }
    }

    /// The deadline of a request that is worth repeating on another node. It grows, in case the request itself is slow.
    fn short_deadline(&self) -> Instant {
        self.deadline
            .min(Instant::now() + self.client.dispatch.options.attempt_timeout * (self.count.min(8) + 1))
    }

    /// Waits before the next attempt, or returns the error if there is none.
    async fn back_off(&mut self, error: SqlError) -> Result<(), SqlError> {
        self.count += 1;
        let pause = error
            .is_transient()
            .then(|| self.client.dispatch.pause_after_conflict(self.count, self.deadline));
        tokio::time::sleep(pause.flatten().ok_or(error)?).await;
        Ok(())
    }

    async fn lease(&mut self) -> Result<Lease, SqlError> {
        loop {
            match self.client.pool.lease(self.deadline).await {
                Ok(lease) => return Ok(lease),
                Err(error) => self.back_off(error).await?,
            }
        }
    }

    /// Backs off after a session's first request, and avoids its node if it did not respond.
    async fn first_failed(&mut self, mut lease: Lease, error: SqlError) -> Result<(), SqlError> {
        if !lease.is_open() {
            lease.node.breaker().trip(Instant::now());
        }
        drop(lease);
        self.back_off(error.without_effect()).await
    }

    async fn prepare(
        &mut self,
        sql: &str,
        is_cached: bool,
    ) -> Result<(Lease, tokio_postgres::Statement), SqlError> {
        loop {
            let mut lease = self.lease().await?;
            match lease.prepare(sql, is_cached, self.short_deadline()).await {
                Ok(statement) => return Ok((lease, statement)),
                Err(error) => self.first_failed(lease, error).await?,
            }
        }
    }

    async fn begin(&mut self, begin: &str) -> Result<Lease, SqlError> {
        loop {
            let mut lease = self.lease().await?;
            match lease.command(begin, self.short_deadline()).await {
                Ok(()) => return Ok(lease),
                Err(error) => self.first_failed(lease, error).await?,
            }
        }
    }
}
