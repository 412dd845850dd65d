//! An open run: reads, decrypts, decodes and caches its blocks.

use super::{Files, RunStore, codec};
use crate::cipher::Cipher;
use crate::engine::{EngineError, RunReader};
use bytes::Bytes;
use foldhash::fast::FixedState;
use metrics::{Counter, counter};
use quick_cache::Weighter;
use quick_cache::sync::{Cache, DefaultLifecycle};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use trandb_cluster::run::{Access, Block, Blocks, Run, RunError, RunInfo, RunSummary, Slice, Tier};

/// Decoded blocks by file and number.
pub(super) type BlockCache = Cache<(u64, u32), Block, BlockBytes, FixedState>;

#[derive(Clone)]
pub(super) struct BlockBytes;

impl Weighter<(u64, u32), Block> for BlockBytes {
    fn weight(&self, _: &(u64, u32), block: &Block) -> u64 {
        block.bytes() as u64 + 128
    }
}

pub(super) fn block_cache(bytes: u64) -> BlockCache {
    let estimated_blocks = (bytes >> 13).max(1) as usize;
    Cache::with(estimated_blocks, bytes, BlockBytes, FixedState::default(), DefaultLifecycle::default())
}

/// Names a run, and releases its file when this is dropped while the run is temporary.
pub(super) struct Lifetime {
    pub(super) tier: Tier,
    pub(super) id: u64,
    /// Differs from `id` if the run is a slice.
    file: u64,
    is_temporary: AtomicBool,
    files: Arc<Files>,
}

impl Lifetime {
    pub(super) fn temporary(tier: Tier, id: u64, files: Arc<Files>) -> Self {
        Self { tier, id, file: id, is_temporary: AtomicBool::new(true), files }
    }

    pub(super) fn of(info: &RunInfo, is_temporary: bool, files: Arc<Files>) -> Self {
        Self { tier: info.tier, id: info.id, file: info.file(), is_temporary: is_temporary.into(), files }
    }

    /// The associated data of an encrypted block, which binds it to its file and position.
    pub(super) fn place_of(&self, number: u32) -> Vec<u8> {
        [&b"run"[..], &self.file.to_be_bytes(), &number.to_be_bytes()].concat()
    }
}

impl Drop for Lifetime {
    fn drop(&mut self) {
        if *self.is_temporary.get_mut() {
            self.files.release(self.tier, self.file, self.id);
        }
    }
}

struct RunFile {
    reader: Box<dyn RunReader>,
    cipher: Option<Arc<Cipher>>,
    cache: Arc<BlockCache>,
    /// All blocks that this run has cached have lower numbers.
    cached_end: AtomicU32,
    reads: Counter,
    misses: Counter,
    /// A request has read it since `read_at_ms`.
    was_read: AtomicBool,
    read_at_ms: AtomicU64,
    is_damaged: AtomicBool,
    /// Dropped after the reader.
    lifetime: Lifetime,
}

/// The cache evicts only when it is full, so the blocks of deleted runs would fill it even on a node with little data.
impl Drop for RunFile {
    fn drop(&mut self) {
        let (file, end) = (self.lifetime.file, *self.cached_end.get_mut());
        if end == 0 || !*self.lifetime.is_temporary.get_mut() {
            return;
        }
        if end as usize <= self.cache.len() {
            (0..end).for_each(|number| drop(self.cache.remove(&(file, number))));
        } else {
            self.cache.retain(|(cached, _), _| *cached != file);
        }
    }
}

fn run_error(run: u64, error: EngineError) -> RunError {
    const EIO: i32 = 5;
    match error {
        EngineError::Corrupt { what, .. } => RunError::damaged(run, what),
        error => {
            let is_damage =
                matches!(&error, EngineError::Io { error, .. } if error.raw_os_error() == Some(EIO));
            RunError { run, is_damage, reason: error.to_string() }
        }
    }
}

impl RunFile {
    /// Reads and decrypts a block, and passes it to `decode`.
    fn read<T>(&self, number: u32, decode: impl FnOnce(Bytes) -> Result<T, String>) -> Result<T, RunError> {
        let id = self.lifetime.id;
        let result = self.reader.read(number).map_err(|error| run_error(id, error)).and_then(|stored| {
            let encoded = match (stored, &self.cipher) {
                (None, _) => Err(format!("block {number} is missing")),
                (Some(sealed), Some(cipher)) => {
                    cipher.open(&self.lifetime.place_of(number), &sealed).map(Bytes::from)
                }
                (Some(encoded), None) => Ok(encoded),
            };
            encoded.and_then(decode).map_err(|reason| RunError::damaged(id, reason))
        });
        if result.as_ref().is_err_and(|error| error.is_damage) {
            self.is_damaged.store(true, Ordering::Relaxed);
        }
        result
    }
}

struct FileBlocks(Arc<RunFile>);

impl Blocks for FileBlocks {
    fn block(&self, number: u32, access: Access) -> Result<Block, RunError> {
        let Self(file) = self;
        let read = || file.read(number, |encoded| codec::decode(&encoded, number));
        if access == Access::Background {
            return read();
        }
        file.was_read.store(true, Ordering::Relaxed);
        file.reads.increment(1);
        let key = (file.lifetime.file, number);
        if let Some(block) = file.cache.get(&key) {
            return Ok(block);
        }
        file.misses.increment(1);
        let block = read()?;
        file.cached_end.fetch_max(number + 1, Ordering::Relaxed);
        file.cache.insert(key, block.clone());
        Ok(block)
    }
}

/// A run on this node. It is not deleted while this or a clone of its [`Run`] exists.
#[derive(Clone)]
pub struct StoredRun {
    run: Arc<Run>,
    file: Arc<RunFile>,
}

impl StoredRun {
    pub(super) fn open(
        store: &RunStore,
        lifetime: Lifetime,
        summary: &RunSummary,
        slice: Option<&Slice>,
    ) -> Result<Self, RunError> {
        let (id, tier) = (lifetime.id, if lifetime.tier == Tier::Warm { "warm" } else { "cold" });
        let reader = store.storage(lifetime.tier).and_then(|storage| storage.open(lifetime.file));
        let file = Arc::new(RunFile {
            reader: reader.map_err(|error| run_error(id, error))?,
            cipher: store.cipher.clone(),
            cache: store.cache.clone(),
            cached_end: AtomicU32::new(0),
            reads: counter!("trandb_tier_reads_total", "tier" => tier),
            misses: counter!("trandb_tier_misses_total", "tier" => tier),
            was_read: AtomicBool::new(false),
            read_at_ms: AtomicU64::new(0),
            is_damaged: AtomicBool::new(false),
            lifetime,
        });
        let whole = Run::open(id, summary, Box::new(FileBlocks(file.clone())))?;
        let sliced = slice.map(|slice| whole.sliced(slice, summary.bytes));
        Ok(Self { run: Arc::new(sliced.unwrap_or(whole)), file })
    }

    /// Its id on this node.
    pub fn id(&self) -> u64 {
        self.file.lifetime.id
    }

    /// For reading entries.
    pub fn run(&self) -> &Arc<Run> {
        &self.run
    }

    /// A verified block for [`super::RunCopy`]: compressed, but not encrypted.
    ///
    /// # Errors
    /// When it is missing or damaged.
    pub fn encoded_block(&self, number: u32) -> Result<Bytes, RunError> {
        self.file.read(number, |encoded| codec::verify(&encoded, number).map(drop).map(|()| encoded.clone()))
    }

    /// A manifest that lists it is about to be committed.
    pub fn keep(&self) {
        self.file.lifetime.is_temporary.store(false, Ordering::Relaxed);
    }

    /// No manifest from which the node can restart lists it any more.
    pub fn retire(&self) {
        self.file.lifetime.is_temporary.store(true, Ordering::Relaxed);
    }

    /// Whether a read has found it damaged.
    pub fn is_damaged(&self) -> bool {
        self.file.is_damaged.load(Ordering::Relaxed)
    }

    /// When a request last read it, as precisely as this is called; zero if none has since it was opened.
    pub fn read_at_ms(&self, now_ms: u64) -> u64 {
        if self.file.was_read.swap(false, Ordering::Relaxed) {
            self.file.read_at_ms.store(now_ms, Ordering::Relaxed);
        }
        self.file.read_at_ms.load(Ordering::Relaxed)
    }
}

impl fmt::Debug for StoredRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.run.fmt(f)
    }
}
