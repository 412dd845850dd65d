//! Runs: immutable, sorted sets of versions. A checkpoint adds one, and compaction merges neighbours.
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
//! This module does no I/O. It reads through [`Blocks`], whose implementation decompresses, decrypts and caches.

mod block;
mod builder;
mod compaction;
mod cursor;
mod filter;
mod merge;
mod read;

pub use block::{Block, BlockBuilder, Entry};
pub use builder::{RunBuilder, RunSummary};
pub use compaction::{Candidate, Compaction, Policy, compaction_debt, reclaimable_at, reclaimable_bytes};
pub use merge::{Merge, MergeFilter, Verdict};
pub use read::{RunPage, RunScan, get, scan};

pub(crate) use block::ENTRY_OVERHEAD_BYTES;

use crate::ids::KeyspaceId;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::fmt;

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
    blocks: Box<dyn Blocks>,
}

impl Run {
    /// Reads the root block.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn open(id: u64, summary: &RunSummary, blocks: Box<dyn Blocks>) -> Result<Self, RunError> {
        let root = blocks.block(summary.blocks.saturating_sub(1), Access::Background)?;
        Ok(Self { id, oldest: summary.oldest, root, blocks })
    }

    /// Its lowest timestamp.
    pub(crate) fn oldest(&self) -> Timestamp {
        self.oldest
    }

    /// One key of each section. Sections have about the same size.
    pub fn section_keys(&self) -> impl Iterator<Item = crate::key::EncodedKey> {
        self.root.entries().map(|entry| crate::key::EncodedKey::copied(entry.key))
    }

    /// The bytes of each keyspace's entries, before compression.
    pub fn keyspace_bytes(&self) -> impl Iterator<Item = (KeyspaceId, u64)> {
        builder::keyspace_bytes(self.root.trailer())
    }
}

impl fmt::Debug for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Run({})", self.id)
    }
}
