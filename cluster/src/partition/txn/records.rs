//! Encodes the holdings as the records of a checkpoint or snapshot.
//!
//! All records are rewritten each time, with their log index in the key. A restore uses only those of its
//! header's index. Any records of earlier or uncommitted checkpoints that remain in the engine are garbage,
//! and are scheduled for removal.

use super::staged::Staged;
use super::{Held, Holdings, Unresolved};
use crate::error::Error;
use crate::ids::{KeyspaceId, PartitionId};
use crate::key::EncodedKey;
use crate::mvcc::{StoredVersion, Version};
use crate::timestamp::Timestamp;
use crate::txn::{Effects, TxnId};
use crate::wire;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The first byte of such a record's key; above those of outcomes, so that they come last.
const TAG: u8 = b't';

/// An internal key for a transaction: the tag, then its begin timestamp and node in big-endian, so that keys sort by age.
pub(super) fn name(tag: u8, txn: TxnId) -> EncodedKey {
    let mut bytes = [tag; 17];
    bytes[1..9].copy_from_slice(&txn.begin.0.to_be_bytes());
    bytes[9..].copy_from_slice(&txn.node.0.to_be_bytes());
    EncodedKey::from_parts(KeyspaceId::INTERNAL, &bytes)
}

#[derive(Debug, Serialize, Deserialize)]
enum Record {
    Held {
        txn: TxnId,
        anchor: PartitionId,
        expires: Timestamp,
        #[serde(default)]
        before: Option<Timestamp>,
    },
    Part {
        txn: TxnId,
        part: u32,
        effects: Effects,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        are_ranges_released: bool,
    },
    Unresolved {
        txn: TxnId,
        committed: Timestamp,
        participants: Vec<PartitionId>,
    },
    Staged {
        txn: TxnId,
        staged: Staged,
    },
    /// Only the migration of old checkpoints reads this. A run has an entry for each part instead.
    StagedPart {
        txn: TxnId,
        part: u32,
        encoded: Bytes,
    },
}

crate::messages!(Record);

/// Whether this is the key of a holdings record.
pub(in crate::partition) fn is_holding(bytes: &[u8]) -> bool {
    bytes.len() > 4 && bytes[..4] == KeyspaceId::INTERNAL.0.to_be_bytes() && bytes[4] == TAG
}

/// A key below those of the records of log index `index`, and above those of earlier indexes.
pub(in crate::partition) fn first_key(index: u64) -> EncodedKey {
    EncodedKey::from_parts(KeyspaceId::INTERNAL, &[&[TAG][..], &index.to_be_bytes()].concat())
}

/// The holdings at log index `index` as entries of a run, in the order of their keys.
pub(in crate::partition) fn encode(holdings: &Holdings, index: u64) -> Vec<StoredVersion> {
    let staged = holdings.stages.states().map(|(txn, staged)| Record::Staged { txn, staged: staged.clone() });
    let mut records: Vec<_> = staged.collect();
    for (&txn, held) in &holdings.held {
        let Held { anchor, expires, before, .. } = *held;
        records.push(Record::Held { txn, anchor, expires, before });
        for (&number, part) in &held.parts {
            let (effects, are_ranges_released) = (part.effects.clone(), part.are_ranges_released);
            records.push(Record::Part { txn, part: number, effects, are_ranges_released });
        }
    }
    for (&txn, unresolved) in &holdings.unresolved {
        let Unresolved { committed, participants } = unresolved.clone();
        records.push(Record::Unresolved { txn, committed, participants });
    }
    let stored = |(number, record): (usize, Record)| {
        let mut key = vec![TAG];
        key.extend(index.to_be_bytes());
        key.extend((number as u64).to_be_bytes());
        StoredVersion {
            key: EncodedKey::from_parts(KeyspaceId::INTERNAL, &key),
            version: Version {
                timestamp: Timestamp(1),
                index,
                value: Some(Bytes::from(wire::encode(&record))),
                ends: None,
            },
        }
    };
    let mut entries = holdings.stages.unflushed_versions();
    entries.extend(records.into_iter().enumerate().map(stored));
    entries
}

/// Restores one record, which must belong to the header's index.
///
/// # Errors
/// When it cannot be read.
pub(in crate::partition) fn restore(holdings: &mut Holdings, stored: &StoredVersion) -> Result<(), Error> {
    let bytes =
        stored.version.value.as_ref().ok_or_else(|| Error::internal("a held transaction is empty"))?;
    match crate::shared::decode_sharing(bytes)? {
        Record::Held { txn, anchor, expires, before } => holdings.change(txn, |held| {
            held.anchor = anchor;
            held.before = before;
            held.expires = expires;
        }),
        Record::Part { txn, part, effects, are_ranges_released } => {
            holdings.hold(txn, part, effects, are_ranges_released);
        }
        Record::Staged { txn, staged } => holdings.stages.restore(txn, staged),
        Record::StagedPart { txn, part, encoded } => {
            holdings.stages.restore_part((txn, part), stored.version.index, encoded);
        }
        Record::Unresolved { txn, committed, participants } => {
            holdings.finish(txn);
            holdings.add_unresolved(txn, Unresolved { committed, participants });
        }
    }
    Ok(())
}
