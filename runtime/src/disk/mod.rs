//! The interface to the disk.
//!
//! All persistent data goes through [`Disk`], so that the simulation can lose unsynced writes. Calls are synchronous: production makes them
//! from dedicated threads, the simulation inline.
//!
//! After a power loss, callers may rely only on the minimal POSIX guarantees, which [`SimDisk`] implements:
//!
//! - a write is durable once `sync_data` on its file has returned; until then, any subset of its sectors may survive;
//! - a creation, rename or removal is durable once `sync_dir` on its directory has returned; until then, any subset of these changes may
//!   survive, each one atomically.
//!
//! The one exception is the sled engine, which opens its files itself.

mod real;
mod sim;
mod sim_content;
mod sim_faults;
#[cfg(test)]
mod sim_tests;

pub use real::{RealDisk, Space, has_free_space, lacks_free_space, space};
pub use sim::SimDisk;
pub use sim_faults::{Call, Full};

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A file system.
pub trait Disk: Send + Sync + 'static {
    /// Opens a file for reading and writing.
    ///
    /// # Errors
    /// `NotFound` when it does not exist.
    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>>;

    /// Creates an empty file, readable by its owner only, and opens it for reading and writing.
    ///
    /// # Errors
    /// `AlreadyExists` when there is one by that name.
    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>>;

    /// Whether anything by that name exists.
    ///
    /// # Errors
    /// If that cannot be determined.
    fn exists(&self, path: &Path) -> io::Result<bool>;

    /// The paths of everything directly in a directory, in order of name.
    ///
    /// # Errors
    /// `NotFound` when it does not exist.
    fn read_dir(&self, path: &Path) -> io::Result<Vec<PathBuf>>;

    /// Creates a directory and its missing parents, accessible only to the owner (0700). An existing directory is left unchanged.
    ///
    /// # Errors
    /// If a path component is a file or cannot be created.
    fn create_dir_all(&self, path: &Path) -> io::Result<()>;

    /// Renames a file atomically, replacing any existing destination.
    ///
    /// # Errors
    /// `NotFound` when there is no such file.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes a file.
    ///
    /// # Errors
    /// `NotFound` when there is no such file.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Makes all changes of names in a directory durable.
    ///
    /// # Errors
    /// After an error, durability is unknown, even if a retry succeeds.
    fn sync_dir(&self, path: &Path) -> io::Result<()>;

    /// Takes an exclusive lock on a file, creating the file if needed. The lock is held until it is dropped or its process exits.
    ///
    /// # Errors
    /// `WouldBlock` when another holds it.
    fn lock(&self, path: &Path) -> io::Result<Box<dyn DiskLock>>;
}

/// An open file. Offsets and lengths are in bytes.
pub trait DiskFile: Send + Sync {
    /// Fills `buffer` from `offset` on.
    ///
    /// # Errors
    /// `UnexpectedEof` when the file ends before the buffer does.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;

    /// Writes all of `data` at `offset`, growing the file as needed. Not durable before a sync.
    ///
    /// # Errors
    /// Any part of it may have been written.
    fn write_at(&self, data: &[u8], offset: u64) -> io::Result<()>;

    /// The file's length.
    ///
    /// # Errors
    /// If that cannot be determined.
    fn len(&self) -> io::Result<u64>;

    /// Whether the file has no bytes.
    ///
    /// # Errors
    /// If that cannot be determined.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }

    /// Truncates the file, or extends it with zeros, to the given length.
    ///
    /// # Errors
    /// When the file system refuses.
    fn set_len(&self, bytes: u64) -> io::Result<()>;

    /// Allocates the first `bytes` bytes, extending the file if needed, so that later writes there need no new space. Existing data is
    /// kept, and new space reads as zeros.
    ///
    /// # Errors
    /// If the disk is full.
    fn allocate(&self, bytes: u64) -> io::Result<()>;

    /// Initializes an allocated range whose contents are not needed, so that later syncs of it need not update the file's metadata.
    /// It may overwrite the range with zeros.
    ///
    /// # Errors
    /// As [`DiskFile::write_at`].
    fn initialize(&self, _range: std::ops::Range<u64>) -> io::Result<()> {
        Ok(())
    }

    /// Makes the file's data and its length durable.
    ///
    /// # Errors
    /// After an error, durability is unknown, even if a retry succeeds.
    fn sync_data(&self) -> io::Result<()>;

    /// Makes the file's data and metadata durable, but not its directory entry.
    ///
    /// # Errors
    /// As [`DiskFile::sync_data`].
    fn sync_all(&self) -> io::Result<()>;
}

/// A lock that is held while this exists.
pub trait DiskLock: Send + Sync {}
