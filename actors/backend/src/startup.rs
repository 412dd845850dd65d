//! The reason why a node does not serve yet.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use trandb_cluster::Error;

/// The progress of a node that does not serve yet. Clones share it.
#[derive(Debug, Clone)]
pub struct Startup(Arc<Mutex<Progress>>);

#[derive(Debug)]
struct Progress {
    reason: String,
    allows_monitoring: bool,
}

impl Startup {
    /// A node that waits for this reason. Only paths that need no sign-in are answered.
    pub fn new(reason: String) -> Self {
        Self(Arc::new(Mutex::new(Progress { reason, allows_monitoring: false })))
    }

    /// Why the node does not serve yet.
    pub fn reason(&self) -> String {
        self.progress().reason.clone()
    }

    /// Sets the reason that `/readyz` and refusals report.
    pub fn set_reason(&self, reason: String) {
        self.progress().reason = reason;
    }

    /// Answers `/metrics` and the other status paths without a sign-in from now on.
    pub fn allow_monitoring(&self) {
        self.progress().allows_monitoring = true;
    }

    /// Whether those paths are answered. Sign-in is impossible until the users are loaded.
    pub fn allows_monitoring(&self) -> bool {
        self.progress().allows_monitoring
    }

    /// The error for a request that needs the database.
    pub fn refusal(&self) -> Error {
        Error::unavailable(self.reason())
    }

    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
