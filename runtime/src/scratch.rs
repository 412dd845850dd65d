//! Files for what does not fit into memory and need not outlive whoever made it: rows that a statement sorts, for one.
//!
//! A file has no name, so nothing is left of it when its node dies. What is in it is encrypted with a key that nobody keeps.

use crate::cipher::Cipher;
use crate::disk::has_room;
use crate::priority::can_wait;
use crate::random::Random;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use tokio::sync::oneshot;

/// Why something was not kept, or is not there.
#[derive(Debug, thiserror::Error)]
pub enum ScratchError {
    /// All files together are as large as they may be.
    #[error("temporary files have reached their limit of {0} bytes")]
    Full(u64),
    /// The disk needs its room for other things.
    #[error("less than {0} bytes would be free on disk")]
    NoRoom(u64),
    /// The disk says no.
    #[error("{0}")]
    Io(#[from] io::Error),
}

/// The files of a node.
#[derive(Debug)]
pub struct Scratch {
    directory: PathBuf,
    bytes_max: u64,
    /// What stays free on the disk, for the log.
    free_min: u64,
    used: AtomicU64,
    random: Random,
}

/// Where something stands in a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    from: u64,
    length: usize,
}

enum Job {
    Write(Vec<u8>, oneshot::Sender<io::Result<Place>>),
    Read(Place, oneshot::Sender<io::Result<Vec<u8>>>),
}

/// A file with a thread of its own, which goes when this does.
#[derive(Debug)]
pub struct ScratchFile {
    scratch: Arc<Scratch>,
    jobs: mpsc::Sender<Job>,
    used: u64,
}

impl Scratch {
    /// Files in that directory, with so many bytes together at the most, and so many that stay free on the disk.
    pub fn new(directory: PathBuf, bytes_max: u64, free_min: u64, random: Random) -> Arc<Self> {
        Arc::new(Self { directory, bytes_max, free_min, used: AtomicU64::new(0), random })
    }

    /// A new file, which is made when something is written.
    ///
    /// # Errors
    /// When the system gives no thread.
    #[allow(clippy::disallowed_methods, reason = "this is the door: the simulation has no such files")]
    pub fn file(self: &Arc<Self>) -> Result<ScratchFile, ScratchError> {
        let (jobs, queue) = mpsc::channel();
        let scratch = self.clone();
        let work = move || {
            can_wait();
            let Scratch { directory, random, .. } = &*scratch;
            serve(
                Sealed { directory, random, cipher: Cipher::temporary(random), file: None, end: 0 },
                &queue,
            );
        };
        std::thread::Builder::new().name("trandb-scratch".into()).spawn(work)?;
        Ok(ScratchFile { scratch: self.clone(), jobs, used: 0 })
    }

    /// Counts bytes that are about to be written.
    fn take(&self, bytes: u64) -> Result<(), ScratchError> {
        if !has_room(&self.directory, self.free_min + bytes) {
            return Err(ScratchError::NoRoom(self.free_min));
        }
        let more = |used: u64| Some(used + bytes).filter(|used| *used <= self.bytes_max);
        self.used
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, more)
            .map(drop)
            .map_err(ScratchError::Full)
    }
}

impl ScratchFile {
    /// Writes bytes behind those before.
    ///
    /// # Errors
    /// See [`ScratchError`].
    pub async fn write(&mut self, bytes: Vec<u8>) -> Result<Place, ScratchError> {
        let count = bytes.len() as u64;
        self.scratch.take(count)?;
        self.used += count;
        let (reply, written) = oneshot::channel();
        self.ask(Job::Write(bytes, reply), written).await
    }

    /// Reads what was written at once.
    ///
    /// # Errors
    /// See [`ScratchError`].
    pub async fn read(&mut self, place: Place) -> Result<Vec<u8>, ScratchError> {
        let (reply, read) = oneshot::channel();
        self.ask(Job::Read(place, reply), read).await
    }

    async fn ask<T>(&self, job: Job, answer: oneshot::Receiver<io::Result<T>>) -> Result<T, ScratchError> {
        let gone = || io::Error::other("the thread of a temporary file has exited");
        self.jobs.send(job).map_err(|_| gone())?;
        Ok(answer.await.map_err(|_| gone())??)
    }
}

impl Drop for ScratchFile {
    fn drop(&mut self) {
        self.scratch.used.fetch_sub(self.used, Ordering::Relaxed);
    }
}

/// The file as its thread has it.
struct Sealed<'a> {
    directory: &'a Path,
    random: &'a Random,
    cipher: Cipher,
    file: Option<File>,
    end: u64,
}

impl Sealed<'_> {
    fn write(&mut self, plain: &[u8]) -> io::Result<Place> {
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(open(self.directory, self.random)?),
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

fn serve(mut file: Sealed<'_>, queue: &mpsc::Receiver<Job>) {
    while let Ok(job) = queue.recv() {
        // Whoever asked may have gone.
        match job {
            Job::Write(plain, reply) => drop(reply.send(file.write(&plain))),
            Job::Read(place, reply) => drop(reply.send(file.read(place))),
        }
    }
}

#[cfg(test)]
#[path = "scratch_tests.rs"]
mod tests;
