//! The door to tokio's worker threads, for a task that computes for long and cannot yield.

use std::time::Duration;
use tokio::runtime::{Handle, RuntimeFlavor};

/// How long another thread gets to take over. If it is late, this one stays a worker.
const HAND_OVER: Duration = Duration::from_millis(1);

/// Hands the other tasks of this worker to another thread. The caller keeps this thread to itself until it next yields.
///
/// One busy worker can stop a whole node, because the idle workers do not look at sockets and timers until they are woken.
#[allow(
    clippy::disallowed_methods,
    reason = "this is the door; it does nothing on the simulation's single thread"
)]
pub fn step_aside() {
    if Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread) {
        tokio::task::block_in_place(|| std::thread::sleep(HAND_OVER));
    }
}
