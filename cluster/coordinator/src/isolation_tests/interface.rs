//! Runs an operation through the interface of SQL instead of the native protocol, and gives the result in the form that the judge knows.

use crate::memory::MemoryCluster;
use crate::sql;
use bytes::Bytes;
use futures_util::FutureExt;
use std::sync::Arc;
use std::time::Duration;
use trandb_api::txn::{
    CommitCondition, Control, Lock, LockRequest, LockResult, Mutation, Range, ReadMode, ScanKind, Values,
};
use trandb_cluster::command::Condition;
use trandb_cluster::txn::{Coordinator, Keep, LockMode, SqlOp, TxnKey, TxnOp, TxnResponse};
use trandb_cluster::wire::{Entry, Page, Versioned};
use trandb_cluster::{Error, Timestamp};

/// The ways to request a lock.
pub(super) const VARIANTS: usize = 5;

const KEYSPACE: &str = "default";

fn keys_of(keys: &[TxnKey]) -> Vec<Bytes> {
    keys.iter().map(|key| key.key.clone()).collect()
}

fn versioned(values: Values) -> TxnResponse {
    let version = |value| Versioned { value, version: Timestamp::ZERO, ends: None };
    TxnResponse::Values(values.into_iter().map(|value| value.map(version)).collect())
}

fn all_keys(read_mode: ReadMode) -> Range {
    Range { keyspace: KEYSPACE.into(), start: "k".into(), end: Some("l".into()), limit: 10, read_mode }
}

struct Driver<'a> {
    memory: &'a mut MemoryCluster,
    core: &'a mut Coordinator,
    variant: usize,
}

impl Driver<'_> {
    async fn read(self, keys: &[TxnKey], mode: ReadMode) -> Result<TxnResponse, Error> {
        sql::read(self.memory, self.core, (KEYSPACE, &keys_of(keys)), mode).await.map(versioned)
    }

    async fn scan(self, mode: ReadMode, kind: ScanKind) -> Result<TxnResponse, Error> {
        let adds_condition = mode == ReadMode::Checked && self.variant.is_multiple_of(2);
        let range = [all_keys(if adds_condition { ReadMode::Current } else { mode })];
        let (page, at) = sql::scan(self.memory, self.core, &range[0], kind).await?;
        if adds_condition {
            sql::require(self.memory, self.core, CommitCondition::Unchanged { ranges: &range, at }).await?;
        }
        let entries =
            page.entries.into_iter().map(|(key, value)| Entry { key, value, version: at }).collect();
        Ok(TxnResponse::Page(Page { entries, cursor: None, at }))
    }

    async fn control(self, control: Control) -> Result<TxnResponse, Error> {
        sql::control(self.memory, self.core, control).await.map(|()| TxnResponse::Done)
    }

    /// Like a statement, it asks for a lock again after locking ahead.
    async fn lock(self, keys: &[TxnKey], lock: Lock) -> Result<TxnResponse, Error> {
        let (keyspace, keys, wait) = (&Arc::<str>::from(KEYSPACE), &keys_of(keys), Duration::ZERO);
        let pair = [keys[0].clone(), "other".into()].map(|key| (keyspace.clone(), key, lock));
        let ahead = match (self.variant % VARIANTS, lock) {
            (1, _) => Some(LockRequest::Together(&pair)),
            (2, Lock::Present(mode)) => Some(LockRequest::FirstFree { keyspace, keys, mode, count: 1 }),
            (3, Lock::Present(mode)) => {
                Some(LockRequest::Rows { keyspace, keys, mode, filter: None, wait, tries_latest: false })
            }
            _ => None,
        };
        if let Some(ahead) = ahead {
            sql::lock(self.memory, self.core, ahead).await?;
        }
        let request = match self.variant % VARIANTS {
            4 => LockRequest::InOrder { keys: &pair[..1], ends_at_unwanted: false },
            _ => LockRequest::Keys { keyspace, keys, lock, wait },
        };
        match sql::lock(self.memory, self.core, request).await? {
            LockResult::Values(values) => Ok(versioned(values)),
            other => panic!("{other:?}"),
        }
    }

    async fn run(self, op: &TxnOp) -> Option<Result<TxnResponse, Error>> {
        Some(match op {
            TxnOp::GetAll(keys) => self.read(keys, ReadMode::Snapshot).await,
            TxnOp::Scan(_) if self.variant.is_multiple_of(2) => {
                self.scan(ReadMode::Snapshot, ScanKind::Reverse).await
            }
            TxnOp::Scan(_) => self.scan(ReadMode::Snapshot, ScanKind::Forward).await,
            TxnOp::Checked(op) => match &**op {
                TxnOp::GetAll(keys) => self.read(keys, ReadMode::Checked).await,
                TxnOp::Scan(_) => self.scan(ReadMode::Checked, ScanKind::Forward).await,
                _ => return None,
            },
            TxnOp::Write(write) if matches!(write.condition, Condition::Any | Condition::Absent) => {
                let is_new = write.condition == Condition::Absent;
                let mutation =
                    Mutation::new(KEYSPACE.into(), write.key.key.clone(), write.value.clone(), is_new);
                match sql::write(self.memory, self.core, &[mutation]).await {
                    Ok(0) => Err(Error::condition_failed("the key exists")),
                    written => written.map(|_| TxnResponse::Done),
                }
            }
            TxnOp::Close(name) => sql::require(self.memory, self.core, CommitCondition::Close(name))
                .await
                .map(|()| TxnResponse::Done),
            TxnOp::Sql(SqlOp::GetCurrent(keys)) => self.read(keys, ReadMode::Current).await,
            TxnOp::Sql(SqlOp::ScanCurrent(_)) => self.scan(ReadMode::Current, ScanKind::Forward).await,
            TxnOp::Sql(SqlOp::Written(_)) => self.scan(ReadMode::Current, ScanKind::Written).await,
            TxnOp::Sql(SqlOp::Savepoints(count)) => self.control(Control::Savepoints(*count)).await,
            TxnOp::Sql(SqlOp::RollBack) => self.control(Control::RollBack).await,
            TxnOp::Sql(SqlOp::Discard(keyspace)) => self.control(Control::Discard(keyspace.0)).await,
            TxnOp::Sql(SqlOp::ForbidReferences(key)) => {
                let condition = CommitCondition::NoReferences {
                    keyspace: KEYSPACE,
                    keys: std::slice::from_ref(&key.key),
                };
                sql::require(self.memory, self.core, condition).await.map(|()| TxnResponse::Done)
            }
            TxnOp::Sql(SqlOp::Lock { keys, mode, keep, .. }) => match (*mode, keep) {
                (mode, Keep::Present) => self.lock(keys, Lock::Present(mode)).await,
                (mode, Keep::All) => self.lock(keys, Lock::Any(mode)).await,
                (LockMode::Update, Keep::Absent) => self.lock(keys, Lock::Absent).await,
                (_, Keep::Absent) => return None,
            },
            _ => return None,
        })
    }
}

/// None if only the native protocol has the operation.
pub(super) fn execute(
    memory: &mut MemoryCluster,
    core: &mut Coordinator,
    op: &TxnOp,
    variant: usize,
) -> Option<Result<TxnResponse, Error>> {
    Driver { memory, core, variant }.run(op).now_or_never().expect("nothing waits")
}
