//! Runs an operation through the interface of SQL instead of the native protocol, and gives the result in the form that the judge knows.
//! Like SQL, it first tries the local form of an operation.

use super::operations::{KEYS, Op, Outcome};
use crate::Storage;
use crate::memory::MemoryCluster;
use crate::{local, sql};
use bytes::Bytes;
use futures_util::FutureExt;
use std::time::Duration;
use trandb_api::KeyspaceName;
use trandb_api::txn::{CommitCondition, Lock, LockRequest, LockResult, Mutation, Range, ReadMode, ScanKind};
use trandb_cluster::Error;
use trandb_cluster::command::Condition;
use trandb_cluster::txn::{Coordinator, TxnOp, TxnResponse};
use trandb_cluster::wire::{Entry, Page};

/// The ways to request a lock.
pub(super) const VARIANTS: usize = 5;

const KEYSPACE: &str = "default";

const DONE: Outcome = Outcome::Response(TxnResponse::Done);

fn keys_of(numbers: &[usize]) -> Vec<Bytes> {
    numbers.iter().map(|number| KEYS[*number].into()).collect()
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
    async fn read(self, keys: &[usize], mode: ReadMode) -> Result<Outcome, Error> {
        let (keyspace, keys, mut values) = (&KEYSPACE.into(), &keys_of(keys), Vec::new());
        let mut copy = |value: Option<&[u8]>| values.push(value.map(Bytes::copy_from_slice));
        match local::read(
            self.memory,
            self.core,
            (keyspace, &mut keys.iter().map(|key| &key[..])),
            mode,
            &mut copy,
        ) {
            Some(()) => Ok(Outcome::Values(values)),
            None => sql::read(self.memory, self.core, (keyspace, keys), mode).await.map(Outcome::Values),
        }
    }

    async fn scan(self, mode: ReadMode, kind: ScanKind) -> Result<Outcome, Error> {
        let adds_condition = mode == ReadMode::Checked && self.variant.is_multiple_of(2);
        let range = [all_keys(if adds_condition { ReadMode::Current } else { mode })];
        let is_reverse = kind == ScanKind::Reverse;
        let local =
            (kind != ScanKind::Written).then(|| local::scan(self.memory, self.core, &range[0], is_reverse));
        let (page, at) = match local.flatten() {
            Some((page, at)) => (page.into_page(is_reverse), at),
            None => sql::scan(self.memory, self.core, &range[0], kind).await?,
        };
        if adds_condition {
            sql::require(self.memory, self.core, CommitCondition::Unchanged { ranges: &range, at }).await?;
        }
        let entries =
            page.entries.into_iter().map(|(key, value)| Entry { key, value, version: at }).collect();
        Ok(Outcome::Response(TxnResponse::Page(Page { entries, cursor: None, at })))
    }

    /// Like a statement, it asks for a lock again after locking ahead.
    async fn lock(self, keys: &[usize], lock: Lock) -> Result<Outcome, Error> {
        let (keyspace, keys, wait) = (&KeyspaceName::from(KEYSPACE), &keys_of(keys), Duration::ZERO);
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
        if let [key] = &keys[..]
            && let Some(value) = local::lock(self.memory, self.core, (keyspace, key), lock)
        {
            return Ok(Outcome::Values(vec![value]));
        }
        let request = match self.variant % VARIANTS {
            4 => LockRequest::InOrder { keys: &pair[..1], ends_at_unwanted: false },
            _ => LockRequest::Keys { keyspace, keys, lock, wait },
        };
        match sql::lock(self.memory, self.core, request).await? {
            LockResult::Values(values) => Ok(Outcome::Values(values)),
            other => panic!("{other:?}"),
        }
    }

    async fn run(self, op: &Op) -> Option<Result<Outcome, Error>> {
        Some(match op {
            Op::Client(TxnOp::Scan(_)) if self.variant.is_multiple_of(2) => {
                self.scan(ReadMode::Snapshot, ScanKind::Reverse).await
            }
            Op::Client(TxnOp::Scan(_)) => self.scan(ReadMode::Snapshot, ScanKind::Forward).await,
            Op::Client(TxnOp::Write(write))
                if matches!(write.condition, Condition::Any | Condition::Absent) =>
            {
                let is_new = write.condition == Condition::Absent;
                let mut mutation =
                    Mutation::new(KEYSPACE.into(), write.key.key.clone(), write.value.clone(), is_new);
                // The local form of a new key also locks it, which the judge would have to know.
                let Mutation { keyspace, key, value, .. } = &mut mutation;
                if !is_new && local::write(self.memory, self.core, (keyspace, key), value, false).is_some() {
                    return Some(Ok(DONE));
                }
                match sql::write(self.memory, self.core, &[mutation]).await {
                    Ok(0) => Err(Error::condition_failed("the key exists")),
                    written => written.map(|_| DONE),
                }
            }
            Op::Client(_) => return None,
            Op::Statement if self.core.wants_statement_snapshots() => {
                self.memory.timestamp().await.map(|now| self.core.set_statement_snapshot(now)).map(|()| DONE)
            }
            Op::Statement => Ok(DONE),
            Op::Read(keys, mode) => self.read(keys, *mode).await,
            Op::Scan(mode) => self.scan(*mode, ScanKind::Forward).await,
            Op::Written => self.scan(ReadMode::Current, ScanKind::Written).await,
            Op::Close => {
                sql::require(self.memory, self.core, CommitCondition::Close(KEYSPACE)).await.map(|()| DONE)
            }
            Op::Lock(key, lock) => self.lock(&[*key], *lock).await,
            Op::ForbidReferences(key) => {
                let condition = CommitCondition::NoReferences { keyspace: KEYSPACE, keys: &keys_of(&[*key]) };
                sql::require(self.memory, self.core, condition).await.map(|()| DONE)
            }
            Op::Control(control) => sql::control(self.memory, self.core, *control).await.map(|()| DONE),
        })
    }
}

/// None if only the native protocol has the operation.
pub(super) fn execute(
    memory: &mut MemoryCluster,
    core: &mut Coordinator,
    op: &Op,
    variant: usize,
) -> Option<Result<Outcome, Error>> {
    Driver { memory, core, variant }.run(op).now_or_never().expect("nothing waits")
}
