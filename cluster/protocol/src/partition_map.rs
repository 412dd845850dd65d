//! The partition map, which routes keys to partitions.
//!
//! Most keyspaces share the partitions of the ring, each of which holds an interval of hashes. A keyspace
//! that is ordered, or needs a different number of replicas, has its own partitions. The members of a
//! [colocation group](crate::colocation) share the group's partitions.

use crate::colocation::{Colocation, PastRelocation};
use crate::fault::{Planted, is_planted};
use crate::ids::{KeyspaceId, PartitionId};
use crate::key::{EncodedKey, Token};
use crate::span::Span;
pub use crate::span::Territory;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use trandb_collections::SharedMap;

/// See the [module](self).
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct PartitionMap {
    /// In order: the shared ones first, then by keyspace.
    partitions: Vec<(Territory, PartitionId)>,
    /// The number of shared partitions.
    shared: usize,
    /// The positions in `partitions` of each other ring.
    own: BTreeMap<KeyspaceId, Range<usize>>,
    /// Partitions that a split or merge has replaced.
    retired: BTreeMap<PartitionId, Span>,
    /// The group of each colocated keyspace.
    members: SharedMap<KeyspaceId, KeyspaceId>,
    /// See [`Colocation::past`].
    relocations: Vec<PastRelocation>,
    /// The groups that may be removed with their last member.
    removable: BTreeSet<KeyspaceId>,
}

impl PartitionMap {
    /// Builds the map from all partitions.
    pub fn new(partitions: impl IntoIterator<Item = (Territory, PartitionId)>) -> Self {
        let mut partitions: Vec<_> = partitions.into_iter().collect();
        partitions.sort();
        let mut map = Self::default();
        for (place, (territory, _)) in partitions.iter().enumerate() {
            match territory.keyspace {
                None => map.shared = place + 1,
                Some(keyspace) => map.own.entry(keyspace).or_insert(place..place).end = place + 1,
            }
        }
        map.partitions = partitions;
        map
    }

    /// The same map, which also knows the bounds of retired partitions.
    #[must_use]
    pub fn with_retired(self, retired: BTreeMap<PartitionId, Span>) -> Self {
        Self { retired, ..self }
    }

    /// The same map, which also knows the members of colocation groups.
    #[must_use]
    pub fn with_colocation(self, colocation: &Colocation) -> Self {
        Self { members: SharedMap::clone(&colocation.members), relocations: colocation.past.clone(), ..self }
    }

    /// The same map, which also knows the groups that may be removed with their last member.
    #[must_use]
    pub fn with_removable(self, removable: BTreeSet<KeyspaceId>) -> Self {
        Self { removable, ..self }
    }

    /// The group of a partition, if it is one of those.
    pub fn removable_group_of(&self, partition: PartitionId) -> Option<KeyspaceId> {
        let has_it = |group: &KeyspaceId| {
            self.own
                .get(group)
                .is_some_and(|places| self.partitions[places.clone()].iter().any(|(_, id)| *id == partition))
        };
        self.removable.iter().copied().find(has_it)
    }

    /// All partitions with their bounds, in order.
    pub fn spans(&self) -> impl Iterator<Item = (PartitionId, Span)> {
        self.partitions.iter().enumerate().map(|(place, (start, id))| {
            let next = self.partitions.get(place + 1).map(|(next, _)| next);
            (
                *id,
                Span {
                    start: start.clone(),
                    end: next.filter(|next| next.keyspace == start.keyspace).cloned(),
                },
            )
        })
    }

    /// Whether keys are routed to a partition.
    pub fn contains(&self, partition: PartitionId) -> bool {
        self.partitions.iter().any(|(_, id)| *id == partition)
    }

    /// Whether a split or merge has replaced a partition.
    pub fn is_retired(&self, partition: PartitionId) -> bool {
        self.retired.contains_key(&partition)
    }

    /// The partitions that hold the keys of a retired partition now. They may hold other keys too.
    pub fn successors(&self, partition: PartitionId) -> Option<Vec<PartitionId>> {
        let span = self.retired.get(&partition)?;
        let mut successors: Vec<PartitionId> =
            self.spans().filter(|(_, other)| other.overlaps(span)).map(|(id, _)| id).collect();

        let relocated = self.relocations_since(partition).flat_map(|relocation| &relocation.from);
        let departed = relocated.filter(|(_, ring)| **ring == span.start.keyspace);
        let mut others: BTreeSet<PartitionId> =
            departed.flat_map(|(keyspace, _)| self.partitions_of(*keyspace)).collect();
        others.retain(|other| !successors.contains(other));
        successors.extend(others);
        Some(successors)
    }

    /// Whether a retired partition held a key.
    pub fn has_held(&self, partition: PartitionId, key: &EncodedKey) -> bool {
        let keyspace = key.home().keyspace();
        let former = self.relocations_since(partition).find_map(|it| it.from.get(&keyspace).copied());
        let ring = former.unwrap_or_else(|| self.ring_of(keyspace));
        self.retired.get(&partition).is_some_and(|span| span.start.keyspace == ring && span.contains(key))
    }

    fn relocations_since(&self, partition: PartitionId) -> impl Iterator<Item = &PastRelocation> {
        let since = self.relocations.iter().filter(move |relocation| partition < relocation.before);
        since.filter(|_| !is_planted(Planted::RerouteIgnoresGather))
    }

    /// A keyspace's colocation group, or the keyspace itself if it has its own partitions. None for the shared ring.
    pub fn ring_of(&self, keyspace: KeyspaceId) -> Option<KeyspaceId> {
        self.members.get(&keyspace).copied().or_else(|| self.own.contains_key(&keyspace).then_some(keyspace))
    }

    /// Whether a partition is removed when a keyspace is dropped.
    pub fn is_owned(&self, partition: PartitionId) -> bool {
        !self.partitions.iter().any(|(territory, id)| *id == partition && territory.owner().is_none())
    }

    /// The partitions of the shared ring.
    pub fn shared(&self) -> impl ExactSizeIterator<Item = PartitionId> {
        self.partitions[..self.shared].iter().map(|(_, id)| *id)
    }

    /// All partitions that can hold keys of a keyspace or group.
    fn of_keyspace(&self, keyspace: KeyspaceId) -> &[(Territory, PartitionId)] {
        let group = self.members.get(&keyspace);
        let places = self.own.get(group.unwrap_or(&keyspace)).cloned().unwrap_or(0..self.shared);
        let partitions = &self.partitions[places];
        if group.is_some() && keyspace.placement().is_ordered() {
            let at = after(partitions, Token::of_part(keyspace, &[])).saturating_sub(1);
            return partitions.get(at..=at).unwrap_or_default();
        }
        partitions
    }

    /// The partition that holds all keys of a keyspace or group, if one does.
    pub fn only_partition_of(&self, keyspace: KeyspaceId) -> Option<PartitionId> {
        if let [(_, only)] = self.of_keyspace(keyspace) { Some(*only) } else { None }
    }

    /// The IDs of all partitions that can hold keys of a keyspace or group.
    pub fn partitions_of(&self, keyspace: KeyspaceId) -> impl Iterator<Item = PartitionId> {
        self.of_keyspace(keyspace).iter().map(|(_, id)| *id)
    }

    /// [`Self::partition_of`] for many keys, of which neighbours usually have the same keyspace.
    pub fn locator(&self) -> impl FnMut(&EncodedKey) -> Option<PartitionId> {
        let mut last = None;
        move |key| {
            let keyspace = key.home().keyspace();
            last.take_if(|(known, _)| *known != keyspace);
            let (_, only) = last.get_or_insert_with(|| (keyspace, self.only_partition_of(keyspace)));
            only.or_else(|| self.partition_of(key))
        }
    }

    /// The partition that holds the key; none before the cluster is founded.
    pub fn partition_of(&self, key: &EncodedKey) -> Option<PartitionId> {
        let key = key.home();
        let partitions = self.of_keyspace(key.keyspace());
        if let [(_, only)] = partitions {
            return Some(*only);
        }
        let after = match key.keyspace().placement() {
            placement if placement.is_ordered() => {
                let key = &key.as_bytes()[EncodedKey::KEYSPACE_BYTES..];
                partitions.partition_point(|(territory, _)| territory.first_key[..] <= *key)
            }
            _ => after(partitions, key.token()),
        };
        let at = after.checked_sub(1).or(partitions.len().checked_sub(1))?;
        Some(partitions[at].1)
    }

    /// The partitions that can hold keys in `start..end`, in key order if the keyspace is ordered. `end`
    /// belongs to the same keyspace as `start`, or marks the end of that keyspace.
    pub fn partitions_in(&self, start: &EncodedKey, end: &EncodedKey) -> Vec<PartitionId> {
        let keyspace = start.keyspace();
        let partitions = self.of_keyspace(keyspace);
        if let [(_, only)] = partitions
            && self.members.contains_key(&keyspace)
        {
            return vec![*only];
        }
        let (first, last) = (start.user_bytes(), end.user_bytes());
        let is_bounded = end.keyspace() == keyspace;
        let within = match keyspace.placement() {
            placement if placement.is_ordered() => {
                let from = partitions.partition_point(|(territory, _)| territory.first_key <= first);
                let upto = match is_bounded {
                    true => partitions.partition_point(|(territory, _)| territory.first_key < last),
                    false => partitions.len(),
                };
                let from = from.saturating_sub(1);
                &partitions[from..upto.max(from)]
            }
            placement => {
                let common = if is_bounded { common_prefix(first, last) } else { &[] };
                match placement.shared_part(common) {
                    Some(part) => {
                        let after = after(partitions, Token::of_part(keyspace, part));
                        let at = after.checked_sub(1).unwrap_or(partitions.len().saturating_sub(1));
                        partitions.get(at..=at).unwrap_or_default()
                    }
                    None => partitions,
                }
            }
        };
        within.iter().map(|(_, id)| *id).collect()
    }
}

/// How many partitions begin at the token or before it.
fn after(partitions: &[(Territory, PartitionId)], token: Token) -> usize {
    partitions.partition_point(|(territory, _)| territory.start <= token)
}

/// The common prefix of all keys in `start..end`.
fn common_prefix<'a>(start: &'a [u8], end: &[u8]) -> &'a [u8] {
    let same = start.iter().zip(end).take_while(|(one, other)| one == other).count();
    // All keys in "ab".."ac" begin with "ab".
    let next = start.get(same).and_then(|byte| byte.checked_add(1));
    let ends_there = next.is_some_and(|next| end[same..] == [next]);
    &start[..same + usize::from(ends_there)]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyspace::{KeyKind, Placement};
    use bytes::Bytes;
    use proptest::prelude::*;

    const HASH: u32 = 2;
    const PREFIX: u32 = 3;
    const RANGE: u32 = 4;
    const OWN_RING: u32 = 5;

    fn keyspace(number: u32) -> KeyspaceId {
        let placement = match number {
            PREFIX => Placement::Prefix(b'/'),
            RANGE => Placement::Range,
            1 => Placement::Whole,
            _ => Placement::Hash,
        };
        KeyspaceId::new(number, placement, KeyKind::Text)
    }

    fn key(number: u32, text: &str) -> EncodedKey {
        EncodedKey::from_parts(keyspace(number), text.as_bytes())
    }

    /// Eight shared partitions, three of an ordered keyspace, and two of a keyspace with its own ring.
    fn map() -> PartitionMap {
        let ring = |keyspace, count: u64, first: u32| {
            (0..count).map(move |at| {
                let start = Token(u64::MAX / count * at + 7);
                (Territory { keyspace, start, ..Territory::default() }, PartitionId(first + at as u32))
            })
        };
        let ordered = ["", "h", "p"].into_iter().zip(20..).map(|(first, id)| {
            let first_key = Bytes::from_static(first.as_bytes());
            (
                Territory { keyspace: Some(keyspace(RANGE)), first_key, ..Territory::default() },
                PartitionId(id),
            )
        });
        let own = ring(Some(keyspace(OWN_RING)), 2, 30);
        PartitionMap::new(own.chain(ordered).chain(ring(None, 8, 1)))
    }

    #[test]
    fn keys_are_found_by_hash_or_order() {
        let map = map();
        let at = |number, text: &str| map.partition_of(&key(number, text)).expect("it is founded").0;
        assert_eq!(["", "a", "h", "oz", "p", "z"].map(|text| at(RANGE, text)), [20, 20, 21, 21, 22, 22]);
        assert_eq!(at(HASH, "a{x}"), at(HASH, "{x}b"));
        assert_eq!(at(PREFIX, "x/1"), at(PREFIX, "x/2/3"));
        assert!((0..50).all(|number| (30..32).contains(&at(OWN_RING, &number.to_string()))));
        let seen: BTreeSet<_> = (0..200).map(|number| at(1, &number.to_string())).collect();
        assert!(seen.into_iter().eq(1..9), "all shared ones have keys");
        assert_eq!(PartitionMap::default().partition_of(&key(1, "a")), None);
    }

    #[test]
    fn ranges_map_to_only_the_necessary_partitions() {
        let map = map();
        let within =
            |number, start: &str, end: &str| map.partitions_in(&key(number, start), &key(number, end)).len();
        assert_eq!([within(1, "a/", "a0"), within(HASH, "a{x", "a{y"), within(PREFIX, "a", "b")], [8; 3]);
        assert_eq!(
            [within(HASH, "a{x}", "a{x~"), within(PREFIX, "a/", "a0"), within(PREFIX, "a/5", "a/7")],
            [1; 3]
        );
        assert_eq!([within(RANGE, "a", "h"), within(RANGE, "a", "h0"), within(RANGE, "", "z")], [1, 2, 3]);
        let end = EncodedKey::from_parts(KeyspaceId(keyspace(RANGE).0 + 1), b"");
        assert_eq!(map.partitions_in(&key(RANGE, "i"), &end), [PartitionId(21), PartitionId(22)]);
        assert_eq!(PartitionMap::default().partitions_in(&key(PREFIX, "a/"), &key(PREFIX, "a0")), []);
    }

    proptest! {
        #[test]
        fn the_partition_of_each_key_in_a_range_is_among_those_of_the_range(
            number in 1..6_u32, start in "[a-c/{}]{0,4}", end in "[a-c/{}]{0,4}", text in "[a-c/{}]{1,6}",
        ) {
            let (map, key, range) = (map(), key(number, &text), (key(number, &start), key(number, &end)));
            if range.0 <= key && key < range.1 {
                let home = map.partition_of(&key).expect("it is founded");
                prop_assert!(map.partitions_in(&range.0, &range.1).contains(&home));
            }
        }
    }
}
