//! The metas of checkpoints in sled 0.34.
//!
//! ```text
//! partition (4) · chunk (4)  ▶  the next bytes of: checksum (8) · meta, which is encrypted if there is a cipher
//! ```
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
//! - A meta is split into entries so small that pages never outgrow a segment. If such a separate file appears anyway, it is
//!   synced too.
//! - All entries of a meta are written in one atomic batch, and have one checksum.
//! - A panic or a failed sync disables the engine, because its later results could not be trusted.
//!
//! # Caveats
//! Sled reuses the free space of its file, but hardly ever shrinks it. After damage to the file, it may open at an earlier
//! commit, which a node detects by comparing the metas with its log and its runs.

use super::guard::{self, Fault, Guard, panic_text};
use super::{Engine, EngineError, RunStorage, Tables, check_size};
use crate::cipher::Cipher;
use crate::fault::{Planted, is_planted};
use ::sled::{Batch, Db, Mode};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::PartitionId;
use xxhash_rust::xxh3::xxh3_64;

/// The subdirectories of a data directory that the engine uses.
pub(crate) const SLED_DIR: &str = "sled";
pub(crate) const RUNS_DIR: &str = "runs";

/// The maximum size of an entry's value. A page holds up to 17 entries, so it stays far below the size at which sled would
/// write it to a separate file.
const CHUNK_BYTES: usize = 4096;

/// Bytes of pages that sled keeps in memory. A meta is read only when its partition starts.
const CACHE_BYTES: u64 = 4 << 20;

/// A closed database stays locked until sled's threads have released it. These constants bound how long opening waits for that. No other
/// process can hold the lock, because the data directory is locked.
const OPEN_ATTEMPTS_MAX: u32 = 100;
const OPEN_PAUSE: Duration = Duration::from_millis(20);

/// Sled allocates 42 histograms of 512 KiB that it never uses, and a page table of 6 MiB of which it uses a few pages.
const UNTOUCHED_BYTES: u64 = 27 << 20;

static WAS_OPENED: AtomicBool = AtomicBool::new(false);

/// The bytes that the allocator counts for sled, although they never become resident.
pub fn untouched_bytes() -> u64 {
    if WAS_OPENED.load(Ordering::Relaxed) { UNTOUCHED_BYTES } else { 0 }
}

/// The on-disk [`Engine`].
pub struct SledEngine {
    db: Db,
    /// The file that sled writes to.
    file: File,
    blobs: PathBuf,
    /// The files in `blobs` that are known to be on disk.
    synced_blobs: Mutex<BTreeSet<PathBuf>>,
    guard: Guard,
    cipher: Option<Arc<Cipher>>,
    runs: Arc<Tables>,
}

impl SledEngine {
    /// Opens the engine of a data directory, or creates one. `cipher` encrypts the metas.
    ///
    /// # Errors
    /// [`EngineError::Corrupt`] if the existing database cannot be read, otherwise the I/O error.
    pub fn open(data_dir: &Path, cipher: Option<Arc<Cipher>>) -> Result<Self, EngineError> {
        let dir = data_dir.join(SLED_DIR);
        let db = guard::on_background_thread(|| open_db(&dir))?;
        WAS_OPENED.store(true, Ordering::Relaxed);
        let sync = || -> io::Result<File> {
            let file = File::options().read(true).write(true).open(dir.join("db"))?;
            file.sync_all()?;
            [&*dir.join("conf"), &dir, data_dir]
                .into_iter()
                .try_for_each(|path| File::open(path)?.sync_all())?;
            Ok(file)
        };
        Ok(Self {
            db,
            file: sync().map_err(|error| EngineError::Io { action: "sync its files", error })?,
            blobs: dir.join("blobs"),
            synced_blobs: Mutex::default(),
            guard: Guard::new("sled"),
            cipher,
            runs: Arc::new(Tables::new(data_dir.join(RUNS_DIR))),
        })
    }

    /// Replaces a meta atomically. It is durable after the next [`Self::sync`].
    pub(crate) fn write(&self, partition: PartitionId, meta: &[u8]) -> Result<(), EngineError> {
        check_size(meta)?;
        let sealed = self.cipher.as_ref().map(|cipher| cipher.seal(b"", &partition.0.to_be_bytes(), meta));
        let stored = sealed.as_deref().unwrap_or(meta);
        self.replace(partition, &[&xxh3_64(stored).to_be_bytes(), stored].concat())
    }

    /// Replaces all entries of a partition with the chunks of `bytes`.
    fn replace(&self, partition: PartitionId, bytes: &[u8]) -> Result<(), EngineError> {
        let prefix = partition.0.to_be_bytes();
        self.guard.call("write a meta", || {
            let mut batch = Batch::default();
            for key in self.db.scan_prefix(prefix).keys() {
                batch.remove(key?);
            }
            for (number, chunk) in (0_u32..).zip(bytes.chunks(CHUNK_BYTES)) {
                batch.insert([prefix, number.to_be_bytes()].concat(), chunk);
            }
            Ok(self.db.apply_batch(batch)?)
        })
    }

    fn read(&self, partition: PartitionId) -> Result<Option<Bytes>, Fault> {
        let (prefix, mut bytes) = (partition.0.to_be_bytes(), Vec::new());
        for chunk in self.db.scan_prefix(prefix).values() {
            bytes.extend_from_slice(&chunk?);
        }
        match bytes.split_first_chunk() {
            _ if bytes.is_empty() => Ok(None),
            Some((checksum, stored)) if *checksum == xxh3_64(stored).to_be_bytes() => match &self.cipher {
                Some(cipher) => Ok(Some(cipher.open(&prefix, stored).map_err(Fault::Corrupt)?.into())),
                None => Ok(Some(Bytes::copy_from_slice(stored))),
            },
            _ => Err(Fault::Corrupt("its meta does not match its checksum".into())),
        }
    }

    /// Makes all writes durable. A failed sync may have lost data that a later sync would not report, so the first failure disables the
    /// engine.
    pub(crate) fn sync(&self) -> Result<(), EngineError> {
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
        let mut synced = self.synced_blobs.lock().unwrap_or_else(PoisonError::into_inner);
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
        self.guard.call("list partitions", || {
            let mut partitions = Vec::new();
            for key in self.db.iter().keys() {
                let number =
                    key?.first_chunk().copied().ok_or_else(|| Fault::Corrupt("a key is too short".into()))?;
                partitions.push(PartitionId(u32::from_be_bytes(number)));
            }
            partitions.dedup();
            Ok(partitions)
        })
    }

    fn meta(&self, partition: PartitionId) -> Result<Option<Bytes>, EngineError> {
        self.guard.call("read a meta", || self.read(partition).map_err(|fault| fault.of(partition)))
    }

    fn commit(&self, partition: PartitionId, meta: &[u8]) -> Result<(), EngineError> {
        self.write(partition, meta)?;
        self.sync()
    }

    fn drop_partition(&self, partition: PartitionId) -> Result<(), EngineError> {
        self.replace(partition, &[])?;
        self.sync()
    }

    fn runs(&self) -> Arc<dyn RunStorage> {
        self.runs.clone()
    }

    fn has_failed(&self) -> bool {
        self.guard.has_failed()
    }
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

/// Opens or creates the sled database in `dir`.
#[allow(
    clippy::disallowed_methods,
    reason = "it runs at startup, before any request, and never in the simulation"
)]
pub(crate) fn open_db(dir: &Path) -> Result<Db, EngineError> {
    clear_unfinished(dir).map_err(|error| EngineError::Io { action: "open", error })?;
    let config = ::sled::Config::new()
        .path(dir)
        .cache_capacity(CACHE_BYTES)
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
