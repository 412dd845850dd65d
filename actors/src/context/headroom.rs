//! The memory available to requests: the part of `memory.limit` that the process does not use.
//!
//! Usage comes from the allocator, so it covers all requests together, and memory that none of them accounts for. Stored values stop at
//! seven eighths of the limit, so requests can still allocate on a full node.
//!
//! | caller | call | also counts |
//! |---|---|---|
//! | a running SQL statement | [`Headroom::check`] | resident memory, with a wider margin |
//! | a result that is about to be encoded | [`Headroom::take`] | resident memory |
//! | a large request before it is received; a repeated read | [`Headroom::reserve`] | resident memory, and other such reservations |
//! | a reader thread | [`Headroom::reserve_load`] | resident memory, and other loads |
//!
//! The meter cannot tell how much of a reservation is in use, so each counts in full. The other calls ignore those of requests, because
//! their holders make these calls.

use super::memory::{FILLED_PER_SECOND, Limit};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};
use trandb_backend::{LARGE_BYTES, MemoryReservation};
use trandb_cluster::Error;
use trandb_runtime::memory::{Meter, meter_for};

/// Resident memory may exceed the limit by 1/N of it, because it includes free space that the allocator will reuse.
const RESIDENT_EXCESS_PART: u64 = 16;

/// The same for a statement, which fails instead of waiting.
const STATEMENT_EXCESS_PART: u64 = 10;

/// Callers that wait for memory cause at most one reading in this time.
const READING_INTERVAL: Duration = Duration::from_millis(5);

/// The blocks held by all merges take at most 1/N of the limit.
const MERGES_PART: u64 = 8;

#[derive(Debug, Clone, Copy)]
struct MemorySample {
    at: Duration,
    allocated: u64,
    resident: u64,
    /// Bytes granted since this reading.
    taken: u64,
}

/// Whether a caller can wait for memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Caller {
    Statement,
    Patient,
}

impl MemorySample {
    fn used(&self, caller: Caller, limit: u64) -> u64 {
        let part = if caller == Caller::Statement { STATEMENT_EXCESS_PART } else { RESIDENT_EXCESS_PART };
        self.allocated.max(self.resident.saturating_sub(limit / part))
    }
}

/// Reads the meter for requests, as rarely as is safe.
pub(crate) struct Headroom {
    limit: Limit,
    meter: Arc<dyn Meter>,
    last: Mutex<Option<MemorySample>>,
    /// The sum of the reservations of requests, and of loads.
    reserved: Arc<AtomicU64>,
    loading: Arc<AtomicU64>,
    /// See [`Self::take_missing`].
    missing: AtomicU64,
    /// One permit for each KiB, under the limit at the start.
    merges: Semaphore,
    merge_permits: u64,
}

fn merge_permits(limit: Option<u64>) -> u64 {
    const PERMITS_MAX: u64 = 1 << 24;
    limit.map_or(PERMITS_MAX, |limit| PERMITS_MAX.min((limit / MERGES_PART) >> 10)).max(1)
}

impl Headroom {
    pub(crate) fn new(limit: Option<u64>, meter: Arc<dyn Meter>) -> Self {
        let (last, reserved, loading, missing) = Default::default();
        let merge_permits = merge_permits(limit);
        let merges = Semaphore::new(merge_permits as usize);
        Self { limit: Limit::new(limit), meter, last, reserved, loading, missing, merges, merge_permits }
    }

    pub(super) fn set_limit(&self, bytes: u64) {
        self.limit.set(bytes);
    }

    /// Checks whether a statement may allocate `bytes` more.
    pub(crate) fn check(&self, bytes: u64, now: Duration) -> Result<(), Error> {
        self.admit(bytes, 0, Caller::Statement, now)
    }

    /// The same for a caller that tries again later.
    pub(crate) fn take(&self, bytes: u64, now: Duration) -> Result<(), Error> {
        self.admit(bytes, 0, Caller::Patient, now)
    }

    /// Reserves the memory that a request will take.
    pub(crate) fn reserve(&self, bytes: u64, now: Duration) -> Result<MemoryReservation, Error> {
        // Even an idle node uses some of its memory.
        if let Some(limit) = self.limit.get().filter(|limit| bytes > limit - limit / 8) {
            let [bytes, limit] = [bytes, limit].map(|bytes| bytes.div_ceil(1 << 20));
            return Err(Error::too_large(format!(
                "the request needs {bytes} MiB of memory, and memory.limit is {limit} MiB: send it in parts"
            )));
        }
        let (reservation, total) = MemoryReservation::add_to(&self.reserved, bytes);
        self.admit(bytes, total - bytes, Caller::Patient, now).map(|()| reservation)
    }

    /// Reserves the memory that a load from disk will take, unless it is small.
    pub(crate) fn reserve_load(&self, bytes: u64, now: Duration) -> Result<MemoryReservation, Error> {
        let Some(limit) = self.limit.get().filter(|_| bytes > LARGE_BYTES as u64) else {
            return Ok(MemoryReservation::default());
        };
        let bytes = bytes.min(limit / 4);
        let (reservation, total) = MemoryReservation::add_to(&self.loading, bytes);
        self.admit(bytes, total - bytes, Caller::Patient, now).map(|()| reservation)
    }

    /// Reserves memory for the blocks of a merge. A merge that needs more than the whole allowance runs alone.
    pub(crate) async fn admit_merge(&self, bytes: u64) -> SemaphorePermit<'_> {
        let allowance = merge_permits(self.limit.get());
        let permits = ((bytes >> 10).min(allowance) * self.merge_permits / allowance) as u32;
        self.merges.acquire_many(permits).await.expect("it is never closed")
    }

    /// Whether some request or load holds a reservation, which it will release.
    pub(crate) fn has_reservations(&self) -> bool {
        self.reserved.load(Ordering::Relaxed) > 0 || self.loading.load(Ordering::Relaxed) > 0
    }

    /// The most that a refused caller has lacked since the last call, even without the reservations of others. Eviction should free it.
    pub(super) fn take_missing(&self) -> u64 {
        self.missing.swap(0, Ordering::Relaxed)
    }

    /// Grants `bytes` if they fit below the limit together with the bytes reserved by `others`.
    fn admit(&self, bytes: u64, others: u64, caller: Caller, now: Duration) -> Result<(), Error> {
        let Some(limit) = self.limit.get() else { return Ok(()) };
        let needed = bytes.saturating_add(others);
        let free = |reading: &MemorySample| limit.saturating_sub(reading.used(caller, limit));
        let is_current = |reading: &MemorySample| {
            let age = now.saturating_sub(reading.at);
            let may_be_filled = (age.as_secs_f64() * FILLED_PER_SECOND as f64) as u64;
            needed.saturating_add(reading.taken).saturating_add(may_be_filled) < free(reading)
                || caller == Caller::Patient && age < READING_INTERVAL && needed >= free(reading)
        };

        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let mut reading = match last.filter(is_current) {
            Some(reading) => reading,
            None => {
                let meter = meter_for(Some(limit), self.meter.clone());
                let Some(usage) = meter.usage_within(limit.saturating_sub(needed)) else {
                    return Ok(());
                };
                let allocated = usage.allocated.unwrap_or(usage.resident);
                MemorySample { at: now, allocated, resident: usage.resident, taken: 0 }
            }
        };
        let fits = needed < free(&reading);
        reading.taken += if fits { bytes } else { 0 };
        *last = Some(reading);
        drop(last);
        if fits {
            return Ok(());
        }

        if caller == Caller::Patient {
            self.missing.fetch_max(bytes.saturating_sub(free(&reading)), Ordering::Relaxed);
        }
        let used = reading.used(caller, limit).saturating_add(others);
        let [used, limit, more] = [used, limit, bytes.max(1)].map(|bytes| bytes.div_ceil(1 << 20));
        let what = if caller == Caller::Statement { "statement" } else { "request" };
        Err(Error::node_memory(what, used, limit, more))
    }
}
