//! An ordered map for the keys of transactions and locks.
//!
//! A large statement looks each key up many times, mostly right after the key before it. So the map remembers the position of its last
//! lookup, and tries that first. It keeps the first 16 bytes of each key beside it, which decide most comparisons.
//!
//! The entries are in sorted leaves, and a B-tree has the first key that belongs in each leaf.

use crate::key::EncodedKey;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt;
use std::iter::once;
use std::ops::Bound;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// The entries of a full leaf. Few in tests, so that there are many leaves.
const LEAF_MAX: usize = if cfg!(test) { 8 } else { 64 };

const HEAD_BYTES: usize = 16;

/// The first bytes of a key, padded with zeros.
type Head = (u64, u64);

#[inline]
pub(crate) fn head_of(key: &[u8]) -> Head {
    let (Some(first), Some(last)) = (key.first_chunk(), key[..key.len().min(HEAD_BYTES)].last_chunk()) else {
        let number = key.iter().fold(0_u64, |number, byte| number << 8 | u64::from(*byte));
        return (number.checked_shl(8 * (8 - key.len() as u32)).unwrap_or(0), 0);
    };
    let overlap = HEAD_BYTES.saturating_sub(key.len()) as u32;
    (u64::from_be_bytes(*first), u64::from_be_bytes(*last).checked_shl(8 * overlap).unwrap_or(0))
}

/// A number with the same order.
#[inline]
pub(crate) fn as_number((high, low): Head) -> u128 {
    u128::from(high) << 64 | u128::from(low)
}

#[derive(Clone)]
struct Key {
    head: Head,
    whole: EncodedKey,
}

impl Key {
    #[inline]
    fn compare(&self, head: Head, other: &[u8]) -> Ordering {
        self.head.cmp(&head).then_with(|| match self.whole.as_bytes() {
            own if own.len().min(other.len()) <= HEAD_BYTES => own.len().cmp(&other.len()),
            own => own[HEAD_BYTES..].cmp(&other[HEAD_BYTES..]),
        })
    }
}

#[derive(Clone)]
struct Leaf<V> {
    /// The keys that belong in it: from `start` up to but excluding `end`.
    start: Option<Key>,
    end: Option<Key>,
    entries: Vec<(Key, V)>,
}

impl<V> Default for Leaf<V> {
    fn default() -> Self {
        Self { start: None, end: None, entries: Vec::new() }
    }
}

impl<V> Leaf<V> {
    #[inline]
    fn covers(&self, head: Head, key: &[u8]) -> bool {
        self.start.as_ref().is_none_or(|start| start.compare(head, key).is_le())
            && self.end.as_ref().is_none_or(|end| end.compare(head, key).is_gt())
    }

    /// A binary search that first tries the position `near` and the next one.
    #[inline]
    fn search(&self, near: usize, head: Head, key: &[u8]) -> Result<usize, usize> {
        let at = |position: usize| self.entries.get(position).map(|(known, _)| known.compare(head, key));
        match at(near) {
            Some(Ordering::Equal) => return Ok(near),
            Some(Ordering::Less) => match at(near + 1) {
                Some(Ordering::Equal) => return Ok(near + 1),
                Some(Ordering::Greater) | None => return Err(near + 1),
                Some(Ordering::Less) => {}
            },
            Some(Ordering::Greater) if near == 0 => return Err(0),
            Some(Ordering::Greater) | None => {}
        }
        // A search by heads alone has no branches.
        let wanted = as_number(head);
        let first = self.entries.partition_point(|(known, _)| as_number(known.head) < wanted);
        match self.entries[first..].first().filter(|(known, _)| known.head == head) {
            None => Err(first),
            Some((known, _)) if known.compare(head, key).is_eq() => Ok(first),
            Some(_) => self.entries.binary_search_by(|(known, _)| known.compare(head, key)),
        }
    }
}

/// See the [module](self).
pub(crate) struct KeyMap<V> {
    /// The first one has the lowest keys. The others are in no order.
    leaves: Vec<Leaf<V>>,
    /// The other leaves that are in use, by their starts.
    starts: BTreeMap<EncodedKey, usize>,
    unused: Vec<usize>,
    len: usize,
    /// The leaf of the last lookup times [`LEAF_MAX`], plus the position there.
    finger: AtomicUsize,
}

impl<V> Default for KeyMap<V> {
    fn default() -> Self {
        let (leaves, starts, unused) = Default::default();
        Self { leaves, starts, unused, len: 0, finger: AtomicUsize::new(0) }
    }
}

impl<V: Clone> Clone for KeyMap<V> {
    fn clone(&self) -> Self {
        let (leaves, starts, unused) = (self.leaves.clone(), self.starts.clone(), self.unused.clone());
        Self { leaves, starts, unused, len: self.len, finger: AtomicUsize::new(0) }
    }
}

impl<V: fmt::Debug> fmt::Debug for KeyMap<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl<V> KeyMap<V> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    fn leaf_of(&self, key: &EncodedKey) -> usize {
        self.starts.range::<EncodedKey, _>(..=key).next_back().map_or(0, |(_, leaf)| *leaf)
    }

    /// A key's leaf and its position there, or as an error the position where it belongs.
    #[inline]
    fn find(&self, key: &EncodedKey) -> (usize, Result<usize, usize>) {
        let finger = self.finger.load(Relaxed);
        let (mut leaf, mut near) = (finger / LEAF_MAX, finger % LEAF_MAX);
        let Some(last) = self.leaves.get(leaf) else { return (0, Err(0)) };
        let bytes: &[u8] = key.as_bytes();
        let head = head_of(bytes);
        if !last.covers(head, bytes) {
            (leaf, near) = (self.leaf_of(key), 0);
        }
        let found = self.leaves[leaf].search(near, head, bytes);
        let position = found.unwrap_or_else(|position| position.saturating_sub(1));
        self.finger.store(leaf * LEAF_MAX + position, Relaxed);
        (leaf, found)
    }

    #[inline]
    pub(crate) fn get(&self, key: &EncodedKey) -> Option<&V> {
        let (leaf, found) = self.find(key);
        found.ok().map(|position| &self.leaves[leaf].entries[position].1)
    }

    pub(crate) fn get_mut(&mut self, key: &EncodedKey) -> Option<&mut V> {
        let (leaf, found) = self.find(key);
        found.ok().map(|position| &mut self.leaves[leaf].entries[position].1)
    }

    #[inline]
    pub(crate) fn contains_key(&self, key: &EncodedKey) -> bool {
        self.find(key).1.is_ok()
    }

    /// Adds the key with the default value if it is missing.
    pub(crate) fn get_or_default(&mut self, key: &EncodedKey) -> &mut V
    where
        V: Default,
    {
        let Ok(value) = self.get_or_try_insert(key, || Ok::<_, Infallible>(V::default()));
        value
    }

    /// Adds the key if it is missing, unless `new` fails.
    #[inline]
    pub(crate) fn get_or_try_insert<E>(
        &mut self,
        key: &EncodedKey,
        new: impl FnOnce() -> Result<V, E>,
    ) -> Result<&mut V, E> {
        Ok(match self.find(key) {
            (leaf, Ok(position)) => &mut self.leaves[leaf].entries[position].1,
            (leaf, Err(position)) => self.add(leaf, position, key.clone(), new()?),
        })
    }

    pub(crate) fn insert(&mut self, key: EncodedKey, value: V) -> Option<V> {
        match self.find(&key) {
            (leaf, Ok(position)) => {
                Some(std::mem::replace(&mut self.leaves[leaf].entries[position].1, value))
            }
            (leaf, Err(position)) => {
                self.add(leaf, position, key, value);
                None
            }
        }
    }

    fn add(&mut self, mut leaf: usize, mut position: usize, key: EncodedKey, value: V) -> &mut V {
        if self.leaves.is_empty() {
            self.leaves = vec![Leaf::default()];
        }
        if self.leaves[leaf].entries.len() == LEAF_MAX {
            // Ascending keys leave nearly full leaves behind.
            let kept = if position == LEAF_MAX { LEAF_MAX - LEAF_MAX / 8 } else { LEAF_MAX / 2 };
            let upper = self.split(leaf, kept);
            if position > kept {
                (leaf, position) = (upper, position - kept);
            }
        }
        self.len += 1;
        *self.finger.get_mut() = leaf * LEAF_MAX + position;
        let entries = &mut self.leaves[leaf].entries;
        if entries.len() == entries.capacity() {
            // Most transactions have few keys, and growing costs as much as several insertions.
            entries.reserve_exact(if entries.is_empty() { LEAF_MAX / 8 } else { LEAF_MAX - entries.len() });
        }
        entries.insert(position, (Key { head: head_of(key.as_bytes()), whole: key }, value));
        &mut entries[position].1
    }

    /// Moves the entries after the first `kept` to a new leaf, and returns its number.
    fn split(&mut self, leaf: usize, kept: usize) -> usize {
        let (lower, mut entries) = (&mut self.leaves[leaf], Vec::with_capacity(LEAF_MAX));
        entries.extend(lower.entries.drain(kept..));
        let start: Key = entries.first().map(|(key, _): &(Key, V)| key.clone()).expect("the leaf was full");
        let end = lower.end.replace(start.clone());

        let number = self.unused.pop().unwrap_or_else(|| {
            self.leaves.push(Leaf::default());
            self.leaves.len() - 1
        });
        self.starts.insert(start.whole.clone(), number);
        self.leaves[number] = Leaf { start: Some(start), end, entries };
        number
    }

    pub(crate) fn remove(&mut self, key: &EncodedKey) -> Option<V> {
        let (leaf, found) = self.find(key);
        let position = found.ok()?;
        let (_, value) = self.leaves[leaf].entries.remove(position);
        self.len -= 1;
        if self.len == 0 && self.leaves.len() > 1 {
            *self = Self::default();
        } else if leaf > 0 && self.leaves[leaf].entries.is_empty() {
            // The leaf before it takes over its range.
            let Leaf { start, end, .. } = std::mem::take(&mut self.leaves[leaf]);
            start.and_then(|start| self.starts.remove(&start.whole));
            let before = self.leaf_of(key);
            self.leaves[before].end = end;
            self.unused.push(leaf);
            *self.finger.get_mut() = before * LEAF_MAX;
        }
        Some(value)
    }

    fn entries_of(&self, leaf: usize) -> &[(Key, V)] {
        self.leaves.get(leaf).map_or(&[], |leaf| &leaf.entries)
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = (&EncodedKey, &V)> {
        let leaves = once(0).chain(self.starts.values().copied());
        leaves.flat_map(|leaf| self.entries_of(leaf)).map(|(key, value)| (&key.whole, value))
    }

    pub(crate) fn keys(&self) -> impl DoubleEndedIterator<Item = &EncodedKey> {
        self.iter().map(|(key, _)| key)
    }

    /// The entries from `start` on. There are none if the end precedes it.
    pub(crate) fn range<'m>(
        &'m self,
        start: &EncodedKey,
        end: Bound<&EncodedKey>,
    ) -> impl DoubleEndedIterator<Item = (&'m EncodedKey, &'m V)> + use<'m, V> {
        let place = |key: &EncodedKey, is_after: bool| match self.find(key) {
            (leaf, Ok(position)) => (leaf, position + usize::from(is_after)),
            (leaf, Err(position)) => (leaf, position),
        };
        let first = place(start, false);
        let (last, end) = match end {
            Bound::Unbounded => (None, end),
            Bound::Included(key) | Bound::Excluded(key) if key < start => {
                (Some(first), Bound::Included(start))
            }
            Bound::Included(key) => (Some(place(key, true)), end),
            Bound::Excluded(key) => (Some(place(key, false)), Bound::Included(key)),
        };
        let later = self.starts.range::<EncodedKey, _>((Bound::Excluded(start), end)).map(|(_, leaf)| *leaf);
        let entries = once(first.0).chain(later).flat_map(move |leaf| {
            let entries = self.entries_of(leaf);
            let to = last.filter(|last| last.0 == leaf).map_or(entries.len(), |last| last.1);
            &entries[if leaf == first.0 { first.1 } else { 0 }..to]
        });
        entries.map(|(key, value)| (&key.whole, value))
    }

    /// All entries in order.
    pub(crate) fn into_entries(mut self) -> impl Iterator<Item = (EncodedKey, V)> {
        let numbers = once(0).chain(std::mem::take(&mut self.starts).into_values());
        let leaves = numbers.filter_map(move |number| self.leaves.get_mut(number).map(std::mem::take));
        leaves.flat_map(|leaf| leaf.entries).map(|(key, value)| (key.whole, value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Keys of up to 20 bytes, of which many are prefixes of others or differ only at their ends.
    fn key(number: u8) -> EncodedKey {
        let mut bytes = vec![number % 2; usize::from(number / 2 % 20)];
        bytes.extend(Some(number / 40).filter(|last| *last > 0).map(|last| last - 1));
        EncodedKey::copied(&bytes)
    }

    proptest! {
        /// The map grows at first and then shrinks, so that leaves are split, emptied and used again.
        #[test]
        fn agrees_with_the_standard_map(changes in proptest::collection::vec((any::<u8>(), any::<u8>(), 0..5_u8), 0..500)) {
            let (mut map, mut twin) = (KeyMap::default(), BTreeMap::new());
            let half = changes.len() / 2;
            for (at, (number, other, chance)) in changes.into_iter().enumerate() {
                let (start, end) = (key(number), key(other));
                if (chance == 0) == (at < half) {
                    let victim = twin.range(&start..).next().map_or(start.clone(), |(key, _)| EncodedKey::clone(key));
                    prop_assert_eq!(map.remove(&victim), twin.remove(&victim));
                } else if chance == 1 {
                    *map.get_or_default(&start) += at;
                    *twin.entry(start.clone()).or_insert(0_usize) += at;
                } else {
                    prop_assert_eq!(map.insert(start.clone(), at), twin.insert(start.clone(), at));
                }
                prop_assert_eq!((map.get(&end), map.len()), (twin.get(&end), twin.len()));

                let bound = [Bound::Included(&end), Bound::Excluded(&end), Bound::Unbounded][at % 3];
                let range = (Bound::Included(&start), bound);
                let expected = Vec::from_iter(twin.iter().filter(|(key, _)| std::ops::RangeBounds::contains(&range, key)));
                prop_assert!(map.range(&start, bound).eq(expected.iter().copied()));
                prop_assert!(map.range(&start, bound).rev().eq(expected.into_iter().rev()));
            }
            prop_assert!(map.clone().iter().eq(twin.iter()));
            prop_assert!(map.into_entries().eq(twin));
        }
    }
}
