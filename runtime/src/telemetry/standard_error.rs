//! The queue in front of standard error. Like the stream itself, it belongs to the whole process.

use crate::line_queue::{LAST_FLUSH, LineQueue};
use std::io::{self, Write};
use std::sync::LazyLock;

static QUEUE: LazyLock<LineQueue> =
    LazyLock::new(|| LineQueue::start("node", |line| io::stderr().write_all(line)));

/// Queues each write as one record.
pub(super) struct QueuedWriter;

impl Write for QueuedWriter {
    fn write(&mut self, record: &[u8]) -> io::Result<usize> {
        // The format that is not selected writes empty records.
        if !record.is_empty() {
            QUEUE.push(record);
        }
        Ok(record.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Waits up to two seconds until the queued records are on standard error. Call it before the process exits.
pub fn flush_log() {
    QUEUE.flush(LAST_FLUSH);
}

/// Waits briefly for the queued records, and not at all if standard error is known to be blocked.
pub fn flush_log_unless_stalled() {
    QUEUE.flush_unless_stalled();
}
