//! Decides which versions a merge of a partition's runs keeps.

use super::PartitionHeader;
use super::dropped::Purged;
use super::expiry::index;
use super::txn::{is_mark, part_of, records};
use crate::change_records::home_of;

use crate::key::{EncodedKey, is_internal, keyspace_of};
use crate::run::{Entry, MergeFilter, Verdict};
use crate::timestamp::Timestamp;
use crate::txn::TxnId;
use std::collections::BTreeMap;

/// Keeps the versions that a replica needs to restart from a given checkpoint or a later one.
#[derive(Debug)]
pub struct Retention {
    floor: Timestamp,
    /// Values up to this expiry and key no longer count as live.
    ended: Option<(Timestamp, EncodedKey)>,
    purged: Purged,
    /// Records of undecided transactions below this key belong to earlier checkpoints.
    first_holding: EncodedKey,
    /// The first staged part of each transaction that is still needed.
    staged: BTreeMap<TxnId, u32>,
    includes_oldest: bool,
}

impl Retention {
    /// `header` is that of a committed checkpoint. A later GC floor would discard versions that replaying the log needs.
    /// `includes_oldest` says whether no other run has older versions of the inputs' keys.
    pub fn new(header: &PartitionHeader, includes_oldest: bool) -> Self {
        Self {
            floor: header.gc_floor,
            ended: header.ended.clone(),
            purged: match header.lifecycle.is_pinned() {
                true => Purged::default(),
                false => Purged::of(header.purged.clone(), header.forgotten.clone()),
            },
            first_holding: records::first_key(header.index),
            staged: header.staged.iter().copied().collect(),
            includes_oldest,
        }
    }

    fn has_ended(&self, end: Timestamp, key: &[u8]) -> bool {
        self.ended.as_ref().is_some_and(|(last, last_key)| (end, key) <= (*last, last_key.as_bytes()))
    }
}

impl MergeFilter for Retention {
    fn decide(&self, entry: &Entry<'_>) -> Verdict {
        let Entry { key, timestamp, value, expires } = *entry;
        if self.purged.contains(keyspace_of(key))
            || records::is_holding(key) && *key < *self.first_holding.as_bytes()
            || part_of(key).is_some_and(|(txn, part)| self.staged.get(&txn).is_none_or(|&first| part < first))
        {
            return Verdict::Discard;
        }
        if let Some((end, indexed)) = index::decode(key)
            && (self.has_ended(end, indexed) || self.purged.contains(keyspace_of(indexed)))
        {
            return Verdict::Discard;
        }
        if timestamp > self.floor && !is_internal(key) {
            return Verdict::Keep;
        }
        if home_of(key).is_some() {
            return Verdict::Discard;
        }
        let is_dead =
            value.is_none() || expires.is_some_and(|end| end < self.floor && self.has_ended(end, key));
        // A tombstone hides versions in older runs, and a mark counts until the floor has passed it.
        let is_needed = !self.includes_oldest || is_mark(key) && timestamp > self.floor;
        if is_dead && !is_needed { Verdict::Discard } else { Verdict::KeepLast }
    }
}
