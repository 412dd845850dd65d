//! An in-memory database for tests of the protocols.

mod backend;
mod txn;

use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::watch;
use trandb_cluster::command::{Condition, Write, WriteOutcome};
use trandb_cluster::txn::{TxnId, TxnOutcome};
use trandb_cluster::wire::{KeyOp, KeyResult, TraceContext, Versioned};
use trandb_cluster::{EncodedKey, Error, Timestamp};

/// One node's database. Clones share their state.
#[derive(Clone)]
pub(crate) struct FakeDatabase {
    map: Arc<Mutex<BTreeMap<EncodedKey, Versioned>>>,
    transactions: txn::Transactions,
    /// The trace context of the last operation.
    pub(crate) last_trace: Arc<Mutex<Option<TraceContext>>>,
    /// While false, executions wait.
    pub(crate) gate: watch::Sender<bool>,
    /// The number of calls of `execute` and `txn` that have begun.
    pub(crate) calls: Arc<watch::Sender<usize>>,
    /// If set, every execution fails with this error.
    pub(crate) failure: Arc<Mutex<Option<Error>>>,
    /// Transactions whose connection has ended.
    pub(crate) left: Arc<Mutex<Vec<TxnId>>>,
}

impl FakeDatabase {
    pub(crate) fn new() -> Self {
        Self {
            map: Arc::default(),
            transactions: txn::Transactions::default(),
            last_trace: Arc::default(),
            gate: watch::Sender::new(true),
            calls: Arc::new(watch::Sender::new(0)),
            failure: Arc::default(),
            left: Arc::default(),
        }
    }

    /// Waits until `execute` was called `calls` times.
    pub(crate) async fn called(&self, calls: usize) {
        let mut seen = self.calls.subscribe();
        tokio::time::timeout(Duration::from_secs(5), seen.wait_for(|seen| *seen >= calls))
            .await
            .expect("in time")
            .expect("the sender lives");
    }

    /// Aborts an open transaction, as a coordinator does at the idle timeout.
    pub(crate) fn abort_idle(&self, txn: TxnId) {
        self.transactions.end(txn, TxnOutcome::Aborted("it was idle for 30000 ms".to_owned()));
    }

    fn run(&self, op: KeyOp) -> Result<KeyResult, Error> {
        if let Some(error) = lock(&self.failure).clone() {
            return Err(error);
        }
        let mut map = lock(&self.map);
        Ok(match op {
            KeyOp::Get { key, .. } => KeyResult::Value(map.get(&key).cloned()),
            KeyOp::Exists { key } => KeyResult::Exists(map.get(&key).map(|found| found.version)),
            KeyOp::Write(Write { key, mut value, condition, change, lifetime, .. }) => {
                let current = map.get(&key).map(|found| found.version);
                let holds = match condition {
                    Condition::Any => true,
                    Condition::Absent => current.is_none(),
                    Condition::Present => current.is_some(),
                    Condition::Version(version) => current == Some(version),
                };
                if !holds {
                    return Ok(KeyResult::Write(WriteOutcome::ConditionFailed { current }));
                }
                let newest = map.values().map(|found| found.version).max().unwrap_or(Timestamp(100));
                let version = newest.plus(1);
                let mut outcome = WriteOutcome::Done { version, previous: current };
                if let Some(change) = change {
                    match change.make(map.get(&key).map(|found| &found.value[..])) {
                        Ok(made) => {
                            value = Some(made.value);
                            outcome =
                                WriteOutcome::Changed { version, previous: current, result: made.result };
                        }
                        Err(misfit) => return Ok(KeyResult::Write(WriteOutcome::Misfit(misfit))),
                    }
                }
                match value {
                    Some(value) => {
                        let ends = lifetime.and_then(|lifetime| lifetime.end(version));
                        map.insert(key, Versioned { value, version, ends })
                    }
                    None => map.remove(&key),
                };
                KeyResult::Write(outcome)
            }
        })
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A key or value of the given size.
pub(crate) fn filled(bytes: usize) -> Bytes {
    Bytes::from(vec![b'x'; bytes])
}
