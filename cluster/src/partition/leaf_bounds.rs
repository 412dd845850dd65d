//! The lower bounds of the leaves of a key directory, in one array, so that finding a key's leaf reads no other key.
//!
//! ```text
//! lower bounds    ""      "user/0007"   "user/0400"   "user/0901"
//! prefix          "user/0"                                            shared by all but the first
//! heads                   007           400           901             the next 16 bytes, as numbers
//! ```
//!
//! Different bounds can have equal heads. Only then does the caller compare whole keys.

use crate::key_map::{as_number, head_of};
use crate::learned::LearnedIndex;
use std::ops::Range;

/// See the [module](self). The first leaf starts at the empty key and has no head.
#[derive(Debug, Default)]
pub(super) struct LeafBounds {
    prefix: Box<[u8]>,
    heads: LearnedIndex,
}

/// The first bytes, padded with zeros, as a number with the same order.
fn head(rest: &[u8]) -> u128 {
    as_number(head_of(rest))
}

impl LeafBounds {
    /// The leaves whose bounds must be compared with the key. Earlier leaves start at or before it, and later ones after it.
    pub(super) fn candidates(&self, key: &[u8]) -> Range<usize> {
        let Some(rest) = key.strip_prefix(&*self.prefix) else {
            let before = if *key < *self.prefix { 0 } else { self.heads.keys().len() };
            return before + 1..before + 1;
        };
        let wanted = head(rest);
        let first = self.heads.rank(wanted);
        let later = &self.heads.keys()[first..];
        let equal =
            if later.first() == Some(&wanted) { later.partition_point(|head| *head == wanted) } else { 0 };
        first + 1..first + equal + 1
    }

    /// Records a new leaf at this position. `bound` returns the lower bound of each leaf.
    pub(super) fn insert<'a>(&mut self, leaf: usize, bound: impl Fn(usize) -> &'a [u8]) {
        let (new, count) = (bound(leaf), self.heads.keys().len());
        if count == 0 {
            self.prefix = new.into();
        }
        let shared = self.prefix.iter().zip(new).take_while(|(one, other)| one == other).count();
        if shared < self.prefix.len() {
            self.prefix = new[..shared].into();
            self.heads =
                LearnedIndex::new((1..=count + 1).map(|leaf| head(&bound(leaf)[shared..])).collect());
        } else {
            self.heads.insert(leaf - 1, head(&new[shared..]));
        }
    }

    /// Removes a leaf other than the first.
    pub(super) fn remove(&mut self, leaf: usize) {
        self.heads.remove(leaf - 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    /// Keys that have much in common, also beyond what a head holds.
    fn key() -> impl Strategy<Value = Vec<u8>> {
        vec(0..2_u8, 0..4)
            .prop_map(|ends| ends.into_iter().flat_map(|end| [7, 7, 7, 7, 7, 7, 7, end]).collect())
    }

    proptest! {
        #[test]
        fn leaves_lie_on_the_right_side(
            froms in btree_set(key(), 1..12),
            order in vec(any::<prop::sample::Index>(), 12),
            removed in any::<prop::sample::Index>(),
            sought in vec(key(), 20),
        ) {
            let (mut heads, mut leaves) = (LeafBounds::default(), vec![Vec::new()]);
            let mut left: Vec<Vec<u8>> = froms.into_iter().filter(|from| !from.is_empty()).collect();
            for next in order {
                if left.is_empty() {
                    break;
                }
                let from = left.swap_remove(next.index(left.len()));
                let place = leaves.partition_point(|leaf| *leaf < from);
                leaves.insert(place, from);
                heads.insert(place, |leaf| &leaves[leaf]);
            }
            if leaves.len() > 1 {
                let removed = 1 + removed.index(leaves.len() - 1);
                leaves.remove(removed);
                heads.remove(removed);
            }
            for key in sought {
                let candidates = heads.candidates(&key);
                prop_assert!(leaves[..candidates.start].iter().all(|from| *from <= key), "{candidates:?} of {leaves:?}");
                prop_assert!(leaves[candidates.end..].iter().all(|from| *from > key), "{candidates:?} of {leaves:?}");
            }
        }
    }
}
