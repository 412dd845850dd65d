//! The consumer of the writer's queue: groups submissions into batches and writes them.

use super::error::WalError;
use super::format::{Location, Record};
use super::log::Wal;
use super::sync_meter::SyncMeter;
use super::writer::{Done, WriterOptions};
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

/// The pause between attempts to write to a full or read-only disk.
const FULL_PAUSE: Duration = Duration::from_millis(250);

/// A request in the writer's queue.
pub(super) enum Request {
    Write { records: Vec<Record>, bytes: u64, done: Done },
    Inspect(Box<dyn FnOnce(&mut Wal) + Send>),
}

/// Publishes the writer's status, and releases the queue space that `Writer::submit` reserved.
pub(super) struct Gauge {
    pub(super) options: WriterOptions,
    pub(super) queued_bytes: Arc<AtomicU64>,
    pub(super) syncs: Arc<SyncMeter>,
    pub(super) pressure: Arc<watch::Sender<bool>>,
    pub(super) failed: Arc<watch::Sender<Option<WalError>>>,
    pub(super) full: Arc<watch::Sender<Option<WalError>>>,
}

impl Gauge {
    fn written(&self, bytes: u64) {
        let left = self.queued_bytes.fetch_sub(bytes, Ordering::Relaxed) - bytes;
        if left <= self.options.queue_bytes_max / 2 {
            self.pressure.send_if_modified(|full| std::mem::replace(full, false));
        }
    }

    /// Publishes whether the log is waiting for a full or read-only disk, and logs each transition.
    fn full(&self, why: Option<&WalError>) {
        let changed = self.full.send_if_modified(|full| {
            let changed = full.is_some() != why.is_some();
            *full = why.cloned();
            changed
        });
        match why {
            _ if !changed => {}
            Some(why @ WalError::ReadOnly { .. }) => {
                tracing::error!(%why, "the log waits until its disk is writable; nothing is acknowledged");
            }
            Some(why) => {
                tracing::error!(%why, "the log is waiting for free disk space; nothing is acknowledged")
            }
            None => tracing::info!("log writes have resumed"),
        }
        if changed {
            metrics::gauge!("trandb_wal_full").set(f64::from(u8::from(why.is_some())));
        }
    }
}

/// One submission's share of a batch.
struct Waiter {
    records: usize,
    done: Done,
}

/// The log, and the batch that is being assembled.
pub(super) struct Batches {
    wal: Wal,
    gauge: Gauge,
    records: Vec<Record>,
    waiters: Vec<Waiter>,
    /// Requests that arrived while the disk was full or read-only.
    held: VecDeque<Request>,
}

impl Batches {
    pub(super) fn new(wal: Wal, gauge: Gauge) -> Self {
        metrics::gauge!("trandb_wal_full").set(0.0);
        Self { wal, gauge, records: Vec::new(), waiters: Vec::new(), held: VecDeque::new() }
    }

    /// Assembles the next batch from `first` and `more`, up to the batch size limit. Returns its size in bytes.
    fn gather(&mut self, first: Request, mut more: impl FnMut() -> Option<Request>) -> u64 {
        let mut bytes = 0;
        let mut next = Some(first);
        while let Some(request) = next {
            match request {
                Request::Write { records: more, bytes: more_bytes, done } => {
                    self.waiters.push(Waiter { records: more.len(), done });
                    self.records.extend(more);
                    bytes += more_bytes;
                }
                Request::Inspect(inspect) => inspect(&mut self.wal),
            }
            let has_capacity = bytes < self.gauge.options.batch_bytes_max;
            next = if has_capacity { self.held.pop_front().or_else(&mut more) } else { None };
        }
        if !self.records.is_empty() {
            self.gauge.syncs.begin(bytes);
        }
        bytes
    }

    /// Writes the batch, which can be tried again if the disk is full or read-only.
    fn write(&mut self) -> Result<Vec<Location>, WalError> {
        // After a panic the log's state is unknown, as after a failed write.
        let written = catch_unwind(AssertUnwindSafe(|| self.wal.write(&self.records))).unwrap_or_else(|_| {
            self.wal.poison();
            Err(WalError::Poisoned)
        });
        self.gauge.syncs.end();
        if let Err(error) = &written
            && error.had_no_effect()
        {
            self.gauge.full(Some(error));
        }
        written
    }

    /// Whether to defer reporting a failure, because the disk became read-only during the write and still is. The log must be reopened
    /// before it can write again, which a read-only disk prevents. Until then the node can still serve reads, so the batch's submitters
    /// wait as they would for a full disk.
    fn defers_failure(&self, written: &Result<Vec<Location>, WalError>) -> bool {
        let Err(WalError::Io { action, file, source }) = written else { return false };
        if !self.wal.is_read_only() {
            return false;
        }
        let (file, source) = (file.clone(), source.clone());
        self.gauge.full(Some(&WalError::ReadOnly { action, file, source }));
        true
    }

    /// Holds a write that arrives while the disk is full or read-only. It still counts against the queue's limit.
    fn hold(&mut self, request: Request) {
        match request {
            Request::Inspect(inspect) => inspect(&mut self.wal),
            write @ Request::Write { .. } => self.held.push_back(write),
        }
    }

    fn end(&mut self, bytes: u64, written: Result<Vec<Location>, WalError>) {
        if is_retryable(&written) {
            // The writer was closed while waiting for the disk.
            self.wal.poison();
        }
        if written.is_ok() {
            self.gauge.full(None);
        }
        if let Err(error) = &written {
            tracing::error!(%error, records = self.records.len(), "could not write to the log");
        }
        note_failure(&self.gauge.failed, &written);
        self.records.clear();
        self.gauge.written(bytes);
        complete(&mut self.waiters, written);
    }
}

fn is_retryable(written: &Result<Vec<Location>, WalError>) -> bool {
    written.as_ref().is_err_and(WalError::had_no_effect)
}

pub(super) fn run(mut batches: Batches, requests: &mpsc::Receiver<Request>) {
    while let Some(first) = batches.held.pop_front().or_else(|| requests.recv().ok()) {
        let bytes = batches.gather(first, || requests.try_recv().ok());
        let mut written = batches.write();
        while is_retryable(&written) && pause(&mut batches, requests) {
            written = batches.write();
        }
        while batches.defers_failure(&written) && pause(&mut batches, requests) {}
        batches.end(bytes, written);
    }
}

/// Pauses before a retry, holding the requests that arrive meanwhile. Returns false if the writer is closed.
fn pause(batches: &mut Batches, requests: &mpsc::Receiver<Request>) -> bool {
    let until = Instant::now() + FULL_PAUSE;
    loop {
        match requests.recv_timeout(until.saturating_duration_since(Instant::now())) {
            Ok(request) => batches.hold(request),
            Err(mpsc::RecvTimeoutError::Timeout) => return true,
            Err(mpsc::RecvTimeoutError::Disconnected) => return false,
        }
    }
}

/// [`run`], in simulated time.
pub(super) async fn run_slowly(
    mut batches: Batches,
    mut requests: UnboundedReceiver<Request>,
    mut takes: impl FnMut() -> Duration,
) {
    loop {
        let first = match batches.held.pop_front() {
            Some(held) => held,
            None => match requests.recv().await {
                Some(request) => request,
                None => return,
            },
        };
        let bytes = batches.gather(first, || requests.try_recv().ok());
        if !batches.records.is_empty() {
            sleep(takes()).await;
        }
        let mut written = batches.write();
        while is_retryable(&written) && pause_slowly(&mut batches, &mut requests).await {
            written = batches.write();
        }
        while batches.defers_failure(&written) && pause_slowly(&mut batches, &mut requests).await {}
        batches.end(bytes, written);
    }
}

/// [`pause`], in simulated time.
async fn pause_slowly(batches: &mut Batches, requests: &mut UnboundedReceiver<Request>) -> bool {
    let until = Instant::now() + FULL_PAUSE;
    loop {
        match timeout_at(until, requests.recv()).await {
            Ok(Some(request)) => batches.hold(request),
            Ok(None) => return false,
            Err(_) => return true,
        }
    }
}

/// Publishes the first fatal failure. An oversized write is not fatal, since nothing was written.
pub(super) fn note_failure(
    failed: &watch::Sender<Option<WalError>>,
    written: &Result<Vec<Location>, WalError>,
) {
    if let Err(error) = written
        && !matches!(error, WalError::TooLarge { .. })
    {
        failed.send_if_modified(|first| {
            let changed = first.is_none();
            first.get_or_insert_with(|| error.clone());
            changed
        });
    }
}

fn complete(waiters: &mut Vec<Waiter>, written: Result<Vec<Location>, WalError>) {
    let mut locations = written.map(Vec::into_iter);
    for Waiter { records, done } in waiters.drain(..) {
        let outcome = match &mut locations {
            Ok(locations) => Ok(locations.by_ref().take(records).collect()),
            Err(error) => Err(error.clone()),
        };
        // One caller's panic must not leave the others waiting.
        if catch_unwind(AssertUnwindSafe(|| done(outcome))).is_err() {
            tracing::error!("a completion callback of the log panicked");
        }
    }
}
