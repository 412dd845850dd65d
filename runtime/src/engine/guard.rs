//! Isolates the node from a third-party engine. A panic in the engine must not propagate, and after a failure that leaves its state
//! uncertain, it receives no further calls.

use super::EngineError;
use crate::priority::lower_priority;
use std::any::Any;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use trandb_cluster::PartitionId;

/// Forwards calls to an engine until one fails fatally.
pub(crate) struct Guard {
    engine: &'static str,
    failed: AtomicBool,
}

impl Guard {
    /// Creates a guard for the named engine.
    pub(crate) fn new(engine: &'static str) -> Self {
        Self { engine, failed: AtomicBool::new(false) }
    }

    /// Calls the engine. A panic marks it as failed.
    pub(crate) fn call<T>(
        &self,
        action: &'static str,
        call: impl FnOnce() -> Result<T, Fault>,
    ) -> Result<T, EngineError> {
        if self.has_failed() {
            return Err(EngineError::failed("it failed before"));
        }
        match catch_unwind(AssertUnwindSafe(call)) {
            Ok(result) => result.map_err(|fault| {
                let error = fault.into_error(action);
                if matches!(error, EngineError::Io { .. } | EngineError::Failed { .. }) {
                    // After such an error the engine is poisoned, and returns it for every later call.
                    self.fail();
                }
                error
            }),
            Err(panic) => {
                self.fail();
                Err(EngineError::failed(format!("{} panicked: {}", self.engine, panic_text(&*panic))))
            }
        }
    }

    /// Rejects all further calls.
    pub(crate) fn fail(&self) {
        self.failed.store(true, Ordering::Release);
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.failed.load(Ordering::Acquire)
    }
}

/// An engine error that does not yet name the failed operation.
pub(crate) enum Fault {
    Io(io::Error),
    Corrupt(String),
    Failed(String),
    Partition(PartitionId, Box<Fault>),
}

impl Fault {
    pub(crate) fn of(self, partition: PartitionId) -> Self {
        Self::Partition(partition, Box::new(self))
    }

    pub(crate) fn into_error(self, action: &'static str) -> EngineError {
        let (partition, fault) = match self {
            Self::Partition(partition, fault) => (Some(partition), *fault),
            fault => (None, fault),
        };
        match fault {
            Self::Corrupt(what) => EngineError::Corrupt { partition, what },
            Self::Io(error) => EngineError::Io { action, error },
            Self::Failed(what) => EngineError::failed(what),
            Self::Partition(_, fault) => fault.into_error(action),
        }
    }
}

/// Opens an engine on a low-priority thread, so that the engine's own threads inherit that priority.
#[allow(clippy::disallowed_methods, reason = "the simulation opens no on-disk engine")]
pub(crate) fn on_background_thread<T: Send>(
    open: impl FnOnce() -> Result<T, EngineError> + Send,
) -> Result<T, EngineError> {
    let opened = std::thread::scope(|scope| {
        let opening = || {
            lower_priority();
            open()
        };
        let thread = std::thread::Builder::new().name("trandb-engine".into());
        let opened = thread.spawn_scoped(scope, opening)?.join();
        opened.map_err(|_| io::Error::other("it panicked"))
    });
    opened.unwrap_or_else(|error| Err(EngineError::Io { action: "open on a thread of its own", error }))
}

pub(crate) fn panic_text(panic: &(dyn Any + Send)) -> &str {
    panic
        .downcast_ref::<&str>()
        .copied()
        .or_else(|| panic.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("no reason given")
}
