//! The newest versions of a partition in commit order, so that a change feed that has caught up reads neither all keys nor the disk.
//!
//! The list exists only while history is being read. It is local to a replica, and no result depends on it.

use crate::history::{HistoryScan, KeyVersion};
use crate::key::EncodedKey;
use crate::mvcc::Version;
use crate::timestamp::Timestamp;
use std::collections::BTreeMap;

/// The size of the list. Older versions are read from the keys and runs.
const BYTES_MAX: usize = if cfg!(test) { 1 << 10 } else { 4 << 20 };

/// Its size on a node with little memory or many partitions.
const BYTES_MIN: usize = 64 << 10;

/// Seconds without a read after which the list is discarded.
const IDLE_SECONDS_MAX: u32 = 5;

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Recent {
    /// All versions newer than this are in the list.
    floor: Timestamp,
    /// By commit timestamp.
    versions: BTreeMap<Timestamp, Vec<KeyVersion>>,
    bytes: usize,
    bytes_max: usize,
    idle_seconds: u32,
}

impl Recent {
    /// An empty list, for a partition that has no version newer than `floor`.
    pub(super) fn new(floor: Timestamp) -> Self {
        Self { floor, versions: BTreeMap::new(), bytes: 0, bytes_max: BYTES_MAX, idle_seconds: 0 }
    }

    pub(super) fn add(&mut self, key: &EncodedKey, version: &Version) {
        let timestamp = version.timestamp;
        if timestamp <= self.floor || key.is_internal() {
            return;
        }
        let version =
            KeyVersion { key: key.clone(), timestamp, value: version.value.clone(), expires: version.ends };
        self.bytes += version.weight();
        self.versions.entry(timestamp).or_insert_with(|| Vec::with_capacity(1)).push(version);
        self.trim();
    }

    pub(super) fn limit(&mut self, bytes: u64) {
        self.bytes_max = BYTES_MAX.min(usize::try_from(bytes).unwrap_or(usize::MAX).max(BYTES_MIN));
        self.trim();
    }

    fn trim(&mut self) {
        while self.bytes > self.bytes_max
            && let Some((oldest, versions)) = self.versions.pop_first()
        {
            self.bytes -= versions.iter().map(KeyVersion::weight).sum::<usize>();
            self.floor = oldest;
        }
    }

    /// The versions that a scan asks for, in commit order. None if the list does not reach back far enough.
    pub(super) fn read(&mut self, scan: &HistoryScan) -> Option<Vec<KeyVersion>> {
        self.idle_seconds = 0;
        let since = scan.since.filter(|since| *since >= self.floor)?;
        let window = self.versions.range(since..).take_while(|(timestamp, _)| **timestamp <= scan.upto);
        let is_wanted = |version: &&KeyVersion| {
            version.key < scan.end && scan.includes(version.key.as_bytes(), version.timestamp)
        };
        Some(window.flat_map(|(_, versions)| versions).filter(is_wanted).cloned().collect())
    }

    /// Counts one second. Returns whether the list is still in use.
    pub(super) fn tick(&mut self) -> bool {
        self.idle_seconds += 1;
        self.idle_seconds <= IDLE_SECONDS_MAX
    }
}
