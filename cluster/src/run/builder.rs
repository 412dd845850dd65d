//! Cuts sorted entries into the blocks of a run.

use super::block::{BlockBuilder, Child, Entry};
use super::filter;
use crate::ids::KeyspaceId;
use crate::key::{is_internal, keyspace_of};
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};

/// The contents of a finished run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunSummary {
    /// Blocks of all kinds. Zero if there was no entry.
    pub blocks: u32,
    /// Bytes of entries, before compression.
    pub bytes: u64,
    /// The lowest timestamp, except those of internal keys: some are not times, and all are read at [`Timestamp::MAX`].
    pub oldest: Timestamp,
    /// The highest timestamp.
    pub newest: Timestamp,
}

/// A block under construction, and its entry for the level above.
#[derive(Debug, Default)]
struct Level {
    block: BlockBuilder,
    bound: (Vec<u8>, Timestamp),
    child: Child,
}

impl Level {
    fn include(&mut self, newest: Timestamp, has_expiring: bool) {
        self.child.newest = self.child.newest.max(newest);
        self.child.has_expiring |= has_expiring;
    }

    /// Finishes the block under that number, and indexes it in its parent.
    fn finish_into(&mut self, parent: &mut Self, number: u32, trailer: &[u8]) -> Vec<u8> {
        let child = Child { number, ..std::mem::take(&mut self.child) };
        let (key, timestamp) = &self.bound;
        if parent.block.len() == 0 {
            parent.bound = self.bound.clone();
        }
        parent.block.add(Entry { key, timestamp: *timestamp, value: Some(&child.encode()), expires: None });
        parent.include(child.newest, child.has_expiring);
        self.block.finish(trailer)
    }
}

/// Writes entries as the blocks of a run.
#[derive(Debug)]
pub struct RunBuilder {
    block_bytes: usize,
    section_blocks: usize,
    data: Level,
    section: Level,
    root: Level,
    /// The hashes of the current section's keys.
    hashes: Vec<u64>,
    last_key: Vec<u8>,
    keyspaces: Vec<(KeyspaceId, u64)>,
    summary: RunSummary,
    finished: Vec<Vec<u8>>,
}

impl RunBuilder {
    /// For data blocks of about `block_bytes`, in sections of `section_blocks`.
    pub fn new(block_bytes: usize, section_blocks: usize) -> Self {
        Self {
            block_bytes,
            section_blocks,
            data: Level::default(),
            section: Level::default(),
            root: Level::default(),
            hashes: Vec::new(),
            last_key: Vec::new(),
            keyspaces: Vec::new(),
            summary: RunSummary { oldest: Timestamp::MAX, ..RunSummary::default() },
            finished: Vec::new(),
        }
    }

    /// Appends an entry, which must follow all earlier ones.
    pub fn add(&mut self, entry: Entry<'_>) {
        debug_assert!(*entry.key >= *self.last_key, "entries are added in order");
        if self.data.block.bytes() + entry.bytes() > self.block_bytes {
            self.finish_data_block();
        }
        let is_new_key = *entry.key != *self.last_key;
        if self.data.block.len() == 0 {
            self.data.bound = match is_new_key {
                true => (separator(&self.last_key, entry.key).to_vec(), Timestamp::MAX),
                false => (entry.key.to_vec(), entry.timestamp),
            };
        }
        if is_new_key || self.hashes.is_empty() {
            self.hashes.push(filter::hash(entry.key));
            entry.key.clone_into(&mut self.last_key);
        }
        self.data.block.add(entry);
        self.data.include(entry.timestamp, entry.expires.is_some());

        let (keyspace, bytes) = (keyspace_of(entry.key), entry.bytes() as u64);
        match self.keyspaces.last_mut() {
            Some((last, sum)) if *last == keyspace => *sum += bytes,
            _ => self.keyspaces.push((keyspace, bytes)),
        }
        self.summary.bytes += bytes;
        if !is_internal(entry.key) {
            self.summary.oldest = self.summary.oldest.min(entry.timestamp);
        }
        self.summary.newest = self.summary.newest.max(entry.timestamp);
    }

    /// The bytes of the entries so far, and the last key.
    pub(super) fn progress(&self) -> (u64, &[u8]) {
        (self.summary.bytes, &self.last_key)
    }

    /// Removes and returns the blocks that are complete, in order.
    pub fn take_blocks(&mut self) -> Vec<Vec<u8>> {
        std::mem::take(&mut self.finished)
    }

    /// Completes the run. Returns its remaining blocks.
    pub fn finish(mut self) -> (Vec<Vec<u8>>, RunSummary) {
        self.finish_data_block();
        self.finish_section();
        if self.root.block.len() > 0 {
            let sizes = self
                .keyspaces
                .iter()
                .map(|(id, bytes)| [&id.0.to_le_bytes()[..], &bytes.to_le_bytes()].concat());
            let root = self.root.block.finish(&sizes.flatten().collect::<Vec<u8>>());
            self.push(root);
        }
        (self.finished, self.summary)
    }

    fn finish_data_block(&mut self) {
        if self.data.block.len() == 0 {
            return;
        }
        let block = self.data.finish_into(&mut self.section, self.summary.blocks, &[]);
        self.push(block);
        if self.section.block.len() >= self.section_blocks {
            self.finish_section();
        }
    }

    fn finish_section(&mut self) {
        if self.section.block.len() == 0 {
            return;
        }
        let block =
            self.section.finish_into(&mut self.root, self.summary.blocks, &filter::build(&self.hashes));
        self.hashes.clear();
        self.push(block);
    }

    fn push(&mut self, block: Vec<u8>) {
        self.finished.push(block);
        self.summary.blocks += 1;
    }
}

/// The shortest prefix of `key` that is above `previous`; all of it for a run's first key.
fn separator<'a>(previous: &[u8], key: &'a [u8]) -> &'a [u8] {
    let common = previous.iter().zip(key).take_while(|(left, right)| left == right).count();
    if previous.is_empty() { key } else { &key[..=common] }
}

/// Decodes the trailer of a root block.
pub(super) fn keyspace_bytes(trailer: &[u8]) -> impl Iterator<Item = (KeyspaceId, u64)> + Clone {
    trailer.as_chunks::<{ 4 + 8 }>().0.iter().filter_map(|size| {
        Some((KeyspaceId(u32::from_le_bytes(*size.first_chunk()?)), u64::from_le_bytes(*size.last_chunk()?)))
    })
}
