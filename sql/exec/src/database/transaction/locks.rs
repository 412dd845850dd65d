//! Locks.

use super::KvTransaction;
use crate::database::errors::{lock_error, translated};
use bytes::Bytes;
use std::slice::from_ref;
use std::time::Duration;
use trandb_api::Error;
use trandb_api::ErrorCode;
use trandb_sql_catalog::store::{
    CATALOG, KeyspaceName, Lock, LockMode, LockRequest, LockResult, LockTimeout, Values,
};
use trandb_sql_types::budget::check_cancelled;
use trandb_sql_types::error::Result;

impl KvTransaction {
    /// Locks keys and returns their latest values. None if another transaction still holds a lock after the wait.
    pub async fn try_lock(
        &mut self,
        keyspace: &KeyspaceName,
        keys: &[Bytes],
        lock: Lock,
        wait: Duration,
    ) -> Result<Option<Values>> {
        match self.lock(LockRequest::Keys { keyspace, keys, lock, wait }).await? {
            LockResult::Values(values) => Ok(Some(values)),
            LockResult::TimedOut => Ok(None),
            _ => Err(translated(Error::unexpected_response())),
        }
    }

    /// See [`LockRequest`].
    pub(crate) async fn lock(&mut self, request: LockRequest<'_>) -> Result<LockResult> {
        let (siblings, awaited) = match request {
            // Only keys on other nodes gain by being locked together.
            LockRequest::Together(keys)
                if !keys
                    .iter()
                    .any(|(keyspace, key, _)| self.database.is_remote(keyspace, from_ref(key))) =>
            {
                return Ok(LockResult::Done);
            }
            LockRequest::Keys { keyspace, .. } | LockRequest::Rows { keyspace, .. } => {
                (self.siblings(), &**keyspace)
            }
            _ => (Vec::new(), ""),
        };
        self.has_locked = true;
        let is_pipelined = self.is_pipelined
            && !request.refuses_to_wait()
            && !request.involves(|keyspace| &**keyspace == CATALOG);
        let coordinator = match request {
            LockRequest::Rows { .. } => self.at_snapshot().await?,
            _ => self.coordinator().await?,
        };
        coordinator.set_pipelined(is_pipelined);
        if let LockRequest::Keys { keyspace, keys: [key], lock, .. } = request
            && let Some(value) = coordinator.lock_local(keyspace, key, lock)
        {
            return Ok(LockResult::Values(vec![value]));
        }
        coordinator.lock(request, &siblings).await.map_err(|error| lock_error(error, awaited))
    }

    /// See [`Transaction::has_predecessors`](trandb_api::txn::Transaction::has_predecessors).
    pub(crate) fn has_predecessors(&self) -> bool {
        self.coordinator.as_ref().is_some_and(|coordinator| coordinator.has_predecessors())
    }

    /// Waits until its predecessors have committed, and fails with `40001` if one has not. That counts as a wait for a lock.
    pub(crate) async fn await_predecessors(&mut self, mut timeout: LockTimeout) -> Result<()> {
        while let Some(coordinator) =
            self.coordinator.as_mut().filter(|coordinator| coordinator.has_predecessors())
        {
            check_cancelled()?;
            coordinator.await_predecessors(timeout.wait()?).await.map_err(translated)?;
        }
        Ok(())
    }

    /// Weakens locks, releases those without a mode, and ends waits for them. The transaction must not commit afterwards.
    pub async fn unlock(&mut self, keyspace: &str, locks: &[(Bytes, Option<LockMode>)]) -> Result<()> {
        self.coordinator().await?.unlock(keyspace, locks).await.map_err(translated)
    }

    /// Whether it still has its locks. That may be out of date, unless `is_final`, which costs a round trip.
    pub(crate) async fn holds_locks(&self, is_final: bool) -> Result<bool> {
        let Some(coordinator) = &self.coordinator else { return Ok(true) };
        match coordinator.verify_locks(is_final).await {
            Ok(()) => Ok(true),
            Err(error) if error.code == ErrorCode::Conflict => Ok(false),
            Err(error) => Err(translated(error)),
        }
    }
}
