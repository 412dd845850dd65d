//! Injected delays of a simulated machine's disk. They apply to WAL syncs and to the I/O of runs.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The delay of one disk. Clones share their state. It has no effect unless [`crate::plan::Plan::has_timed_disks`].
#[derive(Debug, Clone, Default)]
pub struct DiskDelay {
    each_ms: Arc<AtomicU64>,
    /// In simulated time.
    stalled_until_ms: Arc<AtomicU64>,
}

impl DiskDelay {
    /// Every operation from now on takes this much longer. Zero restores the disk's speed.
    pub fn slow(&self, by: Duration) {
        self.each_ms.store(by.as_millis() as u64, Ordering::Relaxed);
    }

    /// No operation that starts from now on completes before this time has passed.
    pub fn stall(&self, lasts: Duration) {
        self.stalled_until_ms.store(now_ms() + lasts.as_millis() as u64, Ordering::Relaxed);
    }

    /// The delay of an operation that starts now.
    pub fn current(&self) -> Duration {
        let stall_ms = self.stalled_until_ms.load(Ordering::Relaxed).saturating_sub(now_ms());
        Duration::from_millis(stall_ms + self.each_ms.load(Ordering::Relaxed))
    }
}

fn now_ms() -> u64 {
    turmoil::sim_elapsed().unwrap_or_default().as_millis() as u64
}
