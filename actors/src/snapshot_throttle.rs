//! Limits the rate at which this node sends snapshots. [`CatchUp`] sets the rate from the scheduling lag measured during transfers.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::{NodeId, PartitionId};
use trandb_controller::catch_up::{CatchUp, Sending};

/// The interval between samples of the lag.
const SAMPLE: Duration = Duration::from_millis(2);

/// How long the lag is measured after a send.
const SAMPLE_FOR: Duration = Duration::from_secs(1);

/// See the [module](self). Clones share it.
#[derive(Clone)]
pub(crate) struct SnapshotThrottle(Arc<Shared>);

struct Shared {
    began: Instant,
    catch_up: Mutex<CatchUp>,
    sent: Mutex<Instant>,
    is_sampled: AtomicBool,
}

impl SnapshotThrottle {
    pub(crate) fn new() -> Self {
        let began = Instant::now();
        let (catch_up, sent) = (Mutex::default(), Mutex::new(began));
        Self(Arc::new(Shared { began, catch_up, sent, is_sampled: AtomicBool::new(false) }))
    }

    /// A node begins to fetch the state of a partition.
    pub(crate) fn begin(&self, group: PartitionId, to: NodeId) -> Sending {
        self.catch_up().begin(self.now_ms(), group, to)
    }

    /// The bytes of blocks to send next.
    pub(crate) fn part_bytes(&self, sending: Sending) -> usize {
        self.catch_up().part_bytes(sending) as usize
    }

    /// Records sent bytes, and returns the pause before the next ones.
    pub(crate) fn sent(&self, sending: Sending, bytes: usize) -> Duration {
        *self.0.sent.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
        if !self.0.is_sampled.swap(true, Ordering::AcqRel) {
            tokio::spawn(sample(self.clone()));
        }
        let mut catch_up = self.catch_up();
        let rest_ms = catch_up.sent(self.now_ms(), sending, bytes as u64);
        metrics::gauge!("trandb_raft_snapshot_pace_bytes").set(catch_up.per_second() as f64);
        Duration::from_millis(rest_ms)
    }

    /// The receiver has the entire snapshot.
    pub(crate) fn ended(&self, sending: Sending) {
        self.catch_up().installed(self.now_ms(), sending);
    }

    fn now_ms(&self) -> u64 {
        self.0.began.elapsed().as_millis() as u64
    }

    /// The pace is valid even if the lock is poisoned.
    fn catch_up(&self) -> MutexGuard<'_, CatchUp> {
        self.0.catch_up.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn sample(snapshot_throttle: SnapshotThrottle) {
    while snapshot_throttle.0.sent.lock().unwrap_or_else(PoisonError::into_inner).elapsed() < SAMPLE_FOR {
        let due = Instant::now() + SAMPLE;
        tokio::time::sleep_until(due).await;
        snapshot_throttle.catch_up().sample(due.elapsed().as_millis() as u64);
    }
    snapshot_throttle.0.is_sampled.store(false, Ordering::Release);
}
