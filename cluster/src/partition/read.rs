//! Point reads. The caller must ensure that the log is applied far enough, and that the read is not below the GC floor.

use super::PartitionState;
use super::keys::Found;
use crate::compression;
use crate::key::EncodedKey;
use crate::mvcc::{Version, VersionView};
use crate::timestamp::Timestamp;
use crate::wire::KeyOp;
use crate::wire::Versioned;
use bytes::Bytes;

/// The answer has to be read from the partition's runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NotInMemory;

/// Decoding more than this while the replica is borrowed could delay its next turn by a millisecond.
const VISITED_BYTES_MAX: usize = 64 << 10;

impl PartitionState {
    /// The value of `key` at `at`, if it had one. [`Timestamp::MAX`] reads the latest value. If that has a
    /// TTL, it may have expired since the last entry, so the caller must check it against the current time.
    ///
    /// # Errors
    /// When the version is on disk.
    pub fn get(&self, key: &EncodedKey, at: Timestamp) -> Result<Option<Versioned>, NotInMemory> {
        self.get_found(self.keys.look_up(key.as_bytes()), at)
    }

    fn get_found(&self, found: Found, at: Timestamp) -> Result<Option<Versioned>, NotInMemory> {
        match self.visible(found, at)? {
            Some(version) if version.is_stub() => Err(NotInMemory),
            version => Ok(version.and_then(|version| self.live(version, at))),
        }
    }

    /// The latest value of a key, and [`Self::newest_timestamp`].
    ///
    /// # Errors
    /// When the version is on disk.
    pub fn get_newest(
        &self,
        key: &EncodedKey,
    ) -> Result<(Option<Versioned>, Option<Timestamp>), NotInMemory> {
        let found = self.keys.look_up(key.as_bytes());
        Ok((
            self.get_found(found, Timestamp::MAX)?,
            found.ok().map(|place| self.keys.at(place).newest().timestamp),
        ))
    }

    /// Visits the values of gets, as they are stored. It gives up at one that is on disk, may have expired or is too old, and after
    /// [`VISITED_BYTES_MAX`].
    pub fn visit_values(&self, gets: &[KeyOp], visit: &mut dyn FnMut(Option<&[u8]>)) -> Option<()> {
        let mut bytes_left = VISITED_BYTES_MAX;
        let mut visit_one = |get: &KeyOp, found: Found| {
            let KeyOp::Get { at, .. } = get else { return None };
            let time = Some(at.unwrap_or(Timestamp::MAX)).filter(|time| *time >= self.gc_floor)?;
            let version = self.visible(found, time).ok()?;
            if version.is_some_and(|version| version.is_stub() || at.is_none() && version.ends.is_some()) {
                return None;
            }
            let value = version
                .filter(|version| version.lives_at(self.time_of(time)))
                .and_then(|version| version.value);
            bytes_left = bytes_left.checked_sub(value.map_or(0, |value| value.len()))?;
            visit(value.as_deref());
            Some(())
        };
        if let [get] = gets {
            return (!self.is_dropped(get.key()))
                .then(|| visit_one(get, self.keys.look_up(get.key().as_bytes())))?;
        }
        let mut keyspaces = gets.chunk_by(|left, right| left.key().keyspace() == right.key().keyspace());
        if keyspaces.any(|gets| self.is_dropped(gets[0].key())) {
            return None;
        }
        let all = self.keys.look_up_all(gets.iter().map(|get| get.key().as_bytes()));
        gets.iter().zip(&all).try_for_each(|(get, found)| visit_one(get, *found))
    }

    /// Like [`Self::get`] for the latest version, but omits the value.
    ///
    /// # Errors
    /// When the version is on disk.
    pub fn exists(&self, key: &EncodedKey) -> Result<Option<Versioned>, NotInMemory> {
        let live = self
            .visible(self.keys.look_up(key.as_bytes()), Timestamp::MAX)?
            .filter(|newest| newest.lives_at(self.last_timestamp));
        Ok(live.map(|live| Versioned { value: Bytes::new(), version: live.timestamp, ends: live.ends }))
    }

    /// Makes lookups of the first few dozen of these keys faster, if they follow at once.
    pub fn prefetch<'k>(&self, keys: impl ExactSizeIterator<Item = &'k EncodedKey>) {
        self.keys.prefetch(keys.map(|key| key.as_bytes()));
    }

    /// The timestamp of a key's newest version in memory, which may be a tombstone.
    pub fn newest_timestamp(&self, key: &EncodedKey) -> Option<Timestamp> {
        self.keys.get(key.as_bytes()).map(|chain| chain.newest().timestamp)
    }

    /// The result of a read at `at` for which the runs returned this version.
    pub fn get_loaded(&self, version: Option<&Version>, at: Timestamp) -> Option<Versioned> {
        self.live(version?.view(), at)
    }

    #[inline(always)]
    fn visible(&self, found: Found, at: Timestamp) -> Result<Option<VersionView<'_>>, NotInMemory> {
        match self.keys.resident(found) {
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
