//! Versions of keys: a value or a tombstone, with its timestamp and the log entry that installed it.
//!
//! A version is identified by its key and timestamp. Checkpoints and snapshots consist of versions;
//! `partition/chain.rs` describes how a partition keeps a key's versions in memory.

use crate::digest::Digest;
use crate::key::EncodedKey;
use crate::timestamp::Timestamp;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::ops::Deref;

/// Values up to this length are stored in one allocation with their key. Copying a longer one costs more than the allocations that packing saves.
pub const PACKED_VALUE_BYTES_MAX: usize = 1024;

/// A version's memory cost besides its value: its timestamp, its log index and allocator rounding.
pub const VERSION_OVERHEAD_BYTES: usize = 32;

/// A key's memory cost besides its bytes and versions: its entry in the key index.
pub const KEY_OVERHEAD_BYTES: usize = 32;

/// The additional cost of a key that has older versions: their list, and its garbage collection entry.
pub const PAST_OVERHEAD_BYTES: usize = 192;

/// A key's value or tombstone as of a timestamp.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// When it was committed.
    pub timestamp: Timestamp,
    /// The index of the log entry that installed it.
    pub index: u64,
    /// The value; none is a tombstone: the key was deleted.
    pub value: Option<Bytes>,
    /// When the value expires; none if it does not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends: Option<Timestamp>,
}

/// The log index of versions that were read from a run, which does not store it. Every checkpoint has reached it.
const LOADED: u64 = 1;

/// The log index of a [stub](Version::stub) or [absence](Version::ABSENT). No entry has it.
const SYNTHETIC: u64 = 0;

/// Values up to this length are never replaced with a stub.
const STUBBED_BYTES_MIN: usize = 64;

pub(crate) const STUB_BYTES: usize = 16 + 4;

/// The digest and the length of a value.
pub(crate) type Stub = [u8; STUB_BYTES];

impl Version {
    /// Records in memory that the runs have no version of a key.
    pub(crate) const ABSENT: Self =
        Self { timestamp: Timestamp::ZERO, index: SYNTHETIC, value: None, ends: None };

    pub(crate) fn loaded(timestamp: Timestamp, value: Option<Bytes>, ends: Option<Timestamp>) -> Self {
        Self { timestamp, index: LOADED, value, ends }
    }

    /// Replaces a long value with its digest and length, which is all that overwriting it needs.
    pub(crate) fn stub(self, key: &[u8]) -> Self {
        let view = self.view();
        let is_long = view.value_bytes().is_some_and(|bytes| bytes > STUBBED_BYTES_MIN);
        match is_long.then(|| view.to_stub(key)).flatten() {
            Some(stub) => Self { index: SYNTHETIC, value: Some(Bytes::copy_from_slice(&stub)), ..self },
            None => self,
        }
    }

    pub(crate) fn view(&self) -> VersionView<'_> {
        let Self { timestamp, index, ends, .. } = *self;
        VersionView { timestamp, index, value: self.value.as_ref().map(Value::Shared), ends }
    }

    /// Its approximate size in memory, excluding its key.
    pub fn weight(&self) -> usize {
        self.view().weight()
    }
}

/// A version with its key, the unit of checkpoints and snapshots. Key and timestamp identify it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredVersion {
    /// The key.
    pub key: EncodedKey,
    /// The version.
    pub version: Version,
}

impl StoredVersion {
    /// About how many bytes it takes in memory and on the wire.
    pub fn weight(&self) -> usize {
        self.key.as_bytes().len() + self.version.weight()
    }
}

/// A borrowed view of a [`Version`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct VersionView<'a> {
    pub(crate) timestamp: Timestamp,
    pub(crate) index: u64,
    pub(crate) value: Option<Value<'a>>,
    pub(crate) ends: Option<Timestamp>,
}

impl<'a> VersionView<'a> {
    /// A version that expires at `end`, and of which nothing else is known.
    pub(crate) fn of_stub(stub: &'a Stub, end: Timestamp) -> Self {
        Self {
            timestamp: Timestamp::ZERO,
            index: SYNTHETIC,
            value: Some(Value::Packed(stub)),
            ends: Some(end),
        }
    }

    /// None for a tombstone.
    pub(crate) fn to_stub(self, key: &[u8]) -> Option<Stub> {
        let mut stub = [0; STUB_BYTES];
        let (digest, length) = stub.split_at_mut(size_of::<Digest>());
        digest.copy_from_slice(&self.digest(key)?.0.to_le_bytes());
        length.copy_from_slice(&(self.value_bytes()? as u32).to_le_bytes());
        Some(stub)
    }

    /// A value without an expiry that a run has.
    pub(crate) fn loaded(timestamp: Timestamp, value: &'a [u8]) -> Self {
        Self { timestamp, index: LOADED, value: Some(Value::Packed(value)), ends: None }
    }

    /// Whether there is a value at `time`, if this is the newest version up to then.
    pub(crate) fn lives_at(self, time: Timestamp) -> bool {
        self.value.is_some() && self.ends.is_none_or(|end| time < end)
    }

    /// Its part of the digest of live data.
    pub(crate) fn digest(self, key: &[u8]) -> Option<Digest> {
        let value = self.value?;
        if self.is_stub() {
            return value.first_chunk().map(|digest| Digest(u128::from_le_bytes(*digest)));
        }
        Some(Digest::of(key, self.timestamp, &value).of_ending(key, self.ends))
    }

    /// The length of its value, also if that is only on disk.
    pub(crate) fn value_bytes(self) -> Option<usize> {
        let value = self.value?;
        if self.is_stub() {
            return value.last_chunk().map(|bytes| u32::from_le_bytes(*bytes) as usize);
        }
        Some(value.len())
    }

    /// See [`Version::stub`]. Its value must not be returned to a reader.
    #[inline]
    pub(crate) fn is_stub(self) -> bool {
        self.index == SYNTHETIC && self.value.is_some()
    }

    /// See [`Version::ABSENT`].
    pub(crate) fn is_absence(self) -> bool {
        self.index == SYNTHETIC && self.value.is_none()
    }

    /// See [`Version::weight`].
    pub(crate) fn weight(self) -> usize {
        let end = self.ends.map_or(0, |end| size_of_val(&end));
        self.value.map_or(0, |value| value.len()) + end + VERSION_OVERHEAD_BYTES
    }

    pub(crate) fn to_version(self) -> Version {
        let Self { timestamp, index, value, ends } = self;
        Version { timestamp, index, value: value.map(Value::to_bytes), ends }
    }
}

/// The bytes of a value, and whether they must be copied to be retained.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Value<'a> {
    /// Part of a larger buffer; must be copied.
    Packed(&'a [u8]),
    /// Can be shared.
    Shared(&'a Bytes),
}

impl Value<'_> {
    pub(crate) fn to_bytes(self) -> Bytes {
        match self {
            Self::Packed(bytes) => Bytes::copy_from_slice(bytes),
            Self::Shared(bytes) => bytes.clone(),
        }
    }
}

impl Deref for Value<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Packed(bytes) => bytes,
            Self::Shared(bytes) => bytes,
        }
    }
}
