//! The ordered key directory: a sorted array of leaves, each a sorted array of up to [`LEAF_MAX`] keys.
//!
//! ```text
//! leaves     from ""          from "d"        from "n"
//!            ▼                ▼               ▼
//!            [ a │ b │ c ]    [ d │ f │ k ]   [ n │ z ]        each 16 bytes that point to a key with its versions
//! ```
//!
//! A leaf has little unused capacity: it grows by a few slots at a time, and is shrunk to fit when it is
//! split. The standard library's B-tree leaves a third of its slots empty, has nodes of only eleven, and
//! cannot mutate an element that is its own key.
//!
//! A leaf also stores one byte of each key's hash. A lookup scans these bytes, and compares only the keys that match.
//!
//! Each leaf records how much of its range is in memory ([`coverage`]).
//!
//! **Caveat:** a new leaf moves 24 bytes for each leaf behind it, so inserts become slower as a partition grows.

mod coverage;

use super::chain::Chain;
use super::leaf_bounds::LeafBounds;
use crate::key::EncodedKey;
use crate::timestamp::Timestamp;
use coverage::{Coverage, Used};
use memchr::{memchr, memchr_iter};
use smallvec::SmallVec;
use std::hint::black_box;
use std::ops::{Bound, RangeBounds};
use xxhash_rust::xxh3::xxh3_64;

/// Keys in a leaf before it is split. Few in tests, so that there are many leaves.
const LEAF_MAX: usize = if cfg!(test) { 8 } else { 128 };

/// The number of keys whose memory is fetched together.
pub(super) const PREFETCHED_KEYS: usize = 32;

/// For fewer keys, that costs more than it saves.
const PREFETCHED_KEYS_MIN: usize = 4;

/// A search within a leaf first compares every so many keys.
const SEARCH_STEP: usize = if cfg!(test) { 3 } else { 12 };

/// The number of slots by which a leaf grows.
const LEAF_GROWTH: usize = 8;

#[derive(Debug)]
struct Leaf {
    /// The lower bound: at or below its keys, and above the keys of all earlier leaves.
    from: Box<[u8]>,
    /// A byte of the hash of each key, in the same order. They are inline, which spares each lookup a cache miss.
    tags: SmallVec<[u8; LEAF_MAX]>,
    chains: Vec<Chain>,
    coverage: Coverage,
    used: Used,
}

fn tag(key: &[u8]) -> u8 {
    xxh3_64(key) as u8
}

/// The number of keys that precede `key`. A binary search would wait for a cache miss at each step, so this loads its candidates in two rounds.
fn rank(chains: &[Chain], key: &[u8]) -> usize {
    let (groups, _) = chains.as_chunks::<SEARCH_STEP>();
    black_box(groups.iter().fold(0, |all, [.., last]| all ^ last.key().len()));
    let first = SEARCH_STEP * groups.partition_point(|[.., last]| last.key() < key);

    let group = &chains[first..chains.len().min(first + SEARCH_STEP - 1)];
    black_box(group.iter().fold(0, |all, chain| all ^ chain.key().len()));
    first + group.partition_point(|chain| chain.key() < key)
}

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Keys {
    /// The first leaf starts at the empty key.
    #[allow(clippy::vec_box, reason = "a split moves all later elements")]
    leaves: Vec<Box<Leaf>>,
    heads: LeafBounds,
    /// Leaves that are not complete.
    partial: usize,
    /// No leaf's floor is above this.
    floor_max: Timestamp,
}

impl Default for Keys {
    fn default() -> Self {
        let (coverage, used) = (Coverage::ALL, Used::default());
        let first = Leaf { from: Box::default(), tags: SmallVec::new(), chains: Vec::new(), coverage, used };
        Self {
            leaves: vec![Box::new(first)],
            heads: LeafBounds::default(),
            partial: 0,
            floor_max: Timestamp::ZERO,
        }
    }
}

/// A key's position or insertion point. Valid until a key is added or removed.
#[derive(Debug, Clone, Copy)]
pub(super) struct Place {
    leaf: usize,
    nth: usize,
}

/// A key's position, or as an error the index of the leaf where it belongs.
pub(super) type Found = Result<Place, usize>;

/// The results of [`Keys::look_up_all`].
pub(super) type AllFound = SmallVec<[Found; 4]>;

impl Keys {
    /// The key's position, or as an error its insertion point.
    pub(super) fn find(&self, key: &[u8]) -> Result<Place, Place> {
        self.look_up(key).map_err(|leaf| self.insertion_point(leaf, key))
    }

    /// The same, without a search if the key is still where an earlier lookup has found it, or still belongs in that leaf.
    pub(super) fn find_again(&self, key: &[u8], earlier: Found) -> Result<Place, Place> {
        if let Ok(place) = earlier
            && self
                .leaves
                .get(place.leaf)
                .and_then(|leaf| leaf.chains.get(place.nth))
                .is_some_and(|chain| chain.key() == key)
        {
            return Ok(place);
        }
        let leaf = self.leaf_near(earlier.map_or_else(|leaf| leaf, |place| place.leaf), key);
        self.look_up_in(leaf, tag(key), key).map_err(|leaf| self.insertion_point(leaf, key))
    }

    fn insertion_point(&self, leaf: usize, key: &[u8]) -> Place {
        let chains = &self.leaves[leaf].chains;
        // Many new keys are ascending.
        let nth = match chains.last().is_none_or(|last| last.key() < key) {
            true => chains.len(),
            false => rank(chains, key),
        };
        Place { leaf, nth }
    }

    /// The position of a key that does not precede `first`. Within that leaf it gallops, and so reads only keys near those between the two.
    fn place_from(&self, first: Place, key: &[u8]) -> Place {
        let leaf = self.leaf_near(first.leaf, key);
        if leaf != first.leaf {
            return self
                .look_up_in(leaf, tag(key), key)
                .unwrap_or_else(|leaf| self.insertion_point(leaf, key));
        }
        let (chains, mut end) = (&self.leaves[leaf].chains[first.nth..], 1);
        while end < chains.len() && chains[end - 1].key() < key {
            end *= 4;
        }
        let nearest = &chains[end / 4..end.min(chains.len())];
        Place { leaf, nth: first.nth + end / 4 + rank(nearest, key) }
    }

    pub(super) fn look_up(&self, key: &[u8]) -> Found {
        self.look_up_in(self.leaf_of(key), tag(key), key)
    }

    #[inline]
    fn look_up_in(&self, leaf: usize, tag: u8, key: &[u8]) -> Found {
        let Leaf { tags, chains, .. } = &*self.leaves[leaf];
        let nth = memchr_iter(tag, tags).find(|&nth| chains[nth].key() == key);
        nth.map(|nth| Place { leaf, nth }).ok_or(leaf)
    }

    fn leaf_of(&self, key: &[u8]) -> usize {
        let candidates = self.heads.candidates(key);
        candidates.start + self.leaves[candidates].partition_point(|leaf| *leaf.from <= *key) - 1
    }

    /// [`Self::leaf_of`], which tries one leaf first.
    fn leaf_near(&self, leaf: usize, key: &[u8]) -> usize {
        let has_begun = |leaf: usize| self.leaves.get(leaf).is_some_and(|leaf| *leaf.from <= *key);
        if has_begun(leaf) && !has_begun(leaf + 1) { leaf } else { self.leaf_of(key) }
    }

    /// Looks up several keys. One lookup is a series of cache misses, and in a tight loop the processor overlaps those of different keys.
    pub(super) fn look_up_all<'k>(&self, mut keys: impl ExactSizeIterator<Item = &'k [u8]>) -> AllFound {
        if keys.len() < PREFETCHED_KEYS_MIN {
            return keys.map(|key| self.look_up(key)).collect();
        }
        let (mut all, mut last, mut is_near) = (AllFound::with_capacity(keys.len()), 0, true);
        let mut batch = SmallVec::<[(&[u8], usize, u8); PREFETCHED_KEYS]>::new();
        while keys.len() > 0 {
            batch.clear();
            batch.extend(keys.by_ref().take(PREFETCHED_KEYS).map(|key| {
                let leaf = if is_near { self.leaf_near(last, key) } else { self.leaf_of(key) };
                is_near = std::mem::replace(&mut last, leaf) == leaf;
                (key, leaf, tag(key))
            }));
            let tags = batch.iter().map(|(_, leaf, _)| &self.leaves[*leaf].tags);
            black_box(tags.fold(0, |all, tags| all ^ tags.first().unwrap_or(&0) ^ tags.last().unwrap_or(&0)));

            // The first key with the same tag is usually the wanted one.
            let first = all.len();
            all.extend(batch.iter().map(|&(_, leaf, tag)| {
                memchr(tag, &self.leaves[leaf].tags).map(|nth| Place { leaf, nth }).ok_or(leaf)
            }));
            black_box(all[first..].iter().flatten().fold(0, |all, place| all ^ self.at(*place).prefetch()));
            for (found, &(key, leaf, tag)) in all[first..].iter_mut().zip(&batch) {
                if found.is_ok_and(|place| self.at(place).key() != key) {
                    *found = self.look_up_in(leaf, tag, key);
                }
            }
        }
        all
    }

    /// Loads the memory that lookups of the first [`PREFETCHED_KEYS`] keys will read.
    pub(super) fn prefetch<'k>(&self, keys: impl ExactSizeIterator<Item = &'k [u8]>) {
        if keys.len() >= PREFETCHED_KEYS_MIN {
            black_box(self.look_up_all(keys.take(PREFETCHED_KEYS)));
        }
    }

    pub(super) fn at(&self, place: Place) -> &Chain {
        &self.leaves[place.leaf].chains[place.nth]
    }

    pub(super) fn at_mut(&mut self, place: Place) -> &mut Chain {
        &mut self.leaves[place.leaf].chains[place.nth]
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<&Chain> {
        self.look_up(key).ok().map(|place| self.at(place))
    }

    pub(super) fn get_mut(&mut self, key: &[u8]) -> Option<&mut Chain> {
        self.look_up(key).ok().map(|place| self.at_mut(place))
    }

    /// Inserts a new key at the insertion point that [`Self::find`] returned.
    pub(super) fn insert(&mut self, Place { mut leaf, mut nth }: Place, chain: Chain) {
        if self.leaves[leaf].chains.len() == LEAF_MAX {
            let from = self.leaves[leaf].chains[LEAF_MAX / 2].key().into();
            self.split(Place { leaf, nth: LEAF_MAX / 2 }, from);
            if nth > LEAF_MAX / 2 {
                (leaf, nth) = (leaf + 1, nth - LEAF_MAX / 2);
            }
        }
        let Leaf { tags, chains, .. } = &mut *self.leaves[leaf];
        if chains.len() == chains.capacity() {
            chains.reserve_exact(LEAF_GROWTH);
        }
        tags.insert(nth, tag(chain.key()));
        chains.insert(nth, chain);
    }

    /// Adds ascending keys to a range that has none. Many fill whole leaves.
    pub(super) fn insert_sorted(&mut self, chains: Vec<Chain>) {
        if chains.len() < LEAF_MAX {
            return chains.into_iter().for_each(|chain| self.insert(self.place(chain.key()), chain));
        }
        let mut rest = chains.into_iter();
        while let Some(first) = rest.as_slice().first() {
            let mut place = self.place(first.key());
            if let Some(later) = self.leaves[place.leaf].chains.get(place.nth) {
                self.split(place, later.key().into());
            } else if place.nth == LEAF_MAX {
                self.split(place, first.key().into());
                place = Place { leaf: place.leaf + 1, nth: 0 };
            }

            let end = self.leaves.get(place.leaf + 1).map(|next| &*next.from);
            let fitting = rest.as_slice().iter().take(LEAF_MAX - place.nth);
            let count = fitting.take_while(|chain| end.is_none_or(|end| chain.key() < end)).count();
            let Leaf { tags, chains, .. } = &mut *self.leaves[place.leaf];
            tags.extend(rest.as_slice()[..count].iter().map(|chain| tag(chain.key())));
            chains.reserve_exact(count);
            chains.extend(rest.by_ref().take(count));
        }
    }

    /// Splits a leaf before that place. The new leaf begins at `from`.
    fn split(&mut self, Place { leaf, nth }: Place, from: Box<[u8]>) {
        let lower = &mut self.leaves[leaf];
        let (tags, chains) = (lower.tags.drain(nth..).collect(), lower.chains.split_off(nth));
        lower.chains.shrink_to_fit();
        let (coverage, used) = (lower.coverage, lower.used.clone());
        self.partial += usize::from(!coverage.is_complete);
        self.leaves.insert(leaf + 1, Box::new(Leaf { from, tags, chains, coverage, used }));
        self.heads.insert(leaf + 1, |leaf| &*self.leaves[leaf].from);
    }

    pub(super) fn remove(&mut self, key: &[u8]) -> Option<Chain> {
        let Place { leaf, nth } = self.look_up(key).ok()?;
        self.leaves[leaf].tags.remove(nth);
        let removed = self.leaves[leaf].chains.remove(nth);
        self.join_small(leaf);
        self.join_small(leaf.saturating_sub(1));
        Some(removed)
    }

    /// Removes and returns up to `count_max` of the last keys of a range, from one leaf. None if the range has no keys.
    pub(super) fn remove_last(&mut self, start: &[u8], end: &[u8], count_max: usize) -> Option<Vec<Chain>> {
        let (first, last) = (self.place(start), self.place(end));
        let (leaf, places) = (first.leaf..=last.leaf).rev().find_map(|leaf| {
            let high = if leaf == last.leaf { last.nth } else { self.leaves[leaf].chains.len() };
            let low = if leaf == first.leaf { first.nth } else { 0 };
            (low < high).then(|| (leaf, low.max(high.saturating_sub(count_max))..high))
        })?;
        self.leaves[leaf].tags.drain(places.clone());
        let removed = self.leaves[leaf].chains.drain(places).collect();
        self.join_small(leaf);
        self.join_small(leaf.saturating_sub(1));
        Some(removed)
    }

    /// Joins a leaf with the next one if they are half of a leaf together, and both complete or both partial.
    fn join_small(&mut self, leaf: usize) {
        let Some([first, second]) = self.leaves.get(leaf..leaf + 2) else { return };
        if first.chains.len() + second.chains.len() > LEAF_MAX / 2
            || first.coverage.is_complete != second.coverage.is_complete
        {
            return;
        }
        let second = *self.leaves.remove(leaf + 1);
        self.heads.remove(leaf + 1);
        self.partial -= usize::from(!second.coverage.is_complete);
        let first = &mut self.leaves[leaf];
        first.tags.extend(second.tags);
        first.chains.extend(second.chains);
        first.chains.shrink_to_fit();
        first.coverage.floor = first.coverage.floor.max(second.coverage.floor);
        first.used.add(&second.used);
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = &Chain> {
        self.leaves.iter().flat_map(|leaf| &leaf.chains)
    }

    /// The keys within bounds. Nothing if the end is before the start.
    pub(super) fn range(
        &self,
        range: impl RangeBounds<EncodedKey>,
    ) -> impl DoubleEndedIterator<Item = &Chain> {
        let (first, last) =
            (Place { leaf: 0, nth: 0 }, Place { leaf: self.leaves.len() - 1, nth: usize::MAX });
        let from = match range.start_bound() {
            Bound::Included(key) => self.find(key.as_bytes()).unwrap_or_else(|place| place),
            Bound::Excluded(key) => self.behind(key.as_bytes()),
            Bound::Unbounded => first,
        };
        let to = match range.end_bound() {
            Bound::Included(key) => self.behind(key.as_bytes()),
            Bound::Excluded(key) => self.find(key.as_bytes()).unwrap_or_else(|place| place),
            Bound::Unbounded => last,
        };
        let leaves = self.leaves.get(from.leaf..=to.leaf).unwrap_or_default();
        leaves.iter().enumerate().flat_map(move |(number, leaf)| {
            let start = if number == 0 { from.nth } else { 0 };
            let end = if from.leaf + number == to.leaf { to.nth } else { usize::MAX };
            leaf.chains.get(start..end.min(leaf.chains.len())).unwrap_or_default()
        })
    }

    /// The position just after a key, whether or not the key exists.
    fn behind(&self, key: &[u8]) -> Place {
        match self.find(key) {
            Ok(Place { leaf, nth }) => Place { leaf, nth: nth + 1 },
            Err(place) => place,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mvcc::VersionView;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    fn key(number: u8) -> EncodedKey {
        EncodedKey::copied(&vec![number / 4; usize::from(number % 4)])
    }

    fn bound(kind: u8, key: &EncodedKey) -> Bound<&EncodedKey> {
        match kind % 3 {
            0 => Bound::Included(key),
            1 => Bound::Excluded(key),
            _ => Bound::Unbounded,
        }
    }

    proptest! {
        /// Insertions dominate in the first half and removals in the second, so that leaves are split and joined.
        #[test]
        fn it_is_a_sorted_set(
            changes in proptest::collection::vec((any::<u8>(), 0..4_u8), 0..600),
            ranges in proptest::collection::vec((any::<u8>(), any::<u8>(), any::<u8>()), 20),
        ) {
            let (mut keys, mut twin) = (Keys::default(), BTreeSet::new());
            let half = changes.len() / 2;
            for (at, (number, chance)) in changes.into_iter().enumerate() {
                let key = key(number);
                if (chance == 0) == (at < half) {
                    let removed = keys.remove(key.as_bytes()).map(|chain| chain.to_key());
                    prop_assert_eq!(removed, twin.take(&key));
                } else if let Err(place) = keys.find(key.as_bytes()) {
                    let version = VersionView { timestamp: Timestamp(1), index: 1, value: None, ends: None };
                    keys.insert(place, Chain::new(key.as_bytes(), version));
                    prop_assert!(twin.insert(key));
                } else {
                    prop_assert!(twin.contains(&key));
                }
                let is_right = |leaf: &Leaf| {
                    leaf.chains.len() <= LEAF_MAX && leaf.chains.iter().map(|chain| tag(chain.key())).eq(leaf.tags.iter().copied())
                };
                prop_assert!(keys.leaves.iter().all(|leaf| is_right(leaf)));
            }
            prop_assert!(keys.iter().map(Chain::to_key).eq(twin.iter().cloned()));
            let pairs = keys.leaves.windows(2);
            let joined = |pair: &[Box<Leaf>]| pair[0].chains.len() + pair[1].chains.len() >= LEAF_MAX / 2;
            prop_assert!(pairs.into_iter().all(joined), "{} leaves for {} keys", keys.leaves.len(), twin.len());
            for (kinds, start, end) in ranges {
                let (start, end) = (key(start), key(end));
                let range = (bound(kinds, &start), bound(kinds / 3, &end));
                let expected: Vec<_> = twin.iter().filter(|key| range.contains(*key)).cloned().collect();
                prop_assert!(keys.range(range).map(Chain::to_key).eq(expected.iter().cloned()), "{:?}", range);
                prop_assert!(keys.range(range).rev().map(Chain::to_key).eq(expected.into_iter().rev()));
            }
        }
    }
}
