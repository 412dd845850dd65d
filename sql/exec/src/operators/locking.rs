//! Taking locks for a statement.

use super::Exec;
use bytes::Bytes;
use std::slice::from_ref;
use std::time::Duration;
use trandb_sql_catalog::store::{KeyspaceName, Lock, Values};
use trandb_sql_expr::plan::LockWait;
use trandb_sql_types::error::Result;

impl Exec<'_> {
    /// Locks a key, and returns its newest value.
    ///
    /// # Errors
    /// `55P03` after the `lock_timeout`, `57014` if the statement is cancelled, `40P01` if it is the victim of a deadlock.
    pub async fn lock(&mut self, keyspace: &KeyspaceName, key: &Bytes, lock: Lock) -> Result<Option<Bytes>> {
        match self.store.lock_local(keyspace, key, lock) {
            Some(value) => Ok(value),
            None => Ok(self.store.wait_for_lock(keyspace, from_ref(key), lock).await?.pop().flatten()),
        }
    }

    /// The same, but returns `None` if the lock is held and `wait` forbids waiting.
    pub async fn try_lock(
        &mut self,
        keyspace: &KeyspaceName,
        key: &Bytes,
        lock: Lock,
        wait: LockWait,
    ) -> Result<Option<Option<Bytes>>> {
        let values = self.try_lock_all(keyspace, from_ref(key), lock, wait).await?;
        Ok(values.map(|mut values| values.pop().flatten()))
    }

    /// The same for several keys.
    pub(crate) async fn try_lock_all(
        &mut self,
        keyspace: &KeyspaceName,
        keys: &[Bytes],
        lock: Lock,
        wait: LockWait,
    ) -> Result<Option<Values>> {
        if keys.is_empty() {
            return Ok(Some(Vec::new()));
        }
        if wait == LockWait::Wait {
            return self.store.lock(keyspace, keys, lock).await.map(Some);
        }
        self.check()?;
        self.store.try_lock(keyspace, keys, lock, Duration::ZERO).await
    }
}
