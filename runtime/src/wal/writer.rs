//! Group commit: submissions that arrive during a sync are combined into the next batch.
//!
//! A real node runs the log on a dedicated thread. A simulation has no threads, so it runs the log either inline in the submitter, where
//! nothing happens between a write and its sync, or in a task, where each batch takes a simulated time.

use super::batches::{Batches, Gauge, Request, note_failure, run, run_slowly};
use super::error::WalError;
use super::format::{Location, Record};
use super::index::Pinned;
use super::log::{Durable, Wal, WalStats};
use super::reader::WalReader;
use super::sync_meter::SyncMeter;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;
use tokio::sync::mpsc::unbounded_channel;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

/// Called once with the outcome of a submission, on the writer's thread or inline. It blocks later submissions, so it should only forward
/// the result. It must not close the writer.
pub type Done = Box<dyn FnOnce(Result<Vec<Location>, WalError>) + Send>;

/// The bounds of a writer.
#[derive(Debug, Clone, Copy)]
pub struct WriterOptions {
    /// Maximum bytes of queued records; further submissions are refused. Above half of it, [`Writer::pressure`] signals back-pressure.
    pub queue_bytes_max: u64,
    /// A batch is closed once it holds this many bytes, which bounds the latency of its submissions.
    pub batch_bytes_max: u64,
}

impl Default for WriterOptions {
    /// A quarter of a second's worth of a slow disk's bandwidth, and batches that it writes within about 50 ms.
    fn default() -> Self {
        Self { queue_bytes_max: 64 << 20, batch_bytes_max: 8 << 20 }
    }
}

/// A rejected submission.
pub struct Refused {
    /// True if the queue was full, false if the writer has stopped.
    pub full: bool,
    /// The submitted records.
    pub records: Vec<Record>,
    /// The completion callback, which has not been called.
    pub done: Done,
}

/// The log behind a queue. Cheap to clone; the writer stops when the last clone is gone or one is closed.
#[derive(Clone)]
pub struct Writer {
    shared: Arc<Shared>,
    reader: WalReader,
    durable: Durable,
}

struct Shared {
    mode: Mode,
    options: WriterOptions,
    queued_bytes: Arc<AtomicU64>,
    syncs: Arc<SyncMeter>,
    pressure: Arc<watch::Sender<bool>>,
    failed: Arc<watch::Sender<Option<WalError>>>,
    full: Arc<watch::Sender<Option<WalError>>>,
}

enum Mode {
    Queued { queue: Mutex<Option<Queue>>, consumer: Mutex<Option<Consumer>> },
    Inline(Box<Mutex<Option<Wal>>>),
}

/// Sends a request to the queue, or returns it if the consumer has stopped.
type Queue = Box<dyn Fn(Request) -> Result<(), Request> + Send>;

/// The consumer of the queue.
enum Consumer {
    Thread(Thread),
    Task(JoinHandle<()>),
}

#[allow(clippy::disallowed_types, reason = "the log's own thread: syncing must not hold up a runtime's")]
type Thread = std::thread::JoinHandle<()>;

impl Writer {
    /// Runs the log on a thread of its own.
    ///
    /// # Errors
    /// If the thread cannot be spawned.
    #[allow(clippy::disallowed_methods, reason = "the log's own thread")]
    pub fn threaded(wal: Wal, options: WriterOptions) -> std::io::Result<Self> {
        let (queue, requests) = mpsc::channel();
        let queue: Queue = Box::new(move |request| queue.send(request).map_err(|refused| refused.0));
        Self::queued(wal, options, queue, |batches| {
            let thread = std::thread::Builder::new().name("wal".into());
            Ok(Consumer::Thread(thread.spawn(move || run(batches, &requests))?))
        })
    }

    /// Runs the log in a task that delays each batch by `takes`, for the simulation. Closing it discards unwritten records, as a power cut
    /// would.
    pub fn slow(wal: Wal, takes: impl FnMut() -> Duration + Send + 'static) -> Self {
        let (queue, requests) = unbounded_channel();
        let queue: Queue = Box::new(move |request| queue.send(request).map_err(|refused| refused.0));
        Self::queued(wal, WriterOptions::default(), queue, |batches| {
            Ok(Consumer::Task(tokio::spawn(run_slowly(batches, requests, takes))))
        })
        .expect("spawning a task cannot fail")
    }

    fn queued(
        wal: Wal,
        options: WriterOptions,
        queue: Queue,
        begin: impl FnOnce(Batches) -> std::io::Result<Consumer>,
    ) -> std::io::Result<Self> {
        let (reader, durable) = (wal.reader(), wal.durable());
        let queued_bytes = Arc::new(AtomicU64::new(0));
        let pressure = Arc::new(watch::Sender::new(false));
        let failed = Arc::new(watch::Sender::new(None));
        let full = Arc::new(watch::Sender::new(None));
        let syncs = Arc::new(SyncMeter::default());
        let gauge = Gauge {
            options,
            syncs: syncs.clone(),
            queued_bytes: queued_bytes.clone(),
            pressure: pressure.clone(),
            failed: failed.clone(),
            full: full.clone(),
        };
        let consumer = begin(Batches::new(wal, gauge))?;
        let mode = Mode::Queued { queue: Mutex::new(Some(queue)), consumer: Mutex::new(Some(consumer)) };
        let shared = Arc::new(Shared { mode, options, queued_bytes, syncs, pressure, failed, full });
        Ok(Self { shared, reader, durable })
    }

    /// Runs the log in its callers: everything is written before [`Writer::submit`] returns. For the simulation. Callers cannot wait, so a
    /// full or read-only disk is fatal like any other failure.
    pub fn inline(wal: Wal) -> Self {
        let (reader, durable) = (wal.reader(), wal.durable());
        let shared = Shared {
            mode: Mode::Inline(Box::new(Mutex::new(Some(wal)))),
            options: WriterOptions::default(),
            queued_bytes: Arc::default(),
            syncs: Arc::default(),
            pressure: Arc::new(watch::Sender::new(false)),
            failed: Arc::new(watch::Sender::new(None)),
            full: Arc::new(watch::Sender::new(None)),
        };
        Self { shared: Arc::new(shared), reader, durable }
    }

    /// Queues records to be written together, after all earlier submissions. `done` is called once they are durable or have failed. A
    /// submission larger than the queue is accepted if the queue is empty.
    ///
    /// # Errors
    /// Returns the submission, unwritten, if the queue is full or the writer has stopped.
    pub fn submit(&self, records: Vec<Record>, done: Done) -> Result<(), Refused> {
        match &self.shared.mode {
            Mode::Inline(wal) => {
                let mut guard = lock(wal);
                let Some(wal) = guard.as_mut() else {
                    return Err(Refused { full: false, records, done });
                };
                let written = wal.write(&records);
                if written.as_ref().is_err_and(WalError::had_no_effect) {
                    wal.poison();
                }
                drop(guard);
                note_failure(&self.shared.failed, &written);
                done(written);
                Ok(())
            }
            Mode::Queued { queue, .. } => {
                // Checked under the queue's lock, so that two callers cannot both claim the remaining space.
                let guard = lock(queue);
                let Some(send) = guard.as_ref() else {
                    return Err(Refused { full: false, records, done });
                };
                let bytes: u64 = records.iter().map(Record::bytes).sum();
                let queued = self.shared.queued_bytes.load(Ordering::Relaxed);
                if queued > 0 && queued + bytes > self.shared.options.queue_bytes_max {
                    return Err(Refused { full: true, records, done });
                }
                self.shared.queued_bytes.fetch_add(bytes, Ordering::Relaxed);
                match send(Request::Write { records, bytes, done }) {
                    Ok(()) => {
                        if queued + bytes > self.shared.options.queue_bytes_max / 2 {
                            self.shared.pressure.send_if_modified(|full| !std::mem::replace(full, true));
                        }
                        Ok(())
                    }
                    Err(Request::Write { records, done, .. }) => {
                        self.shared.queued_bytes.fetch_sub(bytes, Ordering::Relaxed);
                        Err(Refused { full: false, records, done })
                    }
                    Err(Request::Inspect(_)) => unreachable!("a write was sent"),
                }
            }
        }
    }

    /// Whether everything is written before [`Writer::submit`] returns.
    pub fn is_inline(&self) -> bool {
        matches!(self.shared.mode, Mode::Inline(_))
    }

    /// [`Writer::submit`] as a future, for callers that wait for one write.
    ///
    /// # Errors
    /// Those of [`Wal::write`]; [`WalError::Closed`] when the writer has stopped or its queue is full.
    pub async fn write(&self, records: Vec<Record>) -> Result<Vec<Location>, WalError> {
        let (sender, receiver) = oneshot::channel();
        let done: Done = Box::new(move |written| drop(sender.send(written)));
        self.submit(records, done).map_err(|_| WalError::Closed)?;
        receiver.await.unwrap_or(Err(WalError::Closed))
    }

    /// True while the queue is more than half full: callers should hold back new work.
    pub fn pressure(&self) -> watch::Receiver<bool> {
        self.shared.pressure.subscribe()
    }

    /// Set once the log has failed. It holds the first failure, which is more informative than later ones.
    pub fn failed(&self) -> watch::Receiver<Option<WalError>> {
        self.shared.failed.subscribe()
    }

    /// Set while the log waits for a full or read-only disk. Queued records are written afterwards, unless the disk became read-only in the
    /// middle of a write: then the log fails once the disk is writable, and must be reopened.
    pub fn full(&self) -> watch::Receiver<Option<WalError>> {
        self.shared.full.subscribe()
    }

    /// The bytes that wait to be written.
    pub fn queued_bytes(&self) -> u64 {
        self.shared.queued_bytes.load(Ordering::Relaxed)
    }

    /// How long batches take. An inline writer measures nothing.
    pub fn syncs(&self) -> &SyncMeter {
        &self.shared.syncs
    }

    /// Reads records that were written.
    pub fn reader(&self) -> WalReader {
        self.reader.clone()
    }

    /// As [`Wal::durable`].
    pub fn durable(&self) -> Durable {
        self.durable.clone()
    }

    /// As [`Wal::pinned_by`].
    ///
    /// # Errors
    /// [`WalError::Closed`] when the writer has stopped.
    pub async fn pinned_by(&self, segments_behind: usize) -> Result<Vec<Pinned>, WalError> {
        self.inspect(move |wal| wal.pinned_by(segments_behind)).await
    }

    /// As [`Wal::stats`].
    ///
    /// # Errors
    /// [`WalError::Closed`] when the writer has stopped.
    pub async fn stats(&self) -> Result<WalStats, WalError> {
        self.inspect(|wal| wal.stats()).await
    }

    /// Ends the log with a closing batch, after all queued records. Call it when nothing more is submitted.
    ///
    /// # Errors
    /// Those of [`Writer::write`]. A full or read-only disk is not waited for.
    pub async fn write_closing_batch(&self) -> Result<(), WalError> {
        let waits_for_disk = self.shared.full.borrow().clone();
        waits_for_disk.map_or(Ok(()), Err)?;
        self.write(Vec::new()).await?;
        self.inspect(Wal::write_closing_batch).await?
    }

    /// Writes all queued records and blocks until the thread has ended. A `slow` writer stops immediately instead.
    pub fn close(&self) {
        match &self.shared.mode {
            Mode::Inline(wal) => drop(lock(wal).take()),
            Mode::Queued { queue, consumer } => {
                drop(lock(queue).take());
                let consumer = lock(consumer).take();
                match consumer {
                    // The thread's panics were caught and reported where they happened.
                    Some(Consumer::Thread(thread)) => drop(thread.join()),
                    Some(Consumer::Task(task)) => task.abort(),
                    None => {}
                }
            }
        }
    }

    async fn inspect<T: Send + 'static>(
        &self,
        inspect: impl FnOnce(&mut Wal) -> T + Send + 'static,
    ) -> Result<T, WalError> {
        let receiver = match &self.shared.mode {
            Mode::Inline(wal) => return lock(wal).as_mut().map(inspect).ok_or(WalError::Closed),
            Mode::Queued { queue, .. } => {
                let (sender, receiver) = oneshot::channel();
                let request = Request::Inspect(Box::new(move |wal| drop(sender.send(inspect(wal)))));
                let guard = lock(queue);
                let send = guard.as_ref().ok_or(WalError::Closed)?;
                send(request).map_err(|_| WalError::Closed)?;
                receiver
            }
        };
        receiver.await.map_err(|_| WalError::Closed)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().expect("no holder of this lock panics")
}
