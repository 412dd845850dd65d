//! Keys: validation, stored encoding, and position on the ring.

use crate::error::Error;
use crate::ids::KeyspaceId;
use crate::keyspace::{KeyKind, Placement, row_of_local};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::fmt;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// A valid key of some keyspace. Its bytes are shared, so a clone is cheap.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key(Bytes);

impl Key {
    /// Checks a key for a keyspace.
    ///
    /// # Errors
    /// As [`KeyKind::check`].
    pub fn of(keyspace: KeyspaceId, bytes: Bytes) -> Result<Self, Error> {
        keyspace.keys().check(&bytes)?;
        Ok(Self(bytes))
    }

    /// Checks a key for `default`: UTF-8, 1 to [`KEY_BYTES_MAX`](crate::limits::KEY_BYTES_MAX) bytes.
    ///
    /// # Errors
    /// As [`KeyKind::check`].
    pub fn new(bytes: Bytes) -> Result<Self, Error> {
        KeyKind::Text.check(&bytes)?;
        Ok(Self(bytes))
    }

    /// The key's bytes.
    #[inline]
    pub fn as_bytes(&self) -> &Bytes {
        &self.0
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", String::from_utf8_lossy(&self.0))
    }
}

/// A key as it is stored: the keyspace's number in four big-endian bytes, then the key. Order within a
/// keyspace is the order of keys, so a scan is a range.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct EncodedKey(Bytes);

impl EncodedKey {
    /// How many bytes the keyspace's number takes.
    #[doc(hidden)]
    pub const KEYSPACE_BYTES: usize = 4;

    /// Joins a keyspace and a key.
    pub fn new(keyspace: KeyspaceId, key: &Key) -> Self {
        Self::from_parts(keyspace, key.as_bytes())
    }

    /// Joins a keyspace and raw bytes: a scan bound, which need not be a valid key.
    pub fn from_parts(keyspace: KeyspaceId, bytes: &[u8]) -> Self {
        let mut joined = Vec::with_capacity(Self::KEYSPACE_BYTES + bytes.len());
        joined.extend_from_slice(&keyspace.0.to_be_bytes());
        joined.extend_from_slice(bytes);
        Self(joined.into())
    }

    /// The immediate successor of a key, formed by appending a zero byte.
    pub fn after(keyspace: KeyspaceId, key: &[u8]) -> Self {
        let mut next = key.to_vec();
        next.push(0);
        Self::from_parts(keyspace, &next)
    }

    /// The first key after this one.
    pub fn successor(&self) -> Self {
        Self([&self.0[..], &[0]].concat().into())
    }

    /// Wraps an encoded key that was read from the log, a checkpoint or a peer.
    ///
    /// # Errors
    /// `invalid` when they are too short to hold a keyspace.
    #[inline]
    pub fn from_stored(bytes: Bytes) -> Result<Self, Error> {
        if bytes.len() < Self::KEYSPACE_BYTES {
            return Err(Error::invalid(format!("a stored key has only {} bytes", bytes.len())));
        }
        Ok(Self(bytes))
    }

    /// Copies bytes that [`Self::as_bytes`] returned.
    #[doc(hidden)]
    #[inline]
    pub fn copied(bytes: &[u8]) -> Self {
        Self(Bytes::copy_from_slice(bytes))
    }

    /// All bytes, keyspace first.
    #[inline]
    pub fn as_bytes(&self) -> &Bytes {
        &self.0
    }

    /// The key's keyspace.
    #[inline]
    pub fn keyspace(&self) -> KeyspaceId {
        keyspace_of(&self.0)
    }

    /// The key's own bytes, without the keyspace.
    #[inline]
    pub fn user_key(&self) -> Bytes {
        self.0.slice(Self::KEYSPACE_BYTES..)
    }

    /// Like [`Self::user_key`], but consumes the encoded key.
    #[inline]
    pub fn into_user_key(mut self) -> Bytes {
        bytes::Buf::advance(&mut self.0, Self::KEYSPACE_BYTES);
        self.0
    }

    /// Whether it is the key of a partition's internal record.
    #[inline]
    pub fn is_internal(&self) -> bool {
        is_internal(&self.0)
    }

    /// The key's position on a ring. In a colocation group, all keys of an ordered keyspace have the same one.
    pub(crate) fn ring_token(&self) -> Token {
        ring_token_of(&self.0)
    }

    /// The key's position on the ring, if its keyspace is not ordered.
    pub fn token(&self) -> Token {
        token_of(&self.0)
    }
}

/// [`EncodedKey::ring_token`] of an encoded key.
pub fn ring_token_of(encoded: &[u8]) -> Token {
    let keyspace = keyspace_of(encoded);
    if keyspace.placement().is_ordered() { Token::of_part(keyspace, &[]) } else { token_of(encoded) }
}

fn token_of(encoded: &[u8]) -> Token {
    let keyspace = keyspace_of(encoded);
    match keyspace.placement() {
        Placement::Whole => Token(xxh3_64(encoded)),
        Placement::LOCAL => match row_of_local(encoded) {
            Some(row) => Token::of_column(Placement::Column.shared_part(row).unwrap_or(row)),
            None => Token(xxh3_64(encoded)),
        },
        placement => {
            let key = encoded.get(EncodedKey::KEYSPACE_BYTES..).unwrap_or_default();
            Token::of_part(keyspace, placement.shared_part(key).unwrap_or(key))
        }
    }
}

/// A prefix of an encoded key such that all keys with that prefix have the same position on a ring.
pub fn same_token_prefix(encoded: &[u8]) -> Option<&[u8]> {
    let (keyspace, key) = encoded.split_at_checked(EncodedKey::KEYSPACE_BYTES)?;
    match keyspace_of(encoded).placement() {
        Placement::Whole | Placement::Hash | Placement::LOCAL => None,
        Placement::Range | Placement::Directory => Some(keyspace),
        placement @ (Placement::Prefix(_) | Placement::Column) => {
            // It includes the separator.
            placement.shared_part(key).map(|part| &encoded[..=keyspace.len() + part.len()])
        }
    }
}

/// The first key after all that begin with `prefix`; none when there is no such key.
pub fn after_prefix(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|&byte| byte != 0xff)?;
    let mut after = prefix[..=last].to_vec();
    after[last] += 1;
    Some(after)
}

/// The keyspace of an encoded key.
#[inline]
pub fn keyspace_of(encoded: &[u8]) -> KeyspaceId {
    encoded.first_chunk().map_or(KeyspaceId::INTERNAL, |id| KeyspaceId(u32::from_be_bytes(*id)))
}

/// Whether an encoded key belongs to a partition's internal record.
#[inline]
pub fn is_internal(encoded: &[u8]) -> bool {
    encoded.starts_with(&KeyspaceId::INTERNAL.0.to_be_bytes())
}

impl fmt::Debug for EncodedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.escape_ascii().to_string())
    }
}

/// A point on the 64-bit ring: an XXH3 hash.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Token(pub u64);

impl Token {
    /// The token of all keys of a keyspace whose placement is determined by `part`.
    pub(crate) fn of_part(keyspace: KeyspaceId, part: &[u8]) -> Self {
        // Other placements seed the hash with the keyspace, so that equal components of different keyspaces spread the load.
        match keyspace.placement() {
            Placement::Column => Self::of_column(part),
            _ => Self(xxh3_64_with_seed(part, keyspace.0.into())),
        }
    }

    fn of_column(part: &[u8]) -> Self {
        Self(xxh3_64_with_seed(part, 0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn order_within_a_keyspace_is_the_order_of_keys() {
        let encode = |text: &'static str| {
            EncodedKey::new(
                KeyspaceId::DEFAULT,
                &Key::new(Bytes::from_static(text.as_bytes())).expect("valid"),
            )
        };
        assert!(encode("a") < encode("a\0"));
        assert!(encode("a\0") < encode("ab"));
        assert!(encode("zz") < EncodedKey::from_parts(KeyspaceId(2), b""));
        assert_eq!(encode("abc").user_key(), "abc");
    }

    #[test]
    fn a_local_entry_has_the_token_of_its_row() {
        let [rows, index] = [(7, Placement::Column), (8, Placement::LOCAL)]
            .map(|(number, placement)| KeyspaceId::new(number, placement, KeyKind::Bytes));
        let entry = EncodedKey::from_parts(index, b"noon/tenant/42\0\x09");
        assert_eq!(entry.token(), EncodedKey::from_parts(rows, b"tenant/42").token());
        assert_eq!(same_token_prefix(entry.as_bytes()), None);
    }

    #[test]
    fn the_token_of_a_key_never_changes() {
        let key = EncodedKey::from_parts(KeyspaceId::DEFAULT, b"where am I?");
        assert_eq!(key.token(), Token(xxh3_64(b"\0\0\0\x01where am I?")));
        let keyspace = KeyspaceId::new(7, Placement::Hash, KeyKind::Text);
        let [tagged, whole] =
            [&b"where {am} I?"[..], b"am"].map(|key| EncodedKey::from_parts(keyspace, key).token());
        assert_eq!((tagged, whole), (Token(5_760_459_335_859_894_172), Token(5_760_459_335_859_894_172)));
    }
}
