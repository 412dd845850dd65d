//! The storage format of values in keyspaces that have compression enabled.
//!
//! ```text
//! plain   0 · value
//! LZ4     1 · length of the value (4) · its LZ4 block
//! ```
//!
//! The node that receives a write compresses the value, and the node that answers a read decompresses it. The
//! value stays compressed in the log, in memory, in checkpoints and during replication. An empty value is
//! stored unchanged, so that responses without a value need no special case.

use crate::error::Error;
use crate::ids::KeyspaceId;
use bytes::{BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// How a keyspace stores its values.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Compression {
    /// Uncompressed.
    #[default]
    None,
    /// Compressed with LZ4, where that makes them shorter.
    Lz4,
}

const PLAIN: u8 = 0;
const LZ4: u8 = 1;

const LENGTH_BYTES: usize = 4;

/// Shorter values are stored uncompressed, because LZ4 does not shrink them.
const BYTES_MIN: usize = 64;

/// The value as the keyspace stores it.
pub fn stored(keyspace: KeyspaceId, value: Bytes) -> Bytes {
    if keyspace.compression() == Compression::None || value.is_empty() {
        return value;
    }
    let compressed = (value.len() >= BYTES_MIN).then(|| lz4_flex::block::compress(&value));
    match compressed.filter(|block| block.len() + LENGTH_BYTES < value.len()) {
        Some(block) => {
            let mut out = BytesMut::with_capacity(1 + LENGTH_BYTES + block.len());
            out.put_u8(LZ4);
            out.put_u32(value.len() as u32);
            out.put_slice(&block);
            out.freeze()
        }
        None => stored_plain(keyspace, value),
    }
}

/// Like [`stored`], but never compresses, so the result is the same on all replicas regardless of their LZ4 version.
pub(crate) fn stored_plain(keyspace: KeyspaceId, value: Bytes) -> Bytes {
    if keyspace.compression() == Compression::None || value.is_empty() {
        return value;
    }
    let mut out = BytesMut::with_capacity(1 + value.len());
    out.put_u8(PLAIN);
    out.put_slice(&value);
    out.freeze()
}

/// Decodes a stored value.
///
/// # Errors
/// `internal` for bytes that the keyspace cannot have stored.
pub fn restored(keyspace: KeyspaceId, stored: &Bytes) -> Result<Bytes, Error> {
    if keyspace.compression() == Compression::None || stored.is_empty() {
        return Ok(stored.clone());
    }
    match look(keyspace, stored)? {
        Cow::Borrowed(value) => Ok(stored.slice_ref(value)),
        Cow::Owned(value) => Ok(value.into()),
    }
}

/// Like [`restored`], but borrows from the stored bytes where possible.
pub(crate) fn look(keyspace: KeyspaceId, stored: &[u8]) -> Result<Cow<'_, [u8]>, Error> {
    if keyspace.compression() == Compression::None {
        return Ok(Cow::Borrowed(stored));
    }
    let damaged = || Error::internal("a compressed value is damaged");
    match stored.split_first() {
        None => Ok(Cow::Borrowed(stored)),
        Some((&PLAIN, value)) => Ok(Cow::Borrowed(value)),
        Some((&LZ4, rest)) => {
            let (_, block) = rest.split_at_checked(LENGTH_BYTES).ok_or_else(damaged)?;
            let value = lz4_flex::block::decompress(block, length(keyspace, stored));
            value.map(Cow::Owned).map_err(|_| damaged())
        }
        Some(_) => Err(damaged()),
    }
}

/// The uncompressed length of a stored value.
#[inline]
pub fn length(keyspace: KeyspaceId, stored: &[u8]) -> usize {
    match (keyspace.compression(), stored.split_first()) {
        (Compression::Lz4, Some((&LZ4, rest))) => {
            rest.first_chunk().map_or(0, |length| u32::from_be_bytes(*length) as usize)
        }
        (Compression::Lz4, Some((_, value))) => value.len(),
        _ => stored.len(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyspace::{KeyKind, Placement};
    use proptest::prelude::*;

    fn compressed() -> KeyspaceId {
        KeyspaceId::new(7, Placement::Hash, KeyKind::Text).with_compression(Compression::Lz4)
    }

    #[test]
    fn repetitive_values_are_compressed() {
        let value = Bytes::from("name=Ada; ".repeat(100));
        assert!(stored(compressed(), value.clone()).len() < 40);
        assert_eq!(stored(KeyspaceId::DEFAULT, value.clone()), value);
    }

    #[test]
    fn damaged_values_are_rejected() {
        let value = stored(compressed(), Bytes::from("ab".repeat(100)));
        for bytes in [&b"\x07abc"[..], &[LZ4], &value[..value.len() - 1]] {
            let error = restored(compressed(), &Bytes::copy_from_slice(bytes)).expect_err("damaged");
            assert_eq!(error.message, "a compressed value is damaged");
        }
    }

    proptest! {
        #[test]
        fn stored_values_round_trip(
            part in prop::collection::vec(any::<u8>(), 0..40), times in 0..20_usize, is_compressed: bool,
        ) {
            let keyspace = if is_compressed { compressed() } else { KeyspaceId::DEFAULT };
            let value = Bytes::from(part.repeat(times));
            for stored in [stored(keyspace, value.clone()), stored_plain(keyspace, value.clone())] {
                prop_assert_eq!(length(keyspace, &stored), value.len());
                prop_assert_eq!(&restored(keyspace, &stored).expect("just stored"), &value);
            }
        }
    }
}
