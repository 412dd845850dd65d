//! Checkpoints in sled 0.34.
//!
//! Sled alone does not survive a power failure. On Linux it starts the writeback of pages, but never makes the disk or the file system
//! persist them, and pages that outgrow a segment go to files that are never synced. The following measures make it suitable for
//! checkpoints, which the log can redo:
//!
//! - The function with which sled syncs a range of its file is replaced by a full sync ([`super::sync_range`]). Sled relies on it before
//!   overwriting obsolete data.
//! - [`SledEngine::commit`] flushes, and then syncs the database file through a separate file handle. That also covers the writes through
//!   sled's handle, because both refer to the same file.
//! - Unfinished files from a crash, which sled would treat as corruption, are removed before the database is opened.
//! - Records are split into entries so small that pages never outgrow a segment ([`super::record`]). If such a separate file appears
//!   anyway, it is synced too.
//! - A record with several entries is written and removed in one atomic batch.
//! - A meta is the last write before the flush, and sled recovers a prefix of its log.
//! - A panic or a failed sync disables the engine, because its later results could not be trusted.
//!
//! One database holds all partitions, with one tree each, because every database costs a thread and megabytes of memory.
//!
//! # Caveats
//! The file never shrinks, but its free space is reused. A checkpoint that is much larger than the cache is slow.

use super::guard::{self, Fault, Guard, panic_text};
use super::record::{self, Assembler, CHUNK_BYTES, Entries, EntryKey};
use super::sled_runs::{RunTree, SledRuns};
use super::{Engine, EngineError, META_BYTES_MAX, RunStorage};
use crate::fault::{Planted, is_planted};
use ::sled::{Batch, Db, Mode, Tree};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::mvcc::StoredVersion;
use trandb_cluster::{EncodedKey, PartitionId, Timestamp};

/// A closed database stays locked until sled's threads have released it. These constants bound how long opening waits for that. No other
/// process can hold the lock, because the data directory is locked.
const OPEN_ATTEMPTS_MAX: u32 = 100;
const OPEN_PAUSE: Duration = Duration::from_millis(20);

/// The options of a sled engine.
#[derive(Debug, Clone, Copy)]
pub struct SledOptions {
    /// Bytes of pages that sled keeps in memory. A checkpoint that is larger is several times slower.
    pub cache_bytes: u64,
}

impl Default for SledOptions {
    fn default() -> Self {
        // The data is already in memory, so this caches only the pages that checkpoints write to.
        Self { cache_bytes: 64 << 20 }
    }
}

/// An on-disk [`Engine`] backed by sled.
pub struct SledEngine {
    db: Db,
    /// The same file that sled writes to.
    file: File,
    blobs: PathBuf,
    trees: Mutex<BTreeMap<PartitionId, Tree>>,
    /// The files in `blobs` that are known to be on disk.
    synced_blobs: Mutex<BTreeSet<PathBuf>>,
    guard: Arc<Guard>,
    runs: RunTree,
}

impl SledEngine {
    /// Opens the database in `dir`, or creates one.
    ///
    /// # Errors
    /// [`EngineError::Corrupt`] if the existing database cannot be read, otherwise the I/O error.
    pub fn open(dir: &Path, options: SledOptions) -> Result<Self, EngineError> {
        guard::on_background_thread(|| Self::open_here(dir, options))
    }

    fn open_here(dir: &Path, options: SledOptions) -> Result<Self, EngineError> {
        clear_unfinished(dir).map_err(|error| EngineError::Io { action: "open", error })?;
        let db = open_db(dir, options)?;
        let opened = || -> io::Result<File> {
            let file = File::options().read(true).write(true).open(dir.join("db"))?;
            file.sync_all()?;
            File::open(dir.join("conf"))?.sync_all()?;
            File::open(dir)?.sync_all()?;
            Ok(file)
        };
        let file = opened().map_err(|error| EngineError::Io { action: "sync its files", error })?;
        let guard = Arc::new(Guard::new("sled"));
        let runs = RunTree::new(db.clone(), guard.clone());
        let engine = Self {
            db,
            file,
            blobs: dir.join("blobs"),
            trees: Mutex::default(),
            synced_blobs: Mutex::default(),
            guard,
            runs,
        };
        let trees = engine.guard.call("list its trees", || {
            let mut trees = BTreeMap::new();
            for name in engine.db.tree_names() {
                if let Some(partition) = partition_of(&name) {
                    trees.insert(partition, engine.db.open_tree(&name)?);
                }
            }
            Ok(trees)
        })?;
        *lock(&engine.trees) = trees;
        Ok(engine)
    }

    fn tree(&self, partition: PartitionId) -> Option<Tree> {
        lock(&self.trees).get(&partition).cloned()
    }

    fn tree_or_new(&self, partition: PartitionId) -> Result<Tree, EngineError> {
        let mut trees = lock(&self.trees);
        if let Some(tree) = trees.get(&partition) {
            return Ok(tree.clone());
        }
        let tree = self.guard.call("create a tree", || Ok(self.db.open_tree(name_of(partition))?))?;
        trees.insert(partition, tree.clone());
        Ok(tree)
    }

    /// Makes all writes durable. A failed sync may have lost data that a later sync would not report, so the first failure disables the
    /// engine.
    fn sync(&self) -> Result<(), EngineError> {
        let started = Instant::now();
        let result = self.guard.call("flush", || Ok(self.db.flush()?)).and_then(|_| {
            if is_planted(Planted::EngineWithoutSync) {
                return Ok(());
            }
            self.sync_blobs()
                .and_then(|()| self.file.sync_data())
                .map_err(|error| EngineError::Io { action: "sync", error })
        });
        if result.is_err() {
            self.guard.fail();
        }
        metrics::histogram!("trandb_checkpoint_sync_seconds").record(started.elapsed().as_secs_f64());
        result
    }

    fn sync_blobs(&self) -> io::Result<()> {
        let mut present = BTreeSet::new();
        for entry in std::fs::read_dir(&self.blobs)? {
            present.insert(entry?.path());
        }
        let mut synced = lock(&self.synced_blobs);
        let mut any = false;
        for path in present.difference(&synced) {
            match File::open(path) {
                Ok(file) => file.sync_all()?,
                // Sled has removed it meanwhile.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
            any = true;
        }
        if any {
            File::open(&self.blobs)?.sync_all()?;
        }
        *synced = present;
        Ok(())
    }
}

impl Engine for SledEngine {
    fn partitions(&self) -> Result<Vec<PartitionId>, EngineError> {
        let trees: Vec<_> = lock(&self.trees).iter().map(|(id, tree)| (*id, tree.clone())).collect();
        self.guard.call("list partitions", || {
            let mut present = Vec::new();
            for (partition, tree) in trees {
                if tree.first().map_err(|error| Fault::from(error).of(partition))?.is_some() {
                    present.push(partition);
                }
            }
            Ok(present)
        })
    }

    fn meta(&self, partition: PartitionId) -> Result<Option<Bytes>, EngineError> {
        let Some(tree) = self.tree(partition) else { return Ok(None) };
        self.guard.call("read a meta", || read_meta(&tree).map_err(|fault| fault.of(partition)))
    }

    fn load(&self, partition: PartitionId, sink: &mut dyn FnMut(StoredVersion)) -> Result<(), EngineError> {
        let Some(tree) = self.tree(partition) else { return Ok(()) };
        let corrupt = |what| EngineError::Corrupt { partition: Some(partition), what };
        let mut assembler = Assembler::default();
        let mut entries = self.guard.call("read a partition", || Ok(tree.iter()))?;
        loop {
            let next = self.guard.call("read a partition", || {
                entries.next().transpose().map_err(|error| Fault::from(error).of(partition))
            })?;
            let Some((name, entry)) = next else { break };
            if let Some(version) = assembler.take(&name, &entry).map_err(corrupt)? {
                sink(version);
            }
        }
        assembler.finish().map_err(corrupt)
    }

    fn put(&self, partition: PartitionId, versions: &[StoredVersion]) -> Result<(), EngineError> {
        let tree = self.tree_or_new(partition)?;
        for StoredVersion { key, version } in versions {
            let name = EntryKey::version(key, version.timestamp)?;
            let entries = Entries::version(version, CHUNK_BYTES)?;
            self.guard.call("write a version", || {
                write(&tree, name, &entries, |first| record::version_entries(first).map_err(Fault::Corrupt))
                    .map_err(|fault| fault.of(partition))
            })?;
        }
        Ok(())
    }

    fn commit(&self, partition: PartitionId, meta: &[u8]) -> Result<(), EngineError> {
        if meta.len() > META_BYTES_MAX {
            return Err(EngineError::failed(format!("a meta of {} bytes does not fit", meta.len())));
        }
        let tree = self.tree_or_new(partition)?;
        let entries = Entries::meta(meta, CHUNK_BYTES)?;
        self.guard.call("write a meta", || {
            write(&tree, EntryKey::meta(), &entries, |first| {
                record::meta_entries(first).map(|(entries, _)| entries).map_err(Fault::Corrupt)
            })
            .map_err(|fault| fault.of(partition))
        })?;
        self.sync()
    }

    fn remove(
        &self,
        partition: PartitionId,
        versions: &[(EncodedKey, Timestamp)],
    ) -> Result<(), EngineError> {
        let Some(tree) = self.tree(partition) else { return Ok(()) };
        for (key, timestamp) in versions {
            let name = EntryKey::version(key, *timestamp)?;
            self.guard
                .call("remove a version", || erase(&tree, name).map_err(|fault| fault.of(partition)))?;
        }
        Ok(())
    }

    fn drop_partition(&self, partition: PartitionId) -> Result<(), EngineError> {
        let mut trees = lock(&self.trees);
        if !trees.contains_key(&partition) {
            return Ok(());
        }
        self.guard.call("drop a tree", || Ok(self.db.drop_tree(name_of(partition))?))?;
        trees.remove(&partition);
        drop(trees);
        self.sync()
    }

    fn runs(self: Arc<Self>) -> Arc<dyn RunStorage> {
        let engine = Arc::downgrade(&self);
        Arc::new(SledRuns::new(move || Some(engine.upgrade()?.runs.clone())))
    }

    fn has_failed(&self) -> bool {
        self.guard.has_failed()
    }
}

/// Writes a record atomically, and removes all entries of the record that it replaces.
fn write(
    tree: &Tree,
    mut name: EntryKey,
    entries: &Entries<'_>,
    entries_before: impl FnOnce(&[u8]) -> Result<u32, Fault>,
) -> Result<(), Fault> {
    let before = tree.get(name.chunk(0))?.map_or(Ok(0), |first| entries_before(&first))?;
    if entries.count() == 1 && before <= 1 {
        for entry in entries.iter() {
            tree.insert(name.chunk(0), entry)?;
        }
        return Ok(());
    }
    let mut batch = Batch::default();
    for (chunk, entry) in entries.iter().enumerate() {
        batch.insert(name.chunk(chunk as u32), entry);
    }
    for chunk in entries.count()..before {
        batch.remove(name.chunk(chunk));
    }
    Ok(tree.apply_batch(batch)?)
}

/// Removes a version atomically.
fn erase(tree: &Tree, mut name: EntryKey) -> Result<(), Fault> {
    let Some(first) = tree.get(name.chunk(0))? else { return Ok(()) };
    let entries = record::version_entries(&first).map_err(Fault::Corrupt)?;
    if entries == 1 {
        tree.remove(name.chunk(0))?;
        return Ok(());
    }
    let mut batch = Batch::default();
    for chunk in 0..entries {
        batch.remove(name.chunk(chunk));
    }
    Ok(tree.apply_batch(batch)?)
}

fn read_meta(tree: &Tree) -> Result<Option<Bytes>, Fault> {
    let mut name = EntryKey::meta();
    let Some(first) = tree.get(name.chunk(0))? else { return Ok(None) };
    let (entries, length) = record::meta_entries(&first).map_err(Fault::Corrupt)?;
    let mut meta = record::meta_payload(&first).to_vec();
    for chunk in 1..entries {
        let entry = tree.get(name.chunk(chunk))?;
        let entry = entry.ok_or_else(|| Fault::Corrupt(format!("chunk {chunk} of the meta is missing")))?;
        meta.extend_from_slice(&entry);
    }
    if meta.len() != length {
        return Err(Fault::Corrupt(format!("the meta has {} bytes instead of {length}", meta.len())));
    }
    Ok(Some(meta.into()))
}

impl From<::sled::Error> for Fault {
    fn from(error: ::sled::Error) -> Self {
        match error {
            ::sled::Error::Io(error) => Self::Io(error),
            error @ ::sled::Error::Corruption { .. } => Self::Corrupt(error.to_string()),
            error => Self::Failed(error.to_string()),
        }
    }
}

/// Removes the leftovers of a crash that sled would treat as complete, and therefore as corrupt: a page table snapshot that was not yet
/// renamed, and a truncated configuration file. Sled recreates both, the latter always with the same contents.
fn clear_unfinished(dir: &Path) -> io::Result<()> {
    let entries = match std::fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for entry in entries {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let unfinished = match name {
            "conf" => !is_intact(&std::fs::read(&path)?),
            _ => name.starts_with("snap.") && name.ends_with(".generating"),
        };
        if unfinished {
            std::fs::remove_file(&path)?;
        }
    }
    Ok(())
}

/// Whether these bytes end with their checksum, as sled writes them.
fn is_intact(conf: &[u8]) -> bool {
    conf.split_last_chunk()
        .is_some_and(|(content, sum)| !content.is_empty() && crc32fast::hash(content).to_le_bytes() == *sum)
}

#[allow(
    clippy::disallowed_methods,
    reason = "it runs at startup, before any request, and never in the simulation"
)]
fn open_db(dir: &Path, options: SledOptions) -> Result<Db, EngineError> {
    let config = ::sled::Config::new()
        .path(dir)
        .cache_capacity(options.cache_bytes)
        .mode(Mode::HighThroughput)
        // Commits flush explicitly. Writes between commits need not be durable.
        .flush_every_ms(None);
    let mut attempts = 1;
    loop {
        let opened = catch_unwind(AssertUnwindSafe(|| config.open())).map_err(|panic| {
            // Sled panics on many kinds of corruption.
            EngineError::Corrupt { partition: None, what: format!("sled panicked: {}", panic_text(&*panic)) }
        })?;
        match opened {
            Ok(db) => return Ok(db),
            Err(::sled::Error::Io(error)) if is_locked(&error) && attempts < OPEN_ATTEMPTS_MAX => {
                attempts += 1;
                std::thread::sleep(OPEN_PAUSE);
            }
            Err(error) => return Err(Fault::from(error).into_error("open")),
        }
    }
}

/// Sled reports a held lock only in the error's text.
fn is_locked(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::Other && error.to_string().contains("could not acquire lock")
}

/// A tree is named after its partition, in a form that cannot collide with sled's default tree.
fn name_of(partition: PartitionId) -> String {
    format!("p{:08x}", partition.0)
}

fn partition_of(name: &[u8]) -> Option<PartitionId> {
    let digits = std::str::from_utf8(name).ok()?.strip_prefix('p')?;
    u32::from_str_radix(digits, 16).ok().map(PartitionId)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // The guarded data is always consistent, because every change to it is a single call.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
