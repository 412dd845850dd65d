//! The transaction and the clock of a statement that another node has forwarded.

use std::sync::atomic::AtomicI64;
use std::sync::{Arc, Mutex, PoisonError};
use trandb_sql::kv::ForwardedCommit;

/// The current statement of a worker, as its [`Source`](super::store::Source) needs it.
#[derive(Default)]
pub(super) struct Worker {
    /// Taken by the statement's first transaction. Later ones only hold locks.
    commit: Mutex<Option<Arc<ForwardedCommit>>>,
    /// How far the origin's clock is ahead, in microseconds. A session's time must not depend on where its statements run.
    pub(super) clock_offset: AtomicI64,
}

impl Worker {
    pub(super) fn replace_commit(
        &self,
        commit: Option<Arc<ForwardedCommit>>,
    ) -> Option<Arc<ForwardedCommit>> {
        std::mem::replace(&mut *self.commit.lock().unwrap_or_else(PoisonError::into_inner), commit)
    }
}
