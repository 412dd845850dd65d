//! Sorted entries on disk, for before-images, temporary tables and sets of keys. A [`Run`] never changes, and a [`Window`] merges a page of several.
//!
//! Memory keeps the first and last key of each block, and a Bloom filter of its keys.

use crate::database::Scratch;
use bytes::{Buf, Bytes};
use foldhash::quality::FixedState;
use futures_util::lock::Mutex;
use std::collections::BTreeMap;
use std::hash::BuildHasher;
use std::ops::Bound;
use std::sync::Arc;
use trandb_sql_types::error::{Result, SqlError};

/// The size of a block, which a lookup reads.
const BLOCK_BYTES: usize = 32 << 10;

/// The memory of an entry besides its key and value.
const OVERHEAD_BYTES: usize = 128;

/// The length that stands for an entry without a value.
const ABSENT: u32 = u32::MAX;

/// A key, and its value unless it is absent.
pub(crate) type Entry = (Bytes, Option<Bytes>);

pub(crate) type Entries = BTreeMap<Bytes, Option<Bytes>>;

pub(crate) fn bytes_of(key: &[u8], value: Option<&Bytes>) -> usize {
    OVERHEAD_BYTES + key.len() + value.map_or(0, Bytes::len)
}

/// A temporary file. Its space is freed with the last of its runs.
#[derive(Clone)]
pub(crate) struct File(Arc<Mutex<OpenFile>>);

struct OpenFile {
    scratch: Box<dyn Scratch>,
    /// The block that was read last, with its number.
    last: Option<(usize, Arc<[Entry]>)>,
}

impl File {
    pub(crate) fn new(scratch: Box<dyn Scratch>) -> Self {
        Self(Arc::new(Mutex::new(OpenFile { scratch, last: None })))
    }

    async fn read(&self, number: usize) -> Result<Arc<[Entry]>> {
        let mut file = self.0.lock().await;
        if let Some((_, entries)) = file.last.as_ref().filter(|(last, _)| *last == number) {
            return Ok(entries.clone());
        }
        let entries = decode(file.scratch.read(number).await?.into());
        let entries = entries.ok_or_else(|| SqlError::internal("a block of a temporary file is damaged"))?;
        Ok(file.last.insert((number, entries.into())).1.clone())
    }
}

fn decode(mut block: Bytes) -> Option<Vec<Entry>> {
    let mut entries = Vec::new();
    while !block.is_empty() {
        let lengths = [block.try_get_u32_le().ok()?, block.try_get_u32_le().ok()?];
        let mut take =
            |length: u32| (length as usize <= block.len()).then(|| block.split_to(length as usize));
        entries.push((take(lengths[0])?, if lengths[1] == ABSENT { None } else { Some(take(lengths[1])?) }));
    }
    Some(entries)
}

fn hash_of(key: &[u8]) -> u64 {
    FixedState::default().hash_one(key)
}

/// The word of a filter that a hash belongs to, and its bits there.
fn filter_bits(hash: u64, words: usize) -> (usize, u64) {
    ((hash >> 32) as usize % words, (0..5).fold(0, |bits, nth| bits | 1 << (hash >> (6 * nth) & 63)))
}

struct Block {
    first: Bytes,
    last: Bytes,
    filter: Box<[u64]>,
    /// The block's number in the file.
    number: usize,
}

/// Entries with distinct keys, in order.
pub(crate) struct Run {
    file: File,
    blocks: Vec<Block>,
    /// The run's size on disk.
    pub(crate) bytes: usize,
    /// The size of the run's index in memory.
    pub(crate) index_bytes: usize,
}

impl Run {
    pub(crate) fn new(file: File) -> Self {
        Self { file, blocks: Vec::new(), bytes: 0, index_bytes: 0 }
    }

    /// Appends entries whose keys are above all earlier ones.
    pub(crate) async fn append(&mut self, entries: &Entries) -> Result<()> {
        let (mut block, mut hashes, mut first) = (Vec::new(), Vec::new(), None);
        for (position, (key, value)) in entries.iter().enumerate() {
            block.extend((key.len() as u32).to_le_bytes());
            block.extend(value.as_ref().map_or(ABSENT, |value| value.len() as u32).to_le_bytes());
            block.extend_from_slice(key);
            block.extend_from_slice(value.as_deref().unwrap_or_default());
            hashes.push(hash_of(key));
            let start = *first.get_or_insert(key);
            if block.len() < BLOCK_BYTES && position + 1 < entries.len() {
                continue;
            }

            let mut filter = vec![0; hashes.len().div_ceil(6)];
            for hash in hashes.drain(..) {
                let (word, bits) = filter_bits(hash, filter.len());
                filter[word] |= bits;
            }
            self.bytes += block.len();
            self.index_bytes += size_of::<Block>() + start.len() + key.len() + size_of_val(&filter[..]);
            let number = self.file.0.lock().await.scratch.keep(std::mem::take(&mut block)).await?;
            let (start, last) = (Bytes::copy_from_slice(start), Bytes::copy_from_slice(key));
            self.blocks.push(Block { first: start, last, filter: filter.into(), number });
            first = None;
        }
        Ok(())
    }

    fn block_of(&self, key: &[u8]) -> Option<&Block> {
        let block = self.blocks.get(self.blocks.partition_point(|block| block.last[..] < *key))?;
        let (word, bits) = filter_bits(hash_of(key), block.filter.len());
        (block.first[..] <= *key && block.filter[word] & bits == bits).then_some(block)
    }

    pub(crate) fn may_contain(&self, key: &[u8]) -> bool {
        self.block_of(key).is_some()
    }

    /// The value of a key's entry, if it has one.
    pub(crate) async fn get(&self, key: &[u8]) -> Result<Option<Option<Bytes>>> {
        let Some(block) = self.block_of(key) else { return Ok(None) };
        let entries = self.file.read(block.number).await?;
        let position = entries.binary_search_by(|(known, _)| known[..].cmp(key)).ok();
        // A value would keep its whole block in memory.
        Ok(position.map(|position| entries[position].1.as_deref().map(Bytes::copy_from_slice)))
    }
}

/// The entries in the bounds of a page. The first entry of a key counts. Once they are too many, the bounds shrink at the far side.
pub(crate) struct Window {
    start: Bytes,
    end: Option<Bytes>,
    is_reverse: bool,
    is_cut: bool,
    pub(crate) entries: Entries,
    count_max: usize,
    bytes: usize,
    bytes_max: usize,
}

impl Window {
    pub(crate) fn new(
        (start, end): (Bytes, Option<Bytes>),
        is_reverse: bool,
        count_max: usize,
        bytes_max: usize,
    ) -> Self {
        Self {
            start,
            end,
            is_reverse,
            is_cut: false,
            entries: Entries::new(),
            count_max,
            bytes: 0,
            bytes_max,
        }
    }

    pub(crate) fn overlaps(&self, first: &Bytes, last: &Bytes) -> bool {
        self.start <= *last && self.end.as_ref().is_none_or(|end| first < end)
    }

    /// Where the next page begins, if the bounds have shrunk.
    pub(crate) fn next(&self) -> Option<Bytes> {
        if self.is_reverse { Some(&self.start) } else { self.end.as_ref() }.filter(|_| self.is_cut).cloned()
    }

    /// Adds an entry unless its key has one. Returns whether the key was within the bounds.
    fn add(&mut self, key: &Bytes, value: Option<&Bytes>) -> bool {
        if !self.overlaps(key, key) {
            return false;
        }
        self.entries.entry(key.clone()).or_insert_with(|| {
            self.bytes += bytes_of(key, value);
            value.cloned()
        });
        while (self.bytes > self.bytes_max || self.entries.len() > self.count_max) && self.entries.len() > 1 {
            let farthest = if self.is_reverse { self.entries.pop_first() } else { self.entries.pop_last() };
            let Some((key, value)) = farthest else { break };
            (self.bytes, self.is_cut) = (self.bytes - bytes_of(&key, value.as_ref()), true);
            match self.is_reverse {
                true => self.start = [&key[..], &[0]].concat().into(),
                false => self.end = Some(key),
            }
        }
        true
    }

    pub(crate) fn add_entries(&mut self, entries: &Entries) {
        if self.end.as_ref().is_some_and(|end| *end <= self.start) {
            return;
        }
        let end = self.end.clone().map_or(Bound::Unbounded, Bound::Excluded);
        let mut within = entries.range((Bound::Included(self.start.clone()), end));
        while let Some((key, value)) = if self.is_reverse { within.next_back() } else { within.next() } {
            if !self.add(key, value.as_ref()) {
                break;
            }
        }
    }

    pub(crate) async fn add_run(&mut self, run: &Run) -> Result<()> {
        let rest = &run.blocks[run.blocks.partition_point(|block| block.last < self.start)..];
        let blocks = &rest[..rest.partition_point(|block| self.overlaps(&block.first, &block.last))];
        for nth in 0..blocks.len() {
            let block = &blocks[if self.is_reverse { blocks.len() - 1 - nth } else { nth }];
            if !self.overlaps(&block.first, &block.last) {
                break;
            }
            for (key, value) in run.file.read(block.number).await?.iter() {
                self.add(key, value.as_ref());
            }
        }
        Ok(())
    }
}
