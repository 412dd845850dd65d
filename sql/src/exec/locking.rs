//! Taking locks for a statement.

use super::Exec;
use crate::error::Result;
use crate::plan::LockWait;
use crate::store::Lock;
use bytes::Bytes;
use std::slice::from_ref;
use std::sync::Arc;
use std::time::Duration;

impl Exec<'_> {
    /// Takes a key's lock, and answers its newest value.
    ///
    /// # Errors
    /// `55P03` after the `lock_timeout`, `57014` if the statement is cancelled, `40P01` if it gives way in a deadlock.
    pub(crate) async fn lock(
        &mut self,
        keyspace: &Arc<str>,
        key: &Bytes,
        lock: Lock,
    ) -> Result<Option<Bytes>> {
        Ok(self.store.lock(keyspace, from_ref(key), lock).await?.pop().flatten())
    }

    /// The same, but none if the lock is taken and `wait` says not to wait.
    pub(crate) async fn try_lock(
        &mut self,
        keyspace: &Arc<str>,
        key: &Bytes,
        lock: Lock,
        wait: LockWait,
    ) -> Result<Option<Option<Bytes>>> {
        if wait == LockWait::Wait {
            return self.lock(keyspace, key, lock).await.map(Some);
        }
        self.check()?;
        let values = self.store.try_lock(keyspace, from_ref(key), lock, Duration::ZERO).await?;
        Ok(values.map(|mut values| values.pop().flatten()))
    }
}
