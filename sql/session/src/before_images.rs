//! The before-images of one [view](crate::views). They continue on disk, as sorted runs of blocks.
//!
//! A key can get another image after a spill, so the oldest run that has it counts. Memory keeps the first and last key of each block.

use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::store::{Page, Range};
use trandb_sql_exec::exec::spill_bytes;
use trandb_sql_exec::kv::{Database, Scratch};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Value, pack, unpack};

/// The size of a block, which a lookup reads.
const BLOCK_BYTES: usize = 32 << 10;

/// The images that correct one page. The page ends before any further one.
const PAGE_BYTES_MAX: usize = 4 << 20;

/// The memory of an image besides its key and value.
const OVERHEAD_BYTES: usize = 128;

/// A key and its earlier value, if it had one.
type Image = (Bytes, Option<Bytes>);

fn bytes_of(key: &Bytes, value: Option<&Bytes>) -> usize {
    OVERHEAD_BYTES + key.len() + value.map_or(0, Bytes::len)
}

struct Block {
    first: Bytes,
    last: Bytes,
    /// Its number in the file.
    number: usize,
}

#[derive(Default)]
struct OfKeyspace {
    /// Oldest first.
    runs: Vec<Vec<Block>>,
    recent: BTreeMap<Bytes, Option<Bytes>>,
}

struct File {
    scratch: Box<dyn Scratch>,
    /// The block that was read last, with its number.
    last: Option<(usize, Vec<Image>)>,
}

impl File {
    async fn write(&mut self, images: BTreeMap<Bytes, Option<Bytes>>) -> Result<Vec<Block>> {
        let stored = |bytes: &Bytes| Value::Bytes(bytes[..].into());
        let (mut images, mut blocks) = (images.into_iter(), Vec::new());
        let (mut packed, mut first) = (Vec::new(), None);
        while let Some((key, value)) = images.next() {
            pack(&[stored(&key), value.as_ref().map_or(Value::Null, stored)], &mut packed);
            let start = first.take().unwrap_or_else(|| Bytes::copy_from_slice(&key));
            if packed.len() < BLOCK_BYTES && images.len() > 0 {
                first = Some(start);
                continue;
            }
            let number = self.scratch.keep(std::mem::take(&mut packed)).await?;
            blocks.push(Block { first: start, last: Bytes::copy_from_slice(&key), number });
        }
        Ok(blocks)
    }

    async fn read(&mut self, number: usize) -> Result<&[Image]> {
        let images = match self.last.take().filter(|(last, _)| *last == number) {
            Some((_, images)) => images,
            None => decode(&self.scratch.read(number).await?)?,
        };
        Ok(&self.last.insert((number, images)).1)
    }
}

fn decode(mut block: &[u8]) -> Result<Vec<Image>> {
    let mut images = Vec::new();
    while !block.is_empty() {
        images.push(match &unpack(&mut block)?[..] {
            [Value::Bytes(key), Value::Bytes(value)] => {
                (Bytes::copy_from_slice(key), Some(Bytes::copy_from_slice(value)))
            }
            [Value::Bytes(key), Value::Null] => (Bytes::copy_from_slice(key), None),
            _ => return Err(SqlError::internal("a spilled before-image cannot be read")),
        });
    }
    Ok(images)
}

/// The images in the bounds of a page. Once they are too many, the bounds shrink at the far side.
struct Window {
    start: Bytes,
    end: Option<Bytes>,
    is_reverse: bool,
    is_cut: bool,
    images: BTreeMap<Bytes, Option<Bytes>>,
    bytes: usize,
}

impl Window {
    fn overlaps(&self, first: &Bytes, last: &Bytes) -> bool {
        self.start <= *last && self.end.as_ref().is_none_or(|end| first < end)
    }

    /// Adds an image unless its key has one. Returns whether the key was within the bounds.
    fn add(&mut self, key: &Bytes, value: Option<&Bytes>) -> bool {
        if !self.overlaps(key, key) {
            return false;
        }
        if !self.images.contains_key(key) {
            self.bytes += bytes_of(key, value);
            self.images.insert(key.clone(), value.cloned());
        }
        while self.bytes > PAGE_BYTES_MAX && self.images.len() > 1 {
            let farthest = if self.is_reverse { self.images.pop_first() } else { self.images.pop_last() };
            let Some((key, value)) = farthest else { break };
            (self.bytes, self.is_cut) = (self.bytes - bytes_of(&key, value.as_ref()), true);
            match self.is_reverse {
                true => self.start = [&key[..], &[0]].concat().into(),
                false => self.end = Some(key),
            }
        }
        true
    }
}

/// See the [module](self).
#[derive(Default)]
pub(super) struct BeforeImages {
    keyspaces: BTreeMap<Arc<str>, OfKeyspace>,
    /// The size of the recent images.
    bytes: usize,
    file: Option<Box<File>>,
}

impl BeforeImages {
    /// Records that a keyspace is written to, before the images are known.
    pub(super) fn note_keyspace(&mut self, keyspace: &Arc<str>) {
        if !self.has_keyspace(keyspace) {
            self.keyspaces.insert(keyspace.clone(), OfKeyspace::default());
        }
    }

    pub(super) fn has_keyspace(&self, keyspace: &str) -> bool {
        self.keyspaces.contains_key(keyspace)
    }

    pub(super) fn has_in_memory(&self, keyspace: &str, key: &Bytes) -> bool {
        self.keyspaces.get(keyspace).is_some_and(|images| images.recent.contains_key(key))
    }

    /// Adds the image of a key that has none in memory.
    pub(super) fn insert(&mut self, keyspace: &Arc<str>, key: Bytes, value: Option<Bytes>) {
        self.bytes += bytes_of(&key, value.as_ref());
        self.keyspaces.entry(keyspace.clone()).or_default().recent.insert(key, value);
    }

    /// Moves the images to disk if they are many for a statement with this memory limit.
    pub(super) async fn settle(&mut self, database: &dyn Database, memory_max: usize) -> Result<()> {
        if self.bytes <= spill_bytes(memory_max, database) / 2 {
            return Ok(());
        }
        if self.file.is_none() {
            self.file = database.scratch().map(|scratch| Box::new(File { scratch, last: None }));
        }
        let Some(file) = &mut self.file else {
            if self.bytes <= memory_max {
                return Ok(());
            }
            return Err(SqlError::new(state::OUT_OF_MEMORY, "out of memory")
                .detail("The earlier versions of the rows that the statement changes exceed postgres.statement_bytes_max."));
        };

        for images in self.keyspaces.values_mut().filter(|images| !images.recent.is_empty()) {
            // A function may catch the error of a full disk, and the statement then still needs its images.
            let run = file.write(images.recent.clone()).await?;
            images.runs.push(run);
            images.recent.clear();
        }
        self.bytes = 0;
        Ok(())
    }

    /// The image of a key, if it has one.
    pub(super) async fn get(&mut self, keyspace: &str, key: &Bytes) -> Result<Option<Option<Bytes>>> {
        let Some(OfKeyspace { runs, recent }) = self.keyspaces.get(keyspace) else { return Ok(None) };
        if let Some(file) = &mut self.file {
            for run in runs {
                let block = run.get(run.partition_point(|block| block.last < *key));
                let Some(block) = block.filter(|block| block.first <= *key) else { continue };
                let images = file.read(block.number).await?;
                if let Ok(position) = images.binary_search_by(|(known, _)| known.cmp(key)) {
                    return Ok(Some(images[position].1.clone()));
                }
            }
        }
        Ok(recent.get(key).cloned())
    }

    /// Corrects a page of a range, which may shorten it.
    pub(super) async fn correct(&mut self, mut page: Page, range: &Range, is_reverse: bool) -> Result<Page> {
        let Some(OfKeyspace { runs, recent }) = self.keyspaces.get(&range.keyspace) else { return Ok(page) };
        let (start, end) = page.bounds(range, is_reverse);
        if end.as_ref().is_some_and(|end| *end <= start) {
            return Ok(page);
        }
        let mut window = Window { start, end, is_reverse, is_cut: false, images: BTreeMap::new(), bytes: 0 };

        if let Some(file) = &mut self.file {
            for run in runs {
                let rest = &run[run.partition_point(|block| block.last < window.start)..];
                let blocks =
                    &rest[..rest.partition_point(|block| window.overlaps(&block.first, &block.last))];
                for nth in 0..blocks.len() {
                    let block = &blocks[if is_reverse { blocks.len() - 1 - nth } else { nth }];
                    if !window.overlaps(&block.first, &block.last) {
                        break;
                    }
                    for (key, value) in file.read(block.number).await? {
                        window.add(key, value.as_ref());
                    }
                }
            }
        }
        let mut within = match window.end.clone() {
            Some(end) => recent.range(window.start.clone()..end),
            None => recent.range(window.start.clone()..),
        };
        while let Some((key, value)) = if is_reverse { within.next_back() } else { within.next() } {
            if !window.add(key, value.as_ref()) {
                break;
            }
        }

        if window.is_cut {
            page.entries.retain(|(key, _)| window.overlaps(key, key));
            page.next = if is_reverse { Some(window.start) } else { window.end };
        }
        Ok(page.overlaid(window.images.into_iter(), is_reverse))
    }
}
