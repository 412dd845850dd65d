//! The door to tokio's worker threads, for a task that computes for long and cannot yield.

use std::time::Duration;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Semaphore;

/// How long another thread gets to take over. If it is late, this one stays a worker.
const HAND_OVER: Duration = Duration::from_millis(1);

/// Computations that [`compute`] runs at once. The others wait in the order of their arrival.
const COMPUTE_THREADS: usize = 2;

/// Hands the other tasks of this worker to another thread. The caller keeps this thread to itself until it next yields.
///
/// One busy worker can stop a whole node, because the idle workers do not look at sockets and timers until they are woken.
#[allow(
    clippy::disallowed_methods,
    reason = "this is the door; it does nothing on the simulation's single thread"
)]
pub fn step_aside() {
    if has_threads() {
        tokio::task::block_in_place(|| std::thread::sleep(HAND_OVER));
    }
}

/// Runs a computation of some milliseconds on a thread outside the workers, or in place on a runtime with a single thread.
#[allow(clippy::disallowed_methods, reason = "the simulation has a single thread")]
pub(crate) async fn compute<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    static THREADS: Semaphore = Semaphore::const_new(COMPUTE_THREADS);
    if !has_threads() {
        return work();
    }
    // The permit moves to the thread, which goes on if the caller is cancelled.
    let permit = THREADS.acquire().await;
    let task = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        work()
    });
    match task.await {
        Ok(result) => result,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        // The runtime is shutting down, and is about to drop the caller.
        Err(_) => std::future::pending().await,
    }
}

fn has_threads() -> bool {
    Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread)
}
