//! Point reads. The caller must ensure that the log is applied far enough, and that the read is not below the GC floor.

use super::PartitionState;
use crate::compression;
use crate::key::EncodedKey;
use crate::mvcc::{Version, VersionView};
use crate::timestamp::Timestamp;
use crate::wire::Versioned;
use bytes::Bytes;

/// The answer has to be read from the partition's runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NotInMemory;

impl PartitionState {
    /// The value of `key` at `at`, if it had one. [`Timestamp::MAX`] reads the latest value. If that has a
    /// TTL, it may have expired since the last entry, so the caller must check it against the current time.
    ///
    /// # Errors
    /// When the version is on disk.
    pub fn get(&self, key: &EncodedKey, at: Timestamp) -> Result<Option<Versioned>, NotInMemory> {
        match self.visible(key, at)? {
            Some(version) if version.is_stub() => Err(NotInMemory),
            version => Ok(version.and_then(|version| self.live(version, at))),
        }
    }

    /// Like [`Self::get`] for the latest version, but omits the value.
    ///
    /// # Errors
    /// When the version is on disk.
    pub fn exists(&self, key: &EncodedKey) -> Result<Option<Versioned>, NotInMemory> {
        let live = self.visible(key, Timestamp::MAX)?.filter(|newest| newest.lives_at(self.last_timestamp));
        Ok(live.map(|live| Versioned { value: Bytes::new(), version: live.timestamp, ends: live.ends }))
    }

    /// Makes lookups of the first few dozen of these keys faster, if they follow at once.
    pub fn prefetch<'k>(&self, keys: impl ExactSizeIterator<Item = &'k EncodedKey>) {
        self.keys.prefetch(keys.map(|key| &key.as_bytes()[..]));
    }

    /// The timestamp of a key's newest version in memory, which may be a tombstone.
    pub fn newest_timestamp(&self, key: &EncodedKey) -> Option<Timestamp> {
        self.keys.get(key.as_bytes()).map(|chain| chain.newest().timestamp)
    }

    /// The result of a read at `at` for which the runs returned this version.
    pub fn get_loaded(&self, version: Option<&Version>, at: Timestamp) -> Option<Versioned> {
        self.live(version?.view(), at)
    }

    fn visible(&self, key: &EncodedKey, at: Timestamp) -> Result<Option<VersionView<'_>>, NotInMemory> {
        match self.keys.find_resident(key.as_bytes()) {
            Ok(place) => {
                self.keys.touch(place);
                match self.keys.at(place).visible(at) {
                    None if at < self.keys.coverage(place).floor => Err(NotInMemory),
                    version => Ok(version),
                }
            }
            Err(coverage) if coverage.answers(at) => Ok(None),
            Err(_) => Err(NotInMemory),
        }
    }

    pub(super) fn live(&self, version: VersionView<'_>, at: Timestamp) -> Option<Versioned> {
        let value = version.value.filter(|_| version.lives_at(self.time_of(at)))?.to_bytes();
        Some(Versioned { value, version: version.timestamp, ends: version.ends })
    }

    /// A lower bound on the current time for a read at `at`.
    pub(super) fn time_of(&self, at: Timestamp) -> Timestamp {
        if at == Timestamp::MAX { self.last_timestamp } else { at }
    }

    /// The length of the current value of `key`; zero if it is not in memory.
    pub fn value_bytes(&self, key: &EncodedKey) -> usize {
        let newest =
            self.keys.get(key.as_bytes()).map(|chain| chain.newest()).filter(|newest| !newest.is_stub());
        newest.and_then(|newest| newest.value).map_or(0, |value| compression::length(key.keyspace(), &value))
    }
}
