//! Finding rows by the hash of their values. Hashes never leave the process.

use crate::value::{Value, hash_into};
use foldhash::quality::FixedState;
use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, Hasher};

/// An identity hasher, for keys that are already hashes.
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

/// The positions of rows in a list, by hash. Rows with equal hashes are chained, so that a row needs no allocation.
#[derive(Debug, Default, PartialEq)]
pub struct HashIndex {
    first: ByHash<usize>,
    /// For each position, the next one with the same hash. Zero ends a chain.
    next: Vec<usize>,
}

impl HashIndex {
    /// Builds the index for rows with these hashes.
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

    /// The positions of the rows that may have these values, in order.
    #[inline]
    pub fn places(&self, values: &[Value]) -> impl Iterator<Item = usize> {
        let first = self.first.get(&hash(values)).copied();
        std::iter::successors(first, |&place| Some(self.next[place]).filter(|&next| next > 0))
    }
}
