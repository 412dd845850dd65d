//! Checkpoints in fjall 3, an LSM tree with a journal.
//!
//! Runs are table files in the subdirectory `runs` ([`Tables`]). The rest of this page is about metas, and about the records of earlier formats.
//!
//! All partitions share one fjall keyspace, and are distinguished by key prefix:
//!
//! ```text
//! 0 · partition (4)               ▶  empty       marks a partition that is being dropped
//! 1 · partition (4) · record name ▶  record      unchunked, in the layout of `record.rs`
//! 2                               ▶  commits     the number of commits (8)
//! ```
//!
//! - A put or a removal is one journal batch, which survives a crash entirely or not at all. If it survives, so do all earlier batches,
//!   because the journal is replayed up to its first damage.
//! - A commit is a batch with the meta and the commit's number, followed by an `fdatasync` of the journal.
//! - Dropping a partition commits its marker together with the removal of its meta. Its records are then removed in small batches, and the
//!   marker with the last batch. An interrupted drop is completed when the engine is opened.
//! - fjall alone would refuse to open after some power failures. Its initial files are therefore created in a staging directory and moved
//!   into place atomically ([`super::files`]), and the journal's torn tail is truncated first ([`super::fjall_journal`]).
//! - Metadata that fjall does not validate is checked before the database is opened ([`super::fjall_tree`]).
//!
//! One keyspace per partition would make drops cheap. But creating a keyspace costs ten syncs, and fjall never syncs its directory entry. A
//! deleted keyspace's number may also be reused, and the new entry is then shadowed by the old one's remains in fjall's keyspace list.
//!
//! # Caveats
//! Dropping a partition takes as long as removing its records does.

use super::files;
use super::fjall_journal;
use super::fjall_tree;
use super::guard::{self, Fault, Guard, panic_text};
use super::record::{self, Assembler, Entries, EntryKey, WHOLE};
use super::{Engine, EngineError, META_BYTES_MAX, RunStorage, Tables};
use crate::fault::{Planted, is_planted};
use ::fjall::compaction::Leveled;
use ::fjall::config::FilterPolicy;
use ::fjall::{CompressionType, Database, Keyspace, KeyspaceCreateOptions, OwnedWriteBatch, PersistMode};
use bytes::Bytes;
use std::io;
use std::ops::RangeInclusive;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::time::Instant;
use trandb_cluster::mvcc::StoredVersion;
use trandb_cluster::{EncodedKey, PartitionId, Timestamp};

/// The only keyspace.
const KEYSPACE: &str = "checkpoints";

const DROPPING: u8 = 0;
const RECORD: u8 = 1;
pub(super) const COMMITS: u8 = 2;
const PREFIX_BYTES: usize = 1 + 4;

/// The records of a dropped partition that one batch removes: a few hundred kilobytes of keys.
const DROP_BATCH: usize = 4096;

/// The size at which the memtable, whose changes the journal also holds, is flushed to a sorted file.
const MEMTABLE_BYTES: u64 = 8 << 20;

/// The number of level 0 files that triggers a merge with the next level, which holds up to as many times [`FILE_BYTES`]. All files are
/// merged at once, so each merge drops all deleted data. With four files, merging took a quarter of the CPU under a load of puts. fjall
/// stalls writes at twenty files.
const MERGED_FILES: u8 = 12;

/// The target size of a merged file.
const FILE_BYTES: u64 = 16 << 20;

/// The total size of the journal files, including the active one. It is at least twice the size of one file, so that the active journal
/// need not wait for the previous one to be deleted.
const JOURNAL_BYTES_MAX: u64 = 192 << 20;

/// The threads that flush memtables and merge files. The first never merges, so that writes need not wait for a merge: it requeues such
/// work, and busy-loops while no other thread is free. There is therefore one more thread than there are concurrent merges.
const WORKERS: usize = 3;

/// Table files that fjall keeps open. They count against [`crate::descriptors::RESERVED`]; its default alone is 900.
const OPEN_FILES_MAX: usize = 64;

/// The options of a fjall engine.
#[derive(Debug, Clone, Copy)]
pub struct FjallOptions {
    /// Bytes of blocks that fjall keeps in memory.
    pub cache_bytes: u64,
}

impl Default for FjallOptions {
    fn default() -> Self {
        // Checkpoints are read once, at start, in order.
        Self { cache_bytes: 16 << 20 }
    }
}

/// An on-disk [`Engine`] backed by fjall.
pub struct FjallEngine {
    db: Database,
    keyspace: Keyspace,
    /// The number of commits, including one in progress.
    commits: AtomicU64,
    guard: Guard,
    runs: Arc<Tables>,
}

impl FjallEngine {
    /// Opens the database in `dir`, or creates one if `dir` is missing or empty.
    ///
    /// # Errors
    /// [`EngineError::Corrupt`] if the existing database cannot be read, otherwise the I/O error.
    pub fn open(dir: &Path, options: FjallOptions) -> Result<Self, EngineError> {
        guard::on_background_thread(|| Self::open_here(dir, options))
    }

    fn open_here(dir: &Path, options: FjallOptions) -> Result<Self, EngineError> {
        let io = |error| EngineError::Io { action: "open", error };
        if files::is_empty(dir).map_err(io)? {
            let staging = files::begin(dir).map_err(io)?;
            // fjall persists its keyspace list when it creates the keyspaces.
            drop(open_db(&staging, options)?);
            files::finish(&staging, dir).map_err(io)?;
        }
        files::check(dir).map_err(|fault| fault.into_error("open"))?;
        // The trees of fjall's keyspace list and of the only keyspace.
        for tree in ["keyspaces/0", "keyspaces/1"] {
            fjall_tree::check(&dir.join(tree)).map_err(|fault| fault.into_error("open"))?;
        }
        fjall_journal::check(dir).map_err(|fault| fault.into_error("open"))?;
        let (db, keyspace) = open_db(dir, options)?;
        // Files that were deleted before a crash must not reappear after the next one.
        files::sync_dir(dir).map_err(io)?;
        let runs = Arc::new(Tables::new(dir.join("runs")));
        let engine = Self { db, keyspace, commits: AtomicU64::new(0), guard: Guard::new("fjall"), runs };
        let commits = engine.guard.call("read the number of commits", || engine.stored_commits())?;
        engine.commits.store(commits, Ordering::Relaxed);
        for partition in engine.guard.call("list dropped partitions", || engine.dropping())? {
            engine.guard.call("drop a partition", || engine.sweep(partition))?;
        }
        Ok(engine)
    }

    fn insert(&self, batch: &mut OwnedWriteBatch, name: Vec<u8>, entry: Vec<u8>) {
        batch.insert(&self.keyspace, name, entry);
    }

    fn stored_commits(&self) -> Result<u64, Fault> {
        let Some(stored) = self.keyspace.get([COMMITS])? else { return Ok(0) };
        let number = stored.first_chunk().filter(|_| stored.len() == 8);
        let number = number.ok_or_else(|| Fault::Corrupt("the number of commits is malformed".into()))?;
        Ok(u64::from_be_bytes(*number))
    }

    /// Writes a batch, and returns once it and all earlier batches are durable. Crash recovery relies on nothing else being written to the
    /// journal meanwhile, which holds because one thread makes all calls.
    fn write_durably(&self, mut batch: OwnedWriteBatch) -> Result<(), Fault> {
        let started = Instant::now();
        let number = self.commits.fetch_add(1, Ordering::Relaxed) + 1;
        self.insert(&mut batch, vec![COMMITS], number.to_be_bytes().to_vec());
        let mode =
            if is_planted(Planted::EngineWithoutSync) { PersistMode::Buffer } else { PersistMode::SyncData };
        let written = batch.durability(Some(mode)).commit();
        metrics::histogram!("trandb_checkpoint_sync_seconds").record(started.elapsed().as_secs_f64());
        Ok(written?)
    }

    /// The partitions whose drop was interrupted by a crash.
    fn dropping(&self) -> Result<Vec<PartitionId>, Fault> {
        let marks = self.keyspace.prefix([DROPPING]);
        marks.map(|mark| partition_of(&mark.key()?)).collect()
    }

    /// Removes the remaining records of a partition that is marked as dropped, and then the marker.
    fn sweep(&self, partition: PartitionId) -> Result<(), Fault> {
        let mut batch = self.db.batch();
        for entry in self.keyspace.range(names_of(partition)) {
            if batch.len() == DROP_BATCH {
                std::mem::replace(&mut batch, self.db.batch()).commit()?;
            }
            batch.remove(&self.keyspace, entry.key()?);
        }
        batch.remove(&self.keyspace, prefix(DROPPING, partition));
        Ok(batch.commit()?)
    }
}

impl Engine for FjallEngine {
    fn partitions(&self) -> Result<Vec<PartitionId>, EngineError> {
        self.guard.call("list partitions", || {
            let mut partitions = Vec::new();
            let mut from = prefix(RECORD, PartitionId(0));
            let end = [COMMITS].to_vec();
            while let Some(entry) = self.keyspace.range(from..end.clone()).next() {
                let partition = partition_of(&entry.key()?)?;
                partitions.push(partition);
                let Some(next) = partition.0.checked_add(1) else { break };
                from = prefix(RECORD, PartitionId(next));
            }
            Ok(partitions)
        })
    }

    fn meta(&self, partition: PartitionId) -> Result<Option<Bytes>, EngineError> {
        self.guard.call("read a meta", || {
            let entry = self.keyspace.get(name_of(partition, EntryKey::meta()));
            let entry = entry.map_err(|error| Fault::from(error).of(partition))?;
            let meta = entry.map(|entry| record::whole_meta(&entry)).transpose();
            meta.map_err(|what| Fault::Corrupt(what).of(partition))
        })
    }

    fn load(&self, partition: PartitionId, sink: &mut dyn FnMut(StoredVersion)) -> Result<(), EngineError> {
        let mut entries =
            self.guard.call("read a partition", || Ok(self.keyspace.range(names_of(partition))))?;
        let mut assembler = Assembler::default();
        let corrupt = |what| EngineError::Corrupt { partition: Some(partition), what };
        loop {
            let next = self.guard.call("read a partition", || {
                let next = entries.next().map(::fjall::Guard::into_inner).transpose();
                next.map_err(|error| Fault::from(error).of(partition))
            })?;
            let Some((name, entry)) = next else { break };
            if let Some(version) = assembler.take(&name[PREFIX_BYTES..], &entry).map_err(corrupt)? {
                sink(version);
            }
        }
        assembler.finish().map_err(corrupt)
    }

    fn put(&self, partition: PartitionId, versions: &[StoredVersion]) -> Result<(), EngineError> {
        let mut entries = Vec::with_capacity(versions.len());
        for StoredVersion { key, version } in versions {
            let name = name_of(partition, EntryKey::version(key, version.timestamp)?);
            entries.push((name, Entries::version(version, WHOLE)?.into_whole()));
        }
        // In sorted order, each memtable insertion is close to the previous one.
        entries.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        let mut batch = self.db.batch();
        for (name, entry) in entries {
            self.insert(&mut batch, name, entry);
        }
        self.guard.call("write versions", || Ok(batch.commit()?))
    }

    fn commit(&self, partition: PartitionId, meta: &[u8]) -> Result<(), EngineError> {
        if meta.len() > META_BYTES_MAX {
            return Err(EngineError::failed(format!("a meta of {} bytes does not fit", meta.len())));
        }
        let mut batch = self.db.batch();
        let name = name_of(partition, EntryKey::meta());
        self.insert(&mut batch, name, Entries::meta(meta, WHOLE)?.into_whole());
        self.guard.call("write a meta", || self.write_durably(batch))
    }

    fn remove(
        &self,
        partition: PartitionId,
        versions: &[(EncodedKey, Timestamp)],
    ) -> Result<(), EngineError> {
        let mut batch = self.db.batch();
        for (key, timestamp) in versions {
            batch.remove(&self.keyspace, name_of(partition, EntryKey::version(key, *timestamp)?));
        }
        self.guard.call("remove versions", || Ok(batch.commit()?))
    }

    fn drop_partition(&self, partition: PartitionId) -> Result<(), EngineError> {
        self.guard.call("drop a partition", || {
            if self.keyspace.range(names_of(partition)).next().is_none() {
                return Ok(());
            }
            let mut batch = self.db.batch();
            self.insert(&mut batch, prefix(DROPPING, partition), Vec::new());
            batch.remove(&self.keyspace, name_of(partition, EntryKey::meta()));
            self.write_durably(batch)?;
            self.sweep(partition)
        })
    }

    fn runs(self: Arc<Self>) -> Arc<dyn RunStorage> {
        self.runs.clone()
    }

    fn has_failed(&self) -> bool {
        self.guard.has_failed()
    }
}

/// Opens or creates the database. fjall panics on some kinds of corruption.
fn open_db(dir: &Path, options: FjallOptions) -> Result<(Database, Keyspace), EngineError> {
    let opened = catch_unwind(AssertUnwindSafe(|| -> ::fjall::Result<_> {
        let db = Database::builder(dir)
            .cache_size(options.cache_bytes)
            .max_journaling_size(JOURNAL_BYTES_MAX)
            .worker_threads(WORKERS)
            .max_cached_files(Some(OPEN_FILES_MAX))
            // `fjall_journal` reads no compressed items, and fjall would write them if any crate turned on its feature `lz4`.
            .journal_compression(CompressionType::None)
            .open()?;
        // These options are persisted when the keyspace is created. An existing keyspace keeps its own.
        let options = || {
            let merging =
                Leveled::default().with_l0_threshold(MERGED_FILES).with_table_target_size(FILE_BYTES);
            // Filters speed up only point lookups, and nearly all reads scan whole partitions.
            KeyspaceCreateOptions::default()
                .max_memtable_size(MEMTABLE_BYTES)
                .compaction_strategy(Arc::new(merging))
                .filter_policy(FilterPolicy::disabled())
        };
        let keyspace = db.keyspace(KEYSPACE, options)?;
        Ok((db, keyspace))
    }));
    match opened {
        Ok(Ok(opened)) => Ok(opened),
        Ok(Err(error)) => Err(Fault::from(error).into_error("open")),
        Err(panic) => {
            let what = format!("fjall panicked: {}", panic_text(&*panic));
            Err(EngineError::Corrupt { partition: None, what })
        }
    }
}

fn prefix(kind: u8, partition: PartitionId) -> Vec<u8> {
    prefix_of(kind, partition, 0)
}

/// The same with capacity for `more` additional bytes.
fn prefix_of(kind: u8, partition: PartitionId, more: usize) -> Vec<u8> {
    let mut name = Vec::with_capacity(PREFIX_BYTES + more);
    name.push(kind);
    name.extend_from_slice(&partition.0.to_be_bytes());
    name
}

fn name_of(partition: PartitionId, mut record: EntryKey) -> Vec<u8> {
    let record = record.chunk(0);
    let mut name = prefix_of(RECORD, partition, record.len());
    name.extend_from_slice(record);
    name
}

/// The key range of a partition's records. Its upper bound sorts after every possible record name.
fn names_of(partition: PartitionId) -> RangeInclusive<Vec<u8>> {
    let mut last = prefix(RECORD, partition);
    last.extend_from_slice(&[u8::MAX; 8]);
    prefix(RECORD, partition)..=last
}

fn partition_of(name: &[u8]) -> Result<PartitionId, Fault> {
    match name.get(1..PREFIX_BYTES).and_then(|number| number.first_chunk()) {
        Some(number) => Ok(PartitionId(u32::from_be_bytes(*number))),
        None => Err(Fault::Corrupt(format!("the name of an entry is malformed: {}", name.escape_ascii()))),
    }
}

impl From<::fjall::Error> for Fault {
    fn from(error: ::fjall::Error) -> Self {
        use ::fjall::{Error, LsmError};
        match error {
            Error::Io(error) | Error::Storage(LsmError::Io(error)) => match error.kind() {
                // A file is shorter than its contents indicate.
                io::ErrorKind::UnexpectedEof => Self::Corrupt(error.to_string()),
                _ => Self::Io(error),
            },
            Error::Storage(_)
            | Error::JournalRecovery(_)
            | Error::InvalidVersion(_)
            | Error::Decompress(_)
            | Error::InvalidTrailer
            | Error::InvalidTag(_)
            | Error::Unrecoverable => Self::Corrupt(error.to_string()),
            // `Poisoned`, which reports only that an earlier write or sync failed, and errors that cannot occur here.
            error => Self::Failed(error.to_string()),
        }
    }
}
