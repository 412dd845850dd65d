//! A key with its versions, oldest first.
//!
//! A key's commit timestamps increase with the log index, so sorting its versions by timestamp also sorts
//! them by index. Both "the state at log index i" and "the state at timestamp t" are therefore prefixes:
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
use smallvec::SmallVec;
use std::collections::VecDeque;

/// The first two versions of a chain repeat a key up to this length. Converting from or to the packed form then copies nothing.
const REPEATED_KEY_BYTES_MAX: usize = 32;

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
    key: SmallVec<[u8; 24]>,
    versions: VecDeque<Kept>,
}

impl Chain {
    pub(super) fn new(key: &[u8], version: VersionView<'_>) -> Self {
        match Packed::new(key, version) {
            Some(packed) => Self::Packed(packed),
            None => Self::loose(key, [Kept::new(&[], version)].into()),
        }
    }

    fn loose(key: &[u8], versions: VecDeque<Kept>) -> Self {
        Self::Loose(Box::new(Loose { key: SmallVec::from_slice(key), versions }))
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

    #[inline(always)]
    #[allow(clippy::inline_always, reason = "most callers use few of the fields")]
    pub(super) fn newest(&self) -> VersionView<'_> {
        match self {
            Self::Packed(packed) => packed.version(),
            Self::Loose(loose) => loose.versions.back().expect("a chain is never empty").view(),
        }
    }

    /// Loads its key and its newest version into the processor's cache. The result must not be optimized away.
    #[inline]
    pub(super) fn prefetch(&self) -> u64 {
        match self {
            Self::Packed(packed) => packed.prefetch().into(),
            Self::Loose(loose) => self.newest().timestamp.0 ^ u64::from(loose.key[0]),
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

    /// The number of versions, from the oldest on, that are `within` a timestamp or log index bound.
    fn count(&self, within: impl Fn(VersionView<'_>) -> bool) -> usize {
        match self {
            Self::Packed(packed) => usize::from(within(packed.version())),
            Self::Loose(loose) => {
                // Bounds are usually recent, and old versions are not in the CPU cache. So gallop backward from the newest version.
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

    /// The time since which the key has had garbage: a superseded version, a tombstone or an expired value.
    pub(super) fn garbage_since(&self, ends: &Ends) -> Option<Timestamp> {
        match self.nth(1) {
            Some(second) => Some(second.timestamp),
            None => {
                let only = ends.counted(self.key(), self.newest());
                only.value.is_none().then_some(only.timestamp)
            }
        }
    }

    /// The newest version at or below `at`, which may be a tombstone.
    #[inline(always)]
    #[allow(clippy::inline_always, reason = "scans call it for each key")]
    pub(super) fn visible(&self, at: Timestamp) -> Option<VersionView<'_>> {
        // Nearly all reads need the latest version, so check it before searching.
        Some(self.newest()).filter(|newest| newest.timestamp <= at).or_else(|| self.search(at))
    }

    #[cold]
    fn search(&self, at: Timestamp) -> Option<VersionView<'_>> {
        self.nth(self.count(|version| version.timestamp <= at).checked_sub(1)?)
    }

    /// Converts to the unpacked form and returns the versions. The caller must leave at least one.
    fn loosen(&mut self) -> &mut VecDeque<Kept> {
        let only = matches!(self, Self::Packed(_)).then(|| {
            let empty = Self::loose(self.key(), VecDeque::with_capacity(2));
            std::mem::replace(self, empty)
        });
        let Self::Loose(loose) = self else { unreachable!("it was just loosened") };
        if let Some(Self::Packed(packed)) = only {
            loose.versions.push_back(match packed.key().len() {
                ..=REPEATED_KEY_BYTES_MAX => Kept::Packed(packed),
                _ => Kept::new(&[], packed.version()),
            });
        }
        &mut loose.versions
    }

    /// Appends a new newest version.
    pub(super) fn push(&mut self, version: VersionView<'_>) {
        let kept = match self {
            Self::Packed(only) if only.key().len() <= REPEATED_KEY_BYTES_MAX => {
                Kept::new(only.key(), version)
            }
            _ => Kept::new(&[], version),
        };
        self.loosen().push_back(kept);
    }

    /// Inserts a version in timestamp order. Returns false if one with that timestamp already exists.
    pub(super) fn insert(&mut self, version: VersionView<'_>) -> bool {
        let position = self.count(|other| other.timestamp < version.timestamp);
        if self.nth(position).is_some_and(|other| other.timestamp == version.timestamp) {
            return false;
        }
        self.loosen().insert(position, Kept::new(&[], version));
        true
    }

    /// Removes the oldest version if `superseded_by` returns true for it and its successor.
    pub(super) fn pop_oldest_if(
        &mut self,
        superseded_by: impl FnOnce(VersionView<'_>, VersionView<'_>) -> bool,
    ) -> Option<Kept> {
        let Self::Loose(loose) = self else { return None };
        if !superseded_by(loose.versions.front()?.view(), loose.versions.get(1)?.view()) {
            return None;
        }
        let oldest = loose.versions.pop_front();
        if loose.versions.len() == 1 {
            let has_key = |only: &mut Kept| matches!(only, Kept::Packed(only) if !only.key().is_empty());
            if let Some(Kept::Packed(packed)) = loose.versions.pop_front_if(has_key) {
                *self = Self::Packed(packed);
            } else if let Some(packed) = Packed::new(&loose.key, loose.versions[0].view()) {
                *self = Self::Packed(packed);
            }
        }
        oldest
    }

    /// Replaces the newest value without updating any counter or digest, to simulate corruption.
    pub(super) fn damage(&mut self, value: bytes::Bytes) {
        use crate::mvcc::Value;
        let VersionView { timestamp, index, ends, .. } = self.newest();
        let damaged = VersionView { timestamp, index, value: Some(Value::Shared(&value)), ends };
        *self.loosen().back_mut().expect("a chain is never empty") = Kept::new(&[], damaged);
    }
}
