//! Batches: several operations that execute atomically in one request.

use super::ask;
use super::ending::{OPEN_PAUSE, outcome};
use super::transact::rerun_until;
use crate::Error;
use crate::client::{Client, check_value};
use crate::dispatch::Task;
use crate::routing::Target;
use bytes::Bytes;
use std::time::Duration;
use tokio::time::Instant;
use trandb_protocol::condition::Condition;
use trandb_protocol::times::Lifetime;
use trandb_protocol::txn::{
    Isolation, TxnBatch, TxnId, TxnKey, TxnOp, TxnOutcome, TxnRequest, TxnResponse, TxnWrite,
};
use trandb_protocol::wire::{Page, Request, Response, ScanRequest, Versioned};
use trandb_protocol::{ErrorCode, NodeId, Timestamp};

/// Operations for [`Client::batch`], in order; each sees those before it.
///
/// ```no_run
/// # async fn example(client: trandb_client::Client) -> Result<(), trandb_client::Error> {
/// use trandb_client::Batch;
/// client.batch(Batch::new().put("order/7", "paid").delete("cart/7")).await?;
/// # Ok(()) }
/// ```
#[derive(Debug, Default, Clone)]
#[must_use]
pub struct Batch {
    isolation: Isolation,
    ops: Vec<TxnOp>,
}

impl Batch {
    /// Creates an empty, strictly serializable batch.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the isolation level.
    pub fn isolation(mut self, isolation: Isolation) -> Self {
        self.isolation = isolation;
        self
    }

    /// Reads a key.
    pub fn get(self, key: impl AsRef<[u8]>) -> Self {
        self.op(TxnOp::Get(named(key.as_ref())))
    }

    /// Sets a key.
    pub fn put(self, key: impl AsRef<[u8]>, value: impl Into<Bytes>) -> Self {
        self.put_if(key, value, Condition::Any)
    }

    /// Sets a key. If `condition` is false, the whole batch fails.
    pub fn put_if(self, key: impl AsRef<[u8]>, value: impl Into<Bytes>, condition: Condition) -> Self {
        self.put_as(key, value, condition, None)
    }

    /// Sets a key that expires `ttl` after the commit.
    pub fn put_for(self, key: impl AsRef<[u8]>, value: impl Into<Bytes>, ttl: Duration) -> Self {
        self.put_as(key, value, Condition::Any, Some(ttl.into()))
    }

    /// Sets a key with a condition and a TTL. `None` uses the keyspace's TTL.
    pub fn put_as(
        self,
        key: impl AsRef<[u8]>,
        value: impl Into<Bytes>,
        condition: Condition,
        lifetime: Option<Lifetime>,
    ) -> Self {
        self.op(TxnOp::Write(TxnWrite {
            key: named(key.as_ref()),
            value: Some(value.into()),
            condition,
            lifetime,
        }))
    }

    /// Deletes a key. Deleting an absent key succeeds.
    pub fn delete(self, key: impl AsRef<[u8]>) -> Self {
        self.delete_if(key, Condition::Any)
    }

    /// Deletes a key. If `condition` is false, the whole batch fails.
    pub fn delete_if(self, key: impl AsRef<[u8]>, condition: Condition) -> Self {
        self.op(TxnOp::Write(TxnWrite { key: named(key.as_ref()), value: None, condition, lifetime: None }))
    }

    /// Reads one page of keys.
    pub fn scan(self, scan: ScanRequest) -> Self {
        self.op(TxnOp::Scan(scan))
    }

    fn op(mut self, op: TxnOp) -> Self {
        self.ops.push(op);
        self
    }
}

fn named(key: &[u8]) -> TxnKey {
    TxnKey { key: Bytes::copy_from_slice(key), keyspace: None }
}

/// The result of one operation of a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BatchResult {
    /// The result of a get. The batch's own writes have version 0.
    Value(Option<Versioned>),
    /// The result of a put or delete.
    Done,
    /// The result of a scan.
    Page(Page),
    /// A get or scan whose result was lost with the response. The batch has committed.
    Lost,
}

/// A committed batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committed {
    /// The transaction ID.
    pub txn: TxnId,
    /// The commit timestamp, which is the version of all its writes.
    pub at: Timestamp,
    /// One per operation, in order.
    pub results: Vec<BatchResult>,
}

impl Client {
    /// Runs a batch atomically, and retries it after a conflict until the timeout. If the response is lost, it queries the outcome; the
    /// results of reads are then [`Lost`](BatchResult::Lost).
    ///
    /// # Errors
    /// `too_large` above about 4 MiB. After `conflict`, `condition_failed`, `unavailable` or `overloaded`, nothing was written. After
    /// `unknown`, pass [`Error::txn_id`] to [`Client::outcome`] later.
    pub async fn batch(&self, batch: Batch) -> Result<Committed, Error> {
        let Batch { isolation, mut ops } = batch;
        for (index, op) in ops.iter_mut().enumerate() {
            self.check(op).map_err(|error| error.prefixed(format_args!("operation {index}: ")))?;
        }
        let target = self.target(&ops);
        let deadline = Instant::now() + self.timeout;
        let rerun_until = rerun_until(deadline, self.timeout);
        let mut refused = None;
        for run in 1.. {
            let result = match self.dispatch.batch_ids.take(&self.dispatch, deadline, refused).await {
                Ok(name) => {
                    let result = self.run_batch(name, run - 1, isolation, &ops, target, deadline).await;
                    refused =
                        result.as_ref().is_err_and(|error| error.code == ErrorCode::Conflict).then_some(name);
                    result
                }
                Err(error) => Err(error),
            };
            let error = match result {
                Ok(done) => {
                    self.dispatch.record_commit();
                    return Ok(done);
                }
                Err(error) => error,
            };
            // Each of these codes means that nothing was written.
            let may_retry =
                matches!(error.code, ErrorCode::Conflict | ErrorCode::Unavailable | ErrorCode::Overloaded);
            match may_retry.then(|| self.dispatch.pause_after_conflict(run, rerun_until)).flatten() {
                Some(pause) => tokio::time::sleep(pause).await,
                None => return Err(error),
            }
        }
        unreachable!("the loop ends only by returning")
    }

    /// Sends a batch under a new ID, and resolves its outcome if the response is lost.
    async fn run_batch(
        &self,
        begin: Timestamp,
        run: u32,
        isolation: Isolation,
        ops: &[TxnOp],
        target: Target,
        deadline: Instant,
    ) -> Result<Committed, Error> {
        let mut txn = TxnId { begin, node: NodeId(0) };
        let request = TxnRequest::Batch(TxnBatch { id: Some(txn), run, isolation, ops: ops.to_vec() });
        let task = Task {
            request: Request::Txn(request).into(),
            target,
            deadline: self.answered_by(deadline),
            trace: self.trace,
        };
        let lost = match self.dispatch.run_tracked(task, &mut txn.node).await {
            Ok(Response::Txn(TxnResponse::Batch { txn, committed, results })) => {
                let results = results.into_iter().map(result).collect::<Result<_, _>>()?;
                return Ok(Committed { txn, at: committed, results });
            }
            Ok(Response::Txn(TxnResponse::Outcome(TxnOutcome::Committed(at)))) => {
                return Ok(without_answer(txn, at, ops));
            }
            Ok(_) => Error::unexpected_response(),
            Err(error) => error,
        };
        match lost.code {
            // A read-only batch is simply run again.
            ErrorCode::Unknown | ErrorCode::Internal if !ops.iter().any(writes) => {
                Err(Error::unavailable(lost.message))
            }
            ErrorCode::Unknown | ErrorCode::Internal => {
                let at = self.settle(txn, lost, deadline).await?;
                Ok(without_answer(txn, at, ops))
            }
            _ => Err(lost),
        }
    }

    /// The deadline for a batch's response, which leaves time to query its outcome.
    fn answered_by(&self, deadline: Instant) -> Instant {
        let now = Instant::now();
        let half = deadline.saturating_duration_since(now) / 2;
        deadline.min(now + half.max(self.dispatch.options.attempt_timeout))
    }

    /// Returns the commit timestamp of a batch whose response was lost, or `conflict` if it was aborted.
    async fn settle(&self, txn: TxnId, mut last: Error, deadline: Instant) -> Result<Timestamp, Error> {
        while Instant::now() < deadline {
            let asked = TxnRequest::Outcome { txn };
            match ask(&self.dispatch, asked, Target::Node(txn.node), deadline, self.trace)
                .await
                .and_then(outcome)
            {
                Ok(TxnOutcome::Committed(at)) => return Ok(at),
                Ok(TxnOutcome::Aborted(reason)) => {
                    return Err(Error::conflict(format!("the batch {txn} was aborted: {reason}")));
                }
                Ok(TxnOutcome::Unknown) => break,
                Ok(TxnOutcome::Open) => {}
                Err(error) => last = error,
            }
            tokio::time::sleep_until(deadline.min(Instant::now() + OPEN_PAUSE)).await;
        }
        Err(Error::unknown_outcome(txn, &last.message))
    }

    /// Checks an operation, and puts it into this client's keyspace.
    fn check(&self, op: &mut TxnOp) -> Result<(), Error> {
        let key = match op {
            TxnOp::Get(key) | TxnOp::GetForUpdate(key) | TxnOp::Lock(key) => key,
            TxnOp::Write(write) => {
                write.value.as_ref().map_or(Ok(()), check_value)?;
                &mut write.key
            }
            TxnOp::Writes(_) => {
                return Err(Error::invalid("a batch cannot contain compound operations"));
            }
            TxnOp::Scan(scan) => {
                if scan.keyspace.is_none() {
                    scan.keyspace.clone_from(&self.keyspace);
                }
                return Ok(());
            }
        };
        key.keyspace.clone_from(&self.keyspace);
        self.dispatch.routes().locate(key.keyspace.as_deref(), &key.key).map(drop)
    }

    /// The leader of the first key's partition. That saves a hop for a batch on one partition.
    fn target(&self, ops: &[TxnOp]) -> Target {
        let first = ops.iter().find_map(|op| match op {
            TxnOp::Get(key) | TxnOp::GetForUpdate(key) | TxnOp::Lock(key) => Some(key),
            TxnOp::Write(write) => Some(&write.key),
            _ => None,
        });
        let routes = self.dispatch.routes();
        let located = first.map(|first| routes.locate(first.keyspace.as_deref(), &first.key));
        located.and_then(Result::ok).unwrap_or(Target::Any)
    }
}

fn writes(op: &TxnOp) -> bool {
    matches!(op, TxnOp::Write(_))
}

/// A batch of which only the outcome is known.
fn without_answer(txn: TxnId, at: Timestamp, ops: &[TxnOp]) -> Committed {
    let results = ops.iter().map(|op| if writes(op) { BatchResult::Done } else { BatchResult::Lost });
    Committed { txn, at, results: results.collect() }
}

fn result(response: TxnResponse) -> Result<BatchResult, Error> {
    match response {
        TxnResponse::Value(found) => Ok(BatchResult::Value(found)),
        TxnResponse::Done => Ok(BatchResult::Done),
        TxnResponse::Page(page) => Ok(BatchResult::Page(page)),
        _ => Err(Error::unexpected_response()),
    }
}
