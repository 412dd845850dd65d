//! Runs as table files of `lsm-tree`: one file for each run, with one entry for each block.
//!
//! The library supplies the file format, its checksums and the cache of file descriptors. The files belong to no tree, because a tree would
//! compact them again, and could free a run only by rewriting its neighbours.

use super::guard::{Fault, panic_text};
use super::run_storage::corrupt;
use super::{EngineError, RunReader, RunStorage, RunWriter, table_file};
use crate::disk::{Disk, RealDisk};
use bytes::Bytes;
use lsm_tree::config::BloomConstructionPolicy;
use lsm_tree::table::Writer;
use lsm_tree::{Cache, Checksum, DescriptorTable, InternalValue, SeqNo, Slice, Table, ValueType};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::{fs, io};

const EXTENSION: &str = "run";

/// Files that stay open. They count against [`crate::descriptors::RESERVED`].
const OPEN_FILES_MAX: usize = 96;

/// For the files' own indexes. Decoded blocks are cached by [`crate::runs`].
const CACHE_BYTES: u64 = 4 << 20;

/// Bytes of blocks that are handed to the writing thread at once.
const BATCH_BYTES: usize = 512 << 10;

/// A file is synced whenever it has grown by this much, because a sync of the write-ahead log waits for all data of a concurrent sync.
const SYNC_BYTES: usize = 2 << 20;

/// The runs in one directory, which is created with the first of them.
pub struct Tables {
    dir: PathBuf,
    cache: Arc<Cache>,
    descriptors: Arc<DescriptorTable>,
    /// Each opened file gets its own number in both caches, because a run's id can be used again after it was deleted.
    opened: AtomicU64,
}

impl Tables {
    /// Touches nothing on disk.
    pub fn new(dir: PathBuf) -> Self {
        let (cache, descriptors) =
            (Cache::with_capacity_bytes(CACHE_BYTES), DescriptorTable::new(OPEN_FILES_MAX));
        Self { dir, cache: Arc::new(cache), descriptors: Arc::new(descriptors), opened: AtomicU64::new(0) }
    }

    pub(crate) fn path(&self, id: u64) -> PathBuf {
        self.dir.join(format!("{id:08}.{EXTENSION}"))
    }

    /// Creates the directory, durably, unless it exists.
    ///
    /// # Errors
    /// When that is not permitted.
    pub fn create_dir(&self) -> io::Result<()> {
        let dir = std::path::absolute(&self.dir)?;
        let missing: Vec<&Path> = dir.ancestors().take_while(|dir| !dir.exists()).collect();
        RealDisk.create_dir_all(&dir)?;
        missing.into_iter().filter_map(Path::parent).try_for_each(|dir| RealDisk.sync_dir(dir))
    }
}

/// Calls the library, which panics on some damaged files.
fn call<T>(action: &'static str, call: impl FnOnce() -> lsm_tree::Result<T>) -> Result<T, EngineError> {
    match catch_unwind(AssertUnwindSafe(call)) {
        Ok(Err(lsm_tree::Error::Io(error))) if error.kind() == io::ErrorKind::NotFound => {
            Err(corrupt("its file is missing"))
        }
        Ok(result) => result.map_err(|error| Fault::from(error).into_error(action)),
        Err(panic) => Err(corrupt(format!("lsm-tree panicked: {}", panic_text(&*panic)))),
    }
}

impl From<lsm_tree::Error> for Fault {
    fn from(error: lsm_tree::Error) -> Self {
        match error {
            // Otherwise a file is shorter than its contents indicate.
            lsm_tree::Error::Io(error) if error.kind() != io::ErrorKind::UnexpectedEof => Self::Io(error),
            error => Self::Corrupt(error.to_string()),
        }
    }
}

impl RunStorage for Tables {
    fn list(&self) -> Result<Vec<u64>, EngineError> {
        let id = |path: &PathBuf| {
            path.file_name()?.to_str()?.strip_suffix(EXTENSION)?.strip_suffix('.')?.parse().ok()
        };
        match RealDisk.read_dir(&self.dir) {
            Ok(paths) => Ok(paths.iter().filter_map(id).collect()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            Err(error) => Err(EngineError::Io { action: "list runs", error }),
        }
    }

    #[allow(clippy::disallowed_methods, reason = "the simulation keeps its runs in memory")]
    fn create(&self, id: u64) -> Result<Box<dyn RunWriter>, EngineError> {
        self.create_dir()
            .map_err(|error| EngineError::Io { action: "create the directory for runs", error })?;
        let (path, (batches, received)) = (self.path(id), sync_channel(1));
        let thread =
            std::thread::Builder::new().name("trandb-write".into()).spawn(move || write(path, id, &received));
        let thread = thread.map_err(|error| EngineError::Io { action: "start a thread", error })?;
        Ok(Box::new(TableWriter { batch: Vec::new(), bytes: 0, running: Some((batches, thread)) }))
    }

    fn open(&self, id: u64) -> Result<Box<dyn RunReader>, EngineError> {
        let path = self.path(id);
        table_file::check_table(&path).map_err(|fault| fault.into_error("open a run"))?;
        let (cache, descriptors) = (self.cache.clone(), Some(self.descriptors.clone()));
        let tree = self.opened.fetch_add(1, Ordering::Relaxed);
        let table = call("open a run", || {
            Table::recover(path, Checksum::from_raw(0), 0, tree, cache, descriptors, false, false)
        })?;
        if table.id() != id {
            return Err(corrupt(format!("the file of run {id} holds run {}", table.id())));
        }
        Ok(Box::new(TableReader { table, tree, descriptors: self.descriptors.clone() }))
    }

    fn delete(&self, id: u64) -> Result<(), EngineError> {
        match fs::remove_file(self.path(id)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(EngineError::Io { action: "delete a run", error })
            }
            _ => Ok(()),
        }
    }
}

/// Blocks, and whether they are the last.
type Batch = (Vec<Slice>, bool);

type Writing = JoinHandle<Result<(), EngineError>>;

/// Writes a file. The library's writer cannot move between threads, so each has its own.
fn write(path: PathBuf, id: u64, batches: &Receiver<Batch>) -> Result<(), EngineError> {
    call("write a run", || {
        let mut writer = Writer::new(path.clone(), id, 0)?
            .use_data_block_size(1)
            .use_partitioned_index()
            .use_bloom_policy(BloomConstructionPolicy::BitsPerKey(0.0));
        let (mut numbers, mut unsynced_bytes) = (0_u32.., 0);
        for (blocks, is_last) in batches {
            unsynced_bytes += blocks.iter().map(|block| block.len()).sum::<usize>();
            for (block, number) in blocks.into_iter().zip(&mut numbers) {
                writer.write(InternalValue::from_components(
                    number.to_be_bytes(),
                    block,
                    0,
                    ValueType::Value,
                ))?;
            }
            if is_last {
                // It syncs the file and the directory.
                return writer.finish().map(drop);
            }
            if unsynced_bytes >= SYNC_BYTES {
                unsynced_bytes = 0;
                fs::OpenOptions::new().write(true).open(&path)?.sync_data()?;
            }
        }
        Ok(())
    })
}

struct TableWriter {
    batch: Vec<Slice>,
    bytes: usize,
    running: Option<(SyncSender<Batch>, Writing)>,
}

impl TableWriter {
    fn send(&mut self, is_last: bool) -> Result<(), EngineError> {
        let batch = (std::mem::take(&mut self.batch), is_last);
        self.bytes = 0;
        let is_sent = self.running.as_ref().is_some_and(|(batches, _)| batches.send(batch).is_ok());
        if is_sent && !is_last { Ok(()) } else { self.join() }
    }

    fn join(&mut self) -> Result<(), EngineError> {
        let (batches, thread) =
            self.running.take().ok_or_else(|| EngineError::failed("writing a run failed before"))?;
        drop(batches);
        thread.join().map_err(|_| EngineError::failed("writing a run panicked"))?
    }
}

impl RunWriter for TableWriter {
    fn append(&mut self, block: &[u8]) -> Result<(), EngineError> {
        self.batch.push(block.into());
        self.bytes += block.len();
        if self.bytes >= BATCH_BYTES { self.send(false) } else { Ok(()) }
    }

    fn finish(mut self: Box<Self>) -> Result<(), EngineError> {
        self.send(true)
    }
}

impl Drop for TableWriter {
    /// The file of an abandoned run is deleted next, so the thread must not create it afterwards.
    fn drop(&mut self) {
        if self.running.is_some() {
            let _ = self.join();
        }
    }
}

struct TableReader {
    table: Table,
    tree: u64,
    descriptors: Arc<DescriptorTable>,
}

impl Drop for TableReader {
    /// Closes the file, so that deleting it frees its space.
    fn drop(&mut self) {
        self.descriptors.remove_for_table(&(self.tree, self.table.id()).into());
    }
}

impl RunReader for TableReader {
    fn read(&self, number: u32) -> Result<Option<Bytes>, EngineError> {
        let entry = call("read a run", || self.table.get(&number.to_be_bytes(), SeqNo::MAX, 0))?;
        Ok(entry.map(|entry| Bytes::from_owner(entry.value)))
    }
}
