//! The external sort of a load: sorted runs in memory or in a temporary file, and their merge.

use crate::database::Scratch;
use bytes::Bytes;
use std::cmp::Reverse;
use std::collections::VecDeque;
use trandb_sql_catalog::store::{PackedPut, PackedPuts};
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::error::{Result, SqlError};

/// A merge holds one block of each run in memory.
const BLOCK_BYTES: usize = 64 << 10;

/// What sorting needs for each put: the start of its key, which decides most comparisons, and its offset.
type Slot = ([u64; 2], usize);

pub(super) const SLOT_BYTES: usize = size_of::<Slot>();

const PREFIX_BYTES: usize = 16;

/// Fewer slots with equal bytes, and those whose keys agree in so many bytes, are sorted by their whole keys.
const DEEPER_SLOTS_MIN: usize = 8;
const DEPTH_MAX: usize = 8 * PREFIX_BYTES;

enum Block {
    InMemory(PackedPuts),
    /// Its number in the temporary file.
    OnDisk(usize),
}

#[derive(Default)]
struct Run {
    current: PackedPuts,
    offset: usize,
    rest: VecDeque<Block>,
}

impl Run {
    fn key(&self) -> Option<&[u8]> {
        self.current.at(self.offset).map(|put| put.key)
    }
}

fn prefix(key: &[u8]) -> [u64; 2] {
    let padded = || {
        let mut bytes = [0; PREFIX_BYTES];
        bytes[..key.len()].copy_from_slice(key);
        bytes
    };
    let number = u128::from_be_bytes(key.first_chunk().copied().unwrap_or_else(padded));
    [(number >> 64) as u64, number as u64]
}

/// Sorts slots that hold their keys' bytes from `depth` on, and whose keys agree before that.
///
/// Reading a key misses the processor's cache. Many keys with the same start are therefore read once for their next bytes, and not for
/// each comparison.
fn sort(slots: &mut [Slot], puts: &PackedPuts, depth: usize) {
    let key = |offset: usize| puts.at(offset).map_or(&[][..], |put| put.key);
    slots.sort_unstable_by_key(|([high, low], _)| u128::from(*high) << 64 | u128::from(*low));

    let depth = depth + PREFIX_BYTES;
    for same in slots.chunk_by_mut(|one, other| one.0 == other.0).filter(|same| same.len() > 1) {
        if same.len() < DEEPER_SLOTS_MIN || depth >= DEPTH_MAX {
            same.sort_unstable_by_key(|&(_, offset)| (key(offset), Reverse(offset)));
            continue;
        }
        for (bytes, offset) in same.iter_mut() {
            *bytes = prefix(key(*offset).get(depth..).unwrap_or_default());
        }
        sort(same, puts, depth);
    }
}

/// See the [module](self). Of puts with equal keys, the last one that was added comes first.
#[derive(Default)]
pub(super) struct Runs {
    /// Oldest first.
    runs: Vec<Run>,
    scratch: Option<Box<dyn Scratch>>,
    /// During a merge: the positions of the runs that have puts left. The one with the next put is last.
    order: Vec<usize>,
    /// The last key that the merge has returned.
    last_key: Option<Vec<u8>>,
    /// The size of its last batch.
    batch_bytes: usize,
    /// The key and value of a put that had to be new, and has the key of another one.
    pub(super) duplicate: Option<(Bytes, Bytes)>,
}

impl Runs {
    pub(super) fn count(&self) -> usize {
        self.runs.len()
    }

    /// Sorts so many puts as a new run in memory.
    pub(super) fn add(&mut self, puts: &PackedPuts, count: usize) -> Result<()> {
        let mut slots: Vec<Slot> = Vec::with_capacity(count);
        slots.extend(puts.iter().map(|(offset, put)| (prefix(put.key), offset)));
        spend(slots.len() * slots.len().max(1).ilog2() as usize * STEP)?;
        sort(&mut slots, puts, 0);

        let (mut run, mut block) = (Run::default(), PackedPuts::default());
        for put in slots.into_iter().filter_map(|(_, offset)| puts.at(offset)) {
            if block.0.len() + put.bytes() > block.0.capacity() {
                let full = std::mem::replace(&mut block.0, Vec::with_capacity(BLOCK_BYTES.max(put.bytes())));
                run.rest.push_back(Block::InMemory(PackedPuts(full)));
            }
            block.push(put);
        }
        run.rest.push_back(Block::InMemory(block));
        self.runs.push(run);
        Ok(())
    }

    /// Moves the newest run to the temporary file. False if there is no file, or it is full.
    pub(super) async fn spill(&mut self, create: impl FnOnce() -> Option<Box<dyn Scratch>>) -> bool {
        self.scratch = self.scratch.take().or_else(create);
        let (Some(scratch), Some(run)) = (&mut self.scratch, self.runs.last_mut()) else { return false };
        for block in &mut run.rest {
            if let Block::InMemory(puts) = block
                && !puts.0.is_empty()
            {
                let Ok(number) = scratch.keep(puts.0.clone()).await else { return false };
                *block = Block::OnDisk(number);
            }
        }
        true
    }

    pub(super) async fn begin_merge(&mut self) -> Result<()> {
        for position in 0..self.runs.len() {
            self.refill(position).await?;
            self.enqueue(position);
        }
        Ok(())
    }

    /// The next puts, with distinct keys, up to the first of these limits. Empty at the end of the merge.
    pub(super) async fn next(&mut self, count_max: usize, bytes_max: usize) -> Result<PackedPuts> {
        let (mut batch, mut count) = (PackedPuts(Vec::with_capacity(self.batch_bytes * 9 / 8)), 0);
        while count < count_max
            && batch.0.len() < bytes_max
            && let Some(position) = self.order.pop()
        {
            let run = &mut self.runs[position];
            let put: PackedPut<'_> = run.current.at(run.offset).ok_or_else(damaged)?;
            if self.last_key.as_deref() == Some(put.key) {
                if put.is_new && self.duplicate.is_none() {
                    self.duplicate =
                        Some((Bytes::copy_from_slice(put.key), Bytes::copy_from_slice(put.value)));
                }
            } else {
                put.key.clone_into(self.last_key.get_or_insert_default());
                batch.push(put);
                count += 1;
            }
            run.offset += put.bytes();
            if run.offset == run.current.0.len() {
                self.refill(position).await?;
            }
            self.enqueue(position);
        }
        spend(batch.0.len())?;
        self.batch_bytes = batch.0.len().min(bytes_max);
        Ok(batch)
    }

    /// Loads the next block of a run that has any puts.
    async fn refill(&mut self, position: usize) -> Result<()> {
        let run = &mut self.runs[position];
        (run.current, run.offset) = (PackedPuts::default(), 0);
        while run.current.0.is_empty()
            && let Some(block) = run.rest.pop_front()
        {
            run.current = match block {
                Block::InMemory(puts) => puts,
                Block::OnDisk(number) => {
                    PackedPuts(self.scratch.as_mut().ok_or_else(damaged)?.read(number).await?)
                }
            };
        }
        Ok(())
    }

    fn enqueue(&mut self, position: usize) {
        if self.runs[position].current.0.is_empty() {
            return;
        }
        let rank = |position: usize| (self.runs[position].key(), Reverse(position));
        let own = rank(position);
        let place = self.order.partition_point(|&other| rank(other) > own);
        self.order.insert(place, position);
    }
}

fn damaged() -> SqlError {
    SqlError::internal("the temporary file of a bulk load cannot be read")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_with_long_common_starts_are_sorted_and_the_last_put_comes_first() {
        let mut puts = PackedPuts::default();
        for number in 0..2000_usize {
            // Zeros equal the padding of a shorter key.
            let start = vec![(number % 2) as u8; [0, 15, 16, 40, DEPTH_MAX + 3][number % 5]];
            let end = [(number * 7 % 3) as u8, (number * 11 % 13) as u8];
            puts.push(PackedPut {
                key: &[&start[..], &end[..number % 3]].concat(),
                value: &[],
                is_new: false,
            });
        }
        let mut slots: Vec<Slot> = puts.iter().map(|(offset, put)| (prefix(put.key), offset)).collect();
        sort(&mut slots, &puts, 0);

        let mut expected: Vec<_> = puts.iter().map(|(offset, put)| (put.key, Reverse(offset))).collect();
        expected.sort_unstable();
        assert!(slots.iter().map(|slot| slot.1).eq(expected.iter().map(|(_, offset)| offset.0)));
    }
}
