//! The values of one sequence that a node holds, and the policy for allocating more.
//!
//! | use on this node | allocation |
//! |---|---|
//! | light | single values, or exactly those of a statement with many rows |
//! | busy: [`BUSY_AFTER`] allocations without a pause | blocks of [`BLOCK_MIN`] values |
//! | busy, and faster than [`PREFETCH_INTERVAL_MS_MAX`] | the next block is prefetched, and grows with the rate |
//!
//! Positions are values of the sequence's counter.
//!
//! In strict order, a held value is used only if the node holds all values from it up to the counter, as read during the same call. Then no
//! other node has returned a later one. This holds whichever node draws, so a failover needs no handover.

use super::numbers::{length, remaining};
use crate::kv::CatalogEpoch;
use futures_util::future::{BoxFuture, Shared};
use futures_util::lock::Mutex;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{ObjectId, Sequence};

/// The block of a busy sequence, unless it is prefetched.
const BLOCK_MIN: i64 = 32;

/// The largest block. A crash loses up to one and a half of them.
pub(super) const BLOCK_MAX: i64 = 4096;

/// A prefetched block should last this long. Each costs a read and a log entry.
const BLOCK_MS: u64 = 4000;

/// A sequence is busy after so many allocations without a pause.
pub(super) const BUSY_AFTER: u32 = 8;

/// The pause after which it is no longer busy.
const PAUSE_MS: u64 = 10_000;

/// The mean time between two values, above which the node does not prefetch.
const PREFETCH_INTERVAL_MS_MAX: u64 = 2000;

/// With fewer values left, a sequence hands out single ones, so that none is stranded on another node at its end.
pub(super) const BLOCKS_FROM: u64 = 1000;

/// With fewer values left, its blocks are neither prefetched nor larger than [`BLOCK_MIN`].
const PREFETCH_FROM: u64 = 1_000_000;

/// How many prefetched blocks a session waits for, if others use them up, before it allocates its own.
const WAITS_MAX: usize = 2;

/// The separate blocks that a node keeps. The values of further ones are lost.
const BLOCKS_MAX: usize = 16;

/// The [`Sequence::changed`] and the generation that values belong to.
pub(super) type Version = (ObjectId, Option<i64>);

/// The positions from `next` up to `end`, which is excluded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Block {
    pub(super) next: i64,
    pub(super) end: i64,
}

/// Values that a statement has taken together. It may give back those that it does not use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Grant {
    /// Random, so that a late return is not taken for that of another grant.
    pub(super) id: u64,
    pub(super) block: Block,
}

/// The progress of a session's request for values.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Draw {
    /// How many values its statement expects to need.
    pub(super) wanted: usize,
    /// It takes as many of them as the cache has, instead of one.
    pub(super) takes_all: bool,
    /// No node may have returned a later value.
    pub(super) is_strict: bool,
    /// The counter, if it was read since the request began.
    pub(super) counter: Option<i64>,
    /// The prefetches that it has waited for.
    pub(super) waits: usize,
    /// It has waited for its turn to allocate a block.
    pub(super) has_queued: bool,
}

/// A block that is being allocated in the background. None if that fails.
pub(super) type Prefetch = Shared<BoxFuture<'static, Option<Block>>>;

/// An allocation that a session waits for.
#[derive(Debug, Clone, Copy)]
pub(super) struct Allocation {
    pub(super) count: i64,
    is_strict: bool,
    version: Version,
    /// [`Cache::last`] when it began.
    last: Option<i64>,
}

/// A session's next step towards a value.
pub(super) enum Step {
    /// Use the value at this position.
    Take(i64),
    /// Read the generation, and pass it to [`Cache::verify`].
    Verify,
    /// Read the counter into [`Draw::counter`].
    ReadCounter,
    /// Lock this until the request ends. In strict order, concurrent allocations would invalidate each other's blocks.
    Queue(Arc<Mutex<()>>),
    /// Wait, and pass the result to [`Cache::prefetched`].
    Wait(Prefetch),
    /// Allocate, and pass the result to [`Cache::allocated`].
    Allocate(Allocation),
}

/// See the [module](self).
#[derive(Default)]
pub(super) struct Cache {
    pub(super) version: Version,
    increment: i64,
    /// The epoch in which the generation was read.
    verified: CatalogEpoch,
    /// A value of [`CHANGES`](super::CHANGES) from before a renewal read the generation, and the time of that renewal.
    pub(super) renewed: Option<(i64, u64)>,
    /// In the order of their use. Adjacent ones are merged.
    blocks: Vec<Block>,
    pub(super) prefetch: Option<Prefetch>,
    /// The position of the latest value that was handed out.
    last: Option<i64>,
    /// The latest grant.
    grant: Option<Grant>,
    /// See [`Step::Queue`].
    queue: Arc<Mutex<()>>,
    /// The size of the last prefetched block.
    size: i64,
    /// The allocations without a pause, and when the last one began.
    streak: u32,
    allocated_at_ms: u64,
    /// The values that were requested since `counted_from_ms`.
    counted: u64,
    counted_from_ms: u64,
    pub(super) used_at_ms: u64,
    /// Another node has allocated behind its blocks, so they cannot be returned.
    pub(super) is_overtaken: bool,
}

impl Cache {
    pub(super) fn new(sequence: &Sequence) -> Self {
        Self { version: (sequence.changed, None), increment: sequence.increment, ..Self::default() }
    }

    /// Records the generation that was read in an epoch. A new one discards all values.
    pub(super) fn verify(&mut self, generation: i64, epoch: CatalogEpoch) {
        if self.version.1.is_some() && self.verified.is_as_new_as(epoch) {
            return;
        }
        if self.version.1.is_some_and(|known| known != generation) {
            *self = Self { version: self.version, increment: self.increment, ..Self::default() };
        }
        (self.version.1, self.verified) = (Some(generation), epoch);
    }

    /// The next step of a request.
    pub(super) fn step(&mut self, sequence: &Sequence, draw: Draw, now: CatalogEpoch) -> Step {
        if self.is_idle(now.at_ms) {
            (self.size, self.counted, self.counted_from_ms) = (0, 0, now.at_ms);
        }
        if now.at_ms.saturating_sub(self.allocated_at_ms) >= PAUSE_MS && !self.has_values() {
            (self.size, self.streak) = (0, 0);
        }
        self.used_at_ms = now.at_ms;

        // A single value comes straight from the counter, whatever the generation.
        let count = self.count(sequence, draw.wanted);
        if (count > 1 || self.has_values()) && !self.verified.covers(now) {
            return Step::Verify;
        }

        let may_wait = draw.waits < WAITS_MAX;
        if draw.is_strict
            && let Some(tail) = self.tail()
        {
            let Some(counter) = draw.counter else { return Step::ReadCounter };
            // The node's own prefetch may have moved the counter.
            if let Some(prefetch) =
                self.prefetch.as_ref().filter(|_| may_wait && self.precedes(tail.end, counter))
            {
                return Step::Wait(prefetch.clone());
            }
            self.discard_overtaken(counter);
        }

        if let Some(position) = self.take() {
            self.counted += 1;
            return Step::Take(position);
        }
        if let Some(prefetch) = self.prefetch.as_ref().filter(|_| may_wait) {
            return Step::Wait(prefetch.clone());
        }
        if draw.is_strict && count > 1 && !draw.has_queued {
            return Step::Queue(self.queue.clone());
        }
        self.begin_allocation(now.at_ms);
        Step::Allocate(Allocation {
            count,
            is_strict: draw.is_strict,
            version: self.version,
            last: self.last,
        })
    }

    /// Discards the blocks that do not reach the counter. Another node may have returned the values between.
    fn discard_overtaken(&mut self, counter: i64) {
        let overtaken = self.blocks.partition_point(|held| self.precedes(held.end, counter));
        if overtaken > 0 {
            self.blocks.drain(..overtaken);
            self.size = 0;
        }
    }

    /// Takes the values that directly follow the one just taken, for a total of at most `count`.
    pub(super) fn grant(&mut self, id: u64, first: i64, count: usize) -> Grant {
        let (increment, is_latest) = (self.increment, self.last == Some(first));
        let mut block = Block { next: first, end: first + increment };
        if let Some(held) = self.blocks.first_mut().filter(|held| is_latest && held.next == block.end) {
            let more = ((held.end - held.next) / increment).min(count as i64 - 1);
            held.next += more * increment;
            block.end = held.next;
            self.blocks.retain(|held| held.next != held.end);
            self.last = Some(block.end - increment);
            self.counted += more as u64;
        }
        *self.grant.insert(Grant { id, block })
    }

    /// Keeps the rest of a grant again, unless a later value was taken since.
    pub(super) fn give_back(&mut self, unused: Grant) {
        let is_same = |grant: &mut Grant| (grant.id, grant.block.end) == (unused.id, unused.block.end);
        if self.grant.take_if(is_same).is_some() && self.last == Some(unused.block.end - self.increment) {
            self.last = Some(unused.block.next - self.increment);
            self.keep(unused.block);
        }
    }

    fn count(&self, sequence: &Sequence, wanted: usize) -> i64 {
        let left = self.last.map_or_else(|| length(sequence), |last| remaining(sequence, last));
        let most = match left {
            ..BLOCKS_FROM => 1,
            BLOCKS_FROM..PREFETCH_FROM => BLOCK_MIN,
            _ => BLOCK_MAX,
        };
        let for_statement = if wanted > BUSY_AFTER as usize { wanted as i64 } else { 1 };
        for_statement.max(if self.streak >= BUSY_AFTER { BLOCK_MIN } else { 1 }).min(most)
    }

    fn begin_allocation(&mut self, now_ms: u64) {
        (self.streak, self.allocated_at_ms) = (self.streak.saturating_add(1), now_ms);
        (self.counted, self.counted_from_ms) = (0, now_ms);
        self.is_overtaken = false;
    }

    fn take(&mut self) -> Option<i64> {
        let block = self.blocks.first_mut()?;
        let position = block.next;
        block.next += self.increment;
        if block.next == block.end {
            self.blocks.remove(0);
        }
        self.last = Some(position);
        Some(position)
    }

    /// Returns the position of the value for the session that has allocated a block, and keeps the others.
    pub(super) fn allocated(&mut self, allocation: Allocation, block: Block) -> i64 {
        // Of concurrent allocations, one that a later one has passed is dropped, so that no session sees the sequence go back.
        let is_passed = self.last != allocation.last && !self.is_ahead(block);
        if is_passed || allocation.count > 1 && self.version != allocation.version {
            return block.next;
        }

        if allocation.is_strict {
            self.discard_overtaken(block.next);
        }

        // The session has not verified the generation for a single value, so it cannot take a held one instead.
        if allocation.count == 1 {
            let passed = self.blocks.partition_point(|held| self.precedes(held.next, block.next));
            self.blocks.drain(..passed);
            self.last = Some(block.next);
            return block.next;
        }
        self.keep(block);
        self.take().unwrap_or(block.next)
    }

    /// The size of the block to prefetch, if it is time for one.
    pub(super) fn begin_prefetch(&mut self, sequence: &Sequence, now_ms: u64) -> Option<i64> {
        let size = self.size.max(BLOCK_MIN);
        let held: i64 = self.blocks.iter().map(|block| (block.end - block.next) / self.increment).sum();
        let elapsed_ms = now_ms.saturating_sub(self.counted_from_ms).max(1);
        let is_due = self.prefetch.is_none() && self.streak > BUSY_AFTER && held <= size / 2;
        let is_fast =
            self.counted >= u64::from(BUSY_AFTER) && elapsed_ms / self.counted <= PREFETCH_INTERVAL_MS_MAX;
        if !is_due || !is_fast || remaining(sequence, self.last?) < PREFETCH_FROM {
            return None;
        }

        self.size = ((self.counted * BLOCK_MS / elapsed_ms) as i64).clamp(BLOCK_MIN, BLOCK_MAX.min(2 * size));
        self.begin_allocation(now_ms);
        Some(self.size)
    }

    /// Takes the result of a prefetch, unless another session has done so or the values were discarded.
    pub(super) fn prefetched(&mut self, prefetch: &Prefetch, block: Option<Block>) {
        if self.prefetch.take_if(|own| own.ptr_eq(prefetch)).is_some()
            && let Some(block) = block.filter(|block| self.is_ahead(*block))
        {
            self.keep(block);
        }
    }

    /// Discards the values up to a position, also those of a prefetch.
    pub(super) fn skip_past(&mut self, position: i64) {
        if !self.has_values() || self.last.is_some_and(|last| !self.precedes(last, position)) {
            return;
        }
        self.last = Some(position);
        let passed = self.blocks.partition_point(|held| !self.precedes(position, held.next));
        if passed > 0 {
            // The next block may be discarded too, so it starts small.
            self.blocks.drain(..passed);
            (self.size, self.streak) = (0, 0);
        }
    }

    fn precedes(&self, one: i64, other: i64) -> bool {
        if self.increment > 0 { one < other } else { one > other }
    }

    fn is_ahead(&self, block: Block) -> bool {
        self.last.is_none_or(|last| self.precedes(last, block.next))
    }

    fn keep(&mut self, block: Block) {
        let place = self.blocks.partition_point(|held| self.precedes(held.next, block.next));
        self.blocks.insert(place, block);
        self.blocks.dedup_by(|later, earlier| {
            let is_adjacent = earlier.end == later.next;
            if is_adjacent {
                earlier.end = later.end;
            }
            is_adjacent
        });
        self.blocks.truncate(BLOCKS_MAX);
    }

    /// The block that was allocated last.
    pub(super) fn tail(&self) -> Option<Block> {
        self.blocks.last().copied()
    }

    /// Gives up that block, if it ends at `counter`.
    pub(super) fn take_tail(&mut self, counter: i64) -> Option<Block> {
        self.blocks.pop_if(|block| block.end == counter)
    }

    pub(super) fn has_values(&self) -> bool {
        !self.blocks.is_empty() || self.prefetch.is_some()
    }

    pub(super) fn is_idle(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.used_at_ms) >= PAUSE_MS
    }
}

#[cfg(test)]
#[path = "cache_tests.rs"]
mod tests;
