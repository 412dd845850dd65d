//! The keyspaces that were dropped and that the system group no longer lists, as ranges of their numbers.
//!
//! A partition must reject a dropped keyspace permanently. Numbers are never reused, so only existing
//! keyspaces separate these ranges, and their count does not grow with the drops.

use crate::ids::KeyspaceId;
use serde::{Deserialize, Serialize};

/// See the [module](self). The ranges include both ends, are in order, and are not adjacent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forgotten(Vec<(u32, u32)>);

impl Forgotten {
    /// The numbers from 1 to `last`, except those of the listed keyspaces.
    pub(crate) fn up_to(last: u32, listed: impl Iterator<Item = KeyspaceId>) -> Self {
        let numbers = listed.map(KeyspaceId::number).filter(|number| *number <= last);
        let mut bounds: Vec<u32> = numbers.chain([0, last + 1]).collect();
        bounds.sort_unstable();
        let gaps = bounds.windows(2).filter(|pair| pair[0] + 1 < pair[1]);
        Self(gaps.map(|pair| (pair[0] + 1, pair[1] - 1)).collect())
    }

    /// Whether it has no keyspace.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// About how many bytes it takes in the log.
    pub fn weight(&self) -> usize {
        11 * self.0.len()
    }

    /// Whether it has the keyspace.
    #[inline]
    pub fn contains(&self, keyspace: KeyspaceId) -> bool {
        let number = keyspace.number();
        let range = self.0.get(self.0.partition_point(|(_, last)| *last < number));
        range.is_some_and(|(first, _)| *first <= number) && keyspace != KeyspaceId::INTERNAL
    }

    /// Adds the keyspaces of another one.
    pub fn add(&mut self, other: &Self) {
        self.0.extend(&other.0);
        self.0.sort_unstable();
        self.0.dedup_by(|next, kept| {
            let is_joined = next.0 <= kept.1 + 1;
            if is_joined {
                kept.1 = kept.1.max(next.1);
            }
            is_joined
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyspace::{KeyKind, NUMBER_MAX, Placement};

    #[test]
    fn only_listed_keyspaces_separate_the_ranges() {
        let id = |number| KeyspaceId::new(number, Placement::Range, KeyKind::Bytes);
        let mut forgotten = Forgotten::up_to(9, [id(5), KeyspaceId(1), id(6), id(12)].into_iter());
        assert_eq!(forgotten.0, [(2, 4), (7, 9)]);
        assert_eq!(Vec::from_iter((0..14).filter(|it| forgotten.contains(id(*it)))), [2, 3, 4, 7, 8, 9]);

        forgotten.add(&Forgotten::up_to(5, [1, 2, 3].map(id).into_iter()));
        assert_eq!(forgotten.0, [(2, 5), (7, 9)]);
        forgotten.add(&Forgotten::up_to(NUMBER_MAX, [id(1)].into_iter()));
        assert_eq!(forgotten.0, [(2, NUMBER_MAX)]);
        assert!(!forgotten.contains(KeyspaceId::INTERNAL));
    }
}
