//! A key with its versions, oldest first.
//!
//! The commit timestamps of one key grow with the log index, so versions that are sorted by timestamp are sorted by index,
//! too, and "the state at log index i" and "the state at timestamp t" are both prefixes of them:
//!
//! ```text
//!            v@10 i3    v@20 i5    tombstone@31 i9    v@32 i9
//! get at 25 ───────────────┘                             │      newest with timestamp <= 25
//! state at index 8 ────────┘        latest ──────────────┘
//! ```
//!
//! Two versions may share an index (a batch that writes a key twice), never a timestamp.

use super::expiry::Ends;
use super::packed::{Kept, Packed};
use crate::key::EncodedKey;
use crate::mvcc::VersionView;
use crate::timestamp::Timestamp;
use std::collections::VecDeque;

/// Never empty. A key with one small version, as most are, takes one allocation.
#[derive(Debug)]
pub(super) enum Chain {
    /// One small version.
    Packed(Packed),
    /// Several versions, or a large one.
    Loose(Box<Loose>),
}

/// Every key has one of these in a sorted array.
const _: () = assert!(size_of::<Chain>() == 16);

#[derive(Debug)]
pub(super) struct Loose {
    key: Box<[u8]>,
    versions: VecDeque<Kept>,
}

impl Chain {
    pub(super) fn new(key: &[u8], version: VersionView<'_>) -> Self {
        match Packed::new(key, version) {
            Some(packed) => Self::Packed(packed),
            None => Self::loose(key, version, 1),
        }
    }

    fn loose(key: &[u8], version: VersionView<'_>, capacity: usize) -> Self {
        let mut versions = VecDeque::with_capacity(capacity);
        versions.push_back(Kept::new(version));
        Self::Loose(Box::new(Loose { key: key.into(), versions }))
    }

    #[inline]
    pub(super) fn key(&self) -> &[u8] {
        match self {
            Self::Packed(packed) => packed.key(),
            Self::Loose(loose) => &loose.key,
        }
    }

    pub(super) fn to_key(&self) -> EncodedKey {
        EncodedKey::copied(self.key())
    }

    #[inline]
    pub(super) fn newest(&self) -> VersionView<'_> {
        match self {
            Self::Packed(packed) => packed.version(),
            Self::Loose(loose) => loose.versions.back().expect("a chain is never empty").view(),
        }
    }

    pub(super) fn len(&self) -> usize {
        match self {
            Self::Packed(_) => 1,
            Self::Loose(loose) => loose.versions.len(),
        }
    }

    fn nth(&self, position: usize) -> Option<VersionView<'_>> {
        match self {
            Self::Packed(packed) => (position == 0).then(|| packed.version()),
            Self::Loose(loose) => loose.versions.get(position).map(Kept::view),
        }
    }

    /// All versions, oldest first.
    pub(super) fn versions(&self) -> impl Iterator<Item = VersionView<'_>> {
        (0..self.len()).map_while(|position| self.nth(position))
    }

    /// Versions installed after log index `from` and not after `to`, newest first, which are older than `before`.
    pub(super) fn between_descending(
        &self,
        from: u64,
        to: u64,
        before: Timestamp,
    ) -> impl Iterator<Item = VersionView<'_>> {
        let end = self.count(|version| version.index <= to && version.timestamp < before);
        (self.count(|version| version.index <= from)..end).rev().map_while(|position| self.nth(position))
    }

    /// How many versions, from the oldest on, are `within` a bound of time or of the log.
    fn count(&self, within: impl Fn(VersionView<'_>) -> bool) -> usize {
        match self {
            Self::Packed(packed) => usize::from(within(packed.version())),
            Self::Loose(loose) => {
                // Bounds are mostly recent, and old versions are in no cache. So the search goes back from the newest, in growing steps.
                let (mut low, mut high, mut step) = (0, loose.versions.len(), 1);
                while low < high {
                    let tried = high.saturating_sub(step).max(low.midpoint(high));
                    if within(loose.versions[tried].view()) {
                        low = tried + 1;
                    } else {
                        (high, step) = (tried, 2 * step);
                    }
                }
                low
            }
        }
    }

    /// Since when there is something that a read of now does not need: an older version, a tombstone, or a value that has ended.
    pub(super) fn garbage_since(&self, ends: &Ends) -> Option<Timestamp> {
        match self.nth(1) {
            Some(second) => Some(second.timestamp),
            None => {
                let only = ends.counted(self.key(), self.newest());
                only.value.is_none().then_some(only.timestamp)
            }
        }
    }

    /// The newest version whose timestamp is not above `at`, a tombstone too.
    #[inline]
    pub(super) fn visible(&self, at: Timestamp) -> Option<VersionView<'_>> {
        // Nearly all reads want the latest: look there before searching.
        let newest = self.newest();
        if newest.timestamp <= at {
            return Some(newest);
        }
        self.nth(self.count(|version| version.timestamp <= at).checked_sub(1)?)
    }

    /// Versions installed after log index `from` and not after `to`, oldest first, which follow `after`.
    pub(super) fn between(
        &self,
        from: u64,
        to: u64,
        after: Option<Timestamp>,
    ) -> impl Iterator<Item = VersionView<'_>> {
        let seen = |version: VersionView<'_>| {
            version.index <= from || after.is_some_and(|after| version.timestamp <= after)
        };
        (self.count(seen)..self.count(|version| version.index <= to)).map_while(|position| self.nth(position))
    }

    /// The versions, for changes that leave one at least.
    fn loosen(&mut self) -> &mut VecDeque<Kept> {
        if let Self::Packed(packed) = self {
            *self = Self::loose(packed.key(), packed.version(), 2);
        }
        match self {
            Self::Loose(loose) => &mut loose.versions,
            Self::Packed(_) => unreachable!("it was just loosened"),
        }
    }

    /// Appends a version that is newer than all.
    pub(super) fn push(&mut self, version: VersionView<'_>) {
        self.loosen().push_back(Kept::new(version));
    }

    /// Puts a version where its timestamp belongs; false if one with that timestamp is there already.
    pub(super) fn insert(&mut self, version: VersionView<'_>) -> bool {
        let position = self.count(|other| other.timestamp < version.timestamp);
        if self.nth(position).is_some_and(|other| other.timestamp == version.timestamp) {
            return false;
        }
        self.loosen().insert(position, Kept::new(version));
        true
    }

    /// Removes the oldest version if `superseded_by` agrees to it and the one after it.
    pub(super) fn pop_oldest_if(
        &mut self,
        superseded_by: impl FnOnce(VersionView<'_>, VersionView<'_>) -> bool,
    ) -> Option<Kept> {
        let Self::Loose(loose) = self else { return None };
        if !superseded_by(loose.versions.front()?.view(), loose.versions.get(1)?.view()) {
            return None;
        }
        let oldest = loose.versions.pop_front();
        if loose.versions.len() == 1
            && let Some(packed) = Packed::new(&loose.key, loose.versions[0].view())
        {
            *self = Self::Packed(packed);
        }
        oldest
    }

    /// Changes the newest value behind everybody's back.
    pub(super) fn damage(&mut self, value: bytes::Bytes) {
        use crate::mvcc::Value;
        let VersionView { timestamp, index, ends, .. } = self.newest();
        let damaged = VersionView { timestamp, index, value: Some(Value::Shared(&value)), ends };
        *self.loosen().back_mut().expect("a chain is never empty") = Kept::new(damaged);
    }
}
