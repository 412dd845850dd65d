//! Keys: validation, stored encoding, and position on the ring.

use crate::error::Error;
use crate::ids::KeyspaceId;
use crate::keyspace::{KeyKind, Placement, row_of_local};
use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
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
#[derive(Clone)]
pub struct EncodedKey(KeyBytes);

/// The longest encoded key that needs no allocation, and whose copies count no references.
const INLINE_BYTES_MAX: usize = 38;

#[derive(Clone)]
enum KeyBytes {
    Inline(u8, [u8; INLINE_BYTES_MAX]),
    Shared(Bytes),
}

impl PartialEq for EncodedKey {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        self.as_bytes() == other.as_bytes()
    }
}

impl Eq for EncodedKey {}

impl Ord for EncodedKey {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        self.as_bytes().cmp(other.as_bytes())
    }
}

impl PartialOrd for EncodedKey {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Hash for EncodedKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.as_bytes().hash(state);
    }
}

impl Serialize for EncodedKey {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.as_bytes())
    }
}

impl<'de> Deserialize<'de> for EncodedKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        serde_bytes::deserialize(deserializer).map(|bytes: Cow<'de, [u8]>| Self::copied(&bytes))
    }
}

impl EncodedKey {
    /// How many bytes the keyspace's number takes.
    #[doc(hidden)]
    pub const KEYSPACE_BYTES: usize = 4;

    /// Joins a keyspace and a key.
    pub fn new(keyspace: KeyspaceId, key: &Key) -> Self {
        Self::from_parts(keyspace, key.as_bytes())
    }

    /// Joins a keyspace and raw bytes: a scan bound, which need not be a valid key.
    #[inline]
    pub fn from_parts(keyspace: KeyspaceId, bytes: &[u8]) -> Self {
        Self::joined(&keyspace.0.to_be_bytes(), bytes)
    }

    #[inline]
    fn joined(first: &[u8], second: &[u8]) -> Self {
        let (length, mut bytes) = (first.len() + second.len(), [0; INLINE_BYTES_MAX]);
        if length > INLINE_BYTES_MAX {
            return Self(KeyBytes::Shared([first, second].concat().into()));
        }
        bytes[..first.len()].copy_from_slice(first);
        bytes[first.len()..length].copy_from_slice(second);
        Self(KeyBytes::Inline(length as u8, bytes))
    }

    /// The immediate successor of a key, formed by appending a zero byte.
    pub fn after(keyspace: KeyspaceId, key: &[u8]) -> Self {
        Self::from_parts(keyspace, key).successor()
    }

    /// The first key after this one.
    pub fn successor(&self) -> Self {
        Self::joined(self.as_bytes(), &[0])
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
        Ok(Self(KeyBytes::Shared(bytes)))
    }

    /// Copies bytes that [`Self::as_bytes`] returned.
    #[doc(hidden)]
    #[inline]
    pub fn copied(bytes: &[u8]) -> Self {
        Self::joined(bytes, &[])
    }

    /// All bytes, keyspace first.
    #[inline]
    pub fn as_bytes(&self) -> &[u8] {
        match &self.0 {
            KeyBytes::Inline(length, bytes) => &bytes[..usize::from(*length).min(INLINE_BYTES_MAX)],
            KeyBytes::Shared(bytes) => bytes,
        }
    }

    /// The same, owned.
    pub fn to_bytes(&self) -> Bytes {
        self.bytes_from(0)
    }

    fn bytes_from(&self, start: usize) -> Bytes {
        match &self.0 {
            KeyBytes::Inline(..) => Bytes::copy_from_slice(&self.as_bytes()[start..]),
            KeyBytes::Shared(bytes) => bytes.slice(start..),
        }
    }

    /// The key's keyspace.
    #[inline]
    pub fn keyspace(&self) -> KeyspaceId {
        keyspace_of(self.as_bytes())
    }

    /// The key's own bytes, without the keyspace.
    #[inline]
    pub fn user_bytes(&self) -> &[u8] {
        &self.as_bytes()[Self::KEYSPACE_BYTES..]
    }

    /// The same, owned.
    pub fn user_key(&self) -> Bytes {
        self.bytes_from(Self::KEYSPACE_BYTES)
    }

    /// Whether it is the key of a partition's internal record.
    #[inline]
    pub fn is_internal(&self) -> bool {
        is_internal(self.as_bytes())
    }

    /// The key's position on a ring. In a colocation group, all keys of an ordered keyspace have the same one.
    pub(crate) fn ring_token(&self) -> Token {
        ring_token_of(self.as_bytes())
    }

    /// The key's position on the ring, if its keyspace is not ordered.
    pub fn token(&self) -> Token {
        token_of(self.as_bytes())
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
        f.write_str(&self.as_bytes().escape_ascii().to_string())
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
    fn short_and_long_keys_compare_and_encode_as_their_bytes() {
        for length in INLINE_BYTES_MAX - 6..INLINE_BYTES_MAX {
            let key = EncodedKey::from_parts(KeyspaceId::DEFAULT, &vec![7; length]);
            let stored = EncodedKey::from_stored(key.to_bytes()).expect("has a keyspace");
            assert_eq!((&key, key.user_key()), (&stored, vec![7; length].into()));
            assert_eq!(key.successor().user_bytes(), [key.user_bytes(), &[0]].concat());
            assert!(stored < key.successor());

            let encoded = rmp_serde::to_vec(&key).expect("encodes");
            assert_eq!(encoded, rmp_serde::to_vec(&key.to_bytes()).expect("encodes"));
            assert_eq!(rmp_serde::from_slice::<EncodedKey>(&encoded).expect("decodes"), key);
        }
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
