//! The keys of change records, which logical decoding reads.
//!
//! ```text
//! KeyspaceId::CHANGES │ transaction ID │ number in the transaction │ home
//! ```
//!
//! The *home* is an encoded key of another keyspace, usually that of the changed row. It alone decides the record's partition, so a record
//! follows its row through splits, merges and placement policies. The records of a transaction sort in the order of their numbers.
//!
//! A record is history from the start: it never counts as live data, only history scans return it, and it goes with the GC floor.

use crate::TxnId;
use crate::ids::{KeyspaceId, NodeId};
use crate::key::{EncodedKey, keyspace_of, same_token_prefix};
use crate::keyspace::Placement;
use std::borrow::Cow;
use std::ops::Range;

/// Where the home begins.
const HOME: usize = EncodedKey::KEYSPACE_BYTES + size_of::<u64>() + size_of::<NodeId>() + size_of::<u64>();

/// The encoded keys between which all records lie.
pub const RECORDS: Range<[u8; EncodedKey::KEYSPACE_BYTES]> =
    KeyspaceId::CHANGES.0.to_be_bytes()..(KeyspaceId::CHANGES.0 + 1).to_be_bytes();

/// The key of a transaction's record, in the partition of `home`.
pub fn record_key(txn: TxnId, number: u64, home: &EncodedKey) -> EncodedKey {
    let whole = home.as_bytes();
    let needed = same_token_prefix(whole).filter(|_| home.keyspace().placement() == Placement::Column);
    let (begin, node) = (txn.begin.0.to_be_bytes(), txn.node.0.to_be_bytes());
    let key = [&begin[..], &node, &number.to_be_bytes(), needed.unwrap_or(whole)].concat();
    EncodedKey::from_parts(KeyspaceId::CHANGES, &key)
}

/// The bounds that include all records.
pub fn all_records() -> (EncodedKey, EncodedKey) {
    [KeyspaceId::CHANGES, KeyspaceId(KeyspaceId::CHANGES.0 + 1)]
        .map(|id| EncodedKey::from_parts(id, b""))
        .into()
}

/// The home of an encoded key, if that is a record's.
#[inline]
pub fn home_of(encoded: &[u8]) -> Option<&[u8]> {
    (keyspace_of(encoded) == KeyspaceId::CHANGES).then(|| encoded.get(HOME..))?
}

impl EncodedKey {
    /// Whether it is the key of a [change record](self).
    #[inline]
    pub fn is_change_record(&self) -> bool {
        home_of(self.as_bytes()).is_some()
    }

    /// The key that decides its partition. Only a change record has another than its own.
    #[inline]
    pub fn home(&self) -> Cow<'_, Self> {
        let home = self.is_change_record().then(|| {
            self.as_bytes().get(HOME..).filter(|home| home.len() >= Self::KEYSPACE_BYTES).map(Self::copied)
        });
        home.flatten().map_or(Cow::Borrowed(self), Cow::Owned)
    }
}
