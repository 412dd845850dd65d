//! Writes a run: from entries, or from another node's blocks. A run that is dropped unfinished is deleted.

use super::file::{Lifetime, StoredRun};
use super::{RunStore, codec};
use crate::engine::RunWriter;
use std::io;
use std::sync::Arc;
use trandb_cluster::run::{RunBuilder, RunInfo, RunSummary, Tier};

/// A point read decompresses one block. Cold blocks are larger, which compresses better.
const WARM_BLOCK_BYTES: usize = 8 << 10;
const COLD_BLOCK_BYTES: usize = 64 << 10;

const SECTION_BLOCKS: usize = 32;

/// Encrypts encoded blocks and appends them to the storage.
struct Sink {
    store: Arc<RunStore>,
    /// Created with the first block.
    writer: Option<Box<dyn RunWriter>>,
    blocks: u32,
    bytes: u64,
    /// Dropped after the writer.
    lifetime: Lifetime,
}

impl Sink {
    fn new(store: Arc<RunStore>, lifetime: Lifetime) -> Self {
        Self { store, writer: None, blocks: 0, bytes: 0, lifetime }
    }

    fn append(&mut self, encoded: &[u8]) -> io::Result<()> {
        let writer = match &mut self.writer {
            Some(writer) => writer,
            none => none.insert(self.store.storage(self.lifetime.tier)?.create(self.lifetime.id)?),
        };
        let sealed = self
            .store
            .cipher
            .as_ref()
            .map(|cipher| cipher.seal(b"", &self.lifetime.place_of(self.blocks), encoded));
        let stored = sealed.as_deref().unwrap_or(encoded);
        writer.append(stored)?;
        self.blocks += 1;
        self.bytes += stored.len() as u64;
        Ok(())
    }

    fn compress(&mut self, blocks: Vec<Vec<u8>>) -> io::Result<()> {
        blocks
            .iter()
            .try_for_each(|block| self.append(&codec::encode(block, self.blocks, self.lifetime.tier)?))
    }

    fn finish(self, summary: RunSummary) -> io::Result<Option<(RunInfo, StoredRun)>> {
        let Self { store, writer, bytes, lifetime, .. } = self;
        let Some(writer) = writer else { return Ok(None) };
        writer.finish()?;
        metrics::counter!("trandb_run_written_bytes_total").increment(bytes);
        let info = RunInfo {
            id: lifetime.id,
            tier: lifetime.tier,
            summary,
            stored_bytes: bytes,
            ..RunInfo::default()
        };
        Ok(Some((info, StoredRun::open(&store, lifetime, &summary, None).map_err(io::Error::other)?)))
    }
}

/// A run that is being written from entries.
pub struct RunOutput {
    /// Takes the entries.
    pub builder: RunBuilder,
    sink: Sink,
}

impl RunOutput {
    pub(super) fn new(store: Arc<RunStore>, lifetime: Lifetime) -> Self {
        let block_bytes = if lifetime.tier == Tier::Warm { WARM_BLOCK_BYTES } else { COLD_BLOCK_BYTES };
        Self { builder: RunBuilder::new(block_bytes, SECTION_BLOCKS), sink: Sink::new(store, lifetime) }
    }

    /// Writes the blocks that the builder has completed.
    ///
    /// # Errors
    /// When the disk is full or fails.
    pub fn write(&mut self) -> io::Result<()> {
        self.sink.compress(self.builder.take_blocks())
    }

    /// Completes the run and opens it; none if it has no entries.
    ///
    /// # Errors
    /// As [`Self::write`].
    pub fn finish(mut self) -> io::Result<Option<(RunInfo, StoredRun)>> {
        let (blocks, summary) = self.builder.finish();
        self.sink.compress(blocks)?;
        self.sink.finish(summary)
    }
}

/// A run that is being copied from another node.
pub struct RunCopy {
    sink: Sink,
    summary: RunSummary,
}

impl RunCopy {
    pub(super) fn new(store: Arc<RunStore>, lifetime: Lifetime, summary: RunSummary) -> Self {
        Self { sink: Sink::new(store, lifetime), summary }
    }

    /// The number of the next block; none when all were appended.
    pub fn next_block(&self) -> Option<u32> {
        Some(self.sink.blocks).filter(|&next| next < self.summary.blocks)
    }

    /// Appends the next [encoded block](StoredRun::encoded_block).
    ///
    /// # Errors
    /// When it is not that block, or the disk is full or fails.
    pub fn append(&mut self, encoded: &[u8]) -> io::Result<()> {
        codec::verify(encoded, self.sink.blocks).map_err(io::Error::other)?;
        self.sink.append(encoded)
    }

    /// Completes the run and opens it.
    ///
    /// # Errors
    /// When blocks are missing, or the disk is full or fails.
    pub fn finish(self) -> io::Result<(RunInfo, StoredRun)> {
        self.sink.finish(self.summary)?.ok_or_else(|| io::Error::other("the run has no blocks"))
    }
}
