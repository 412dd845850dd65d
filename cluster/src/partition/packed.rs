//! A key and a small version of it, in one allocation.
//!
//! ```text
//! timestamp (8) │ log index, and expiry flag (8) │ key length, and value flag (2) │ expiry (8), if flagged │ key │ value
//! ```
//!
//! **Caveat:** every read copies the value.

use crate::limits::BINARY_KEY_BYTES_MAX;
use crate::mvcc::{PACKED_VALUE_BYTES_MAX, Value, Version, VersionView};
use crate::timestamp::Timestamp;

const HEADER_BYTES: usize = 8 + 8 + 2;

/// Set in the length of a key whose version has a value; without it the version is a tombstone.
const HAS_VALUE: u16 = 1 << 15;

/// Set in the log index of a version whose value has an expiry time.
const HAS_END: u64 = 1 << 63;

/// Encoded keys have four bytes more than their limit.
const _: () = assert!(BINARY_KEY_BYTES_MAX + 4 < HAS_VALUE as usize);

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Packed(Box<[u8]>);

impl Packed {
    /// None if the version is too large to be packed.
    pub(super) fn new(key: &[u8], version: VersionView<'_>) -> Option<Self> {
        let value = version.value.as_deref().unwrap_or_default();
        if value.len() > PACKED_VALUE_BYTES_MAX || key.len() >= usize::from(HAS_VALUE) {
            return None;
        }
        let has_value = if version.value.is_some() { HAS_VALUE } else { 0 };
        let end = version.ends.map(|end| end.0.to_le_bytes());
        let has_end = if end.is_some() { HAS_END } else { 0 };
        let end = end.as_ref().map_or(&[][..], |end| end);
        let mut bytes = Vec::with_capacity(HEADER_BYTES + end.len() + key.len() + value.len());
        bytes.extend_from_slice(&version.timestamp.0.to_le_bytes());
        bytes.extend_from_slice(&(version.index | has_end).to_le_bytes());
        bytes.extend_from_slice(&(key.len() as u16 | has_value).to_le_bytes());
        bytes.extend_from_slice(end);
        bytes.extend_from_slice(key);
        bytes.extend_from_slice(value);
        Some(Self(bytes.into()))
    }

    #[inline]
    pub(super) fn key(&self) -> &[u8] {
        self.parts().0
    }

    #[inline]
    pub(super) fn version(&self) -> VersionView<'_> {
        self.parts().1
    }

    /// Reads its first, middle and last byte, which loads all of a short version into the processor's cache.
    #[inline]
    pub(super) fn prefetch(&self) -> u8 {
        self.0[0] ^ self.0[self.0.len() / 2] ^ self.0[self.0.len() - 1]
    }

    #[inline(always)]
    #[allow(clippy::inline_always, reason = "most callers use few of the fields")]
    fn parts(&self) -> (&[u8], VersionView<'_>) {
        let (header, mut rest) = self.0.split_first_chunk::<HEADER_BYTES>().expect("there is a whole header");
        let number =
            |bytes: &[u8]| u64::from_le_bytes(*bytes.first_chunk().expect("there is a whole header"));
        let (index, key_length) = (number(&header[8..]), u16::from_le_bytes([header[16], header[17]]));
        let mut ends = None;
        if index & HAS_END != 0 {
            (ends, rest) = (Some(Timestamp(number(rest))), &rest[size_of::<Timestamp>()..]);
        }
        let (key, value) = rest.split_at(usize::from(key_length & !HAS_VALUE));
        let value = (key_length & HAS_VALUE != 0).then_some(Value::Packed(value));
        (key, VersionView { timestamp: Timestamp(number(header)), index: index & !HAS_END, value, ends })
    }
}

/// One of the versions of a key.
#[derive(Debug)]
pub(super) enum Kept {
    /// With the key or an empty one.
    Packed(Packed),
    /// Its value is shared with readers.
    Large(Box<Version>),
}

impl Kept {
    pub(super) fn new(key: &[u8], version: VersionView<'_>) -> Self {
        match Packed::new(key, version) {
            Some(packed) => Self::Packed(packed),
            None => Self::Large(Box::new(version.to_version())),
        }
    }

    #[inline]
    pub(super) fn view(&self) -> VersionView<'_> {
        match self {
            Self::Packed(packed) => packed.version(),
            Self::Large(version) => version.view(),
        }
    }
}
