//! The keys that a transaction at the level `snapshot` has read at its snapshot.
//!
//! A write of such a key may depend on the old value, so a lock taken later must not excuse a concurrent update.

use crate::ids::KeyspaceId;
use crate::key::EncodedKey;
use std::collections::BTreeSet;

/// Keys that are tracked. Beyond it, a read makes its whole keyspace count as observed, which can only cause more conflicts.
const KEYS_MAX: usize = 4096;

/// The same for ranges.
const RANGES_MAX: usize = 64;

/// Beyond this number of whole keyspaces, every key counts as observed.
const KEYSPACES_MAX: usize = 4096;

/// See the [module](self).
#[derive(Debug, Clone, Default)]
pub(super) struct Observed {
    keys: BTreeSet<EncodedKey>,
    ranges: Vec<(EncodedKey, EncodedKey)>,
    keyspaces: BTreeSet<KeyspaceId>,
    has_overflowed: bool,
}

impl Observed {
    pub(super) fn add_key(&mut self, key: &EncodedKey) {
        if self.keys.len() < KEYS_MAX {
            self.keys.insert(key.clone());
        } else {
            self.add_keyspace(key.keyspace());
        }
    }

    pub(super) fn add_range(&mut self, start: EncodedKey, end: EncodedKey) {
        let is_full = self.ranges.len() == RANGES_MAX;
        match self.ranges.last_mut() {
            // The pages of a scan follow each other.
            Some(last) if last.0 <= start && start <= last.1 => last.1 = end.max(last.1.clone()),
            _ if is_full && end <= EncodedKey::from_parts(KeyspaceId(start.keyspace().0 + 1), b"") => {
                self.add_keyspace(start.keyspace());
            }
            _ if is_full => self.has_overflowed = true,
            _ => self.ranges.push((start, end)),
        }
    }

    fn add_keyspace(&mut self, keyspace: KeyspaceId) {
        if self.keyspaces.len() < KEYSPACES_MAX {
            self.keyspaces.insert(keyspace);
        } else {
            self.has_overflowed = true;
        }
    }

    pub(super) fn contains(&self, key: &EncodedKey) -> bool {
        self.has_overflowed
            || self.keyspaces.contains(&key.keyspace())
            || self.keys.contains(key)
            || self.ranges.iter().any(|(start, end)| start <= key && key < end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: usize) -> EncodedKey {
        EncodedKey::from_parts(KeyspaceId::DEFAULT, &number.to_be_bytes())
    }

    #[test]
    fn a_whole_keyspace_counts_as_observed_beyond_the_limits() {
        let (mut keys, mut ranges) = (Observed::default(), Observed::default());
        (0..KEYS_MAX).for_each(|number| keys.add_key(&key(2 * number)));
        (0..RANGES_MAX).for_each(|number| ranges.add_range(key(2 * number), key(2 * number + 1)));
        for observed in [&keys, &ranges] {
            assert!(observed.contains(&key(2)) && !observed.contains(&key(3)));
        }

        keys.add_key(&key(1 << 20));
        ranges.add_range(key(1 << 20), key(1 << 21));
        assert!(keys.contains(&key(3)) && ranges.contains(&key(3)));

        let unread = EncodedKey::from_parts(KeyspaceId(1 << 20), b"k");
        assert!(!keys.contains(&unread) && !ranges.contains(&unread));
        (0..=KEYSPACES_MAX).for_each(|id| keys.add_key(&EncodedKey::from_parts(KeyspaceId(id as u32), b"k")));
        assert!(keys.contains(&unread));
    }
}
