//! A bounded queue of lines that one thread writes, so that a blocked pipe or file cannot stop the threads that produce them.
//!
//! `tracing-appender` provides the channel and the thread. It bounds only the number of lines, and cannot wait for a line without ending
//! the thread, so this module keeps the account in bytes.

use std::io::{self, Write};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tracing_appender::non_blocking::{NonBlocking, NonBlockingBuilder, WorkerGuard};

/// While this much is queued, further lines are dropped.
const QUEUED_BYTES_MAX: u64 = 8 << 20;

/// Charged for each line in addition to its text. It bounds the number of lines, so the channel is never full.
const LINE_OVERHEAD_BYTES: u64 = 512;

/// A destination that takes longer for the queued lines counts as stalled, until it has caught up.
const STALL: Duration = Duration::from_millis(500);

/// How long the last lines may take when a queue or the process ends.
pub(crate) const LAST_FLUSH: Duration = Duration::from_secs(2);

/// See the [module](self).
pub(crate) struct LineQueue {
    channel: NonBlocking,
    shared: Arc<Shared>,
    /// Taken when the queue is dropped.
    worker: Option<WorkerGuard>,
}

struct Shared {
    name: &'static str,
    account: Mutex<Account>,
    progress: Condvar,
}

#[derive(Default)]
struct Account {
    pushed_bytes: u64,
    finished_bytes: u64,
    /// The lines that were dropped since the last warning.
    unreported: u64,
    is_stalled: bool,
}

fn cost(line: &[u8]) -> u64 {
    line.len() as u64 + LINE_OVERHEAD_BYTES
}

impl Shared {
    fn account(&self) -> MutexGuard<'_, Account> {
        self.account.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn count_dropped(&self, lines: u64) {
        metrics::counter!("trandb_log_records_dropped_total", "log" => self.name).increment(lines);
    }
}

impl LineQueue {
    /// Starts the thread. `name` is the label `log` of the metric for dropped lines, which include those that `write` fails for.
    pub(crate) fn start(
        name: &'static str,
        write: impl FnMut(&[u8]) -> io::Result<()> + Send + 'static,
    ) -> Self {
        let shared = Arc::new(Shared { name, account: Mutex::default(), progress: Condvar::new() });
        shared.count_dropped(0);
        let (channel, worker) = NonBlockingBuilder::default()
            .buffered_lines_limit((QUEUED_BYTES_MAX / LINE_OVERHEAD_BYTES) as usize + 1)
            .thread_name(&format!("{name}-log"))
            .finish(Destination { write, shared: shared.clone() });
        Self { channel, shared, worker: Some(worker) }
    }

    /// Queues a line, or drops it if the queue is full.
    pub(crate) fn push(&self, line: &[u8]) {
        let mut account = self.shared.account();
        if account.pushed_bytes - account.finished_bytes >= QUEUED_BYTES_MAX {
            account.unreported += 1;
            drop(account);
            return self.shared.count_dropped(1);
        }
        account.pushed_bytes += cost(line);
        // The channel neither blocks nor fails. The lock keeps its order equal to that of the account.
        let _ = self.channel.clone().write_all(line);
    }

    /// Waits until the lines that are queued now have been written. Returns false if that takes longer than `limit`.
    pub(crate) fn flush(&self, limit: Duration) -> bool {
        let account = self.shared.account();
        let end = account.pushed_bytes;
        let waited = self.shared.progress.wait_timeout_while(account, limit, |now| now.finished_bytes < end);
        let (mut account, wait) = waited.unwrap_or_else(PoisonError::into_inner);
        account.is_stalled |= wait.timed_out();
        !wait.timed_out()
    }

    /// The same for a thread that serves requests: it waits briefly, and not at all while the destination is stalled.
    pub(crate) fn flush_unless_stalled(&self) {
        if !self.is_stalled() {
            self.flush(STALL);
        }
    }

    pub(crate) fn is_stalled(&self) -> bool {
        self.shared.account().is_stalled
    }
}

impl Drop for LineQueue {
    fn drop(&mut self) {
        if !self.flush(LAST_FLUSH) {
            // The guard would report its timeout on standard output, which may be blocked too.
            std::mem::forget(self.worker.take());
        }
    }
}

/// The thread's end of the queue. Each write is one line.
struct Destination<W> {
    write: W,
    shared: Arc<Shared>,
}

impl<W: FnMut(&[u8]) -> io::Result<()>> Write for Destination<W> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let is_written = (self.write)(line).is_ok();
        if !is_written {
            self.shared.count_dropped(1);
        }

        let mut account = self.shared.account();
        account.finished_bytes += cost(line);
        account.unreported += u64::from(!is_written);
        let has_caught_up = account.finished_bytes == account.pushed_bytes;
        account.is_stalled &= !has_caught_up;
        let dropped = if has_caught_up && is_written { std::mem::take(&mut account.unreported) } else { 0 };
        drop(account);
        self.shared.progress.notify_all();

        if dropped > 0 {
            tracing::warn!(
                log = self.shared.name,
                dropped,
                "log records were dropped while they could not be written"
            );
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blocked_destination_keeps_the_oldest_lines_within_the_bound() {
        for bytes in [1, 1 << 20, 16 << 20] {
            let written = Arc::new(Mutex::new(0));
            let (blocked, count) = (written.lock().unwrap(), written.clone());
            let queue = LineQueue::start("test", move |_| {
                *count.lock().unwrap() += 1;
                Ok(())
            });
            let line = vec![b'x'; bytes];
            let capacity = QUEUED_BYTES_MAX.div_ceil(cost(&line));
            (0..capacity + 3).for_each(|_| queue.push(&line));
            assert!(!queue.flush(Duration::from_millis(1)));
            assert_eq!(queue.shared.account().unreported, 3);

            drop(blocked);
            assert!(queue.flush(Duration::from_secs(60)));
            assert_eq!(*written.lock().unwrap(), capacity);
            assert!(!queue.shared.account().is_stalled);
        }
    }
}
