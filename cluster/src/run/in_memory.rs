//! A run that consists of data blocks in memory.

use super::block::{Block, BlockBuilder, Child, Entry};
use super::{Access, Blocks, Run, RunError, RunSummary};
use crate::timestamp::Timestamp;

struct InMemory(Vec<Block>);

impl Blocks for InMemory {
    fn block(&self, number: u32, _: Access) -> Result<Block, RunError> {
        self.0.get(number as usize).cloned().ok_or_else(|| RunError::damaged(0, "a block is missing"))
    }
}

impl Run {
    /// Indexes data blocks in one section without a Bloom filter. None if there is no block.
    ///
    /// The blocks must be in key order, and all entries of a block must have the same timestamp and no expiry.
    pub(crate) fn of_blocks(mut blocks: Vec<Block>) -> Option<Self> {
        let index = |parent: &mut BlockBuilder, key: &[u8], number: usize, newest| {
            let child = Child { number: number as u32, newest, ..Child::default() }.encode();
            parent.add(Entry { key, timestamp: Timestamp::MAX, value: Some(&child), expires: None });
        };
        let (mut section, mut root) = (BlockBuilder::default(), BlockBuilder::default());
        let mut summary = RunSummary { oldest: Timestamp::MAX, ..RunSummary::default() };
        for (number, block) in blocks.iter().enumerate() {
            let Entry { key, timestamp, .. } = block.get(0)?;
            index(&mut section, key, number, timestamp);
            summary.bytes += block.bytes() as u64;
            (summary.oldest, summary.newest) = (summary.oldest.min(timestamp), summary.newest.max(timestamp));
        }
        index(&mut root, blocks.first()?.get(0)?.key, blocks.len(), summary.newest);

        blocks.extend([section.into_block(), root.into_block()]);
        summary.blocks = blocks.len() as u32;
        Some(Self::open(0, &summary, Box::new(InMemory(blocks))).expect("its blocks are in memory"))
    }
}
