//! Foreign keys, which are checked in the partition of the parent key.
//!
//! A transaction that deletes a parent has checked for children at some timestamp. It may commit only if no child was added since. Children
//! can be in any partition, so each commit that adds one leaves a *mark* in the parent's partition, and the delete checks its timestamp.
//!
//! A mark is a tombstone in the internal keyspace. It is removed below the GC floor, where no transaction may have read.

use super::super::PartitionState;
use crate::ids::KeyspaceId;
use crate::key::{EncodedKey, is_internal};
use crate::mvcc::Version;
use crate::timestamp::Timestamp;

/// The first byte of a mark's key.
const TAG: u8 = b'm';

pub(in crate::partition) fn mark_of(key: &EncodedKey) -> EncodedKey {
    EncodedKey::from_parts(KeyspaceId::INTERNAL, &[&[TAG], key.as_bytes()].concat())
}

pub(in crate::partition) fn is_mark(encoded: &[u8]) -> bool {
    is_internal(encoded) && encoded.get(size_of::<KeyspaceId>()) == Some(&TAG)
}

impl PartitionState {
    /// When the last reference to a key was committed. It may be forgotten if that was below the GC floor.
    pub(super) fn last_referred_to(&self, key: &EncodedKey) -> Option<Timestamp> {
        self.keys.get(mark_of(key).as_bytes()).map(|chain| chain.newest().timestamp)
    }

    /// A reference to a key was committed. Commits may be resolved in any order.
    pub(super) fn mark_referred_to(&mut self, key: &EncodedKey, timestamp: Timestamp) {
        if timestamp > self.gc_floor && self.last_referred_to(key) < Some(timestamp) {
            let mark = mark_of(key);
            let version = Version { timestamp, index: self.applied, value: None, ends: None };
            self.install_at(
                self.keys.find(mark.as_bytes()),
                &mark,
                version,
                self.horizon().of(mark.as_bytes()),
            );
        }
    }
}
