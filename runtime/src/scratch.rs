//! Files for what does not fit into memory and need not outlive whoever made it: rows that a statement sorts, for one.
//!
//! A file has no name, so nothing is left of it when its node dies. What is in it is encrypted with a key that nobody keeps.

use crate::cipher::Cipher;
use crate::disk::space;
use crate::pool::Pool;
use crate::random::Random;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// The threads that read and write all files.
const THREADS_MAX: usize = 4;

/// At most one part in so many of a small disk is kept free.
const FREE_PART: u64 = 20;

/// The files that may be open at once.
const FILES_MAX: u64 = 4096;

/// Why something was not kept, or is not there.
#[derive(Debug, thiserror::Error)]
pub enum ScratchError {
    /// All files together are as large as they may be.
    #[error("temporary files have reached their limit of {0} bytes")]
    Full(u64),
    /// The disk needs its room for other things.
    #[error("less than {0} bytes would be free on disk")]
    NoRoom(u64),
    /// As many files are open as may be.
    #[error("the node has {FILES_MAX} temporary files, which is the limit")]
    TooMany,
    /// The disk says no.
    #[error("{0}")]
    Io(#[from] io::Error),
}

/// The files of a node.
pub struct Scratch {
    directory: PathBuf,
    bytes_max: u64,
    /// What stays free on the disk, for the log.
    free_min: u64,
    used: AtomicU64,
    files: AtomicU64,
    random: Random,
    threads: Pool,
}

impl std::fmt::Debug for Scratch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Scratch({})", self.directory.display())
    }
}

/// Where something stands in a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    from: u64,
    length: usize,
}

/// A file, which is deleted when this is dropped.
pub struct ScratchFile {
    scratch: Arc<Scratch>,
    sealed: Arc<Mutex<Sealed>>,
    used: u64,
}

impl Scratch {
    /// Files in that directory, with so many bytes together at the most, and so many that stay free on the disk.
    pub fn new(directory: PathBuf, bytes_max: u64, free_min: u64, random: Random) -> Arc<Self> {
        let ((used, files), threads) =
            (Default::default(), Pool::threads("trandb-scratch", THREADS_MAX, true));
        Arc::new(Self { directory, bytes_max, free_min, used, files, random, threads })
    }

    /// A new file, which is created when something is written.
    pub fn file(self: &Arc<Self>) -> ScratchFile {
        let sealed = Sealed { cipher: Cipher::temporary(&self.random), file: None, end: 0 };
        ScratchFile { scratch: self.clone(), sealed: Arc::new(Mutex::new(sealed)), used: 0 }
    }

    /// Counts bytes that are about to be written, and the file if they are its first.
    fn take(&self, bytes: u64, is_first: bool) -> Result<(), ScratchError> {
        if let Some(space) = space(&self.directory).filter(|space| space.total > 0) {
            let free_min = self.free_min.min(space.total / FREE_PART);
            if space.free < free_min + bytes {
                return Err(ScratchError::NoRoom(free_min));
            }
        }
        if is_first && self.files.load(Ordering::Relaxed) >= FILES_MAX {
            return Err(ScratchError::TooMany);
        }
        let more = |used: u64| Some(used + bytes).filter(|used| *used <= self.bytes_max);
        self.used.fetch_update(Ordering::Relaxed, Ordering::Relaxed, more).map_err(ScratchError::Full)?;
        self.files.fetch_add(is_first.into(), Ordering::Relaxed);
        Ok(())
    }
}

impl ScratchFile {
    /// Writes bytes behind those before.
    ///
    /// # Errors
    /// See [`ScratchError`].
    pub async fn write(&mut self, bytes: Vec<u8>) -> Result<Place, ScratchError> {
        let count = (bytes.len() as u64).max(1);
        self.scratch.take(count, self.used == 0)?;
        self.used += count;
        let scratch = self.scratch.clone();
        self.run(move |sealed| sealed.write(&scratch, &bytes)).await
    }

    /// Reads what was written at once.
    ///
    /// # Errors
    /// See [`ScratchError`].
    pub async fn read(&mut self, place: Place) -> Result<Vec<u8>, ScratchError> {
        self.run(move |sealed| sealed.read(place)).await
    }

    async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut Sealed) -> io::Result<T> + Send + 'static,
    ) -> Result<T, ScratchError> {
        let sealed = self.sealed.clone();
        Ok(self
            .scratch
            .threads
            .run(move || job(&mut sealed.lock().unwrap_or_else(PoisonError::into_inner)))
            .await?)
    }
}

impl Drop for ScratchFile {
    fn drop(&mut self) {
        if self.used > 0 {
            self.scratch.used.fetch_sub(self.used, Ordering::Relaxed);
            self.scratch.files.fetch_sub(1, Ordering::Relaxed);
            // Closing a large file takes long.
            let sealed = self.sealed.clone();
            self.scratch
                .threads
                .submit(move || sealed.lock().unwrap_or_else(PoisonError::into_inner).file = None);
        }
    }
}

/// An encrypted file.
struct Sealed {
    cipher: Cipher,
    file: Option<File>,
    end: u64,
}

impl Sealed {
    fn write(&mut self, scratch: &Scratch, plain: &[u8]) -> io::Result<Place> {
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(open(&scratch.directory, &scratch.random)?),
        };
        let sealed = self.cipher.seal(&[], &[], plain);
        file.write_all_at(&sealed, self.end)?;
        let place = Place { from: self.end, length: sealed.len() };
        self.end += sealed.len() as u64;
        Ok(place)
    }

    fn read(&self, place: Place) -> io::Result<Vec<u8>> {
        let file = self.file.as_ref().ok_or_else(|| io::Error::other("nothing was written"))?;
        let mut sealed = vec![0; place.length];
        file.read_exact_at(&mut sealed, place.from)?;
        self.cipher.open(&[], &sealed).map_err(io::Error::other)
    }
}

/// Makes a file and takes its name away.
fn open(directory: &Path, random: &Random) -> io::Result<File> {
    let path = directory.join(format!("scratch-{:016x}", random.next_u64()));
    let file = File::options().read(true).write(true).create_new(true).open(&path)?;
    std::fs::remove_file(&path)?;
    Ok(file)
}

#[cfg(test)]
#[path = "scratch_tests.rs"]
mod tests;
