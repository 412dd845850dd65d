//! The expiry index: the unexpired newest versions that have a TTL, in the order of their expiry.
//!
//! From cluster version 10 on, runs store it in the internal keyspace. It is derived from the data, and counts in no digest.
//!
//! ```text
//! key     'x' │ expiry (8, big-endian) │ encoded key
//! value   the version's stub, which is all that expiring it needs; a tombstone once the version is superseded
//! ```
//!
//! Memory has the changes since the last checkpoint, and a *window* with the first entries. Until a checkpoint stores the index, the window
//! has all of them.

use crate::ids::KeyspaceId;
use crate::key::{EncodedKey, is_internal, keyspace_of};
use crate::mvcc::{STUB_BYTES, Stub};
use crate::run::{Access, BlockBuilder, ENTRY_OVERHEAD_BYTES, Entry, RunPage, RunScan};
use crate::timestamp::Timestamp;
use std::collections::{BTreeMap, btree_map};
use std::ops::{Bound, RangeInclusive};
use std::sync::Arc;

/// The first byte of an entry's key. It is above the tags of all other internal keys, so a flush writes the index last.
const TAG: u8 = b'x';

/// Bytes of an entry's key before the indexed key.
const PREFIX_BYTES: usize = EncodedKey::KEYSPACE_BYTES + 1 + size_of::<Timestamp>();

/// The memory of an entry besides its key.
const OVERHEAD_BYTES: usize = 96;

/// The size of the window between two log entries, once the index is stored.
const WINDOW_BYTES_MAX: usize = if cfg!(test) { 512 } else { 256 << 10 };

/// The size of one load.
const PAGE_ENTRIES: usize = if cfg!(test) { 3 } else { 1024 };
const PAGE_BYTES: usize = 128 << 10;

/// When a value expires, and its key.
pub(in crate::partition) type Position = (Timestamp, Box<[u8]>);

#[derive(Debug, Clone, Copy)]
struct Change {
    /// None if the entry was removed.
    stub: Option<Stub>,
    /// An earlier checkpoint may have an entry at this position.
    is_replacement: bool,
}

type Changes = BTreeMap<Position, Change>;

fn encode((end, key): &Position) -> EncodedKey {
    EncodedKey::from_parts(KeyspaceId::INTERNAL, &[&[TAG][..], &end.0.to_be_bytes(), key].concat())
}

/// The expiry and the key that an encoded key indexes. None if it is no entry of the index.
pub(in crate::partition) fn decode(encoded: &[u8]) -> Option<(Timestamp, &[u8])> {
    if !is_internal(encoded) {
        return None;
    }
    let (end, key) = encoded[EncodedKey::KEYSPACE_BYTES..].strip_prefix(&[TAG])?.split_first_chunk()?;
    Some((Timestamp(u64::from_be_bytes(*end)), key))
}

pub(super) fn successor(end: Timestamp, key: &[u8]) -> Position {
    (end, [key, &[0]].concat().into())
}

/// Adds an entry to those of a run. Only the order of the runs decides between entries, so `timestamp` is arbitrary.
pub(in crate::partition) fn write(
    entries: &mut BlockBuilder,
    position: &Position,
    stub: Option<&Stub>,
    timestamp: Timestamp,
) {
    let value = stub.map(|stub| &stub[..]);
    entries.add(Entry { key: encode(position).as_bytes(), timestamp, value, expires: None });
}

/// The memory that the entry of a key takes.
pub(in crate::partition) fn memory_bytes(key: &[u8]) -> usize {
    key.len() + OVERHEAD_BYTES
}

/// The bytes that a TTL adds to a run: the entry, and the expiry in the version.
pub(in crate::partition) fn stored_bytes(key: &[u8]) -> u64 {
    (ENTRY_OVERHEAD_BYTES + PREFIX_BYTES + key.len() + STUB_BYTES + size_of::<Timestamp>()) as u64
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(in crate::partition) struct ExpiryIndex {
    window: BTreeMap<Position, Stub>,
    window_bytes: usize,
    /// The window has all entries before this position, and no others. None if it has all.
    window_end: Option<Position>,
    /// [`Self::thin`] has left out entries from here on.
    thinned_from: Option<Position>,
    /// Since the last flush began.
    changes: Changes,
    /// The changes that the running flush writes.
    flushing: Option<Arc<Changes>>,
    /// The last checkpoint has the index.
    is_stored: bool,
    /// The cluster version allows the next one to have it.
    pub(super) may_store: bool,
    /// The keyspaces that have had a value with a TTL, each with an estimate of [`stored_bytes`].
    keyspaces: BTreeMap<KeyspaceId, u64>,
}

impl ExpiryIndex {
    /// The index of a checkpoint, whose entries before `start` have expired.
    pub(super) fn stored(keyspaces: &[(KeyspaceId, u64)], start: Position) -> Self {
        Self {
            window_end: (!keyspaces.is_empty()).then_some(start),
            is_stored: true,
            keyspaces: keyspaces.iter().copied().collect(),
            ..Self::default()
        }
    }

    pub(in crate::partition) fn is_stored(&self) -> bool {
        self.is_stored
    }

    /// About how much memory it takes.
    pub(in crate::partition) fn bytes(&self) -> u64 {
        (self.window_bytes + self.changes.len() * OVERHEAD_BYTES) as u64
    }

    /// Whether any of these keyspaces may have a value with a TTL.
    pub(in crate::partition) fn covers(&self, keyspaces: RangeInclusive<KeyspaceId>) -> bool {
        self.keyspaces.range(*keyspaces.start()..).next().is_some_and(|(first, _)| first <= keyspaces.end())
    }

    /// No entry expires earlier than this. It is the first expiry unless the window is empty.
    pub(super) fn next_end(&self) -> Option<Timestamp> {
        self.window.keys().next().or(self.window_end.as_ref()).map(|(end, _)| *end)
    }

    /// Whether the window has all entries that expire by `time`.
    pub(super) fn reaches(&self, time: Timestamp) -> bool {
        self.window_end.as_ref().is_none_or(|(end, _)| time < *end)
    }

    /// Whether the window has all entries.
    pub(super) fn is_in_memory(&self) -> bool {
        self.window_end.is_none()
    }

    pub(super) fn is_window_empty(&self) -> bool {
        self.window.is_empty()
    }

    fn is_recording(&self) -> bool {
        self.is_stored || self.flushing.is_some()
    }

    /// Adds an entry to the window or removes it, if its position is within the window.
    fn set_in_window(&mut self, position: &Position, stub: Option<Stub>) {
        let bytes = memory_bytes(&position.1);
        if self.window.remove(position).is_some() {
            self.window_bytes -= bytes;
        }
        if let Some(stub) = stub.filter(|_| self.window_end.as_ref().is_none_or(|end| position < end)) {
            self.window.insert(position.clone(), stub);
            self.window_bytes += bytes;
        }
    }

    fn count_removed(&mut self, key: &[u8]) {
        if let Some(bytes) = self.keyspaces.get_mut(&keyspace_of(key)) {
            *bytes = bytes.saturating_sub(stored_bytes(key));
        }
    }

    pub(super) fn insert(&mut self, position: Position, stub: Stub) {
        *self.keyspaces.entry(keyspace_of(&position.1)).or_default() += stored_bytes(&position.1);
        self.set_in_window(&position, Some(stub));
        if self.is_recording() {
            let new = Change { stub: None, is_replacement: false };
            self.changes.entry(position).or_insert(new).stub = Some(stub);
        }
    }

    pub(super) fn remove(&mut self, position: Position) {
        self.count_removed(&position.1);
        self.set_in_window(&position, None);
        if !self.is_recording() {
            return;
        }
        match self.changes.entry(position) {
            btree_map::Entry::Occupied(change) if !change.get().is_replacement => _ = change.remove(),
            change => change.or_insert(Change { stub: None, is_replacement: true }).stub = None,
        }
    }

    /// Removes the first entry if it has expired by `time`. Compaction discards expired entries, so it needs no tombstone.
    pub(super) fn pop_expired(&mut self, time: Timestamp) -> Option<(Position, Stub)> {
        let (position, stub) =
            self.window.first_entry().filter(|first| first.key().0 <= time)?.remove_entry();
        self.window_bytes -= memory_bytes(&position.1);
        self.count_removed(&position.1);
        self.changes.remove(&position);
        Some((position, stub))
    }

    fn retain_window(&mut self, mut keeps: impl FnMut(&Position) -> bool) {
        self.window.retain(|position, _| keeps(position));
        self.window_bytes = self.window.keys().map(|(_, key)| memory_bytes(key)).sum();
    }

    /// Removes a keyspace. Loads and compaction skip its stored entries.
    pub(in crate::partition) fn purge(&mut self, keyspace: KeyspaceId) {
        if self.keyspaces.remove(&keyspace).is_some() {
            self.retain_window(|(_, key)| keyspace_of(key) != keyspace);
            self.changes.retain(|(_, key), _| keyspace_of(key) != keyspace);
        }
    }

    /// Keeps only `count` entries of each keyspace that the next log entry may purge, so that looking past them takes bounded memory.
    /// Returns the number of entries of other keyspaces.
    pub(super) fn thin(&mut self, count: usize, may_purge: impl Fn(KeyspaceId) -> bool) -> usize {
        let (mut seen, mut others, mut first) = (BTreeMap::<KeyspaceId, usize>::new(), 0, None);
        self.retain_window(|position| {
            let keyspace = keyspace_of(&position.1);
            if !may_purge(keyspace) {
                others += 1;
                return true;
            }
            let seen = seen.entry(keyspace).or_default();
            *seen += 1;
            if *seen > count {
                first.get_or_insert_with(|| position.clone());
            }
            *seen <= count
        });
        self.thinned_from = [self.thinned_from.take(), first].into_iter().flatten().min();
        others
    }

    /// Shrinks the window to its usual size.
    pub(super) fn trim(&mut self) {
        self.trim_to(WINDOW_BYTES_MAX);
    }

    /// Shrinks the window to `bytes_max`, if the runs have the index.
    pub(in crate::partition) fn trim_to(&mut self, bytes_max: usize) {
        if let Some(end) = self.thinned_from.take() {
            self.retain_window(|position| *position < end);
            self.window_end = Some(end);
        }
        while self.is_stored
            && self.window_bytes > bytes_max
            && let Some((last, _)) = self.window.pop_last()
        {
            self.window_bytes -= memory_bytes(&last.1);
            self.window_end = Some(last);
        }
    }

    /// The scan for the entries after the window; none if it has all.
    pub(super) fn next_page(&self) -> Option<RunScan> {
        Some(RunScan {
            start: encode(self.window_end.as_ref()?),
            end: EncodedKey::from_parts(KeyspaceId::INTERNAL, &[TAG + 1]),
            at: Timestamp::MAX,
            is_reverse: false,
            limit: PAGE_ENTRIES,
            bytes_max: PAGE_BYTES,
            access: Access::Request,
        })
    }

    /// Extends the window with the result of [`Self::next_page`] from the last checkpoint, and with the changes since.
    /// `is_live` rejects entries that have expired or were purged.
    pub(super) fn extend(&mut self, page: &RunPage, is_live: impl Fn(&Position) -> bool) {
        let Some(start) = self.window_end.take() else { return };
        let stored = page.entries.iter().filter_map(|entry| {
            let (end, key) = decode(entry.key.as_bytes())?;
            let position: Position = (end, key.into());
            Some((position, entry.version.value.as_ref().and_then(|stub| stub.first_chunk().copied())))
        });
        let mut entries: Vec<(Position, Option<Stub>)> = stored.collect();
        let mut end = entries.last().filter(|_| page.more).map(|((end, key), _)| successor(*end, key));

        for changes in self.flushing.as_deref().into_iter().chain([&self.changes]) {
            let mut changes = changes.range(start.clone()..);
            let taken = changes.by_ref().take(PAGE_ENTRIES);
            entries.extend(taken.map(|(position, change)| (position.clone(), change.stub)));
            end = [end, changes.next().map(|(next, _)| next.clone())].into_iter().flatten().min();
        }

        self.window_end = end;
        for (position, stub) in entries.iter().filter(|(position, _)| is_live(position)) {
            self.set_in_window(position, *stub);
        }
    }

    /// Begins a flush, and abandons a running one. None if the checkpoint will have no index.
    pub(in crate::partition) fn begin_flush(&mut self) -> Option<IndexFlush> {
        self.end_flush(false);
        let changes = match self.is_stored {
            true => std::mem::take(&mut self.changes),
            false if self.may_store => {
                let new = |stub: &Stub| Change { stub: Some(*stub), is_replacement: false };
                self.window.iter().map(|(position, stub)| (position.clone(), new(stub))).collect()
            }
            false => return None,
        };
        Some(IndexFlush {
            changes: self.flushing.insert(Arc::new(changes)).clone(),
            after: Bound::Unbounded,
            keyspaces: self.keyspaces.iter().map(|(&keyspace, &bytes)| (keyspace, bytes)).collect(),
        })
    }

    /// Ends the running flush, if there is one.
    pub(in crate::partition) fn end_flush(&mut self, is_committed: bool) {
        let Some(flushed) = self.flushing.take() else { return };
        if is_committed {
            if !std::mem::replace(&mut self.is_stored, true) {
                self.trim();
            }
        } else if self.is_stored {
            for (position, change) in flushed.iter() {
                self.changes.entry(position.clone()).or_insert(*change).is_replacement = true;
            }
        } else {
            self.changes.clear();
        }
    }
}

/// The part of the index that a checkpoint writes.
#[derive(Debug)]
pub(in crate::partition) struct IndexFlush {
    changes: Arc<Changes>,
    /// The changes up to here were already returned.
    after: Bound<Position>,
    /// See [`Manifest::expiring`](crate::partition::Manifest::expiring).
    pub(in crate::partition) keyspaces: Vec<(KeyspaceId, u64)>,
}

impl IndexFlush {
    /// Adds the next changes until `entries` has about `bytes_max` bytes.
    pub(in crate::partition) fn fill(
        &mut self,
        entries: &mut BlockBuilder,
        timestamp: Timestamp,
        bytes_max: usize,
    ) {
        let mut last = None;
        for (position, change) in self.changes.range((self.after.clone(), Bound::Unbounded)) {
            if entries.bytes() >= bytes_max {
                break;
            }
            write(entries, position, change.stub.as_ref(), timestamp);
            last = Some(position);
        }
        if let Some(last) = last {
            self.after = Bound::Excluded(last.clone());
        }
    }
}
