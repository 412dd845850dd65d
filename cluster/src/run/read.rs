//! Point reads and scans over all runs of a partition.

use super::cursor::Cursor;
use super::gaps::{self, Gap};
use super::slice::Hidden;
use super::{Access, Entry, Run, RunError, filter};
use crate::change_records::RECORDS;
use crate::key::EncodedKey;
use crate::mvcc::{PACKED_VALUE_BYTES_MAX, StoredVersion, Version};
use crate::timestamp::Timestamp;
use bytes::{Bytes, BytesMut};
use std::sync::Arc;

/// The newest version of `key` at or below `at`, a tombstone too.
///
/// # Errors
/// When a block that may hold it cannot be read.
pub fn get(
    runs: &[Arc<Run>],
    key: &[u8],
    at: Timestamp,
    access: Access,
) -> Result<Option<Version>, RunError> {
    let hash = filter::hash(key);
    for run in runs.iter().rev().filter(|run| run.oldest <= at && *key <= *run.last_key) {
        if let Some(entry) = Cursor::new(run.clone(), access).find(key, hash, at)? {
            return Ok(Some(entry.to_version()));
        }
    }
    Ok(None)
}

/// The next versions of a run after a position, up to `bytes_max` but at least one. Empty at the end of the run.
///
/// # Errors
/// When a block cannot be read.
pub fn versions_after(
    run: &Arc<Run>,
    after: Option<&(EncodedKey, Timestamp)>,
    bytes_max: usize,
) -> Result<Vec<StoredVersion>, RunError> {
    let (key, timestamp) = after.map_or((&[][..], Timestamp::MAX), |(key, at)| (key.as_bytes(), *at));
    let mut cursor = Cursor::new(run.clone(), Access::Background);
    cursor.seek(key, timestamp)?;
    if cursor.entry().is_some_and(|entry| entry.key == key && entry.timestamp == timestamp) {
        cursor.next()?;
    }

    let (mut versions, mut bytes) = (Vec::new(), 0);
    loop {
        cursor.skip_hidden(None)?;
        let Some(entry) = cursor.entry() else { return Ok(versions) };
        let stored = StoredVersion { key: EncodedKey::copied(entry.key), version: entry.to_version() };
        bytes += stored.weight();
        if bytes > bytes_max && !versions.is_empty() {
            return Ok(versions);
        }
        versions.push(stored);
        cursor.next()?;
    }
}

/// A request for one page of a range.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunScan {
    /// The first key.
    pub start: EncodedKey,
    /// Keys are below this.
    pub end: EncodedKey,
    /// The snapshot.
    pub at: Timestamp,
    /// Keys are returned in descending order.
    pub is_reverse: bool,
    /// Entries at most.
    pub limit: usize,
    /// The page ends with the entry that reaches this size.
    pub bytes_max: usize,
    /// Why it is read.
    pub access: Access,
}

/// The keys that have a value at the scan's snapshot.
#[derive(Debug, Clone, Default)]
pub struct RunPage {
    /// In the order of the scan.
    pub entries: Vec<StoredVersion>,
    /// The range may have keys after the last entry. There is at least one entry then.
    pub more: bool,
    /// The tombstones that the scan has passed.
    pub tombstones: usize,
}

impl RunPage {
    /// The part of the scan's range that this page covers.
    pub fn bounds(&self, scan: &RunScan) -> (EncodedKey, EncodedKey) {
        match self.entries.last().filter(|_| self.more) {
            Some(last) if scan.is_reverse => (last.key.clone(), scan.end.clone()),
            Some(last) => (scan.start.clone(), last.key.successor()),
            None => (scan.start.clone(), scan.end.clone()),
        }
    }
}

/// Reads one page.
///
/// # Errors
/// When a block in the range cannot be read.
pub fn scan(runs: &[Arc<Run>], scan: &RunScan) -> Result<RunPage, RunError> {
    let (mut page, mut rest) = (RunPage::default(), scan.clone());
    while let Some(gap) = scan_to_gap(runs, &rest, &mut page)? {
        match scan.is_reverse {
            true => rest.end = EncodedKey::copied(&gap.first),
            false => rest.start = EncodedKey::copied(&gap.last).successor(),
        }
        if rest.end <= rest.start {
            break;
        }
    }
    Ok(page)
}

/// Adds entries to the page until it is full, the range ends, or the scan reaches a known gap.
fn scan_to_gap(runs: &[Arc<Run>], scan: &RunScan, page: &mut RunPage) -> Result<Option<Gap>, RunError> {
    let is_ahead = |key: &[u8], other: &[u8]| if scan.is_reverse { key > other } else { key < other };
    // A run is opened when the scan reaches its keys, so a level of many runs costs as much as one run.
    let is_read =
        |run: &Run| run.oldest <= scan.at && run.overlaps(scan.start.as_bytes(), scan.end.as_bytes());
    let mut unopened: Vec<(&[u8], usize)> = (0..runs.len())
        .filter(|&nth| is_read(&runs[nth]))
        .map(|nth| (if scan.is_reverse { runs[nth].keys().1 } else { runs[nth].keys().0 }, nth))
        .collect();
    unopened.sort_unstable_by(|one, other| if scan.is_reverse { one.cmp(other) } else { other.cmp(one) });

    // Newest first.
    let mut inputs: Vec<Visible> = Vec::new();
    let mut bytes: usize = page.entries.iter().map(StoredVersion::weight).sum();
    let (mut key, mut gap, mut buffer) = (Vec::new(), None::<Gap>, BytesMut::new());
    loop {
        inputs.retain(|input| !input.is_done);
        // Of equal keys the first one wins, which is from the newest run.
        let heads = inputs.iter().filter_map(|input| input.cursor.entry());
        let next = heads.reduce(|best, other| if is_ahead(other.key, best.key) { other } else { best });
        if let Some((_, nth)) =
            unopened.pop_if(|(bound, _)| next.is_none_or(|next| !is_ahead(next.key, bound)))
        {
            let input = Visible::first(Cursor::new(runs[nth].clone(), scan.access), nth, scan)?;
            let place = inputs.partition_point(|other| other.position > nth);
            inputs.insert(place, input);
            continue;
        }
        if next.is_none_or(|entry| entry.value.is_some()) {
            gaps::remember(runs, gap.take());
        }
        let Some(entry) = next else { return Ok(None) };
        if page.entries.len() >= scan.limit.max(1) || bytes >= scan.bytes_max.max(1) {
            page.more = true;
            return Ok(None);
        }
        if entry.value.is_none() {
            // The lookup takes a lock, so a long gap repeats it only now and then.
            let passed = gap.as_ref().map_or(0, |gap| gap.tombstones);
            if passed.is_multiple_of(64)
                && let Some(known) = gaps::find(runs, entry.key, scan.at)
            {
                gaps::remember(runs, gap);
                return Ok(Some(known));
            }
            let gap = gap.get_or_insert_with(|| Gap {
                first: entry.key.to_vec(),
                last: entry.key.to_vec(),
                from: entry.timestamp,
                until: scan.at,
                tombstones: 0,
            });
            entry.key.clone_into(if scan.is_reverse { &mut gap.first } else { &mut gap.last });
            (gap.from, gap.tombstones) = (gap.from.max(entry.timestamp), passed + 1);
            page.tombstones += 1;
        }
        let has_expired = scan.at < Timestamp::MAX && entry.expires.is_some_and(|expires| expires <= scan.at);
        if entry.value.is_some() && !has_expired {
            bytes += entry.bytes();
            page.entries.push(copy_entry(entry, &mut buffer));
        }
        entry.key.clone_into(&mut key);
        for input in &mut inputs {
            if input.cursor.entry().is_some_and(|entry| *entry.key == *key) {
                input.pass(&key, scan)?;
            }
        }
    }
}

/// Small keys and values share the allocations of `buffer`. Memory keeps a large value without copying it, so that gets its own.
fn copy_entry(entry: Entry<'_>, buffer: &mut BytesMut) -> StoredVersion {
    const BUFFER_BYTES: usize = 8 << 10;
    let mut copy = |bytes: &[u8]| {
        if bytes.len() > PACKED_VALUE_BYTES_MAX {
            return Bytes::copy_from_slice(bytes);
        }
        if buffer.capacity() < bytes.len() {
            *buffer = BytesMut::with_capacity(BUFFER_BYTES);
        }
        buffer.extend_from_slice(bytes);
        buffer.split().freeze()
    };
    let key = EncodedKey::from_stored(copy(entry.key)).unwrap_or_else(|_| EncodedKey::copied(entry.key));
    StoredVersion { key, version: Version::loaded(entry.timestamp, entry.value.map(copy), entry.expires) }
}

/// For each key of one run, the version that a snapshot sees. Other versions are skipped by seeking, not read.
struct Visible {
    cursor: Cursor,
    /// Among the partition's runs.
    position: usize,
    is_done: bool,
}

impl Visible {
    fn first(cursor: Cursor, position: usize, scan: &RunScan) -> Result<Self, RunError> {
        let mut visible = Self { cursor, position, is_done: false };
        if scan.is_reverse {
            visible.settle_before(scan.end.as_bytes(), scan)?;
        } else {
            visible.cursor.seek(scan.start.as_bytes(), scan.at)?;
            visible.settle(scan)?;
        }
        Ok(visible)
    }

    /// Moves from the current key to the next one of the scan.
    fn pass(&mut self, key: &[u8], scan: &RunScan) -> Result<(), RunError> {
        if scan.is_reverse {
            return self.settle_before(key, scan);
        }
        self.cursor.next()?;
        if self.cursor.entry().is_some_and(|entry| entry.key == key) {
            self.cursor.seek(&[key, &[0]].concat(), scan.at)?;
        }
        self.settle(scan)
    }

    /// Moves forward to the next entry that is not newer than the snapshot.
    fn settle(&mut self, scan: &RunScan) -> Result<(), RunError> {
        let end = scan.end.as_bytes();
        loop {
            self.cursor.skip_hidden(Some(end))?;
            let Some(entry) = self.cursor.entry().filter(|entry| entry.key < end) else { break };
            if entry.timestamp <= scan.at {
                return Ok(());
            }
            let key = entry.key.to_vec();
            self.cursor.seek(&key, scan.at)?;
        }
        self.is_done = true;
        Ok(())
    }

    /// Moves to the visible version of the greatest key below `key` that has one.
    fn settle_before(&mut self, key: &[u8], scan: &RunScan) -> Result<(), RunError> {
        let (mut key, at) = (key.to_vec(), self.cursor.run().visible_at(scan.at));
        loop {
            self.cursor.seek(&key, Timestamp::MAX)?;
            let has_previous = self.cursor.previous()?;
            let oldest =
                self.cursor.entry().filter(|entry| has_previous && *entry.key >= *scan.start.as_bytes());
            let Some(oldest) = oldest else {
                self.is_done = true;
                return Ok(());
            };
            let run = self.cursor.run();
            let hidden = run.hides(oldest.key);
            let passed: &[u8] = match (hidden, run.slice()) {
                (Some(Hidden::Before), _) => &[],
                (Some(Hidden::After), Some(slice)) if slice.has_records && *oldest.key >= RECORDS.end[..] => {
                    &RECORDS.end
                }
                (Some(Hidden::After), Some(slice)) => slice.end.as_bytes(),
                (Some(Hidden::Prefix(prefix)), _) => prefix,
                _ => oldest.key,
            };
            passed.clone_into(&mut key);
            if hidden.is_none() && oldest.timestamp <= at {
                return self.cursor.seek(&key, at);
            }
        }
    }
}
