//! Decides whether heavy work for a statement may go on. See `trandb_sql::budget`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::time::Instant;
use trandb_backend::Backend;
use trandb_sql::budget::{Watch, watched};
use trandb_sql::kv::node_out_of_memory;
use trandb_sql::session::Session;
use trandb_sql::{Result, SqlError, state};

/// The reasons for which work can be stopped.
pub(crate) struct Limits {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) is_cancelled: Option<Arc<AtomicBool>>,
    pub(crate) until: Option<Instant>,
}

impl Limits {
    /// Only the node's memory.
    pub(crate) fn of(backend: &Arc<dyn Backend>) -> Self {
        Self { backend: backend.clone(), is_cancelled: None, until: None }
    }

    /// For planning or running a statement that begins now.
    pub(crate) fn of_statement(backend: &Arc<dyn Backend>, session: &Session) -> Self {
        // A cancellation that came earlier was for the statement before.
        session.is_cancelled.store(false, Ordering::Relaxed);
        Self::of_attempt(backend, session)
    }

    /// For a statement that starts over. Its time starts again, and a cancellation stays.
    pub(crate) fn of_attempt(backend: &Arc<dyn Backend>, session: &Session) -> Self {
        let until = session.settings().known().statement_timeout.map(|limit| Instant::now() + limit);
        Self { backend: backend.clone(), is_cancelled: Some(session.is_cancelled.clone()), until }
    }

    pub(crate) fn run<F: Future + Unpin>(self, work: F) -> impl Future<Output = F::Output> + Unpin {
        watched(Arc::new(self), work)
    }
}

pub(crate) fn timed_out() -> SqlError {
    SqlError::new(state::QUERY_CANCELED, "canceling statement due to statement timeout")
}

impl Watch for Limits {
    fn check_cancelled(&self) -> Result<()> {
        if self.until.is_some_and(|until| Instant::now() >= until) {
            return Err(timed_out());
        }
        if self.is_cancelled.as_ref().is_some_and(|flag| flag.load(Ordering::Relaxed)) {
            return Err(SqlError::canceled());
        }
        Ok(())
    }

    fn check_memory(&self, bytes: usize) -> Result<()> {
        self.backend.check_memory(bytes as u64).map_err(node_out_of_memory)
    }

    fn interrupts_waits(&self) -> bool {
        self.is_cancelled.is_some()
    }

    fn step_aside(&self) {
        trandb_runtime::workers::step_aside();
    }
}
