//! Scans, and the results of reads.

use crate::{EncodedKey, PartitionId, Timestamp};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The range and options of a scan.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScanRequest {
    /// Only keys that start with these bytes.
    #[serde(default, skip_serializing_if = "Bytes::is_empty")]
    pub prefix: Bytes,
    /// Only keys at or after this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start: Option<Bytes>,
    /// Only keys before this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<Bytes>,
    /// The maximum number of entries; zero means the default. No page exceeds the limits of this crate.
    #[serde(default)]
    pub limit: u32,
    /// Where an earlier page ended. It carries the snapshot and the direction: see [`Self::reversed`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cursor: Option<Bytes>,
    /// The timestamp to read at; none reads the latest values, linearizably.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<Timestamp>,
    /// Leave the values out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keys_only: bool,
    /// None is `default`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keyspace: Option<String>,
    /// Only keys of this partition, for callers within a node that scan all partitions in parallel.
    #[serde(skip)]
    pub partition: Option<PartitionId>,
}

/// A value and its version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versioned {
    /// The value.
    pub value: Bytes,
    /// Its commit timestamp.
    pub version: Timestamp,
    /// When the value expires; none if it does not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends: Option<Timestamp>,
}

/// A part of a scan.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// In key order.
    pub entries: Vec<Entry>,
    /// Where the next page starts; none when this is the last.
    pub cursor: Option<Bytes>,
    /// The point in time that all pages of this scan show.
    pub at: Timestamp,
}

/// A key of a page.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The key.
    pub key: Bytes,
    /// Its value; empty when only keys were asked for.
    pub value: Bytes,
    /// Its version.
    pub version: Timestamp,
}

/// One partition's part of a scan. `start` and `end` are encoded keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeScan {
    /// Keys at or after this.
    pub start: EncodedKey,
    /// Keys before this; none means to the end.
    pub end: Option<EncodedKey>,
    /// The snapshot.
    pub at: Timestamp,
    /// The maximum number of entries.
    pub limit: u32,
    /// Bytes after which it ends, though it holds one entry if there is one.
    pub bytes_max: u32,
    /// Leave the values out.
    pub keys_only: bool,
    /// Begin with the last key.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_reverse: bool,
}
