//! Measures how long the log's batches take to become durable.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// The bandwidth of a modest disk, in bytes per microsecond. The time that a batch needs at this rate does not count.
const BYTES_PER_MICROSECOND: u64 = 25;

/// The syncs since the last [`SyncMeter::take`].
#[derive(Debug, Default, Clone, Copy)]
pub struct Syncs {
    /// The number of completed syncs.
    pub count: u64,
    /// The number of those that were slow.
    pub slow: u64,
    /// The total time of the slow ones.
    pub slow_time: Duration,
    /// For how long the running one has been pending.
    pub pending: Duration,
}

#[derive(Debug, Default)]
struct State {
    syncs: Syncs,
    slow_from: Option<Duration>,
    /// When the running batch would have ended on a disk without latency.
    due: Option<Instant>,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub struct SyncMeter(Mutex<State>);

impl SyncMeter {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn begin(&self, bytes: u64) {
        self.state().due = Some(Instant::now() + Duration::from_micros(bytes / BYTES_PER_MICROSECOND));
    }

    pub(super) fn end(&self) {
        let mut state = self.state();
        let Some(took) = state.due.take().map(|due| due.elapsed()) else { return };
        state.syncs.count += 1;
        if state.slow_from.is_some_and(|limit| took > limit) {
            state.syncs.slow += 1;
            state.syncs.slow_time += took;
        }
    }

    /// Returns the measurements and starts over. From now on, a sync that takes longer than `slow_from` counts as slow.
    pub fn take(&self, slow_from: Duration) -> Syncs {
        let mut state = self.state();
        state.slow_from = Some(slow_from);
        Syncs {
            pending: state.due.map_or(Duration::ZERO, |due| due.elapsed()),
            ..std::mem::take(&mut state.syncs)
        }
    }
}
