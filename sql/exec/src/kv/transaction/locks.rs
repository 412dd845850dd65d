//! Row locks. A key that must be new is locked before it is written, so that a second transaction with the same key waits for the first.

use super::SqlTransaction;
use super::writes::LOCKED_NEW_MAX;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::atomic::Ordering;
use std::time::Duration;
use trandb_api::{Immediate, boxed};
use trandb_sql_catalog::store::{
    KeyspaceName, ListedLock, Lock, LockRequest, LockResult, LockTarget, LockTimeout, Mutation, ReadMode,
    Values, is_temporary,
};
use trandb_sql_types::error::{Result, SqlError};

/// Keys of several keyspaces that are locked in one request. More are locked keyspace by keyspace.
const TOGETHER_MAX: usize = 64;

/// Keys that are locked one by one while this node can grant them at once. More would use up the task's turn.
const LOCAL_KEYS_MAX: usize = 64;

impl SqlTransaction {
    /// Locks keys and returns their latest values. None if another transaction still holds a lock after the wait.
    pub fn try_lock<'a>(
        &'a mut self,
        keyspace: &'a KeyspaceName,
        keys: &'a [Bytes],
        lock: Lock,
        wait: Duration,
    ) -> BoxFuture<'a, Result<Option<Values>>> {
        boxed(|| async move {
            self.flush_keys(keyspace, keys).await?;
            let values = self.destinations.try_lock(keyspace, keys, lock, wait).await?;
            if values.iter().flatten().any(Option::is_some) {
                self.check_read(keyspace, ReadMode::Current).await?;
            }
            Ok(values)
        })
    }

    /// Locks keys, waiting up to the statement's lock timeout.
    pub fn lock<'a>(
        &'a mut self,
        keyspace: &'a KeyspaceName,
        keys: &'a [Bytes],
        lock: Lock,
    ) -> Immediate<'a, Result<Values>> {
        let is_in_order = match keys.len() {
            1 => true,
            // Keys of several partitions are locked in the order of these, which prevents deadlocks.
            2..=LOCAL_KEYS_MAX => self.destinations.kv.database().partition_count(keyspace) == 1,
            _ => false,
        };
        if !is_in_order {
            return Immediate::Waiting(self.wait_for_lock(keyspace, keys, lock));
        }
        let mut values = Values::with_capacity(keys.len());
        values.extend(keys.iter().map_while(|key| self.lock_local(keyspace, key, lock)));
        match &keys[values.len()..] {
            [] => Immediate::ready(Ok(values)),
            rest => Immediate::waiting(|| async move {
                values.append(&mut self.wait_for_lock(keyspace, rest, lock).await?);
                Ok(values)
            }),
        }
    }

    /// [`Self::lock`] without the attempt that needs no future.
    pub(crate) fn wait_for_lock<'a>(
        &'a mut self,
        keyspace: &'a KeyspaceName,
        keys: &'a [Bytes],
        lock: Lock,
    ) -> BoxFuture<'a, Result<Values>> {
        boxed(|| async move {
            self.flush_keys(keyspace, keys).await?;
            let values = self.wait_for(keyspace, keys, lock).await?;
            if values.iter().any(Option::is_some) {
                self.check_read(keyspace, ReadMode::Current).await?;
            }
            Ok(values)
        })
    }

    /// See [`LockRequest`].
    pub fn lock_ahead<'a>(&'a mut self, ahead: LockRequest<'a>) -> BoxFuture<'a, Result<LockResult>> {
        boxed(|| async move {
            let locked = self.lock_buffered_ahead(ahead).await?;
            match &locked {
                // The statement may read nothing else.
                LockResult::Latest { .. } => self.check_definitions(ReadMode::Current).await?,
                LockResult::Values(values) if values.iter().any(Option::is_some) => {
                    self.check_definitions(ReadMode::Current).await?
                }
                _ => {}
            }
            Ok(locked)
        })
    }

    /// See [`Transaction::set_pipelined`](trandb_api::txn::Transaction::set_pipelined).
    pub fn set_pipelined(&mut self, is_pipelined: bool) {
        self.destinations.kv.is_pipelined = is_pipelined;
    }

    /// Whether it has locked a row whose latest version may still be lost.
    pub fn has_predecessors(&self) -> bool {
        self.destinations.kv.has_predecessors()
    }

    /// Waits until those versions are committed, and fails with `40001` if one is lost.
    pub fn await_predecessors(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(self.destinations.kv.await_predecessors(self.lock_timeout))
    }

    /// Fails with `40001` if its locks are known to be lost.
    pub fn check_locks(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(self.destinations.kv.check_locks())
    }

    /// Fails with `40001` if it has written, and a row that it has read is known to have changed.
    pub fn validate_early(&mut self) -> BoxFuture<'_, Result<()>> {
        let has_written = self.written.iter().any(|keyspace| !is_temporary(keyspace));
        Box::pin(
            async move { if has_written { self.destinations.kv.validate_early().await } else { Ok(()) } },
        )
    }

    /// Locks the keys that must be new, which then need no condition. Returns the number of writes before the first duplicate key.
    pub(super) async fn lock_new(&mut self, mutations: &mut [Mutation]) -> Result<usize> {
        if let [put @ Mutation { is_new: true, .. }] = mutations {
            let found = self.wait_for(&put.keyspace, std::slice::from_ref(&put.key), Lock::Absent).await?;
            (put.is_new, self.locked_new) = (false, self.locked_new + 1);
            return Ok(usize::from(found.iter().all(Option::is_none)));
        }
        let mut free = mutations.len();
        let mut keyspaces = mutations.iter().filter(|put| put.is_new).map(|put| &put.keyspace);
        if keyspaces.next().is_some_and(|first| keyspaces.any(|other| other != first))
            && let Some(keys) = combinable(new_keys(mutations.iter()))
        {
            self.destinations.lock(LockRequest::Together(&keys)).await?;
        }
        while let Some(keyspace) =
            mutations[..free].iter().find(|put| put.is_new).map(|put| put.keyspace.clone())
        {
            let positions: Vec<usize> = (0..free)
                .filter(|&position| mutations[position].is_new && mutations[position].keyspace == keyspace)
                .collect();
            let keys: Vec<Bytes> =
                positions.iter().map(|&position| mutations[position].key.clone()).collect();
            let values = self.wait_for(&keyspace, &keys, Lock::Absent).await?;
            self.locked_new += keys.len();
            free = values.iter().position(Option::is_some).map_or(free, |conflict| positions[conflict]);
            positions.into_iter().for_each(|position| mutations[position].is_new = false);
        }
        Ok(free)
    }

    /// Keys that are locked together follow the buffered new keys, in the same request.
    async fn lock_buffered_ahead(&mut self, ahead: LockRequest<'_>) -> Result<LockResult> {
        match ahead {
            LockRequest::Together(others) => {
                let is_usable = |(keyspace, key, _): &&(KeyspaceName, Bytes, Lock)| {
                    self.buffer_position(keyspace, key).is_none() && !self.refused.contains_key(keyspace)
                };
                let new = new_keys(self.buffered.iter().map(|(put, _)| put));
                match combinable(new.chain(others.iter().filter(is_usable).cloned())) {
                    Some(keys) if self.locked_new < LOCKED_NEW_MAX => {
                        self.destinations.lock(LockRequest::Together(&keys)).await
                    }
                    _ => Ok(LockResult::Done),
                }
            }
            LockRequest::InOrder { keys, .. } => {
                keys.iter().try_for_each(|(keyspace, ..)| self.check_access(keyspace))?;
                self.flush().await?;
                self.destinations.lock(ahead).await
            }
            LockRequest::Keys { keyspace, keys, .. } | LockRequest::FirstFree { keyspace, keys, .. } => {
                self.flush_keys(keyspace, keys).await?;
                self.destinations.lock(ahead).await
            }
            LockRequest::Rows { keyspace, keys, mode, filter, wait, tries_latest } => {
                self.flush_keys(keyspace, keys).await?;
                if self.views.has_images(keyspace, ReadMode::Snapshot) {
                    return Box::pin(self.destinations.lock_one_by_one(ahead)).await;
                }
                let wait = wait.min({ self.lock_timeout }.step()?);
                let ahead = LockRequest::Rows { keyspace, keys, mode, filter, wait, tries_latest };
                let locked = self.destinations.lock(ahead).await?;
                self.check_cancelled()?;
                self.has_waited = locked == LockResult::TimedOut;
                Ok(locked)
            }
        }
    }

    async fn wait_for(&mut self, keyspace: &KeyspaceName, keys: &[Bytes], lock: Lock) -> Result<Values> {
        let mut lock_timeout = self.lock_timeout;
        let mut listed: Option<ListedLock> = None;
        loop {
            let wait = if self.session.is_some() { lock_timeout.wait()? } else { LockTimeout::STEP };
            let values = match std::mem::take(&mut self.has_waited) {
                true => None,
                false => self.destinations.try_lock(keyspace, keys, lock, wait).await?,
            };
            self.check_cancelled()?;
            match values {
                Some(values) => return Ok(values),
                None => {
                    if let (None, Some(session)) = (&listed, &self.session) {
                        listed =
                            LockTarget::row(keyspace, lock).map(|row| session.locks.list.add(row, false));
                    }
                }
            }
        }
    }

    fn check_cancelled(&self) -> Result<()> {
        match &self.session {
            Some(session) if session.is_cancelled.load(Ordering::Relaxed) => Err(SqlError::canceled()),
            _ => Ok(()),
        }
    }
}

/// The locks that the writes of new keys need.
fn new_keys<'a>(
    mutations: impl Iterator<Item = &'a Mutation>,
) -> impl Iterator<Item = (KeyspaceName, Bytes, Lock)> {
    mutations.filter(|put| put.is_new).map(|put| (put.keyspace.clone(), put.key.clone(), Lock::Absent))
}

/// The locks, if they are few enough for one request and more than one.
fn combinable<T>(locks: impl Iterator<Item = T>) -> Option<Vec<T>> {
    let locks: Vec<T> = locks.take(TOGETHER_MAX + 1).collect();
    (2..=TOGETHER_MAX).contains(&locks.len()).then_some(locks)
}
