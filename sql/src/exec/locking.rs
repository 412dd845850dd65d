//! Waiting for locks. A statement waits in short steps, so that it notices a cancellation or the end of its `lock_timeout`.

use super::Exec;
use crate::error::{Result, SqlError, state};
use crate::plan::LockWait;
use crate::store::{Store, Values};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;

/// One step of a wait.
const STEP: Duration = Duration::from_millis(200);

impl Exec<'_> {
    /// Takes the locks of keys, and answers their newest values.
    ///
    /// # Errors
    /// As of [`Self::lock`].
    pub(crate) async fn lock_all(&mut self, keyspace: &Arc<str>, keys: &[Bytes]) -> Result<Values> {
        Ok(self
            .try_lock(None, keyspace, keys, LockWait::Wait)
            .await?
            .expect("it waits until it has the locks"))
    }

    /// Takes a key's lock, and answers its newest value.
    ///
    /// # Errors
    /// `55P03` after the `lock_timeout`, `57014` if the statement is cancelled, `40P01` if it gives way in a deadlock.
    pub(crate) async fn lock(&mut self, keyspace: &Arc<str>, key: &Bytes) -> Result<Option<Bytes>> {
        Ok(self.lock_all(keyspace, std::slice::from_ref(key)).await?.pop().flatten())
    }

    /// Takes locks in the statement's transaction, or in another one. None if a lock is taken and `wait` says not to wait.
    ///
    /// # Errors
    /// As of [`Self::lock`].
    pub(crate) async fn try_lock(
        &mut self,
        mut other: Option<&mut Box<dyn Store>>,
        keyspace: &Arc<str>,
        keys: &[Bytes],
        wait: LockWait,
    ) -> Result<Option<Values>> {
        let mut left = if wait == LockWait::Wait { self.lock_timeout() } else { Duration::ZERO };
        loop {
            let step = left.min(STEP);
            let values = match &mut other {
                Some(store) => store.try_lock(keyspace, keys, step).await?,
                None => self.store.try_lock(keyspace, keys, step).await?,
            };
            self.check()?;
            if values.is_some() || wait != LockWait::Wait {
                return Ok(values);
            }
            left -= step;
            if left.is_zero() {
                return Err(SqlError::new(
                    state::LOCK_NOT_AVAILABLE,
                    "canceling statement due to lock timeout",
                ));
            }
            self.stay().await;
        }
    }

    /// As in PostgreSQL, zero stands for no limit.
    fn lock_timeout(&self) -> Duration {
        let ms = self.environment.settings.get("lock_timeout").and_then(|ms| ms.parse().ok());
        ms.filter(|&ms| ms > 0).map_or(Duration::MAX, Duration::from_millis)
    }
}
