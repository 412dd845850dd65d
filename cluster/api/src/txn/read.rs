//! The arguments and results of reads.

use crate::KeyspaceName;
use bytes::Bytes;
use std::collections::BTreeMap;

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
    pub keyspace: KeyspaceName,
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

/// A page of one partition in one allocation, for a reader on the same node.
#[derive(Debug, Default)]
pub struct PackedEntries {
    /// Each key, without its keyspace, followed by its value.
    pub bytes: Vec<u8>,
    /// For each entry, where its key ends and where its value ends.
    pub ends: Vec<[usize; 2]>,
    /// There may be more keys after the last one.
    pub more: bool,
}

impl PackedEntries {
    /// Adds an entry.
    #[inline]
    pub fn push(&mut self, key: &[u8], value: &[u8]) {
        self.bytes.reserve(key.len() + value.len());
        self.bytes.extend_from_slice(key);
        let key_end = self.bytes.len();
        self.bytes.extend_from_slice(value);
        self.ends.push([key_end, self.bytes.len()]);
    }

    /// Its keys and values.
    #[inline]
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&[u8], &[u8])> + ExactSizeIterator + Clone {
        self.ends.iter().enumerate().map(|(position, &[key_end, end])| {
            let start = position.checked_sub(1).map_or(0, |previous| self.ends[previous][1]);
            (&self.bytes[start..key_end], &self.bytes[key_end..end])
        })
    }

    /// See [`Page::next`].
    pub fn next(&self, is_reverse: bool) -> Option<Bytes> {
        let (last, _) = self.more.then(|| self.iter().next_back())??;
        Some([last, if is_reverse { &[] } else { &[0] }].concat().into())
    }

    /// The same entries, which share the allocation.
    pub fn into_page(self, is_reverse: bool) -> Page {
        let (next, mut rest, mut start) = (self.next(is_reverse), Bytes::from(self.bytes), 0);
        let entry = |&[key_end, end]: &[usize; 2]| {
            (rest.split_to(key_end - std::mem::replace(&mut start, end)), rest.split_to(end - key_end))
        };
        Page { entries: self.ends.iter().map(entry).collect(), next }
    }
}

/// Keys that a local read borrows.
pub type LocalKeys<'a, 'k> = &'a mut dyn ExactSizeIterator<Item = &'k [u8]>;

/// Receives the value of each key of a local read, in order. It runs while the replica is borrowed, so it must be quick.
pub type VisitValue<'a> = &'a mut dyn FnMut(Option<&[u8]>);
