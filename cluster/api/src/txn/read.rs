//! The arguments and results of reads.

use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The value of each of several keys, if it exists.
pub type Values = Vec<Option<Bytes>>;

/// The time as of which a key or a range is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadMode {
    /// The statement's snapshot.
    Snapshot,
    /// The same for a statement that reads nothing but this key. It may get the latest version, and then needs no snapshot.
    Latest,
    /// The snapshot, with the commits that the statement has waited for. For constraints.
    Current,
    /// Like `Current`, and validated at commit, whatever the isolation level.
    Checked,
}

impl ReadMode {
    /// Whether it reads at the statement's snapshot.
    #[inline]
    pub fn is_at_snapshot(self) -> bool {
        matches!(self, Self::Snapshot | Self::Latest)
    }
}

/// A key range to read.
#[derive(Debug, Clone)]
pub struct Range {
    /// The keyspace.
    pub keyspace: Arc<str>,
    /// The inclusive start.
    pub start: Bytes,
    /// The exclusive end. `None` reads to the last key.
    pub end: Option<Bytes>,
    /// The maximum number of keys.
    pub limit: usize,
    /// The read mode.
    pub read_mode: ReadMode,
}

/// The content and order of a scan's result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScanKind {
    /// The entries in ascending order.
    Forward,
    /// The entries in descending order, at the statement's snapshot.
    Reverse,
    /// The keys at the statement's snapshot, without values.
    Keys,
    /// The keys that the transaction has written or deleted, without values.
    Written,
}

/// Some keys of a range, in order.
#[derive(Debug, Default)]
pub struct Page {
    /// Keys and values.
    pub entries: Vec<(Bytes, Bytes)>,
    /// The start of the next page, or its end in a reverse scan. `None` after the last page.
    pub next: Option<Bytes>,
}

impl Page {
    /// Sets or removes keys within its bounds.
    #[must_use]
    pub fn overlaid(self, changes: impl Iterator<Item = (Bytes, Option<Bytes>)>, is_reverse: bool) -> Self {
        let mut all: BTreeMap<_, _> =
            self.entries.into_iter().map(|(key, value)| (key, Some(value))).collect();
        all.extend(changes);
        let entries = all.into_iter().filter_map(|(key, value)| Some((key, value?)));
        Self {
            entries: if is_reverse { entries.rev().collect() } else { entries.collect() },
            next: self.next,
        }
    }
}
