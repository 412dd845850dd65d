//! The blocks of ingested batches, until a checkpoint has written them to a run.
//!
//! They count as the partition's newest run: loads read them, and their keys may be evicted or never enter the index.

use crate::key::EncodedKey;
use crate::run::{Block, BlockBuilder, Run};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// Blocks that wait for a checkpoint. Further batches are installed key by key.
const BLOCKS_MAX: usize = if cfg!(test) { 6 } else { 4096 };

/// A flush step reserves memory for the entries of up to this many blocks at once.
const RESERVED_BLOCKS_MAX: usize = 16;

#[derive(Debug)]
struct Pending {
    block: Block,
    last: EncodedKey,
    /// The log index of its batch.
    index: u64,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Ingested {
    /// By first key. Their ranges do not overlap.
    blocks: BTreeMap<EncodedKey, Pending>,
    bytes: u64,
    /// All blocks as a run, once a load has needed it.
    run: Option<Arc<Run>>,
    /// The number of blocks that were ever added. The result of a load that began before the last one is not cached.
    added: u64,
}

impl Ingested {
    /// Whether a block with these first and last keys can be added.
    pub(super) fn admits(&self, [first, last]: &[EncodedKey; 2]) -> bool {
        let before = self.blocks.range::<EncodedKey, _>(..=last).next_back();
        self.blocks.len() < BLOCKS_MAX && before.is_none_or(|(_, pending)| pending.last < *first)
    }

    pub(super) fn add(&mut self, block: Block, [first, last]: [EncodedKey; 2], index: u64) {
        self.bytes += block.bytes() as u64;
        self.blocks.insert(first, Pending { block, last, index });
        self.run = None;
        self.added += 1;
    }

    /// Releases the blocks that the checkpoint at this log index has.
    pub(super) fn release(&mut self, index: u64) {
        self.blocks.retain(|_, pending| pending.index > index);
        self.bytes = self.blocks.values().map(|pending| pending.block.bytes() as u64).sum();
        self.run = None;
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn added(&self) -> u64 {
        self.added
    }

    pub(super) fn run(&mut self) -> Option<Arc<Run>> {
        if self.run.is_none() && !self.blocks.is_empty() {
            self.run = Run::of_blocks(self.entries().blocks.into()).map(Arc::new);
        }
        self.run.clone()
    }

    pub(super) fn entries(&self) -> IngestedEntries {
        IngestedEntries {
            blocks: self.blocks.values().map(|pending| pending.block.clone()).collect(),
            nth: 0,
        }
    }
}

/// The ingested entries that a flush has yet to return, in key order.
#[derive(Debug)]
pub(super) struct IngestedEntries {
    blocks: VecDeque<Block>,
    /// The position in the first block.
    nth: usize,
}

impl IngestedEntries {
    /// Moves the entries below `end`, or all, to `output`. False if it stopped because `output` has reached `bytes_max`.
    pub(super) fn move_to(
        &mut self,
        output: &mut BlockBuilder,
        end: Option<&[u8]>,
        bytes_max: usize,
    ) -> bool {
        if end.is_none() && output.bytes() == 0 {
            // The last entry may end beyond the limit.
            let wanted = bytes_max.saturating_add(bytes_max / 16);
            let sizes = self.blocks.iter().take(RESERVED_BLOCKS_MAX).map(Block::bytes);
            output.reserve(sizes.sum::<usize>().min(wanted));
        }
        while let Some(block) = self.blocks.front() {
            while let Some(entry) = block.get(self.nth) {
                if end.is_some_and(|end| end <= entry.key) {
                    return true;
                }
                output.add(entry);
                self.nth += 1;
                if output.bytes() >= bytes_max {
                    return false;
                }
            }
            self.blocks.pop_front();
            self.nth = 0;
        }
        true
    }
}
