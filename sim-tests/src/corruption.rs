//! Damages the log on a simulated disk.

use std::io;
use std::path::{Path, PathBuf};
use trandb_runtime::disk::{Disk, SimDisk};

/// The directory of a simulated node's log.
const LOG: &str = "wal";

/// Batches of the log start with these bytes, at a multiple of [`BATCH_ALIGN`].
const BATCH_MAGIC: &[u8] = b"tbat";
const BATCH_ALIGN: usize = 64;

/// Only this much of a segment is considered.
const SEARCHED_BYTES: u64 = 1 << 20;

/// Flips a bit of the oldest segment that has several batches. Returns false if there is no such segment.
///
/// The last batch is spared, because damage there is indistinguishable from a torn write. So are zero bytes, which may be padding.
///
/// # Errors
/// When the log cannot be read.
pub fn flip_log_bit(disk: &SimDisk, random: u64) -> io::Result<bool> {
    // The disk itself may be failing calls because of another fault.
    let copy = disk.copy(random);
    if !copy.exists(Path::new(LOG))? {
        return Ok(false);
    }

    for path in copy.read_dir(Path::new(LOG))? {
        let file = copy.open(&path)?;
        let mut bytes = vec![0; file.len()?.min(SEARCHED_BYTES) as usize];
        file.read_at(&mut bytes, 0)?;
        let batches: Vec<usize> = (0..bytes.len())
            .step_by(BATCH_ALIGN)
            .filter(|&at| bytes[at..].starts_with(BATCH_MAGIC))
            .collect();
        // The last header may itself be torn, so the batch before it is spared too.
        let &[first, .., spared, _] = batches.as_slice() else { continue };
        let candidates: Vec<usize> = (first..spared).filter(|&at| bytes[at] != 0).collect();
        let offset = candidates[random as usize % candidates.len()];
        tracing::info!(file = %path.display(), offset, "a bit of the log flips");
        disk.rot(&path, offset as u64)?;
        return Ok(true);
    }
    Ok(false)
}

/// Flips a bit of `mark` in the log. Returns the damaged segment, or none if the log does not contain `mark`.
///
/// # Errors
/// When the log cannot be read.
pub fn flip_bit_of(disk: &SimDisk, mark: &[u8]) -> io::Result<Option<PathBuf>> {
    for path in disk.read_dir(Path::new(LOG))? {
        let file = disk.open(&path)?;
        let mut bytes = vec![0; file.len()? as usize];
        file.read_at(&mut bytes, 0)?;
        if let Some(offset) = bytes.windows(mark.len()).position(|found| found == mark) {
            disk.rot(&path, offset as u64)?;
            return Ok(Some(path));
        }
    }
    Ok(None)
}
