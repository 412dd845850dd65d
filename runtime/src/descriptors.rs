//! The file descriptors that client connections may take, so that some are always left for the log, the engine and peers.
//!
//! The operating system's limit belongs to the process, and so does this budget. It is unlimited until the program sets it.

use std::sync::atomic::{AtomicUsize, Ordering};

/// Descriptors reserved for all uses except clients: listeners, peer links and handshakes, log segments, the engine and the runtime.
pub const RESERVED: u64 = 512;

static BUDGET: AtomicUsize = AtomicUsize::new(usize::MAX);
static USED: AtomicUsize = AtomicUsize::new(0);

/// Sets the budget from the process's limit of open files, and returns how many connections it allows.
pub fn set_limit(open_files_max: u64) -> usize {
    let budget = open_files_max.saturating_sub(RESERVED).max(open_files_max / 4);
    BUDGET.store(budget.try_into().unwrap_or(usize::MAX), Ordering::Relaxed);
    connections_max()
}

/// The connection limit of all listeners together. The rest of the budget is for sending errors to rejected clients.
pub fn connections_max() -> usize {
    let budget = BUDGET.load(Ordering::Relaxed);
    budget - (budget / 8).min(64)
}

/// One descriptor of the budget, returned when this is dropped.
#[derive(Debug)]
pub struct Descriptor(());

impl Descriptor {
    /// Reserves a descriptor for a connection that will be served.
    pub fn for_connection() -> Option<Self> {
        Self::below(connections_max())
    }

    /// Reserves a descriptor for a connection that will be rejected.
    pub fn for_refusal() -> Option<Self> {
        Self::below(BUDGET.load(Ordering::Relaxed))
    }

    fn below(max: usize) -> Option<Self> {
        USED.try_update(Ordering::AcqRel, Ordering::Acquire, |used| (used < max).then_some(used + 1)).ok()?;
        Some(Self(()))
    }
}

impl Drop for Descriptor {
    fn drop(&mut self) {
        USED.fetch_sub(1, Ordering::AcqRel);
    }
}
