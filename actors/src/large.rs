//! Limits the concurrency and rate of large-value writes on this node, so that they do not delay small requests.
//!
//! Each large value is copied and checksummed several times, which occupies a core. More concurrency adds no throughput and delays small
//! requests, so half of the worker threads are kept free of them (`at_once`). If all of the machine's cores are busy, even those threads
//! wake up late. So a task measures the scheduling lag during large writes, and keeps the permit after each value for as long as [`Pace`]
//! says.
//!
//! Only writes received by this node need a permit. Replicated writes from other nodes cost as much, and are paced there. Checkpoints of
//! large values pause like writers, but briefly enough to keep up with the writers of all nodes.

use metrics::gauge;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use trandb_cluster::Error;
use trandb_cluster::pace::{LARGE_VALUES, Pace};

/// The interval between samples of the scheduling lag.
const SAMPLE: Duration = Duration::from_millis(2);

/// The longest pause after each part of a checkpoint. With the full pause of the pace, checkpoints would fall behind the writers, and the
/// log would grow without bound.
const CHECKPOINT_PAUSE_MAX: Duration = Duration::from_millis(25);

/// The number of concurrent large writes for this many worker threads.
pub(crate) fn at_once(threads: usize) -> usize {
    (threads / 2).max(1)
}

/// See the [module](self).
#[derive(Debug, Clone)]
pub(crate) struct LargeWrites {
    turns: Arc<Semaphore>,
    pace: Arc<Mutex<Pace>>,
}

impl LargeWrites {
    pub(crate) fn new(at_once: usize) -> Self {
        Self {
            turns: Arc::new(Semaphore::new(at_once)),
            pace: Arc::new(Mutex::new(Pace::fastest(LARGE_VALUES))),
        }
    }

    /// Waits for a permit to write `bytes` of large values. The permit is released after the result is dropped and a pause has passed.
    ///
    /// # Errors
    /// `overloaded` at the deadline.
    pub(crate) async fn turn(&self, bytes: usize, deadline: Instant) -> Result<Turn, Error> {
        match tokio::time::timeout_at(deadline, self.turns.clone().acquire_owned()).await {
            Ok(permit) => {
                let permit = permit.expect("the semaphore is never closed");
                let (over, is_over) = tokio::sync::oneshot::channel();
                tokio::spawn(watch(permit, self.pace.clone(), bytes as u64, is_over));
                Ok(Turn { _over: over })
            }
            Err(_) => Err(Error::overloaded("timed out waiting for other writes of large values")),
        }
    }

    /// How long a checkpoint pauses after writing `bytes` of large values.
    pub(crate) fn checkpoint_pause(&self, bytes: usize) -> Duration {
        let pace = self.pace.lock().unwrap_or_else(PoisonError::into_inner);
        Duration::from_millis(pace.rest_ms(bytes as u64)).min(CHECKPOINT_PAUSE_MAX)
    }
}

/// A write's permit. Dropping it marks the end of the write.
#[derive(Debug)]
pub(crate) struct Turn {
    _over: tokio::sync::oneshot::Sender<()>,
}

/// Holds a permit during the write and the following pause, and measures the scheduling lag meanwhile.
async fn watch(
    _permit: OwnedSemaphorePermit,
    pace: Arc<Mutex<Pace>>,
    bytes: u64,
    mut is_over: tokio::sync::oneshot::Receiver<()>,
) {
    // The pace is valid even if the lock is poisoned.
    let pace = || pace.lock().unwrap_or_else(PoisonError::into_inner);
    let mut rest_until = None;
    while rest_until.is_none_or(|until| Instant::now() < until) {
        let due = Instant::now() + SAMPLE;
        if rest_until.is_some() {
            tokio::time::sleep_until(due).await;
        } else if tokio::time::timeout_at(due, &mut is_over).await.is_ok() {
            rest_until = Some(Instant::now() + Duration::from_millis(pace().rest_ms(bytes)));
            continue;
        }
        pace().sample(due.elapsed().as_millis() as u64);
    }
    gauge!("trandb_large_writes_pace_bytes").set(pace().per_second() as f64);
}

#[cfg(test)]
#[path = "large_tests.rs"]
mod tests;
