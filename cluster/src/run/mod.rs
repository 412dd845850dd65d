//! Runs: immutable, sorted sets of versions. A checkpoint adds one, and compaction merges them.
//!
//! ```text
//! data block × 32 │ section block │ data block × 32 │ section block │ … │ root block
//! ```
//!
//! Entries are ordered by key, and within a key from newest to oldest. A section block indexes the data blocks before it and has
//! a Bloom filter of their keys. The root indexes the sections, and is the only block that stays in memory.
//!
//! A partition's runs are listed oldest first. The versions of a key in a later run are newer than those in an earlier one.
//!
//! After a split or merge, several partitions list the same file. Each reads it through a [`Slice`], which hides the entries of the others.
//!
//! This module does no I/O. It reads through [`Blocks`], whose implementation decompresses, decrypts and caches.

mod block;
mod builder;
mod census;
mod compaction;
mod cursor;
mod filter;
mod gaps;
mod in_memory;
mod merge;
mod read;
mod slice;

pub use block::{Block, BlockBuilder, Entry};
pub use builder::{RunBuilder, RunSummary};
pub use compaction::{
    Candidate, Compaction, Cuts, Leveled, Policy, compaction_debt, level_count, reclaimable_at,
    reclaimable_bytes,
};
pub use merge::{Merge, MergeFilter, Verdict};
pub use read::{RunPage, RunScan, get, scan, versions_after};
pub use slice::Slice;

pub(crate) use block::ENTRY_OVERHEAD_BYTES;
pub(crate) use census::Census;

use crate::ids::KeyspaceId;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;

/// Where a run is stored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Tier {
    /// In the data directory, compressed with LZ4.
    #[default]
    Warm,
    /// In `storage.cold_dir`, compressed with ZSTD.
    Cold,
}

/// A run as a checkpoint's manifest lists it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunInfo {
    /// Unique on its node.
    pub id: u64,
    /// Where it is stored.
    pub tier: Tier,
    /// Its contents.
    pub summary: RunSummary,
    /// Its size after compression.
    pub stored_bytes: u64,
    /// Once the GC floor has reached this, the run and all before it hold no history.
    pub until: Timestamp,
    /// The size to which they can then be compacted, before compression.
    pub live_bytes: u64,
    /// Set if it is a [`Slice`] of a file. The sizes above are those of the slice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared: Option<SharedFile>,
}

/// The file of a run that is a [`Slice`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedFile {
    /// The ID of the run that was written to it.
    pub id: u64,
    /// Bytes of all its entries, before compression.
    pub bytes: u64,
}

impl RunInfo {
    /// The ID under which its blocks are stored.
    pub fn file(&self) -> u64 {
        self.shared.map_or(self.id, |file| file.id)
    }

    /// The entry for a slice of it with so many bytes of entries.
    pub fn sliced(&self, bytes: u64) -> Self {
        Self {
            summary: RunSummary { bytes, ..self.summary },
            stored_bytes: scale(self.stored_bytes, bytes, self.summary.bytes),
            shared: self.shared.or(Some(SharedFile { id: self.id, bytes: self.summary.bytes })),
            ..*self
        }
    }
}

fn scale(value: u64, part: u64, whole: u64) -> u64 {
    (u128::from(value) * u128::from(part) / u128::from(whole.max(1))) as u64
}

/// Why a block is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// For a request: the block is cached, and the run counts as used.
    Request,
    /// For compaction, warm-up or recovery.
    Background,
}

/// A block could not be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("run {run} cannot be read: {reason}")]
pub struct RunError {
    /// The run's id.
    pub run: u64,
    /// The stored data is corrupt or missing, so a retry will not help.
    pub is_damage: bool,
    /// The cause.
    pub reason: String,
}

impl RunError {
    /// The error for corrupt data.
    pub fn damaged(run: u64, reason: impl Into<String>) -> Self {
        Self { run, is_damage: true, reason: reason.into() }
    }
}

/// The blocks of one run, by number.
pub trait Blocks: Send + Sync {
    /// Reads a block.
    ///
    /// # Errors
    /// When it is missing, corrupt or unreadable.
    fn block(&self, number: u32, access: Access) -> Result<Block, RunError>;
}

/// An open run.
pub struct Run {
    id: u64,
    oldest: Timestamp,
    root: Block,
    blocks: Arc<dyn Blocks>,
    slice: Option<Slice>,
    /// The size of its entries, or of those in its slice.
    bytes: u64,
    /// The average size of its file's blocks.
    block_bytes: u64,
    /// The last key of its file.
    last_key: Box<[u8]>,
    gaps: gaps::Gaps,
}

/// Above all keys.
const UNKNOWN_LAST_KEY: [u8; 8] = [0xff; 8];

impl Run {
    /// Reads the root block and the last key.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn open(id: u64, summary: &RunSummary, blocks: Box<dyn Blocks>) -> Result<Self, RunError> {
        let root = blocks.block(summary.blocks.saturating_sub(1), Access::Background)?;
        let mut run = Self {
            id,
            oldest: summary.oldest,
            root,
            blocks: blocks.into(),
            slice: None,
            bytes: summary.bytes,
            block_bytes: summary.bytes / u64::from(summary.blocks.saturating_sub(2).max(1)),
            last_key: UNKNOWN_LAST_KEY.into(),
            gaps: gaps::Gaps::default(),
        };
        // Damage to a data block is reported by the read that needs the block.
        if let Ok(Some(key)) = run.read_last_key() {
            run.last_key = key;
        }
        Ok(run)
    }

    /// Bounds of its keys, both inclusive.
    pub fn keys(&self) -> (&[u8], &[u8]) {
        let (first, last) = (self.root.get(0).map_or(&[][..], |entry| entry.key), &*self.last_key);
        match &self.slice {
            Some(slice) => (first.max(slice.start.as_bytes()), last.min(slice.limit())),
            None => (first, last),
        }
    }

    /// Whether it may have keys from `start` to before `end`.
    pub(crate) fn overlaps(&self, start: &[u8], end: &[u8]) -> bool {
        let (first, last) = self.keys();
        first < end && start <= last
    }

    /// The size of its root, which stays in memory.
    pub fn root_bytes(&self) -> usize {
        self.root.bytes()
    }

    /// About how much memory a reader takes for one of its blocks.
    pub fn block_bytes(&self) -> u64 {
        self.block_bytes
    }

    /// A view of those of its entries that a slice includes. They take `bytes`.
    pub fn sliced(&self, slice: &Slice, bytes: u64) -> Self {
        let keyspaces = builder::keyspace_bytes(self.root.trailer()).map(|(keyspace, _)| keyspace);
        let slice = Some(slice.narrow(self.slice.as_ref(), keyspaces));
        let (root, blocks, last_key) = (self.root.clone(), self.blocks.clone(), self.last_key.clone());
        Self { root, blocks, last_key, slice, bytes, gaps: gaps::Gaps::default(), ..*self }
    }

    /// None if all entries of its file are visible.
    pub fn slice(&self) -> Option<&Slice> {
        self.slice.as_ref()
    }

    /// The highest timestamp at or below `at` that its slice includes.
    fn visible_at(&self, at: Timestamp) -> Timestamp {
        self.slice.as_ref().map_or(at, |slice| slice.upto.min(at))
    }

    fn hides<'a>(&self, key: &'a [u8]) -> Option<slice::Hidden<'a>> {
        self.slice.as_ref()?.hides(key)
    }

    /// Its [ID](RunInfo::id).
    pub(crate) fn id(&self) -> u64 {
        self.id
    }

    /// Its lowest timestamp.
    pub(crate) fn oldest(&self) -> Timestamp {
        self.oldest
    }

    /// One key of each section. Sections have about the same size.
    pub fn section_keys(&self) -> impl Iterator<Item = crate::key::EncodedKey> {
        let visible = self.root.entries().filter(|entry| self.hides(entry.key).is_none());
        visible.map(|entry| crate::key::EncodedKey::copied(entry.key))
    }

    /// The bytes of each keyspace's entries, before compression. For a slice, an estimate.
    pub fn keyspace_bytes(&self) -> impl Iterator<Item = (KeyspaceId, u64)> {
        let visible = builder::keyspace_bytes(self.root.trailer())
            .filter(|(keyspace, _)| self.slice.as_ref().is_none_or(|slice| slice.overlaps(*keyspace)));
        let whole = self.slice.as_ref().map(|_| visible.clone().map(|(_, bytes)| bytes).sum::<u64>());
        visible.map(move |(keyspace, bytes)| {
            (keyspace, whole.map_or(bytes, |whole| scale(bytes, self.bytes, whole)))
        })
    }
}

impl fmt::Debug for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Run({})", self.id)
    }
}
