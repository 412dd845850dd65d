//! Scans. The caller must ensure that the log is applied far enough, and that the read is not below the GC floor.
//!
//! A scan reads memory until it reaches a leaf that does not cover its snapshot. From there a [`DiskScan`] merges pages of the runs with memory,
//! where a version in memory overrides the one on disk.

use super::PartitionState;
use super::keys::PREFETCHED_KEYS;
use super::load::Load;
use crate::compression;
use crate::ids::KeyspaceId;
use crate::key::EncodedKey;
use crate::mvcc::{Value, VersionView};
use crate::run::{Access, RunPage, RunScan};
use crate::wire::{PackedEntries, RangePage, RangeScan, Versioned};
use bytes::Bytes;
use std::cmp::Ordering;

/// Keys that are read from the runs at least, so that the next few short scans find them in memory.
const LOADED_KEYS_MIN: usize = if cfg!(test) { 1 } else { 32 };

/// Scans with a limit up to this always cache what they load.
const SHORT_SCAN_KEYS: u32 = 256;

/// A keys-only page ends once this many bytes of values were read from disk for it, so that it meets its deadline.
const SKIPPED_BYTES_MAX: usize = 8 << 20;

/// The remaining capacity of a page.
#[derive(Debug, Clone, Copy)]
struct Budget {
    entries: usize,
    bytes: usize,
    is_empty: bool,
}

impl Budget {
    /// A limit of zero entries counts as one, so that paging always ends.
    fn of(scan: &RangeScan) -> Self {
        Self { entries: scan.limit.max(1) as usize, bytes: scan.bytes_max as usize, is_empty: true }
    }

    /// Counts an entry, if it fits.
    #[inline]
    fn take(&mut self, scan: &RangeScan, keyspace: KeyspaceId, key: &[u8], value: &[u8]) -> bool {
        let bytes = key.len() + if scan.keys_only { 0 } else { compression::length(keyspace, value) };
        let fits = self.entries > 0 && (self.is_empty || bytes <= self.bytes);
        if fits {
            *self =
                Self { entries: self.entries - 1, bytes: self.bytes.saturating_sub(bytes), is_empty: false };
        }
        fits
    }
}

/// Scans never return the partition's own records.
fn end_of(scan: &RangeScan) -> EncodedKey {
    match &scan.end {
        Some(end) if !end.is_internal() => end.clone(),
        _ => EncodedKey::from_parts(KeyspaceId::INTERNAL, b""),
    }
}

impl PartitionState {
    /// One page of a range, in key order or its reverse. None if it is not all in memory.
    pub fn scan(&self, scan: &RangeScan) -> Option<RangePage> {
        let (entries, more) = self.collect(scan, &mut Budget::of(scan));
        Some(RangePage { entries, more: more.ok()? })
    }

    /// The same page without versions and keyspace prefixes. Values are as they are stored.
    pub fn scan_packed(&self, scan: &RangeScan) -> Option<PackedEntries> {
        let limit = scan.limit as usize;
        let mut page = PackedEntries::default();
        let more = self.visit(scan, &mut Budget::of(scan), |key, version| {
            let (key, value) =
                (&key[EncodedKey::KEYSPACE_BYTES..], version.value.as_deref().unwrap_or_default());
            // The first entry predicts the size of a short page, and the first few predict that of a full one.
            if matches!(page.ends.len(), 0 | PREFETCHED_KEYS) {
                let count = if page.ends.is_empty() { limit.min(PREFETCHED_KEYS) } else { limit };
                let each = (page.bytes.len() / PREFETCHED_KEYS).max(key.len() + value.len());
                page.bytes.reserve((count * (each + each / 8)).min(scan.bytes_max as usize));
                page.ends.reserve(count);
            }
            page.push(key, value);
        });
        Some(PackedEntries { more: more.ok()?, ..page })
    }

    fn collect(
        &self,
        scan: &RangeScan,
        budget: &mut Budget,
    ) -> (Vec<(EncodedKey, Versioned)>, Result<bool, EncodedKey>) {
        let mut found = Vec::new();
        let more = self.visit(scan, budget, |key, version| {
            found.push((key, VersionView { value: version.value.filter(|_| !scan.keys_only), ..version }));
        });
        (copy_out(&found), more)
    }

    /// Visits the live keys of one page. Returns whether there may be more, or as an error the bound of the range that is not in memory.
    fn visit<'a>(
        &'a self,
        scan: &RangeScan,
        budget: &mut Budget,
        mut visit: impl FnMut(&'a [u8], VersionView<'a>),
    ) -> Result<bool, EncodedKey> {
        let end = end_of(scan);
        if end <= scan.start {
            return Ok(false);
        }
        let (keyspace, now) = (scan.start.keyspace(), self.time_of(scan.at));
        let batch_len = PREFETCHED_KEYS.min(budget.entries + 1);
        let mut leaves = self.keys.parts(scan.start.as_bytes(), end.as_bytes());
        while let Some(leaf) = if scan.is_reverse { leaves.next_back() } else { leaves.next() } {
            if !leaf.coverage.answers(scan.at) {
                let bound = if scan.is_reverse { leaf.end } else { leaf.start };
                return if budget.entries == 0 { Ok(true) } else { Err(EncodedKey::copied(bound)) };
            }
            leaf.touch();
            let mut batches = leaf.chains.chunks(batch_len);
            while let Some(batch) = if scan.is_reverse { batches.next_back() } else { batches.next() } {
                // Each key is a cache miss. In a tight loop the processor overlaps them.
                std::hint::black_box(batch.iter().fold(0, |all, chain| all ^ chain.prefetch()));

                for nth in 0..batch.len() {
                    let chain = &batch[if scan.is_reverse { batch.len() - 1 - nth } else { nth }];
                    let Some(version) = chain.visible(scan.at) else { continue };
                    let Some(value) = version.value.filter(|_| version.lives_at(now)) else { continue };
                    if version.is_stub() {
                        return Err(if scan.is_reverse {
                            chain.to_key().successor()
                        } else {
                            chain.to_key()
                        });
                    }
                    if !budget.take(scan, keyspace, chain.key(), &value) {
                        return Ok(true);
                    }
                    visit(chain.key(), version);
                }
            }
        }
        Ok(false)
    }
}

/// A page that is being read partly from the runs.
#[derive(Debug)]
pub struct DiskScan {
    /// The remaining range.
    rest: RangeScan,
    budget: Budget,
    entries: Vec<(EncodedKey, Versioned)>,
    /// See [`SKIPPED_BYTES_MAX`].
    skipped_bytes: usize,
}

impl DiskScan {
    /// Nothing is read yet.
    pub fn new(scan: RangeScan) -> Self {
        Self { budget: Budget::of(&scan), rest: scan, entries: Vec::new(), skipped_bytes: 0 }
    }

    /// The remaining range and the snapshot.
    pub fn rest(&self) -> &RangeScan {
        &self.rest
    }

    /// Continues in memory. Returns the finished page, or as an error the load whose result goes to [`Self::merge`].
    ///
    /// # Errors
    /// When the next keys are not in memory.
    pub fn advance(&mut self, state: &PartitionState) -> Result<RangePage, Box<Load>> {
        let (entries, more) = state.collect(&self.rest, &mut self.budget);
        self.entries.extend(entries);
        match more {
            Ok(more) => return Ok(self.finish(more)),
            Err(bound) => self.narrow(bound),
        }
        let RangeScan { at, is_reverse, limit, .. } = self.rest;
        let scan = RunScan {
            start: self.rest.start.clone(),
            end: end_of(&self.rest),
            at,
            is_reverse,
            limit: LOADED_KEYS_MIN.max(self.budget.entries + 1),
            bytes_max: self.rest.bytes_max as usize,
            access: Access::Request,
        };
        let is_cached = limit <= SHORT_SCAN_KEYS || state.is_worth_caching(self.rest.start.keyspace());
        Err(Box::new(Load::Range { scan, is_cached }))
    }

    /// Merges a loaded page with memory, before the load is finished. Returns the page if it is full; otherwise [`Self::advance`] continues.
    pub fn merge(&mut self, state: &PartitionState, scan: &RunScan, page: &RunPage) -> Option<RangePage> {
        let (start, end) = page.bounds(scan);
        let mut chains = state.keys.range(&start..&end);
        let chains = std::iter::from_fn(|| if scan.is_reverse { chains.next_back() } else { chains.next() });
        let visible = chains
            .filter_map(|chain| Some((chain, chain.visible(scan.at).filter(|version| !version.is_stub())?)));
        let (mut memory, mut disk) = (visible.peekable(), page.entries.iter().peekable());
        loop {
            let order = match (memory.peek(), disk.peek()) {
                (Some((chain, _)), Some(stored)) if scan.is_reverse => {
                    stored.key.as_bytes()[..].cmp(chain.key())
                }
                (Some((chain, _)), Some(stored)) => chain.key().cmp(stored.key.as_bytes()),
                (Some(_), None) => Ordering::Less,
                (None, _) => Ordering::Greater,
            };
            let from_disk =
                disk.next_if(|_| order.is_ge()).map(|stored| (stored.key.clone(), stored.version.view()));
            let from_memory =
                memory.next_if(|_| order.is_le()).map(|(chain, version)| (chain.to_key(), version));
            let Some((key, version)) = from_memory.or(from_disk) else { break };
            let Some(mut found) = state.live(version, scan.at) else { continue };
            if !self.budget.take(&self.rest, scan.start.keyspace(), key.as_bytes(), &found.value) {
                return Some(self.finish(true));
            }
            if self.rest.keys_only {
                self.skipped_bytes += found.value.len();
                found.value = Bytes::new();
            }
            self.entries.push((key, found));
            if self.skipped_bytes > SKIPPED_BYTES_MAX {
                return Some(self.finish(true));
            }
        }
        self.narrow(if scan.is_reverse { &start } else { &end }.clone());
        None
    }

    fn narrow(&mut self, bound: EncodedKey) {
        match self.rest.is_reverse {
            true => self.rest.end = Some(bound),
            false => self.rest.start = bound,
        }
    }

    fn finish(&mut self, more: bool) -> RangePage {
        RangePage { entries: std::mem::take(&mut self.entries), more }
    }
}

/// Copies the keys and small values of a page into one allocation, which its entries share.
fn copy_out(found: &[(&[u8], VersionView<'_>)]) -> Vec<(EncodedKey, Versioned)> {
    fn small<'a>(version: &VersionView<'a>) -> &'a [u8] {
        if let Some(Value::Packed(value)) = version.value { value } else { &[] }
    }
    let mut all =
        Vec::with_capacity(found.iter().map(|(key, version)| key.len() + small(version).len()).sum());
    for (key, version) in found {
        all.extend_from_slice(key);
        all.extend_from_slice(small(version));
    }
    let mut all = Bytes::from(all);
    let entry = |(key, version): &(&[u8], VersionView<'_>)| {
        let key = EncodedKey::from_stored(all.split_to(key.len())).expect("it was an encoded key");
        let value = match version.value {
            Some(Value::Shared(large)) => large.clone(),
            _ => all.split_to(small(version).len()),
        };
        (key, Versioned { value, version: version.timestamp, ends: version.ends })
    };
    found.iter().map(entry).collect()
}
