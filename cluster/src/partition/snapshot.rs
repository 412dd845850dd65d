//! Snapshots for other replicas, streamed in chunks while the partition continues to serve requests.
//!
//! A snapshot at log index i consists of the versions with an index up to i. While it is pinned, pruning keeps each key's
//! newest such version, and all that a read above the snapshot's GC floor can see. Until the receiver has applied the log
//! after the snapshot, it serves historical reads down to that floor, however far the sender's floor has advanced.

use super::txn::records;
use super::{PartitionHeader, PartitionState};
use crate::key::EncodedKey;
use crate::mvcc::StoredVersion;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::ops::Bound;

/// The bytes charged to a chunk for a key without versions in the snapshot. This bounds the work of a chunk
/// even if there is nothing to send.
const EMPTY_KEY_BYTES: usize = 64;

/// The position of a snapshot stream: it continues after this version of this key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotCursor {
    key: EncodedKey,
    timestamp: Timestamp,
}

/// A snapshot that is being streamed.
#[derive(Debug)]
pub(super) struct Pin {
    /// The reference count.
    count: u32,
    /// The records of the holdings at that index. Their keys sort after all others.
    held: Vec<StoredVersion>,
    /// The GC floor at that index, which becomes the receiver's initial floor.
    pub(super) gc_floor: Timestamp,
}

impl PartitionState {
    /// Pins the current state until [`Self::unpin_snapshot`] is called with the header's index. Pins of the
    /// same index are counted.
    pub fn pin_snapshot(&mut self) -> PartitionHeader {
        let gc_floor = self.gc_floor;
        let pin = || Pin { count: 0, held: records::encode(&self.holdings, self.applied), gc_floor };
        self.pins.entry(self.applied).or_insert_with(pin).count += 1;
        self.header()
    }

    /// Releases a pin. Does nothing if the index is not pinned.
    pub fn unpin_snapshot(&mut self, index: u64) {
        if let Some(pins) = self.pins.get_mut(&index) {
            pins.count -= 1;
            if pins.count == 0 {
                self.pins.remove(&index);
            }
        }
    }

    /// The next versions after `after` of the snapshot pinned at `header_index`: about `bytes_max` bytes, and
    /// at least one version if one is found. Continue from the returned cursor until it is none. A chunk can
    /// be empty before the end, if many keys are newer than the snapshot.
    pub fn snapshot_chunk(
        &self,
        header_index: u64,
        after: Option<&SnapshotCursor>,
        bytes_max: usize,
    ) -> (Vec<StoredVersion>, Option<SnapshotCursor>) {
        let mut chunk = Vec::new();
        let mut cursor = after.cloned();
        let mut bytes = 0;
        let start = after.map_or(Bound::Unbounded, |after| Bound::Included(&after.key));
        for chain in self.keys.range((start, Bound::Unbounded)) {
            let sent = after.filter(|after| after.key.as_bytes() == chain.key()).map(|after| after.timestamp);
            if bytes >= bytes_max && cursor != after.cloned() {
                return (chunk, cursor);
            }
            // The previous chunk may have ended with this key's last version.
            let mut empty = sent.is_none();
            for version in chain.between(0, header_index, sent) {
                if bytes >= bytes_max && !chunk.is_empty() {
                    return (chunk, cursor);
                }
                let stored = StoredVersion { key: chain.to_key(), version: version.to_version() };
                bytes += stored.weight();
                cursor = Some(SnapshotCursor { key: stored.key.clone(), timestamp: version.timestamp });
                chunk.push(stored);
                empty = false;
            }
            if empty {
                bytes += EMPTY_KEY_BYTES;
                cursor = Some(SnapshotCursor { key: chain.to_key(), timestamp: Timestamp::MAX });
            }
        }
        let held = self.pins.get(&header_index).map_or(&[][..], |pin| &pin.held);
        for record in held.iter().filter(|record| after.is_none_or(|after| record.key > after.key)) {
            if bytes >= bytes_max && !chunk.is_empty() {
                return (chunk, cursor);
            }
            bytes += record.weight();
            cursor = Some(SnapshotCursor { key: record.key.clone(), timestamp: record.version.timestamp });
            chunk.push(record.clone());
        }
        (chunk, None)
    }
}
