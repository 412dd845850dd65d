//! Runs a transaction closure, and reruns it after conflicts.

use super::abort::Aborting;
use super::{TimeLimit, Txn, TxnOptions};
use crate::Error;
use crate::client::Client;
use crate::routing::Target;
use std::time::Duration;
use tokio::time::Instant;
use trandb_protocol::ErrorCode;

impl Client {
    /// Runs a closure in a strictly serializable transaction and commits it. After a conflict or the loss of a node, it backs off and
    /// reruns the closure until the timeout, so the closure should have no other side effects. If the closure aborts the transaction
    /// itself, its result is returned.
    ///
    /// ```no_run
    /// # async fn example(client: trandb_client::Client) -> Result<(), trandb_client::Error> {
    /// let visits = client
    ///     .transact(|txn| async move {
    ///         let visits: u64 = txn.get_as("visits").await?.unwrap_or(0);
    ///         txn.set("visits", visits + 1).await?;
    ///         Ok(visits + 1)
    ///     })
    ///     .await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The closure's error, after a rollback. After `conflict`, `unavailable` or `overloaded`, nothing was written. After `unknown`, pass
    /// [`Error::txn_id`] to [`Client::outcome`] later.
    pub async fn transact<T, F, Fut>(&self, run: F) -> Result<T, Error>
    where
        F: FnMut(Txn) -> Fut,
        Fut: Future<Output = Result<T, Error>>,
    {
        self.transact_with(TxnOptions::default(), run).await
    }

    /// Like [`transact`](Self::transact), with options.
    ///
    /// # Errors
    /// As [`transact`](Self::transact).
    pub async fn transact_with<T, F, Fut>(&self, options: TxnOptions, mut run: F) -> Result<T, Error>
    where
        F: FnMut(Txn) -> Fut,
        Fut: Future<Output = Result<T, Error>>,
    {
        let mut runs = Runs::new(self, options);
        loop {
            let txn = runs.begin().await?;
            let result = run(txn.clone()).await;
            if let Some(result) = runs.end(txn, result).await {
                return result;
            }
        }
    }

    /// Like [`transact`](Self::transact), for a closure with its own error type. A failed closure is rerun if its last operation failed
    /// with a retryable error.
    ///
    /// ```no_run
    /// # async fn example(client: trandb_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// client
    ///     .try_transact(|txn| async move {
    ///         let stock: u32 = txn.get_as("stock/7").await?.unwrap_or(0);
    ///         Ok(txn.set("stock/7", stock.checked_sub(1).ok_or("sold out")?).await?)
    ///     })
    ///     .await
    /// # }
    /// ```
    pub async fn try_transact<T, E, F>(&self, run: impl FnMut(Txn) -> F) -> Result<T, E>
    where
        E: From<Error>,
        F: Future<Output = Result<T, E>>,
    {
        self.try_transact_with(TxnOptions::default(), run).await
    }

    /// Like [`try_transact`](Self::try_transact), with options.
    pub async fn try_transact_with<T, E, F>(
        &self,
        options: TxnOptions,
        mut run: impl FnMut(Txn) -> F,
    ) -> Result<T, E>
    where
        E: From<Error>,
        F: Future<Output = Result<T, E>>,
    {
        let mut runs = Runs::new(self, options);
        loop {
            let txn = runs.begin().await?;
            let result = run(txn.clone()).await;
            if let Some(result) = runs.try_end(txn, result).await {
                return result;
            }
        }
    }
}

/// No new run of a transaction or batch starts in the last `1 / SETTLING` of its timeout. That time may be needed to query the outcome of
/// the last commit while the nodes elect a new leader.
const SETTLING: u32 = 8;

/// The latest time at which another run may begin, for a call with this `deadline` and `timeout`.
pub(super) fn rerun_until(deadline: Instant, timeout: Duration) -> Instant {
    deadline - timeout / SETTLING
}

/// The successive runs of one transaction.
pub(crate) struct Runs {
    client: Client,
    options: TxnOptions,
    deadline: Instant,
    rerun_until: Instant,
    runs: u32,
    /// The abort of the last run that failed.
    aborting: Aborting,
}

impl Runs {
    pub(crate) fn new(client: &Client, options: TxnOptions) -> Self {
        let deadline = Instant::now() + client.timeout;
        let rerun_until = rerun_until(deadline, client.timeout);
        Self {
            client: client.clone(),
            options,
            deadline,
            rerun_until,
            runs: 0,
            aborting: Aborting::default(),
        }
    }

    /// Begins the next run.
    pub(crate) async fn begin(&mut self) -> Result<Txn, Error> {
        let run = self.runs;
        self.runs += 1;
        let attempt = self.client.dispatch.options.attempt_timeout;
        self.client.open(self.options, run, TimeLimit::Until(self.deadline, attempt), Target::Any).await
    }

    /// Waits until the last run has released its locks.
    pub(crate) async fn close(self) {
        self.aborting.wait().await;
    }

    /// Like [`end`](Self::end), for the caller's error type.
    pub(crate) async fn try_end<T, E: From<Error>>(
        &mut self,
        txn: Txn,
        result: Result<T, E>,
    ) -> Option<Result<T, E>> {
        let own = match result {
            Ok(value) => return Some(self.end(txn, Ok(value)).await?.map_err(E::from)),
            Err(own) => own,
        };
        let last = crate::node::lock(&txn.inner.last_error).take();
        let cause = last
            .filter(|error| !matches!(error.code, ErrorCode::Unknown | ErrorCode::Internal))
            .or_else(|| txn.inner.check().err());
        let cause = cause.unwrap_or_else(|| Error::invalid("the closure has failed"));
        self.end::<()>(txn, Err(cause)).await.map(|_| Err(own))
    }

    /// Commits the run if `result` is `Ok`. Returns none, after the backoff, if the transaction must be rerun.
    pub(crate) async fn end<T>(&mut self, txn: Txn, result: Result<T, Error>) -> Option<Result<T, Error>> {
        let error = match result {
            Ok(value) if txn.has_ended() => return Some(Ok(value)),
            Ok(value) => match txn.finish(self.deadline).await {
                Ok(_) => {
                    self.client.dispatch.record_commit();
                    return Some(Ok(value));
                }
                Err(error) => error,
            },
            Err(error) => error,
        };
        // Abort before the backoff, even if the caller has kept a handle, so that the locks are released.
        self.aborting = txn.inner.abandon();
        // Each of these codes means that nothing was written.
        let may_retry =
            matches!(error.code, ErrorCode::Conflict | ErrorCode::Unavailable | ErrorCode::Overloaded);
        let pause = may_retry
            .then(|| self.client.dispatch.pause_after_conflict(self.runs, self.rerun_until))
            .flatten();
        match pause {
            Some(pause) => {
                tokio::time::sleep(pause).await;
                None
            }
            None => Some(Err(error)),
        }
    }
}
