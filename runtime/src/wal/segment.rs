//! The log's segment files: naming, creation and retirement.
//!
//! A segment gets its final name only once its header is durable, so an invalid header in a file with such a name is corruption:
//!
//! ```text
//! fresh:     create …new, allocate, write header, sync ─┐
//! recycled:  …free, write header, sync ─────────────────┴─ rename to …wal, sync directory
//! retired:   rename to …free (or remove), sync directory, one at a time from the oldest on
//! ```

use super::error::WalError;
use super::format::SegmentHeader;
use crate::disk::{Disk, DiskFile};
use crate::fault::{Planted, is_planted};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Retired segments kept for recycling: one for the next rotation, one more for a burst.
const FREE_SEGMENTS_MAX: usize = 2;

/// The bytes that [`Segment::initialize_after`] initializes at a time.
const INITIALIZED_BYTES: u64 = 512 << 10;

/// The log's directory.
pub(super) struct Segments {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    segment_bytes: u64,
    free: Vec<PathBuf>,
}

/// An open segment.
#[derive(Clone)]
pub(super) struct Segment {
    pub(super) path: PathBuf,
    pub(super) file: Arc<dyn DiskFile>,
    pub(super) header: SegmentHeader,
    /// Its size in bytes, all of it writable.
    pub(super) bytes: u64,
    /// Blocks from this offset on may never have been written.
    pub(super) unwritten: u64,
}

impl Segment {
    /// Precedes the write of a batch. The first sync of a newly allocated block also commits metadata, so a small batch initializes the
    /// blocks of the next ones. Large batches would only be written twice.
    pub(super) fn initialize_after(&mut self, batch: Range<u64>) -> Result<(), WalError> {
        if batch.end > self.unwritten && batch.end - batch.start <= INITIALIZED_BYTES / 4 {
            // If the disk has room for the batch alone, its retry succeeds.
            self.unwritten = self.bytes.min(batch.end + INITIALIZED_BYTES);
            let ahead = batch.end..self.unwritten;
            self.file.initialize(ahead).map_err(WalError::retryable("write", &self.path))?;
        }
        Ok(())
    }
}

fn is_recycled(raw: &Path) -> bool {
    raw.extension().is_some_and(|extension| extension == "free")
}

impl Segments {
    /// Opens or creates the directory, removes the leftovers of an interrupted rotation, and lists the segment files by sequence number.
    pub(super) fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        segment_bytes: u64,
    ) -> Result<(Self, Vec<(u64, PathBuf)>), WalError> {
        if !disk.exists(dir).map_err(WalError::io("look for", dir))? {
            disk.create_dir_all(dir).map_err(WalError::io("create", dir))?;
            let parent = dir.parent().unwrap_or(dir);
            disk.sync_dir(parent).map_err(WalError::io("sync", parent))?;
        }
        let mut found = Vec::new();
        let mut free = Vec::new();
        let mut removed = false;
        for path in disk.read_dir(dir).map_err(WalError::io("list", dir))? {
            let sequence = path.file_stem().and_then(|stem| u64::from_str_radix(stem.to_str()?, 16).ok());
            match (sequence, path.extension().and_then(|extension| extension.to_str())) {
                (Some(sequence), Some("wal")) => found.push((sequence, path)),
                (Some(_), Some("free")) if free.len() < FREE_SEGMENTS_MAX => free.push(path),
                (Some(_), Some("free" | "new")) => {
                    disk.remove(&path).map_err(WalError::io("remove", &path))?;
                    removed = true;
                }
                _ => {}
            }
        }
        if removed || !found.is_empty() {
            // Sync before a name is reused or relied on: the previous process may have stopped between a rename and its sync.
            disk.sync_dir(dir).map_err(WalError::io("sync", dir))?;
        }
        // A segment is retired only after its successor is durable.
        if let (true, Some(retired)) = (found.is_empty(), free.first()) {
            let what = "this segment was retired, and all that followed it are missing".to_owned();
            return Err(WalError::Corrupt { file: retired.clone(), offset: 0, group: None, what });
        }
        found.sort();
        Ok((Self { disk, dir: dir.to_owned(), segment_bytes, free }, found))
    }

    pub(super) fn open_file(&self, path: &Path) -> Result<Arc<dyn DiskFile>, WalError> {
        self.disk.open(path).map_err(WalError::io("open", path))
    }

    /// Creates a segment of at least `bytes_min` bytes. Durable on return.
    ///
    /// If the disk is full or read-only, the log is unchanged. An incomplete file is removed, at the latest by the next attempt.
    pub(super) fn create(&mut self, header: SegmentHeader, bytes_min: u64) -> Result<Segment, WalError> {
        let bytes = self.segment_bytes.max(bytes_min);
        let header = SegmentHeader { allocated: bytes, ..header };
        let path = self.path(header.sequence, "wal");
        let raw = match self.free.pop() {
            Some(free) if bytes == self.segment_bytes => free,
            unused => {
                self.free.extend(unused);
                self.path(header.sequence, "new")
            }
        };
        let prepared = self.prepare(&raw, header, bytes).and_then(|file| {
            self.disk.rename(&raw, &path).map_err(WalError::retryable("rename", &raw))?;
            Ok(file)
        });
        let file = match prepared {
            Err(error) if error.had_no_effect() => {
                return match self.remove_incomplete(&raw) {
                    Ok(()) | Err(WalError::ReadOnly { .. }) => Err(error),
                    Err(worse) => Err(worse),
                };
            }
            prepared => prepared?,
        };
        if !is_planted(Planted::SegmentWithoutName) {
            self.sync_dir()?;
        }
        let bytes = file.len().map_err(WalError::io("measure", &path))?;
        Ok(Segment { path, file, header, bytes, unwritten: if is_recycled(&raw) { bytes } else { 0 } })
    }

    /// Removes an incomplete segment file, if it exists.
    fn remove_incomplete(&self, raw: &Path) -> Result<(), WalError> {
        if self.disk.exists(raw).map_err(WalError::io("look for", raw))? {
            self.disk.remove(raw).map_err(WalError::retryable("remove", raw))?;
        }
        Ok(())
    }

    /// Whether the disk is currently read-only. This creates a probe file, because a file system may not report that it has become
    /// read-only, and may itself notice only on a write.
    pub(super) fn is_read_only(&self) -> bool {
        let tried = self.path(0, "new");
        let made = self.disk.create(&tried).map(drop);
        // A probe file that cannot be removed now is removed when the log is opened.
        let _ = self.remove_incomplete(&tried);
        made.is_err_and(|error| error.kind() == io::ErrorKind::ReadOnlyFilesystem)
    }

    /// Prepares a complete segment file under its temporary name.
    fn prepare(&self, raw: &Path, header: SegmentHeader, bytes: u64) -> Result<Arc<dyn DiskFile>, WalError> {
        let file = if is_recycled(raw) {
            self.disk.open(raw).map_err(WalError::retryable("open", raw))?
        } else {
            self.remove_incomplete(raw)?;
            self.disk.create(raw).map_err(WalError::retryable("create", raw))?
        };
        // A recycled file of another size (the setting was changed) is brought to this one.
        file.allocate(bytes).map_err(WalError::retryable("allocate", raw))?;
        file.write_at(&header.encode(), 0).map_err(WalError::retryable("write", raw))?;
        // Some file systems allocate space only on sync. Nothing depends on this file yet, so a retry is safe.
        file.sync_all().map_err(WalError::retryable("sync", raw))?;
        Ok(file)
    }

    /// Recycles or removes a segment. Durable on return, so that a crash never leaves a gap between segments.
    pub(super) fn retire(&mut self, segment: &Segment, may_recycle: bool) -> Result<(), WalError> {
        if may_recycle && self.free.len() < FREE_SEGMENTS_MAX && segment.bytes == self.segment_bytes {
            let free = self.path(segment.header.sequence, "free");
            self.disk.rename(&segment.path, &free).map_err(WalError::io("rename", &segment.path))?;
            self.free.push(free);
        } else {
            self.disk.remove(&segment.path).map_err(WalError::io("remove", &segment.path))?;
        }
        self.sync_dir()
    }

    fn sync_dir(&self) -> Result<(), WalError> {
        self.disk.sync_dir(&self.dir).map_err(WalError::io("sync", &self.dir))
    }

    fn path(&self, sequence: u64, extension: &str) -> PathBuf {
        self.dir.join(format!("{sequence:016x}.{extension}"))
    }
}
