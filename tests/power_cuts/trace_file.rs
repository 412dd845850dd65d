//! Waits for `strace` to finish its output file.

use crate::harness::eventually;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;
use trandb_disk_trace::strace::{Trace, read};

/// Between two looks at whether the trace is complete.
const LOOK: Duration = Duration::from_millis(100);

/// Waits until a trace of a process that was killed is complete and reads what the process did below `root`.
///
/// # Errors
/// The line that shows that the trace is not of what the process did.
pub(crate) fn read_when_done(trace: &Path, root: &Path) -> Result<Trace, String> {
    let mut bytes = None;
    eventually("a complete trace", || {
        // The process is waited for, but whoever traced it may still write.
        std::thread::sleep(LOOK);
        let now = std::fs::metadata(trace).map(|meta| meta.len()).unwrap_or_default();
        let same = bytes.replace(now) == Some(now) && is_complete(trace, now);
        if same { Ok(()) } else { Err(format!("{now} bytes")) }
    });
    read(trace, root)
}

/// Whether the last line says that somebody has ended.
fn is_complete(trace: &Path, bytes: u64) -> bool {
    let mut end = [0; 4];
    let read =
        std::fs::File::open(trace).and_then(|file| file.read_exact_at(&mut end, bytes.saturating_sub(4)));
    read.is_ok() && &end == b"+++\n"
}
