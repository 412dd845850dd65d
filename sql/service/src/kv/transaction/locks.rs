//! Translates the lock requests of SQL.

use super::{Transaction, values};
use crate::kv::errors::{lock_error, translated};
use crate::kv::store::REQUEST_MAX;
use bytes::Bytes;
use std::slice::from_ref;
use std::time::Duration;
use trandb_backend::{KeyLocks, LockWait, SessionOp, SessionReply};
use trandb_cluster::txn::{self, Keep};
use trandb_cluster::{ErrorCode, NodeId, Timestamp, TxnId};
use trandb_sql::budget::check_cancelled;
use trandb_sql::kv::lock_latest;
use trandb_sql::store::{CATALOG, Lock, LockAhead, LockMode, LockTimeout, LockedAhead, Reading, Values};
use trandb_sql::{Result, SqlError};

fn is_cancelled() -> bool {
    check_cancelled().is_err()
}

pub(super) fn key_mode(mode: LockMode) -> txn::LockMode {
    match mode {
        LockMode::KeyShare => txn::LockMode::KeyShare,
        LockMode::Share => txn::LockMode::Share,
        LockMode::Update => txn::LockMode::Update,
        LockMode::Exclusive => txn::LockMode::Exclusive,
    }
}

fn key_locks<'a>(keyspace: &'a str, keys: &'a [Bytes], lock: Lock) -> KeyLocks<'a> {
    let (mode, keep) = match lock {
        Lock::Present(mode) => (mode, Keep::Present),
        Lock::Absent => (LockMode::Update, Keep::Absent),
        Lock::Any(mode) => (mode, Keep::All),
    };
    KeyLocks { keyspace, keys, mode: key_mode(mode), keep }
}

impl Transaction {
    /// The other open transactions of its session.
    pub(super) fn siblings(&self) -> Vec<TxnId> {
        let Some(session) = &self.session else { return Vec::new() };
        let entries = session.entries();
        let others = entries.iter().filter(|id| Some(**id) != self.listed);
        others.map(|&(begin, node)| TxnId { begin: Timestamp(begin), node: NodeId(node) }).collect()
    }

    /// See [`KvTransaction::holds_locks`](trandb_sql::kv::KvTransaction::holds_locks).
    pub(super) async fn verify_locks(&self, is_final: bool) -> Result<Option<bool>> {
        if !self.revokes_locks {
            return Ok(None);
        }
        let Some(txn) = &self.txn else { return Ok(Some(true)) };
        match self.source.ask(REQUEST_MAX, |context| txn.verify_locks(is_final, context)).await {
            Ok(()) => Ok(Some(true)),
            Err(error) if error.code == ErrorCode::Conflict => Ok(Some(false)),
            Err(error) => Err(translated(error)),
        }
    }

    pub(super) async fn lock_keys(
        &mut self,
        keyspace: &str,
        keys: &[Bytes],
        lock: Lock,
        limit: Duration,
    ) -> Result<Option<Values>> {
        let siblings = self.siblings();
        let wait = LockWait { limit, siblings: &siblings, is_cancelled };
        let verifies = keyspace == CATALOG && !self.revokes_locks;
        self.has_locked = true;
        let op = SessionOp::Lock { locks: key_locks(keyspace, keys, lock), wait, verifies };
        match self.run(op).await.map_err(|error| lock_error(error, keyspace))? {
            SessionReply::TimedOut => Ok(None),
            other => values(other).map(Some),
        }
    }

    pub(super) async fn lock_keys_ahead(&mut self, ahead: LockAhead<'_>) -> Result<LockedAhead> {
        let (siblings, all);
        let op = match ahead {
            LockAhead::Keys(keys) => {
                let backend = &self.source.backend;
                if keys.iter().all(|(keyspace, key, _)| backend.leads(keyspace, from_ref(key))) {
                    return Ok(LockedAhead::Done);
                }
                all = Vec::from_iter(
                    keys.iter().map(|(keyspace, key, lock)| key_locks(keyspace, from_ref(key), *lock)),
                );
                SessionOp::LockTogether(&all)
            }
            LockAhead::InOrder { keys, ends_at_unwanted } => {
                all = Vec::from_iter(
                    keys.iter().map(|(keyspace, key, lock)| key_locks(keyspace, from_ref(key), *lock)),
                );
                SessionOp::LockInOrder { locks: &all, ends_at_unwanted }
            }
            LockAhead::FirstFree { keyspace, keys, mode, count } => {
                SessionOp::LockFirstFree(key_locks(keyspace, keys, Lock::Present(mode)), count)
            }
            LockAhead::Rows { .. } if self.past_of(Reading::Snapshot).is_some() => {
                return Box::pin(lock_latest(self, ahead)).await;
            }
            LockAhead::Rows { keyspace, keys, mode, filter, wait, tries_latest } => {
                siblings = self.siblings();
                let wait = LockWait { limit: wait.min(LockTimeout::STEP), siblings: &siblings, is_cancelled };
                SessionOp::LockRows {
                    locks: key_locks(keyspace, keys, Lock::Present(mode)),
                    wait,
                    filter,
                    tries_latest,
                }
            }
        };
        self.has_locked = true;
        let awaited = if let LockAhead::Rows { keyspace, .. } = ahead { &**keyspace } else { "" };
        Ok(match self.run(op).await.map_err(|error| lock_error(error, awaited))? {
            SessionReply::Done => LockedAhead::Done,
            SessionReply::TimedOut => LockedAhead::TimedOut,
            SessionReply::Busy(busy) => LockedAhead::Busy(busy),
            SessionReply::Values(values) if matches!(ahead, LockAhead::InOrder { .. }) => {
                LockedAhead::Values(values)
            }
            SessionReply::Values(mut values) => {
                LockedAhead::Latest { value: values.pop().flatten(), is_locked: true }
            }
            SessionReply::Unmatched(value) => LockedAhead::Latest { value, is_locked: false },
            other => {
                return Err(SqlError::internal(format!("unexpected response to a lock request: {other:?}")));
            }
        })
    }
}
