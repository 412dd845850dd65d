//! Reads of all versions between two timestamps, in key order. Backups, change feeds and standby clusters are built on them.
//!
//! Such a read waits like a snapshot read at its upper bound. Once a partition has answered, no version at or below that bound can appear in it.

use crate::error::Error;
use crate::ids::KeyspaceId;
use crate::key::EncodedKey;
use crate::limits::VALUE_BYTES_MAX;
use crate::read::RangeScan;
use crate::timestamp::Timestamp;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;

/// An upper bound for the encoding of a [`KeyVersion`] without its key and value.
const VERSION_OVERHEAD_BYTES: usize = 48;

/// One version of a key. Field names are short, because every version repeats them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyVersion {
    /// The key.
    #[serde(rename = "k")]
    pub key: EncodedKey,
    /// The commit timestamp.
    #[serde(rename = "t")]
    pub timestamp: Timestamp,
    /// None for a delete.
    #[serde(rename = "v")]
    pub value: Option<Bytes>,
    /// When the value expires.
    #[serde(rename = "e")]
    pub expires: Option<Timestamp>,
}

impl KeyVersion {
    /// At least its size in a message.
    pub fn weight(&self) -> usize {
        VERSION_OVERHEAD_BYTES + self.key.as_bytes().len() + self.value.as_ref().map_or(0, Bytes::len)
    }

    #[doc(hidden)]
    #[inline]
    pub fn position(&self) -> (&EncodedKey, Reverse<Timestamp>) {
        (&self.key, Reverse(self.timestamp))
    }
}

/// A position in the order of a history scan: by key, and within a key from newest to oldest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScanPosition {
    /// The key.
    pub key: EncodedKey,
    /// Its newer versions come before this position.
    pub timestamp: Timestamp,
}

impl ScanPosition {
    /// The position before all versions of a key.
    pub fn at(key: EncodedKey) -> Self {
        Self { key, timestamp: Timestamp::MAX }
    }

    #[doc(hidden)]
    #[inline]
    pub fn order(&self) -> (&EncodedKey, Reverse<Timestamp>) {
        (&self.key, Reverse(self.timestamp))
    }
}

/// A request for one page of a partition's history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryScan {
    /// The first position.
    pub start: ScanPosition,
    /// Keys are below this.
    pub end: EncodedKey,
    /// Versions are newer than this. If none, only the values that a snapshot at `upto` sees are returned.
    pub since: Option<Timestamp>,
    /// Versions are not newer than this.
    pub upto: Timestamp,
    /// The page ends with the version that reaches this size.
    pub bytes_max: u32,
}

impl HistoryScan {
    /// The bounds that include the keys of all keyspaces.
    pub fn all_keys() -> (EncodedKey, EncodedKey) {
        (EncodedKey::from_parts(KeyspaceId(0), b""), EncodedKey::from_parts(KeyspaceId::INTERNAL, b""))
    }

    /// The same without [change records](crate::change_records), which stay in their cluster.
    pub fn all_data() -> (EncodedKey, EncodedKey) {
        (Self::all_keys().0, crate::change_records::all_records().0)
    }

    /// The snapshot read that has to wait for the same writes.
    pub fn as_range(&self) -> RangeScan {
        RangeScan {
            start: self.start.key.clone(),
            end: Some(self.end.clone()),
            at: self.upto,
            limit: 0,
            bytes_max: 0,
            keys_only: false,
            is_reverse: false,
        }
    }

    /// The oldest timestamp that the GC floor must not have passed.
    pub fn oldest(&self) -> Timestamp {
        self.since.unwrap_or(self.upto)
    }

    /// Whether a version lies in the scan's time window and at or after its start.
    #[doc(hidden)]
    #[inline]
    pub fn includes(&self, key: &[u8], timestamp: Timestamp) -> bool {
        self.since.is_none_or(|since| since < timestamp)
            && timestamp <= self.upto
            && (key, Reverse(timestamp)) >= (self.start.key.as_bytes(), Reverse(self.start.timestamp))
    }
}

/// The result of a [`HistoryScan`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryPage {
    /// In the order of the scan. There may be none although more pages follow.
    pub versions: Vec<KeyVersion>,
    /// Where the next page starts; none after the last one.
    pub next: Option<ScanPosition>,
}

impl HistoryPage {
    /// Combines the pages that several partitions returned for one scan.
    pub fn merge(pages: Vec<Self>, scan: &HistoryScan) -> Self {
        let ends = pages.iter().filter_map(|page| page.next.as_ref());
        let next = ends.min_by(|one, other| one.order().cmp(&other.order())).cloned();
        let mut merged = Self { versions: pages.into_iter().flat_map(|page| page.versions).collect(), next };
        merged.normalize(scan);
        merged
    }

    /// Ends the page at `next`, unless it ends earlier. The versions must be sorted.
    #[doc(hidden)]
    pub fn end_at(&mut self, next: ScanPosition) {
        if self.next.as_ref().is_none_or(|end| next.order() < end.order()) {
            self.next = Some(next);
        }
        if let Some(end) = &self.next {
            self.versions.truncate(self.versions.partition_point(|version| version.position() < end.order()));
        }
    }

    /// Sorts the versions, removes duplicates, and ends the page at its bound or its size limit.
    #[doc(hidden)]
    pub fn normalize(&mut self, scan: &HistoryScan) {
        self.versions.sort_by(|one, other| one.position().cmp(&other.position()));
        self.versions.dedup_by(|older, newer| {
            older.key == newer.key && (scan.since.is_none() || older.timestamp == newer.timestamp)
        });
        if let Some(next) = self.next.clone() {
            self.end_at(next);
        }

        let mut bytes = 0;
        let excess = self.versions.iter().find(|version| {
            // An SQL row can fill a message between nodes by itself.
            let is_full =
                bytes >= scan.bytes_max.max(1) as usize || bytes > 0 && version.weight() > VALUE_BYTES_MAX;
            bytes += version.weight();
            is_full
        });
        if let Some(KeyVersion { key, timestamp, .. }) = excess {
            let timestamp = if scan.since.is_some() { *timestamp } else { Timestamp::MAX };
            self.end_at(ScanPosition { key: key.clone(), timestamp });
        }
    }

    /// Decompresses the values of keyspaces that store them compressed.
    ///
    /// # Errors
    /// `internal` for a damaged value.
    pub fn decompress(&mut self) -> Result<(), Error> {
        for KeyVersion { key, value, .. } in &mut self.versions {
            if let Some(stored) = value {
                *stored = crate::compression::restored(key.keyspace(), stored)?;
            }
        }
        Ok(())
    }
}
