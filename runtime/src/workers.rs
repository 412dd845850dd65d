//! Keeps long computations off tokio's worker threads, which answer heartbeats and short requests.
//!
//! Tokio gives each ready task one poll in turn. Behind thirty tasks whose polls take milliseconds, each hop of a short request would wait for
//! all of them. [`CpuUsage`] therefore moves such polls to a few other threads, which the operating system preempts.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

/// How long another thread gets to take over. If it is late, this one stays a worker.
const HAND_OVER: Duration = Duration::from_millis(1);

/// Computations that [`compute`] runs at once. The others wait in the order of their arrival.
const COMPUTE_THREADS: usize = 2;

/// A poll adds its time beyond this to its owner's excess.
const POLL_ALLOWANCE: Duration = Duration::from_millis(1);

/// A shorter poll subtracts this. It is small, because heavy work has many short polls between its long ones.
const SHORT_POLL_CREDIT: Duration = Duration::from_micros(100);

/// The excess from which polls leave the workers.
const EXCESS_HEAVY: Duration = Duration::from_millis(3);

/// The excess from which they also wait for their turn. An occasional long poll must not wait for those of others.
const EXCESS_SUSTAINED: Duration = Duration::from_millis(15);

const EXCESS_MAX: Duration = Duration::from_millis(50);

/// An idle owner's excess falls by its idle time, divided by this.
const IDLE_DIVISOR: u32 = 20;

/// Reading a thread's processor time is a system call, so a reading is reused for this long while the thread's polls are short.
const READING_AGE_MAX: Duration = Duration::from_millis(8);

thread_local! {
    /// The permit of the heavy poll that this thread runs. It is empty if the poll needs none, or has stepped aside.
    static HEAVY_POLL: RefCell<Option<Option<SemaphorePermit<'static>>>> = const { RefCell::new(None) };
    static CPU_READING: Cell<Option<(Instant, Duration)>> = const { Cell::new(None) };
}

/// The recent processor time of one owner of work, such as a session.
#[derive(Default)]
pub struct CpuUsage {
    excess: Mutex<Excess>,
    /// Spares short polls the mutex.
    has_excess: AtomicBool,
}

/// The time by which polls have exceeded their allowance, and when the last one ended. None if there is no excess.
type Excess = Option<(Duration, Instant)>;

impl CpuUsage {
    /// Runs the owner's work: on a worker while its polls are short, and otherwise on another thread, in turn with other heavy work.
    pub fn run<F: Future + Unpin>(&self, mut work: F) -> impl Future<Output = F::Output> + Unpin {
        // The time between its polls is not idle time: under load, most of that is spent waiting for a worker.
        let (mut queued, mut excess) = (None, self.excess());
        poll_fn(move |context| {
            if queued.is_none() {
                if excess < EXCESS_HEAVY || !has_threads() {
                    return self.poll(&mut excess, &mut work, context);
                }
                queued = (excess >= EXCESS_SUSTAINED).then(|| Box::pin(turns().acquire()));
            }
            let permit = match &mut queued {
                Some(permit) => ready!(permit.as_mut().poll(context)).ok(),
                None => None,
            };
            queued = None;
            off_the_workers(permit, || self.poll(&mut excess, &mut work, context))
        })
    }

    fn lock(&self) -> MutexGuard<'_, Excess> {
        self.excess.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn excess(&self) -> Duration {
        if !self.has_excess.load(Relaxed) {
            return Duration::ZERO;
        }
        self.lock().map_or(Duration::ZERO, |(excess, at)| excess.saturating_sub(at.elapsed() / IDLE_DIVISOR))
    }

    fn poll<F: Future + Unpin>(
        &self,
        excess: &mut Duration,
        work: &mut F,
        context: &mut Context<'_>,
    ) -> Poll<F::Output> {
        let began = Instant::now();
        // An old reading hides as much of a long poll as the thread has been idle since.
        let age_max = if excess.is_zero() { READING_AGE_MAX } else { POLL_ALLOWANCE };
        let cpu_before = thread_cpu_time_at_most(began, age_max);
        let result = Pin::new(work).poll(context);
        let ended = Instant::now();
        // The elapsed time includes preemptions.
        let used = match ended - began {
            elapsed if elapsed <= POLL_ALLOWANCE && !self.has_excess.load(Relaxed) => return result,
            elapsed if elapsed <= POLL_ALLOWANCE => elapsed,
            _ => {
                CPU_READING.set(None);
                thread_cpu_time().saturating_sub(cpu_before)
            }
        };

        *excess = match used.checked_sub(POLL_ALLOWANCE) {
            Some(more) => (*excess + more).min(EXCESS_MAX),
            None => excess.saturating_sub(SHORT_POLL_CREDIT),
        };
        self.has_excess.store(!excess.is_zero(), Relaxed);
        *self.lock() = (!excess.is_zero()).then_some((*excess, ended));
        result
    }
}

fn thread_cpu_time() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

fn thread_cpu_time_at_most(now: Instant, age_max: Duration) -> Duration {
    if let Some((at, time)) = CPU_READING.get()
        && let Some(age) = now.checked_duration_since(at).filter(|age| *age < age_max)
    {
        return time + age;
    }
    let time = thread_cpu_time();
    CPU_READING.set(Some((now, time)));
    time
}

/// As many polls of sustained work run at once as there are workers.
fn turns() -> &'static Semaphore {
    static PERMITS: OnceLock<Semaphore> = OnceLock::new();
    PERMITS.get_or_init(|| Semaphore::new(Handle::current().metrics().num_workers()))
}

#[allow(clippy::disallowed_methods, reason = "the simulation's single thread has no heavy polls")]
fn off_the_workers<T>(permit: Option<SemaphorePermit<'static>>, poll: impl FnOnce() -> T) -> T {
    /// Releases the permit, also after a panic.
    struct Release;
    impl Drop for Release {
        fn drop(&mut self) {
            HEAVY_POLL.take();
        }
    }

    HEAVY_POLL.set(Some(permit));
    tokio::task::block_in_place(|| {
        let _release = Release;
        poll()
    })
}

/// Hands the other tasks of this worker to another thread. The caller keeps this thread to itself until it next yields.
///
/// One busy worker can stall a whole node, because the idle workers do not poll sockets and timers until they are woken. A heavy poll is on
/// no worker, and releases its permit instead.
#[allow(clippy::disallowed_methods, reason = "it does nothing on the simulation's single thread")]
pub fn step_aside() {
    let is_heavy_poll = HEAVY_POLL.with_borrow_mut(|poll| poll.as_mut().map(Option::take).is_some());
    if !is_heavy_poll && has_threads() {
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
    // The permit moves to the thread, which continues if the caller is cancelled.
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

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::AtomicUsize;

    const HEAVY_TASKS: usize = 16;

    fn compute_for(time: Duration) {
        let end = thread_cpu_time() + time;
        while thread_cpu_time() < end {}
    }

    /// Counts the polls of heavy tasks, not the time, which depends on the machine.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn short_polls_do_not_wait_for_heavy_ones() {
        let polls = Arc::new(AtomicUsize::new(0));
        let mut heavy = tokio::task::JoinSet::<()>::new();
        for _ in 0..HEAVY_TASKS {
            let polls = polls.clone();
            let work = poll_fn(move |context| {
                compute_for(Duration::from_millis(5));
                polls.fetch_add(1, Relaxed);
                context.waker().wake_by_ref();
                Poll::Pending
            });
            heavy.spawn(async move { CpuUsage::default().run(work).await });
        }
        while polls.load(Relaxed) < 16 * HEAVY_TASKS {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }

        let hops = async move {
            let mut waited_for = Vec::new();
            for _ in 0..21 {
                let before = polls.load(Relaxed);
                tokio::task::yield_now().await;
                waited_for.push(polls.load(Relaxed) - before);
            }
            waited_for
        };
        let mut waited_for = tokio::spawn(hops).await.unwrap();
        waited_for.sort_unstable();
        assert!(waited_for[10] <= 1, "{waited_for:?}");
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn work_stays_heavy_while_it_waits() {
        let work = Box::pin(async {
            compute_for(2 * EXCESS_HEAVY);
            tokio::time::sleep(2 * EXCESS_HEAVY * IDLE_DIVISOR).await;
            HEAVY_POLL.with_borrow(Option::is_some)
        });
        assert!(CpuUsage::default().run(work).await);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn an_owner_leaves_the_workers_only_while_its_polls_are_long() {
        let usage = CpuUsage::default();
        let poll = |time| {
            usage.run(poll_fn(move |_| {
                compute_for(time);
                step_aside();
                Poll::Ready(HEAVY_POLL.with_borrow(|poll| poll.as_ref().map(Option::is_some)))
            }))
        };
        assert_eq!(poll(EXCESS_MAX).await, None);
        assert_eq!(poll(Duration::ZERO).await, Some(false));
        for _ in 0..1000 {
            usage.run(std::future::ready(())).await;
        }
        assert_eq!(poll(Duration::ZERO).await, None);
    }
}
