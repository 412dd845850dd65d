//! Markers: keys in an automatic index which state that it is incomplete.
//!
//! A row whose entry would be too long has a marker instead, and so has an index that writers no longer maintain. A statement reads the
//! marker range at its snapshot before it reads the index. So neither case needs a writer to wait for readers, or for other nodes.

use crate::definitions::Index;
use crate::definitions::auto_index::Reason;
use crate::store::{Range, ReadMode};
use bytes::Bytes;
use sha2::{Digest, Sha256};

/// The longest key that the cluster stores.
pub(crate) const KEY_BYTES_MAX: usize = 1024;

/// The marker of a removed index, and the prefix of all others. No encoded column begins with a zero byte.
pub const REMOVED: &[u8] = b"\0/";

/// The marker of a row.
pub(super) fn of_row(row_key: &[u8]) -> Bytes {
    [REMOVED, &Sha256::digest(row_key)[..]].concat().into()
}

/// The marker of a transaction that has left entries out. It is random, so that two such transactions do not conflict.
pub fn of_transaction(random: u64) -> Bytes {
    [REMOVED, &random.to_be_bytes()].concat().into()
}

/// Why an index with this marker must go.
pub fn reason(marker: &[u8]) -> Reason {
    if marker.len() == REMOVED.len() + Sha256::output_size() { Reason::Oversized } else { Reason::BulkWrite }
}

/// The range that holds the first marker of an index.
pub fn range(index: &Index) -> Range {
    let end = Some(Bytes::from_static(b"\x000"));
    Range {
        keyspace: index.keyspace.clone(),
        start: REMOVED.into(),
        end,
        limit: 1,
        read_mode: ReadMode::Snapshot,
    }
}
