//! How much of each leaf's range is in memory. The rest is in the partition's runs.
//!
//! - A leaf is *complete* if every key in its range that has a value is in memory. Otherwise it is *partial*.
//! - Every version above a leaf's *floor* is in memory. For each key in memory, so is the version that a read at the floor sees.
//!
//! So a key that is missing from a complete leaf has had no value since the floor. A key that is missing from a partial leaf has not changed
//! since the floor.

use super::super::chain::Chain;
use super::{Keys, Leaf, Place};
use crate::key::EncodedKey;
use crate::timestamp::Timestamp;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

/// See the [module](self).
#[derive(Debug, Clone, Copy)]
pub(in crate::partition) struct Coverage {
    pub(in crate::partition) floor: Timestamp,
    pub(in crate::partition) is_complete: bool,
}

impl Coverage {
    pub(super) const ALL: Self = Self { floor: Timestamp::ZERO, is_complete: true };

    /// Whether memory alone answers reads at `at`.
    pub(in crate::partition) fn answers(self, at: Timestamp) -> bool {
        self.is_complete && self.floor <= at
    }
}

/// The reference bits of the CLOCK eviction policy. Keys with similar tags share a bit. Readers set them under a shared lock.
#[derive(Debug, Default)]
pub(super) struct Used([AtomicU64; 2]);

impl Used {
    fn bit(&self, tag: u8) -> (&AtomicU64, u64) {
        (&self.0[usize::from(tag >> 6 & 1)], 1 << (tag & 63))
    }

    fn contains(&self, tag: u8) -> bool {
        let (word, bit) = self.bit(tag);
        word.load(Ordering::Relaxed) & bit != 0
    }

    /// Writes only if that changes something, so that readers on different cores do not contend.
    fn set(word: &AtomicU64, bits: u64) {
        if word.load(Ordering::Relaxed) & bits != bits {
            word.fetch_or(bits, Ordering::Relaxed);
        }
    }

    pub(super) fn add(&self, other: &Self) {
        self.0.iter().zip(&other.0).for_each(|(word, other)| Self::set(word, other.load(Ordering::Relaxed)));
    }
}

impl Clone for Used {
    fn clone(&self) -> Self {
        let copy = Self::default();
        copy.add(self);
        copy
    }
}

/// The part of a leaf within a range.
pub(in crate::partition) struct LeafPart<'a: 'b, 'b> {
    pub(in crate::partition) start: &'b [u8],
    pub(in crate::partition) end: &'b [u8],
    pub(in crate::partition) chains: &'a [Chain],
    pub(in crate::partition) coverage: Coverage,
    used: &'a Used,
}

impl LeafPart<'_, '_> {
    /// Marks the whole leaf as recently used.
    pub(in crate::partition) fn touch(&self) {
        self.used.0.iter().for_each(|word| Used::set(word, u64::MAX));
    }
}

impl Keys {
    /// Whether memory alone answers all reads at `at`.
    pub(in crate::partition) fn answers_all(&self, at: Timestamp) -> bool {
        self.partial == 0 && self.floor_max <= at
    }

    /// No leaf's floor is above this.
    pub(in crate::partition) fn floor_max(&self) -> Timestamp {
        self.floor_max
    }

    pub(in crate::partition) fn coverage(&self, place: Place) -> Coverage {
        self.leaves[place.leaf].coverage
    }

    /// The place of a key that is in memory, or as an error the coverage of the leaf where it belongs.
    pub(in crate::partition) fn resident(&self, found: super::Found) -> Result<Place, Coverage> {
        found.map_err(|leaf| self.leaves[leaf].coverage)
    }

    /// Marks a key as recently used.
    pub(in crate::partition) fn touch(&self, Place { leaf, nth }: Place) {
        let Leaf { tags, used, .. } = &*self.leaves[leaf];
        let (word, bit) = used.bit(tags[nth]);
        Used::set(word, bit);
    }

    pub(in crate::partition) fn place(&self, key: &[u8]) -> Place {
        self.find(key).unwrap_or_else(|place| place)
    }

    /// Notes that versions up to `floor` have left the leaf.
    pub(in crate::partition) fn raise_floor(&mut self, place: Place, floor: Timestamp) {
        let coverage = &mut self.leaves[place.leaf].coverage;
        coverage.floor = coverage.floor.max(floor);
        self.floor_max = self.floor_max.max(floor);
    }

    /// Notes that a key with a value is about to leave the leaf.
    pub(in crate::partition) fn set_partial(&mut self, place: Place) {
        self.partial += usize::from(std::mem::take(&mut self.leaves[place.leaf].coverage.is_complete));
    }

    /// Makes a leaf begin at `key`, unless the leaf that contains it is already as complete or partial as wanted.
    pub(in crate::partition) fn split_unless(&mut self, key: &[u8], is_complete: bool) {
        let place = self.place(key);
        let Leaf { from, coverage, .. } = &*self.leaves[place.leaf];
        if **from != *key && coverage.is_complete != is_complete {
            self.split(place, key.into());
        }
    }

    /// Marks exactly this range as complete or partial.
    pub(in crate::partition) fn set_complete(&mut self, start: &[u8], end: &[u8], is_complete: bool) {
        if end <= start {
            return;
        }
        self.split_unless(start, is_complete);
        self.split_unless(end, is_complete);
        let leaves = self.leaves_in(start, end);
        for leaf in &mut self.leaves[leaves.clone()] {
            self.partial = self.partial + usize::from(leaf.coverage.is_complete) - usize::from(is_complete);
            leaf.coverage.is_complete = is_complete;
        }
        self.join_small(leaves.end - 1);
        self.join_small(leaves.start.saturating_sub(1));
    }

    /// Notes that a range has new versions, up to `floor`, that are not in memory.
    pub(in crate::partition) fn set_uncached(&mut self, start: &[u8], end: &[u8], floor: Timestamp) {
        self.set_complete(start, end, false);
        for leaf in self.leaves_in(start, end) {
            self.raise_floor(Place { leaf, nth: 0 }, floor);
        }
    }

    fn leaves_in(&self, start: &[u8], end: &[u8]) -> Range<usize> {
        self.leaves_from(self.leaf_of(start), end).0
    }

    /// The leaves up to a key, and the one in which that belongs.
    fn leaves_from(&self, first: usize, end: &[u8]) -> (Range<usize>, usize) {
        let last = self.leaf_near(first, end);
        (first..last + usize::from(*self.leaves[last].from < *end), last)
    }

    /// The leaves of a range, which must not be empty.
    pub(in crate::partition) fn parts<'a: 'b, 'b>(
        &'a self,
        start: &'b [u8],
        end: &'b [u8],
    ) -> impl DoubleEndedIterator<Item = LeafPart<'a, 'b>> {
        let first = self.place(start);
        let (leaves, last) = self.leaves_from(first.leaf, end);
        leaves.map(move |number| {
            let Leaf { from, chains, coverage, used, .. } = &*self.leaves[number];
            let (start, low) = if number == first.leaf { (start, first.nth) } else { (&**from, 0) };
            let (end, high) = match number == last {
                // A scan with a limit may end before it needs this search.
                true => (end, self.place_from(first, end).nth),
                false => (&*self.leaves[number + 1].from, chains.len()),
            };
            LeafPart { start, end, chains: &chains[low..high], coverage: *coverage, used }
        })
    }

    /// One step of the CLOCK hand, from `hand` to the end of its leaf. Returns the keys that were not used since the last pass, and the
    /// next position of the hand: none after the last leaf.
    pub(in crate::partition) fn sweep(&mut self, hand: &[u8]) -> (Vec<EncodedKey>, Option<Box<[u8]>>) {
        let Place { leaf, nth } = self.place(hand);
        let next = self.leaves.get(leaf + 1).map(|next| next.from.clone());
        let Leaf { tags, chains, used, .. } = &mut *self.leaves[leaf];
        let used = std::mem::take(used);
        let unused = tags.iter().zip(chains.iter()).skip(nth).filter(|(tag, _)| !used.contains(**tag));
        let unused = unused.map(|(_, chain)| chain.to_key()).collect();

        // Scans of empty ranges leave empty leaves between partial ones. Nothing else would remove them.
        let is_idle = chains.is_empty() && used.0.iter().all(|word| word.load(Ordering::Relaxed) == 0);
        if is_idle && let Some([before, this, after]) = self.leaves.get(leaf.wrapping_sub(1)..leaf + 2) {
            let is_within_keyspace =
                this.from.get(..EncodedKey::KEYSPACE_BYTES) == after.from.get(..EncodedKey::KEYSPACE_BYTES);
            if is_within_keyspace && !before.coverage.is_complete && !after.coverage.is_complete {
                self.set_partial(Place { leaf, nth });
                self.join_small(leaf);
                self.join_small(leaf - 1);
            }
        }
        (unused, next)
    }
}
