//! Finding rows by the hash of their values. Hashes never leave the process.

use crate::value::{Value, hash_into};
use foldhash::quality::FixedState;
use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, Hasher};

/// A hasher for keys that are hashes already: it leaves them as they are.
#[derive(Default)]
pub struct Same(u64);

impl Hasher for Same {
    #[inline]
    fn finish(&self) -> u64 {
        self.0
    }

    #[inline]
    fn write(&mut self, _: &[u8]) {
        unreachable!("only numbers are hashed")
    }

    #[inline]
    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }
}

/// Rows by the hash of their values.
pub type ByHash<T> = HashMap<u64, T, BuildHasherDefault<Same>>;

/// The hash of some values.
#[inline]
pub fn hash(values: &[Value]) -> u64 {
    let mut hasher = FixedState::default().build_hasher();
    values.iter().for_each(|value| hash_into(value, &mut hasher));
    hasher.finish()
}

/// The places of rows in a list, by their hashes. Rows with one hash are chained, so that a row needs no allocation.
#[derive(Debug, Default, PartialEq)]
pub struct HashIndex {
    first: ByHash<usize>,
    /// For each place the next one with the same hash; zero: there is none.
    next: Vec<usize>,
}

impl HashIndex {
    /// Of rows with these hashes.
    pub fn new(hashes: impl DoubleEndedIterator<Item = u64> + ExactSizeIterator) -> Self {
        let mut index = Self {
            first: ByHash::with_capacity_and_hasher(hashes.len(), Default::default()),
            next: vec![0; hashes.len()],
        };
        for (place, hash) in hashes.enumerate().rev() {
            index.next[place] = index.first.insert(hash, place).unwrap_or(0);
        }
        index
    }

    /// Whether no two rows have the same hash.
    #[inline]
    pub fn is_unique(&self) -> bool {
        self.first.len() == self.next.len()
    }

    /// In order, the places of rows that may have these values.
    #[inline]
    pub fn places(&self, values: &[Value]) -> impl Iterator<Item = usize> {
        let first = self.first.get(&hash(values)).copied();
        std::iter::successors(first, |&place| Some(self.next[place]).filter(|&next| next > 0))
    }
}
