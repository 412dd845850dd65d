//! The state that the clients of one workload share: the history and the stop flag.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;
use trandb_client::{Error, ErrorCode};
use trandb_judge::{Micro, Recorder};

/// A client's pause after a failure, which limits the load on the cluster during an election.
const PAUSE: Duration = Duration::from_millis(10);

/// Maximum number of violations that are recorded outside the history.
const VIOLATIONS_MAX: usize = 1000;

pub(super) struct Board {
    started: Instant,
    stop: AtomicBool,
    recorder: Mutex<Recorder>,
    violations: Mutex<Vec<String>>,
}

impl Default for Board {
    fn default() -> Self {
        Self {
            started: Instant::now(),
            stop: AtomicBool::default(),
            recorder: Mutex::default(),
            violations: Mutex::default(),
        }
    }
}

impl Board {
    pub(super) fn stop(&self) {
        self.stop.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_running(&self) -> bool {
        !self.stop.load(Ordering::Relaxed)
    }

    pub(super) fn recorder(&self) -> MutexGuard<'_, Recorder> {
        self.recorder.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a violation that the history cannot show.
    pub(super) fn add_violation(&self, what: String) {
        let mut violations = self.violations.lock().unwrap_or_else(PoisonError::into_inner);
        if violations.len() < VIOLATIONS_MAX {
            violations.push(what);
        }
    }

    pub(super) fn violations(&self) -> Vec<String> {
        self.violations.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn now(&self) -> u64 {
        self.started.elapsed().as_nanos() as u64
    }

    /// Runs a transaction and records its outcome. `run` returns the steps with the values read. Returns whether it committed.
    pub(super) async fn record(
        &self,
        client: usize,
        steps: &[Micro],
        run: impl Future<Output = Result<Vec<Micro>, Error>>,
    ) -> bool {
        self.recorder().begin(client, self.now(), steps);
        let result = run.await;
        let committed = self.note(client, steps, result);
        if !committed {
            tokio::time::sleep(PAUSE).await;
        }
        committed
    }

    fn note(&self, client: usize, steps: &[Micro], result: Result<Vec<Micro>, Error>) -> bool {
        let (mut recorder, now) = (self.recorder(), self.now());
        match result {
            Ok(steps) => {
                recorder.committed(client, now, steps);
                return true;
            }
            // The outcome is classified by the error code alone.
            Err(error) if error.code == ErrorCode::Unknown => recorder.unknown(client, now, steps),
            Err(error) if error.code == ErrorCode::Internal => {
                recorder.unknown(client, now, steps);
                self.add_violation(error.to_string());
            }
            Err(_) => recorder.failed(client, now, steps),
        }
        false
    }
}
