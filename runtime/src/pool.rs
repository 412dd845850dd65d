//! Threads for work that blocks on the disk.

use crate::priority::lower_priority;
use std::collections::VecDeque;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{oneshot, watch};

/// A thread exits after being idle for this long, which frees its stack and its cache in the allocator.
const IDLE_MAX: Duration = Duration::from_secs(10);

type Job = Box<dyn FnOnce() + Send>;

/// How long a job takes in the simulation.
pub type Latency = Arc<dyn Fn() -> Duration + Send + Sync>;

#[derive(Default)]
struct Queue {
    jobs: VecDeque<Job>,
    threads: usize,
    idle: usize,
    is_stopped: bool,
}

struct Shared {
    name: &'static str,
    threads_max: usize,
    is_background: bool,
    idle_max: Duration,
    queue: Mutex<Queue>,
    has_jobs: Condvar,
    /// Each thread holds a receiver.
    alive: watch::Sender<()>,
}

enum Mode {
    Threads(Arc<Shared>),
    Inline(Option<Latency>),
}

/// Runs jobs in order of arrival. Callers bound how many they submit.
pub struct Pool(Mode);

impl Pool {
    /// Up to `threads_max` threads, started on demand. Background threads have a lower priority.
    pub fn threads(name: &'static str, threads_max: usize, is_background: bool) -> Self {
        Self::with_idle_max(name, threads_max, is_background, IDLE_MAX)
    }

    fn with_idle_max(
        name: &'static str,
        threads_max: usize,
        is_background: bool,
        idle_max: Duration,
    ) -> Self {
        let (queue, has_jobs, alive) = (Mutex::default(), Condvar::new(), watch::Sender::new(()));
        Self(Mode::Threads(Arc::new(Shared {
            name,
            threads_max,
            is_background,
            idle_max,
            queue,
            has_jobs,
            alive,
        })))
    }

    /// Runs jobs on the caller's runtime: for the simulation, where threads would not be reproducible.
    pub fn inline(latency: Option<Latency>) -> Self {
        Self(Mode::Inline(latency))
    }

    /// Queues a job. It is dropped if the pool stops first.
    pub fn submit(&self, job: impl FnOnce() + Send + 'static) {
        match &self.0 {
            Mode::Threads(shared) => shared.submit(Box::new(job)),
            Mode::Inline(None) => job(),
            Mode::Inline(Some(latency)) => {
                let latency = latency();
                tokio::spawn(async move {
                    tokio::time::sleep(latency).await;
                    job();
                });
            }
        }
    }

    /// Runs a job and returns its result.
    ///
    /// # Errors
    /// The job's own error, or an error if it panicked or the pool has stopped.
    pub async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let (reply, result) = oneshot::channel();
        // The caller may have been cancelled.
        self.submit(move || drop(reply.send(job())));
        result
            .await
            .map_err(|_| io::Error::other("a storage job panicked or was submitted after shutdown"))?
    }

    /// Drops the queued jobs and waits for the running ones.
    pub async fn stop(&self) {
        if let Mode::Threads(shared) = &self.0 {
            shared.stop();
            shared.alive.closed().await;
        }
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        if let Mode::Threads(shared) = &self.0 {
            shared.stop();
        }
    }
}

impl Shared {
    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    #[allow(clippy::disallowed_methods, reason = "the simulation uses `Pool::inline`")]
    fn submit(self: &Arc<Self>, job: Job) {
        let mut queue = self.queue();
        if queue.is_stopped {
            return;
        }
        queue.jobs.push_back(job);
        if queue.jobs.len() > queue.idle && queue.threads < self.threads_max {
            let (shared, alive) = (self.clone(), self.alive.subscribe());
            match std::thread::Builder::new().name(self.name.into()).spawn(move || shared.serve(alive)) {
                Ok(_) => queue.threads += 1,
                Err(error) => {
                    tracing::error!(%error, pool = self.name, "a storage thread could not be started")
                }
            }
        }
        let has_idle = queue.idle > 0;
        drop(queue);
        if has_idle {
            self.has_jobs.notify_one();
        }
    }

    fn serve(&self, _alive: watch::Receiver<()>) {
        if self.is_background {
            lower_priority();
        }
        let mut queue = self.queue();
        while !queue.is_stopped {
            let Some(job) = queue.jobs.pop_front() else {
                queue.idle += 1;
                let (woken, wait) =
                    self.has_jobs.wait_timeout(queue, self.idle_max).unwrap_or_else(PoisonError::into_inner);
                queue = woken;
                queue.idle -= 1;
                if wait.timed_out() && queue.jobs.is_empty() {
                    queue.threads -= 1;
                    return;
                }
                continue;
            };
            drop(queue);
            if catch_unwind(AssertUnwindSafe(job)).is_err() {
                tracing::error!(pool = self.name, "a storage job panicked");
            }
            queue = self.queue();
        }
    }

    fn stop(&self) {
        let mut queue = self.queue();
        queue.is_stopped = true;
        let jobs = std::mem::take(&mut queue.jobs);
        drop(queue);
        drop(jobs);
        self.has_jobs.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_idle_thread_ends_and_the_next_job_starts_another() {
        let pool = Pool::with_idle_max("test", 1, false, Duration::from_millis(1));
        let Mode::Threads(shared) = &pool.0 else { unreachable!() };
        let thread = || pool.run(|| Ok(std::thread::current().id()));
        let first = thread().await.unwrap();
        tokio::time::timeout(Duration::from_secs(30), shared.alive.closed()).await.unwrap();
        assert_ne!(thread().await.unwrap(), first);
    }

    #[tokio::test]
    async fn a_blocked_or_panicking_job_holds_up_no_other() {
        let pool = Pool::threads("test", 2, false);
        let (release, blocked) = std::sync::mpsc::channel::<()>();
        pool.submit(move || assert!(blocked.recv().is_err()));
        assert!(pool.run(|| -> io::Result<()> { panic!("on purpose") }).await.is_err());
        assert_eq!(pool.run(|| Ok(7)).await.unwrap(), 7);
        drop(release);
        pool.stop().await;
        assert!(pool.run(|| Ok(())).await.is_err());
    }
}
