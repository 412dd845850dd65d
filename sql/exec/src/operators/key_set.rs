//! A set of row keys that continues on disk.
//!
//! Spilled keys form sorted runs. For each run, memory holds a Bloom filter of about 11 bits per key and the first key of each page.

use super::Exec;
use super::queue::key_value;
use foldhash::quality::FixedState;
use std::collections::HashSet;
use std::hash::BuildHasher;
use trandb_sql_catalog::definitions::ObjectId;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{pack, unpack};

/// The keys of one page, which a lookup reads.
const PAGE_KEYS: usize = 256;

/// The keys that share one word of a filter, on average.
const KEYS_PER_WORD: usize = 6;

/// The memory of a key besides its bytes.
const KEY_OVERHEAD_BYTES: usize = 48;

/// A table's OID, followed by a key.
pub(super) type RowKey = Box<[u8]>;

pub(super) fn row_key_in(table: ObjectId, key: &[u8]) -> RowKey {
    [&table.to_be_bytes()[..], key].concat().into()
}

struct Run {
    filter: Box<[u64]>,
    /// The first key of each page, and its number on disk.
    pages: Vec<(RowKey, usize)>,
    last: RowKey,
}

/// A key's word in a filter of this length, and its four bits there.
fn filter_bits(key: &[u8], words: usize) -> (usize, u64) {
    let hash = FixedState::default().hash_one(key);
    ((hash >> 24) as usize % words, (0..4).fold(0, |bits, number| bits | 1 << (hash >> (6 * number) & 63)))
}

impl Run {
    fn page_of(&self, key: &[u8]) -> Option<usize> {
        let (word, bits) = filter_bits(key, self.filter.len());
        if *key > *self.last || self.filter[word] & bits != bits {
            return None;
        }
        Some(self.pages[self.pages.partition_point(|(first, _)| **first <= *key).checked_sub(1)?].1)
    }
}

/// See the [module](self).
#[derive(Default)]
pub(super) struct KeySet {
    recent: HashSet<RowKey, FixedState>,
    /// The size of `recent`, and how much of it counts against the statement's memory so far.
    bytes: usize,
    charged: usize,
    runs: Vec<Run>,
}

impl KeySet {
    /// Returns the memory that this has taken. The caller must [settle](Self::settle) the set from time to time.
    pub(super) fn insert(&mut self, key: RowKey) -> usize {
        let bytes = key.len() + KEY_OVERHEAD_BYTES;
        let added = if self.recent.insert(key) { bytes } else { 0 };
        self.bytes += added;
        added
    }

    /// The memory that spilling would free.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn has_in_memory(&self, key: &[u8]) -> bool {
        self.recent.contains(key)
    }

    /// The pages on disk that may have a key, for [`is_on_pages`].
    pub(super) fn pages_of(&self, key: &[u8]) -> Vec<usize> {
        self.runs.iter().filter_map(|run| run.page_of(key)).collect()
    }

    /// See [`super::queue::Queue::settle`].
    pub(super) async fn settle(&mut self, is_full: bool, exec: &mut Exec<'_>) -> Result<()> {
        if is_full && exec.has_scratch() {
            self.spill(exec).await?;
            self.bytes = 0;
            exec.release(std::mem::take(&mut self.charged));
        }
        exec.charge(self.bytes - std::mem::replace(&mut self.charged, self.bytes))
    }

    async fn spill(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        let mut keys = Vec::from_iter(self.recent.drain());
        keys.sort_unstable();
        let Some(last) = keys.last().cloned() else { return Ok(()) };

        let mut filter = vec![0; keys.len().div_ceil(KEYS_PER_WORD)].into_boxed_slice();
        for key in &keys {
            let (word, bits) = filter_bits(key, filter.len());
            filter[word] |= bits;
        }
        exec.charge(size_of_val(&*filter))?;

        let mut pages = Vec::new();
        for keys in keys.chunks(PAGE_KEYS) {
            let mut page = Vec::new();
            pack(&Vec::from_iter(keys.iter().map(|key| key_value(key))), &mut page);
            exec.charge(keys[0].len() + KEY_OVERHEAD_BYTES)?;
            pages.push((keys[0].clone(), exec.disk()?.keep(page).await?));
        }
        self.runs.push(Run { filter, pages, last });
        Ok(())
    }
}

pub(super) async fn is_on_pages(key: &[u8], pages: Vec<usize>, exec: &mut Exec<'_>) -> Result<bool> {
    for number in pages {
        let page = exec.disk()?.read(number).await?;
        if unpack(&mut &page[..])?.contains(&key_value(key)) {
            return Ok(true);
        }
    }
    Ok(false)
}
