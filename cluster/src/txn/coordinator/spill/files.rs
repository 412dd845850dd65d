//! The files of a spilled transaction. Each is a [run] that no manifest lists, with one entry for each key.
//!
//! Reads and writes block on the storage, so the coordinator describes them and another thread runs them.

use super::layers::{Layer, Layers, Undone};
use crate::codec::{self, Fields, Message};
use crate::history::HistoryScan;
use crate::ids::KeyspaceId;
use crate::key::EncodedKey;
use crate::run::{self, Access, Entry, Run, RunBuilder, RunError, RunScan};
use crate::timestamp::Timestamp;
use crate::txn::KeySpan;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::slice::from_ref;
use std::sync::Arc;

/// Bytes that one step of a [`SpillJob`] writes, and that a page holds unless it has only one key.
pub const SPILL_PAGE_BYTES: usize = 1 << 20;

/// Keys that one step of a merge reads.
const MERGED_KEYS_MAX: usize = 8192;

/// The keys of one keyspace in a file.
#[derive(Debug, Clone)]
pub(super) struct Extent {
    pub(super) span: KeySpan,
    pub(super) has_writes: bool,
}

/// See the [module](self).
#[derive(Debug)]
pub struct SpillFile {
    run: Arc<Run>,
    pub(super) extents: BTreeMap<KeyspaceId, Extent>,
    /// How often its records have been merged.
    pub(super) tier: u32,
}

impl SpillFile {
    fn may_have(&self, key: &EncodedKey) -> bool {
        self.extents.get(&key.keyspace()).is_some_and(|extent| extent.span.contains(key))
    }

    /// A bound of its keys in a range, at the side where the scan begins. None if it has no key there.
    fn nearest(&self, scan: &RunScan, only_writes: bool) -> Option<&EncodedKey> {
        let keyspaces = scan.start.keyspace()..=scan.end.keyspace().max(scan.start.keyspace());
        let mut within = self.extents.range(keyspaces).map(|(_, extent)| extent).filter(|extent| {
            (extent.has_writes || !only_writes)
                && scan.start <= extent.span.last
                && extent.span.first < scan.end
        });
        match scan.is_reverse {
            true => within.next_back().map(|extent| &extent.span.last),
            false => within.next().map(|extent| &extent.span.first),
        }
    }

    fn decode(&self, record: &[u8]) -> Result<Vec<Layer>, RunError> {
        let layers = codec::decode::<Layers>(record);
        layers.map(|layers| layers.0).map_err(|error| RunError::damaged(self.run.id(), error.message))
    }
}

/// A transaction's files, oldest first.
#[derive(Debug, Clone, Default)]
pub(super) struct Files {
    pub(super) all: Vec<Arc<SpillFile>>,
    pub(super) undone: Undone,
}

impl Files {
    pub(super) fn may_have(&self, key: &EncodedKey) -> bool {
        self.all.iter().any(|file| file.may_have(key))
    }

    pub(super) fn overlap(&self, scan: &RunScan, only_writes: bool) -> bool {
        self.all.iter().any(|file| file.nearest(scan, only_writes).is_some())
    }

    fn get(&self, key: &EncodedKey) -> Result<Layers, RunError> {
        let mut layers = Vec::new();
        for file in self.all.iter().filter(|file| file.may_have(key)) {
            let found = run::get(from_ref(&file.run), key.as_bytes(), Timestamp::MAX, Access::Request)?;
            if let Some(record) = found.and_then(|version| version.value) {
                layers.extend(file.decode(&record)?);
            }
        }
        Ok(Layers(layers))
    }

    /// The first records of a range in key order, and whether more may follow. The range shrinks as the page fills, so distant files are
    /// not read.
    fn page(
        &self,
        mut scan: RunScan,
        only_writes: bool,
    ) -> Result<(Vec<(EncodedKey, Layers)>, bool), RunError> {
        let nearest = self.all.iter().map(|file| file.nearest(&scan, only_writes));
        let mut order: Vec<_> =
            nearest.zip(0_usize..).filter_map(|(key, number)| Some((key?, number))).collect();
        order.sort_unstable();
        if scan.is_reverse {
            order.reverse();
        }

        let (mut found, mut bytes, mut has_more) =
            (BTreeMap::<EncodedKey, Vec<(usize, Bytes)>>::new(), 0, false);
        for (_, number) in order {
            let file = &self.all[number];
            if file.nearest(&scan, only_writes).is_none() {
                continue;
            }
            let page = run::scan(from_ref(&file.run), &scan)?;
            (scan.start, scan.end) = page.bounds(&scan);
            has_more |= page.more;
            for stored in page.entries {
                let record = stored.version.value.unwrap_or_default();
                bytes += stored.key.as_bytes().len() + record.len();
                found.entry(stored.key).or_default().push((number, record));
            }

            loop {
                let is_full = found.len() > 1 && (found.len() > scan.limit || bytes > scan.bytes_max);
                let farthest = if scan.is_reverse { found.first_entry() } else { found.last_entry() };
                let is_excess = |key: &EncodedKey| is_full || *key < scan.start || scan.end <= *key;
                let Some(excess) = farthest.filter(|entry| is_excess(entry.key())) else { break };
                let (key, records) = excess.remove_entry();
                bytes -= records.iter().map(|(_, record)| key.as_bytes().len() + record.len()).sum::<usize>();
                has_more = true;
                match scan.is_reverse {
                    true => scan.start = key.successor().max(scan.start),
                    false => scan.end = key.min(scan.end),
                }
            }
        }

        let mut page = Vec::with_capacity(found.len());
        for (key, mut records) in found {
            records.sort_unstable_by_key(|(number, _)| *number);
            let mut layers = Vec::new();
            for (number, record) in records {
                layers.extend(self.all[number].decode(&record)?);
            }
            page.push((key, Layers(layers)));
        }
        Ok((page, has_more))
    }
}

/// A scan of all keys from `start` on.
pub(super) fn scan_from(start: Option<EncodedKey>, limit: usize, bytes_max: usize) -> RunScan {
    let (first, end) = HistoryScan::all_keys();
    let (start, at, access) = (start.unwrap_or(first), Timestamp::MAX, Access::Background);
    RunScan { start, end, at, is_reverse: false, limit, bytes_max, access }
}

#[derive(Debug)]
pub(super) enum Wanted {
    Keys(Vec<EncodedKey>),
    Page { scan: RunScan, only_writes: bool },
}

/// A read from a transaction's files.
#[derive(Debug)]
pub struct SpillRead {
    pub(super) files: Files,
    pub(super) wanted: Wanted,
}

/// The result of a [`SpillRead`].
#[derive(Debug)]
pub struct SpillPage {
    /// Those of a range are in ascending order.
    pub(super) keys: Vec<(EncodedKey, Layer)>,
    /// The last key in the order of the scan, if more may follow.
    pub cut: Option<EncodedKey>,
}

impl SpillRead {
    /// Reads. This blocks on the storage.
    ///
    /// # Errors
    /// When a file cannot be read.
    pub fn run(self) -> Result<SpillPage, RunError> {
        let Self { files, wanted } = self;
        let (records, cut) = match wanted {
            Wanted::Keys(keys) => {
                let records = keys.into_iter().map(|key| files.get(&key).map(|layers| (key, layers)));
                (records.collect::<Result<Vec<_>, _>>()?, None)
            }
            Wanted::Page { scan, only_writes } => {
                let is_reverse = scan.is_reverse;
                let (records, has_more) = files.page(scan, only_writes)?;
                let last = if is_reverse { records.first() } else { records.last() };
                let cut = last.filter(|_| has_more).map(|(key, _)| key.clone());
                (records, cut)
            }
        };
        let keys = records.into_iter().map(|(key, layers)| (key, layers.fold(&files.undone))).collect();
        Ok(SpillPage { keys, cut })
    }
}

/// The unread part of a merge's inputs.
#[derive(Debug)]
struct Merge {
    inputs: Files,
    savepoints: Vec<u64>,
    start: Option<EncodedKey>,
}

/// Writes one file: from memory, or from other files.
#[derive(Debug)]
pub struct SpillJob {
    records: std::vec::IntoIter<(EncodedKey, Layers)>,
    merge: Option<Merge>,
    extents: BTreeMap<KeyspaceId, Extent>,
    tier: u32,
}

impl SpillJob {
    /// Writes these records, which are in key order.
    pub(super) fn of(records: Vec<(EncodedKey, Layers)>) -> Self {
        Self { records: records.into_iter(), merge: None, extents: BTreeMap::new(), tier: 0 }
    }

    /// Merges files of one tier. `savepoints` are the serial numbers of those that are set.
    pub(super) fn merge(inputs: Files, savepoints: Vec<u64>) -> Self {
        let tier = inputs.all.first().map_or(0, |file| file.tier + 1);
        Self { merge: Some(Merge { inputs, savepoints, start: None }), tier, ..Self::of(Vec::new()) }
    }

    /// Adds the next entries to the run. Returns whether it is complete. This blocks on the storage.
    ///
    /// # Errors
    /// When an input cannot be read.
    pub fn step(&mut self, builder: &mut RunBuilder) -> Result<bool, RunError> {
        if self.records.len() == 0
            && let Some(Merge { inputs, savepoints, start }) = self.merge.take()
        {
            let (page, has_more) = inputs.page(scan_from(start, MERGED_KEYS_MAX, SPILL_PAGE_BYTES), false)?;
            let start = page.last().filter(|_| has_more).map(|(last, _)| last.successor());
            let compact =
                |(key, layers): (EncodedKey, Layers)| (key, layers.compact(&inputs.undone, &savepoints));
            self.records = page.into_iter().map(compact).collect::<Vec<_>>().into_iter();
            self.merge = start.is_some().then_some(Merge { inputs, savepoints, start });
        }

        let (mut encoded, mut bytes) = (Vec::new(), 0);
        while bytes < SPILL_PAGE_BYTES
            && let Some((key, layers)) = self.records.next()
        {
            if layers.0.is_empty() {
                continue;
            }
            encoded.clear();
            layers.encode_into(&mut encoded, Fields::Positional);
            let entry =
                Entry { key: key.as_bytes(), timestamp: Timestamp(1), value: Some(&encoded), expires: None };
            bytes += entry.bytes();
            builder.add(entry);

            self.extent_with(&key).has_writes |= layers.0.iter().any(|layer| layer.write.is_some());
            // The commit opens the partitions of the extents.
            if key.is_change_record() {
                self.extent_with(&key.home());
            }
        }
        Ok(self.records.len() == 0 && self.merge.is_none())
    }

    fn extent_with(&mut self, key: &EncodedKey) -> &mut Extent {
        let new = || Extent { span: KeySpan::of(key), has_writes: false };
        let extent = self.extents.entry(key.keyspace()).or_insert_with(new);
        extent.span.include(key);
        extent
    }

    /// The file that consists of the completed run.
    pub fn finish(self, run: Arc<Run>) -> SpillFile {
        SpillFile { run, extents: self.extents, tier: self.tier }
    }
}
