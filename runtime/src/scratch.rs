//! Temporary files for data that does not fit in memory and need not outlive its owner, such as the rows that a statement sorts.
//!
//! A file is unlinked when it is created, so a crash leaves nothing behind. Its contents are encrypted with a key that is never stored.
//!
//! The files share a disk with the log, whose syncs wait while the kernel writes back or discards hundreds of megabytes at once. So
//! large files are synced and truncated in small steps, which take at most half of the disk's time.

use crate::cipher::Cipher;
use crate::disk::space;
use crate::pool::Pool;
use crate::random::Random;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// The threads that read and write all files.
const THREADS_MAX: usize = 4;

/// The space that is kept free is at most the disk's size divided by this, which matters on a small disk.
const FREE_PART: u64 = 20;

/// The files that may be open at once.
const FILES_MAX: u64 = 4096;

/// While all files together are this small, they stay in the page cache.
const CACHED_BYTES_MAX: u64 = 16 << 20;

/// The bytes of one paced sync, and of one paced truncation.
const SYNC_STEP: u64 = 1 << 20;
const TRUNCATE_STEP: u64 = 8 << 20;

/// The longest pause after a step, so that a stalled disk does not cause an equally long pause.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The reason why a write or read failed.
#[derive(Debug, thiserror::Error)]
pub enum ScratchError {
    /// The total size of all files has reached its limit.
    #[error("temporary files have reached their limit of {0} bytes")]
    Full(u64),
    /// The write would use disk space that must stay free.
    #[error("less than {0} bytes would be free on disk")]
    NoRoom(u64),
    /// The number of open files has reached its limit.
    #[error("the node has {FILES_MAX} temporary files, which is the limit")]
    TooMany,
    /// The user's files would leave too little for other users.
    #[error("the user's temporary files have reached their share of the node")]
    Share,
    /// An I/O error.
    #[error("{0}")]
    Io(#[from] io::Error),
}

/// The files of a node.
pub struct Scratch {
    directory: PathBuf,
    bytes_max: u64,
    /// The disk space that is kept free for the log.
    free_min: u64,
    /// By user. `None` covers all clients while the cluster has no users.
    usage: Mutex<BTreeMap<Option<u64>, Usage>>,
    random: Random,
    threads: Pool,
    /// One thread each, so that the pace holds for the whole node.
    writeback: Pool,
    reclaim: Pool,
}

#[derive(Debug, Default, Clone, Copy, PartialEq)]
struct Usage {
    bytes: u64,
    files: u64,
}

/// Whether a user may hold `own` if that leaves `unused`. As with memory, a sixteenth of their sum is reserved for other users.
fn is_within_share(own: u64, unused: u64) -> bool {
    own / 15 <= unused
}

impl std::fmt::Debug for Scratch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Scratch({})", self.directory.display())
    }
}

/// The position and length of a record in a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    from: u64,
    length: usize,
}

/// A file, which is deleted when this is dropped.
pub struct ScratchFile {
    scratch: Arc<Scratch>,
    user: Option<u64>,
    sealed: Arc<Mutex<Sealed>>,
    used: u64,
    /// The value of `used` when the last sync was requested.
    synced: u64,
    syncing: Option<oneshot::Receiver<io::Result<()>>>,
}

impl Scratch {
    /// Creates files in `directory`, with a total size of at most `bytes_max`, and keeps `free_min` bytes of the disk free.
    pub fn new(directory: PathBuf, bytes_max: u64, free_min: u64, random: Random) -> Arc<Self> {
        let threads = Pool::threads("trandb-scratch", THREADS_MAX, true);
        let [writeback, reclaim] =
            ["trandb-writeback", "trandb-reclaim"].map(|it| Pool::threads(it, 1, true));
        let usage = Mutex::default();
        Arc::new(Self { directory, bytes_max, free_min, usage, random, threads, writeback, reclaim })
    }

    /// A new file of a user, which is created when something is written.
    pub fn file(self: &Arc<Self>, user: Option<u64>) -> ScratchFile {
        let sealed = Sealed { cipher: Cipher::temporary(&self.random), file: None, end: 0 };
        let sealed = Arc::new(Mutex::new(sealed));
        ScratchFile { scratch: self.clone(), user, sealed, used: 0, synced: 0, syncing: None }
    }

    fn usage(&self) -> MutexGuard<'_, BTreeMap<Option<u64>, Usage>> {
        self.usage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The disk space that remains usable after `bytes` more are written.
    fn usable_after(&self, bytes: u64) -> Result<u64, ScratchError> {
        let Some(space) = space(&self.directory).filter(|space| space.total > 0) else { return Ok(u64::MAX) };
        let free_min = self.free_min.min(space.total / FREE_PART);
        space.free.checked_sub(free_min + bytes).ok_or(ScratchError::NoRoom(free_min))
    }

    /// Reserves the usage of a write, and returns the total size of all files.
    fn take(&self, user: Option<u64>, more: Usage) -> Result<u64, ScratchError> {
        let usable = self.usable_after(more.bytes)?;
        let mut usage = self.usage();
        let (bytes, files) = usage.values().fold((0, 0), |sum, one| (sum.0 + one.bytes, sum.1 + one.files));
        let files_left = FILES_MAX.checked_sub(files + more.files).ok_or(ScratchError::TooMany)?;
        let bytes_left =
            self.bytes_max.checked_sub(bytes + more.bytes).ok_or(ScratchError::Full(self.bytes_max))?;

        let own = usage.get(&user).copied().unwrap_or_default();
        let own = Usage { bytes: own.bytes + more.bytes, files: own.files + more.files };
        let is_fair = is_within_share(own.bytes, bytes_left.min(usable))
            && (more.files == 0 || is_within_share(own.files, files_left));
        if user.is_some() && !is_fair {
            return Err(ScratchError::Share);
        }
        usage.insert(user, own);
        Ok(bytes + more.bytes)
    }

    fn release_file(&self, user: Option<u64>, bytes: u64) {
        let mut usage = self.usage();
        match usage.get_mut(&user) {
            Some(own) if own.files > 1 => *own = Usage { bytes: own.bytes - bytes, files: own.files - 1 },
            _ => _ = usage.remove(&user),
        }
    }
}

impl ScratchFile {
    /// Appends a record, and returns its position.
    ///
    /// # Errors
    /// See [`ScratchError`].
    pub async fn write(&mut self, bytes: Vec<u8>) -> Result<Place, ScratchError> {
        let count = (bytes.len() as u64).max(1);
        let total = self.scratch.take(self.user, Usage { bytes: count, files: (self.used == 0).into() })?;
        self.used += count;
        let scratch = self.scratch.clone();
        let (place, file) = self.run(move |sealed| sealed.write(&scratch, &bytes)).await?;
        if total > CACHED_BYTES_MAX && self.used - self.synced >= SYNC_STEP {
            self.start_sync(file).await?;
        }
        Ok(place)
    }

    /// Waits for the previous sync only, so the writer produces the next step meanwhile.
    async fn start_sync(&mut self, file: Arc<File>) -> io::Result<()> {
        if let Some(previous) = self.syncing.take() {
            previous.await.map_err(io::Error::other)??;
        }
        let (reply, outcome) = oneshot::channel();
        (self.synced, self.syncing) = (self.used, Some(outcome));
        // If no caller receives a sync error, a later read of the lost bytes fails authentication.
        self.scratch.writeback.submit(move || paced(|| drop(reply.send(file.sync_data()))));
        Ok(())
    }

    /// Reads the record that one write has stored.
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
            self.scratch.release_file(self.user, self.used);
            let sealed = self.sealed.clone();
            let take = move || sealed.lock().unwrap_or_else(PoisonError::into_inner).file.take();
            match self.synced {
                0 => self.scratch.threads.submit(move || drop(take())),
                size => {
                    self.scratch.reclaim.submit(move || take().into_iter().for_each(|it| shrink(&it, size)))
                }
            }
        }
    }
}

/// Runs a disk operation, and then sleeps for as long as it took, to leave the disk to other work.
#[allow(clippy::disallowed_methods, reason = "runs on a thread of its own, and never in the simulation")]
fn paced<T>(step: impl FnOnce() -> T) -> T {
    let begun = Instant::now();
    let result = step();
    std::thread::sleep(begun.elapsed().min(PAUSE_MAX));
    result
}

/// Frees a file's blocks step by step. After an error, closing the file frees the rest.
fn shrink(file: &File, mut size: u64) {
    while size > 0 {
        size = size.saturating_sub(TRUNCATE_STEP);
        if paced(|| file.set_len(size)).is_err() {
            return;
        }
    }
}

/// An encrypted file.
struct Sealed {
    cipher: Cipher,
    file: Option<Arc<File>>,
    end: u64,
}

impl Sealed {
    fn write(&mut self, scratch: &Scratch, plain: &[u8]) -> io::Result<(Place, Arc<File>)> {
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(Arc::new(open(&scratch.directory, &scratch.random)?)),
        };
        let sealed = self.cipher.seal(&[], &[], plain);
        file.write_all_at(&sealed, self.end)?;
        let place = Place { from: self.end, length: sealed.len() };
        self.end += sealed.len() as u64;
        Ok((place, file.clone()))
    }

    fn read(&self, place: Place) -> io::Result<Vec<u8>> {
        let file = self.file.as_ref().ok_or_else(|| io::Error::other("nothing was written"))?;
        let mut sealed = vec![0; place.length];
        file.read_exact_at(&mut sealed, place.from)?;
        self.cipher.open(&[], &sealed).map_err(io::Error::other)
    }
}

/// Creates a file and unlinks it.
fn open(directory: &Path, random: &Random) -> io::Result<File> {
    let path = directory.join(format!("scratch-{:016x}", random.next_u64()));
    let file = File::options().read(true).write(true).create_new(true).open(&path)?;
    std::fs::remove_file(&path)?;
    Ok(file)
}

#[cfg(test)]
#[path = "scratch_tests.rs"]
mod tests;
