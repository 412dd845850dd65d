//! Waits for `strace` to finish its output file.

use crate::harness::eventually;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;
use trandb_disk_trace::strace::{Trace, read};

/// The interval between two checks of the trace.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Waits until the trace of a killed process is complete, and reads the process's operations below `root`.
///
/// # Errors
/// The line that shows the trace to be unreliable.
pub(crate) fn read_when_done(trace: &Path, root: &Path) -> Result<Trace, String> {
    let mut bytes = None;
    eventually("a complete trace", || {
        // The process has exited, but `strace` may still be writing.
        std::thread::sleep(POLL_INTERVAL);
        let now = std::fs::metadata(trace).map(|meta| meta.len()).unwrap_or_default();
        let same = bytes.replace(now) == Some(now) && is_complete(trace, now);
        if same { Ok(()) } else { Err(format!("{now} bytes")) }
    });
    read(trace, root)
}

/// Whether the last line reports an exit.
fn is_complete(trace: &Path, bytes: u64) -> bool {
    let mut end = [0; 4];
    let read =
        std::fs::File::open(trace).and_then(|file| file.read_exact_at(&mut end, bytes.saturating_sub(4)));
    read.is_ok() && &end == b"+++\n"
}
