//! The keys of one partition: an interval of tokens, or of keys where the keyspace is ordered.

use crate::ids::KeyspaceId;
use crate::key::{EncodedKey, Token};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The start of a partition. It holds the keys from there up to the start of the next one.
#[derive(Debug, Default, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Territory {
    /// The only keyspace that has keys in it, or its [colocation group](crate::colocation); none: all other keyspaces.
    #[serde(default)]
    pub keyspace: Option<KeyspaceId>,
    /// Its first token.
    pub start: Token,
    /// Its first key, where the keyspace is ordered.
    #[serde(default)]
    pub first_key: Bytes,
}

impl Territory {
    /// The keyspace that has the partition for itself, and with which it is removed.
    pub fn owner(&self) -> Option<KeyspaceId> {
        self.keyspace.filter(|keyspace| !keyspace.is_group())
    }

    /// Whether the partition belongs to a colocation group.
    pub fn is_in_group(&self) -> bool {
        self.keyspace.is_some_and(KeyspaceId::is_group)
    }
}

/// A partition's bounds. They never change: a split or merge replaces the partition.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// Inclusive.
    pub start: Territory,
    /// Exclusive; none for the last partition.
    pub end: Option<Territory>,
}

impl Span {
    /// All keys of a group or keyspace.
    pub fn whole(ring: KeyspaceId) -> Self {
        Self { start: Territory { keyspace: Some(ring), ..Territory::default() }, end: None }
    }

    /// Whether it is an interval of keys.
    pub fn is_ordered(&self) -> bool {
        self.start.keyspace.is_some_and(|keyspace| keyspace.placement().is_ordered())
    }

    /// A key as a bound in this span's keyspace or ring.
    pub fn position(&self, key: &EncodedKey) -> Territory {
        let (keyspace, key) = (self.start.keyspace, key.home());
        match self.is_ordered() {
            true => Territory { keyspace, first_key: key.user_key(), ..Territory::default() },
            false => Territory { keyspace, start: key.ring_token(), ..Territory::default() },
        }
    }

    /// Whether a key of this span's keyspace or ring lies in it.
    pub fn contains(&self, key: &EncodedKey) -> bool {
        let position = self.position(key);
        position == self.start || self.can_split_at(&position)
    }

    /// Whether a bound lies strictly inside.
    pub fn can_split_at(&self, at: &Territory) -> bool {
        at.keyspace == self.start.keyspace && self.start < *at && self.end.as_ref().is_none_or(|end| at < end)
    }

    /// Whether the two have a key in common.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.start == other.start || self.can_split_at(&other.start) || other.can_split_at(&self.start)
    }

    /// The middle of an interval of tokens.
    pub fn middle(&self) -> Option<Territory> {
        let end = self.end.as_ref().map_or(1 << 64, |end| u128::from(end.start.0));
        let start = Token(u128::from(self.start.start.0).midpoint(end) as u64);
        Some(Territory { start, ..self.start.clone() })
            .filter(|middle| !self.is_ordered() && self.can_split_at(middle))
    }

    /// A bound that divides sampled keys about evenly, if there is one.
    ///
    /// With `is_sequence` it must also divide the earlier and the later half of the sample. That rules out a load that moves through the
    /// keys in order, which a split would not spread.
    ///
    /// No token divides an ordered member of a colocation group. If one has a quarter of the sample, the result is the start of that
    /// keyspace, which then gets a partition of its own.
    pub fn split_point(&self, sample: &[EncodedKey], is_sequence: bool) -> Option<Territory> {
        if let Some(keyspace) = dominant_ordered(sample).filter(|_| self.start.is_in_group()) {
            return Some(Self::whole(keyspace).start);
        }

        let positions: Vec<Territory> =
            sample.iter().filter(|key| self.contains(key)).map(|key| self.position(key)).collect();
        let divides = |at: &Territory, part: &[Territory]| {
            let below = part.iter().filter(|position| *position < at).count();
            !part.is_empty() && below.min(part.len() - below) * 4 >= part.len()
        };
        let (earlier, later) = positions.split_at(positions.len() / 2);
        let is_good = |at: &Territory| {
            divides(at, &positions) && (!is_sequence || divides(at, earlier) && divides(at, later))
        };

        let mut sorted: Vec<&Territory> = positions.iter().collect();
        sorted.sort();
        // The key may share a buffer with a whole block.
        let median = sorted
            .get(sorted.len() / 2)
            .map(|&at| Territory { first_key: Bytes::copy_from_slice(&at.first_key), ..at.clone() });
        self.middle().into_iter().chain(median).find(is_good)
    }
}

/// The ordered keyspace with the most keys of a sample, if it has at least a quarter of them.
fn dominant_ordered(sample: &[EncodedKey]) -> Option<KeyspaceId> {
    let mut counts: BTreeMap<KeyspaceId, usize> = BTreeMap::new();
    for keyspace in sample.iter().map(EncodedKey::keyspace).filter(|id| id.placement().is_ordered()) {
        *counts.entry(keyspace).or_default() += 1;
    }
    let (keyspace, count) = counts.into_iter().max_by_key(|(_, count)| *count)?;
    (count * 4 >= sample.len()).then_some(keyspace)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyspace::{KeyKind, Placement};

    #[test]
    fn a_split_point_divides_the_sample_but_no_single_key_or_moving_load() {
        let keyspace = KeyspaceId::new(2, Placement::Range, KeyKind::Text);
        let span = Span { start: Territory { keyspace: Some(keyspace), ..Territory::default() }, end: None };
        let point = |numbers: Vec<u8>, is_sequence| {
            let sample: Vec<_> =
                numbers.iter().map(|number| EncodedKey::from_parts(keyspace, &[*number])).collect();
            span.split_point(&sample, is_sequence).map(|at| at.first_key[0])
        };
        assert_eq!(point((0..100).collect(), false), Some(50));
        assert_eq!(point((0..100).collect(), true), None);
        assert_eq!(point((0..100).map(|nth| nth % 10).collect(), true), Some(5));
        assert_eq!([point(vec![7; 100], false), point(Vec::new(), false)], [None, None]);
    }
}
