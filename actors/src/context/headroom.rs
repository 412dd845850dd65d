//! The memory that is left for SQL statements: whatever the process does not use of `memory.limit`.
//!
//! The allocator is asked, so this covers all statements together, and memory that none of them counts. Stored values stop at seven eighths of
//! the limit, so queries have room on a full node, too.

use super::memory::FILLED_PER_SECOND;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use trandb_backend::MemoryReservation;
use trandb_cluster::Error;
use trandb_runtime::memory::Meter;

/// Reads the meter for statements, as rarely as is safe.
pub(crate) struct Headroom {
    limit: Option<u64>,
    meter: Arc<dyn Meter>,
    /// The time of the last reading, and the bytes that were free then and have not been promised since.
    last: Mutex<(Duration, u64)>,
    /// The sum of the reservations.
    reserved: Arc<AtomicU64>,
}

impl Headroom {
    pub(crate) fn new(limit: Option<u64>, meter: Arc<dyn Meter>) -> Self {
        Self { limit, meter, last: Mutex::default(), reserved: Arc::default() }
    }

    /// The meter cannot tell how much of a reservation is in use, so each counts in full. [`Self::check`] ignores them: their holders call it.
    pub(crate) fn reserve(&self, bytes: u64, now: Duration) -> Result<MemoryReservation, Error> {
        // Even an idle node uses some of its memory.
        if let Some(limit) = self.limit.filter(|limit| bytes > limit - limit / 8) {
            let [bytes, limit] = [bytes, limit].map(|bytes| bytes.div_ceil(1 << 20));
            return Err(Error::too_large(format!(
                "the request needs {bytes} MiB of memory, and memory.limit is {limit} MiB: send it in parts"
            )));
        }
        let (reservation, total) = MemoryReservation::add_to(&self.reserved, bytes);
        self.check(total, now).map(|()| reservation)
    }

    /// Whether so many more bytes fit below the limit.
    pub(crate) fn check(&self, bytes: u64, now: Duration) -> Result<(), Error> {
        let Some(limit) = self.limit else { return Ok(()) };
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let (read_at, free) = &mut *last;
        let may_be_filled = (now.saturating_sub(*read_at).as_secs_f64() * FILLED_PER_SECOND as f64) as u64;
        if bytes.saturating_add(may_be_filled) >= *free {
            let Some(usage) = self.meter.usage() else { return Ok(()) };
            let used = usage.allocated.unwrap_or(usage.resident);
            (*read_at, *free) = (now, limit.saturating_sub(used));
            if bytes >= *free {
                let [used, limit, more] = [used, limit, bytes.max(1)].map(|bytes| bytes.div_ceil(1 << 20));
                let why =
                    format!("the node uses {used} of {limit} MiB, and the statement needs {more} MiB more");
                return Err(Error::out_of_memory(why));
            }
        }
        *free -= bytes;
        Ok(())
    }
}
