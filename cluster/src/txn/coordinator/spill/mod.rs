//! Moves a large transaction's writes and checks from memory to files.
//!
//! ```text
//! operations ──▶ memory ── spill ──▶ files ── merge ──▶ fewer files ── commit ──▶ staged parts
//!                   ▲                  │
//!                   └─── loaded keys ◀─┘
//! ```
//!
//! Memory holds only the changes since the last spill, so a blind write reads no file. An operation that depends on a key's earlier state
//! [loads](Coordinator::load_of) it first. Key locks that are too many to keep become [spans](LockSpans).
//!
//! # Caveats
//! Ranges that were read stay in memory. So do the keys of the SQL catalog, whose locks can be given back one by one, and of discarded
//! keyspaces, whose older records must not hide later writes.

mod files;
mod layers;
#[cfg(test)]
mod tests;

pub use files::{SPILL_PAGE_BYTES, SpillFile, SpillJob, SpillPage, SpillRead};

use super::savepoints::Saved;
use super::{Check, Coordinator, Entry, check_bytes, write_bytes};
use crate::ids::{KeyspaceId, PartitionId};
use crate::key::EncodedKey;
use crate::limits::{BATCH_BYTES_MAX, BATCH_WRITES_MAX};
use crate::run::{Access, RunScan};
use crate::timestamp::Timestamp;
use crate::txn::{Effects, KeySpan, LockMode, LockSpans};
use bytes::Bytes;
use files::{Files, Wanted, scan_from};
use layers::{Layer, Layers, Written};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// The memory of an entry besides its key and value, and that of its lock at the leader.
const ENTRY_OVERHEAD_BYTES: usize = 240;
const LOCK_OVERHEAD_BYTES: usize = 128;

/// Files of one tier that are merged into one.
const FAN_IN: usize = if cfg!(test) { 3 } else { 32 };

/// The part of a transaction that has left memory.
#[derive(Debug, Clone, Default)]
pub(super) struct Spilled {
    files: Files,
    /// The keys of the running operation.
    loaded: BTreeMap<EncodedKey, Layer>,
    /// Escalated locks, by the scope in which they were taken.
    locks: BTreeMap<(u64, KeyspaceId, LockMode), KeySpan>,
    lock_revision: u64,
    /// No layer that still counts has a later scope.
    newest_scope: u64,
    /// The part of the coordinator's counted bytes that is in files.
    pub(super) bytes: usize,
    pub(super) has_writes: bool,
    /// The memory that the last spill could not free.
    kept_bytes: usize,
}

impl Spilled {
    pub(super) fn own(&self, key: &EncodedKey) -> Option<&Option<Bytes>> {
        debug_assert!(self.loaded.contains_key(key) || !self.files.may_have(key), "the key was not loaded");
        self.loaded.get(key)?.write.as_ref().map(|written| &written.value)
    }

    pub(super) fn check(&self, key: &EncodedKey) -> Check {
        self.loaded.get(key).map(|layer| layer.check).unwrap_or_default()
    }

    pub(super) fn forget_loaded(&mut self) {
        self.loaded.clear();
    }

    /// Undoes the writes, checks and locks of some scopes, which include the newest.
    pub(super) fn roll_back(&mut self, scopes: Range<u64>) {
        self.loaded.clear();
        if self.newest_scope < scopes.start {
            return;
        }
        self.newest_scope = scopes.start - 1;
        let before = self.locks.len();
        self.locks.retain(|(scope, ..), _| *scope < scopes.start);
        self.lock_revision += u64::from(self.locks.len() < before);
        self.files.undone.add(scopes);
    }
}

/// The data that a spill evicts. The transaction must not change between [`Coordinator::begin_spill`] and [`Coordinator::end_spill`].
#[derive(Debug)]
pub struct Spill {
    /// Sorted.
    kept_keyspaces: Vec<KeyspaceId>,
    /// The checks of locked keys stay, so that their locks need no escalation.
    keeps_locks: bool,
    locks: BTreeMap<(u64, KeyspaceId, LockMode), KeySpan>,
    newest_scope: u64,
}

impl Spill {
    fn takes(&self, key: &EncodedKey) -> bool {
        self.kept_keyspaces.binary_search(&key.keyspace()).is_err()
    }

    /// `present` is the key's check now.
    fn takes_check(&self, present: Option<&Check>) -> bool {
        !self.keeps_locks || present.is_none_or(|check| check.lock.is_none())
    }
}

impl Coordinator {
    /// Approximate memory usage in bytes.
    fn memory_bytes(&self) -> usize {
        self.bytes()
            + ENTRY_OVERHEAD_BYTES * self.entries.len()
            + LOCK_OVERHEAD_BYTES * self.entries.check_count()
    }

    /// Whether its memory has grown by `bytes_max` since the last spill.
    pub fn should_spill(&self, bytes_max: usize) -> bool {
        let kept = self.spilled.as_ref().map_or(0, |spilled| spilled.kept_bytes);
        self.memory_bytes().saturating_sub(kept) >= bytes_max
    }

    /// Whether a part of it has left memory.
    pub fn has_spilled(&self) -> bool {
        self.spilled.is_some()
    }

    /// Describes a file with the keys in memory, except those of `catalog`. Locks stay if they take less than `lock_bytes_max`.
    pub fn begin_spill(&self, catalog: Option<KeyspaceId>, lock_bytes_max: usize) -> (Spill, SpillJob) {
        let mut kept_keyspaces: Vec<_> =
            self.discards.iter().map(|(keyspace, _)| *keyspace).chain(catalog).collect();
        kept_keyspaces.sort_unstable();
        let mut spill = Spill { kept_keyspaces, keeps_locks: false, locks: BTreeMap::new(), newest_scope: 0 };
        let locked = self.entries.checks().filter(|(key, check)| check.lock.is_some() && spill.takes(key));
        let lock_bytes: usize =
            locked.map(|(key, _)| check_bytes(key) + ENTRY_OVERHEAD_BYTES + LOCK_OVERHEAD_BYTES).sum();
        spill.keeps_locks = lock_bytes < lock_bytes_max;

        // A savepoint has saved the state of the scope that changed the key before it did.
        let mut history = BTreeMap::<&EncodedKey, (Vec<Layer>, u64)>::new();
        for savepoint in &self.savepoints {
            for (key, Saved { check, write, lifetime }) in
                savepoint.keys.iter().filter(|(key, _)| spill.takes(key))
            {
                let (layers, scope) = history.entry(key).or_default();
                let write = write.clone().map(|value| Written { value, lifetime: *lifetime });
                layers.push(Layer { scope: *scope, check: *check, write });
                *scope = savepoint.serial;
            }
        }

        let mut records = Vec::with_capacity(self.entries.len());
        for (key, Entry { check, write }) in self.entries.iter() {
            if !spill.takes(key) {
                continue;
            }
            let (mut layers, scope) = history.remove(key).unwrap_or_default();
            let (check, lifetime) = (check.as_ref(), self.lifetimes.get(key).copied());
            let write = write.clone().map(|value| Written { value, lifetime });
            layers.reserve_exact(1);
            layers.push(Layer { scope, check: check.copied().unwrap_or_default(), write });
            if !spill.takes_check(check) {
                layers.iter_mut().for_each(|layer| layer.check = Check::default());
            }
            layers.retain(|layer| !layer.is_empty());

            for layer in &layers {
                spill.newest_scope = spill.newest_scope.max(layer.scope);
                if let Some(mode) = layer.check.lock {
                    let span = spill.locks.entry((layer.scope, key.keyspace(), mode));
                    span.or_insert_with(|| KeySpan::of(key)).include(key);
                }
            }
            records.push((key.clone(), Layers(layers)));
        }
        (spill, SpillJob::of(records))
    }

    /// Frees the memory of a spill whose file is written. There is no file if it had no keys.
    pub fn end_spill(&mut self, spill: Spill, file: Option<SpillFile>) {
        let mut spilled = self.spilled.take().unwrap_or_default();
        for savepoint in &mut self.savepoints {
            for (key, mut saved) in std::mem::take(&mut savepoint.keys).into_entries() {
                if spill.takes(&key) {
                    self.read_bytes -= saved.bytes(&key);
                    if spill.takes_check(self.entries.get(&key).check.as_ref()) {
                        continue;
                    }
                    (saved.write, saved.lifetime) = (None, None);
                    self.read_bytes += saved.bytes(&key);
                }
                savepoint.keys.insert(key, saved);
            }
        }
        for (key, mut entry) in std::mem::take(&mut self.entries).into_entries() {
            if spill.takes(&key) {
                if let Some(value) = entry.write.take() {
                    spilled.bytes += write_bytes(&key, value.as_ref());
                    spilled.has_writes = true;
                }
                let taken = entry.check.take_if(|check| spill.takes_check(Some(check)));
                spilled.bytes += taken.map_or(0, |_| check_bytes(&key));
            }
            self.entries.insert(key, entry);
        }
        self.lifetimes.retain(|key, _| !spill.takes(key));

        spilled.lock_revision += u64::from(!spill.locks.is_empty());
        for (name, span) in spill.locks {
            spilled.locks.entry(name).and_modify(|known| known.merge(&span)).or_insert(span);
        }
        spilled.newest_scope = spilled.newest_scope.max(spill.newest_scope);
        spilled.files.undone.keeps_reads = self.checks_reads();
        spilled.files.all.extend(file.map(Arc::new));
        spilled.loaded.clear();
        spilled.kept_bytes = self.memory_bytes() - spilled.bytes;
        self.spilled = Some(spilled);
    }

    /// Describes the next merge, if one is due, with the positions of its inputs. The transaction may continue meanwhile.
    pub fn begin_merge(&self) -> Option<(Range<usize>, SpillJob)> {
        let Files { all, undone } = &self.spilled.as_ref()?.files;
        let start =
            all.windows(FAN_IN).position(|files| files.iter().all(|file| file.tier == files[0].tier))?;
        let inputs = Files { all: all[start..start + FAN_IN].to_vec(), undone: undone.clone() };
        let savepoints = self.savepoints.iter().map(|savepoint| savepoint.serial).collect();
        Some((start..start + FAN_IN, SpillJob::merge(inputs, savepoints)))
    }

    /// Replaces the inputs of a merge with its output.
    pub fn end_merge(&mut self, inputs: Range<usize>, output: Option<SpillFile>) {
        if let Some(spilled) = &mut self.spilled {
            spilled.files.all.splice(inputs, output.map(Arc::new));
        }
    }

    /// Whether so many files have accumulated since a merge began that the transaction should wait for it.
    pub fn is_merge_behind(&self, inputs: &Range<usize>) -> bool {
        self.spilled.as_ref().is_some_and(|spilled| spilled.files.all.len() > inputs.end + 2 * FAN_IN)
    }

    /// Increases whenever [`Self::lock_spans`] changes. Zero until a lock is escalated.
    pub fn lock_revision(&self) -> u64 {
        self.spilled.as_ref().map_or(0, |spilled| spilled.lock_revision)
    }

    /// Its escalated locks.
    pub fn lock_spans(&self) -> LockSpans {
        let mut joined = BTreeMap::<(KeyspaceId, LockMode), KeySpan>::new();
        for (&(_, keyspace, mode), span) in self.spilled.iter().flat_map(|spilled| &spilled.locks) {
            joined.entry((keyspace, mode)).or_insert_with(|| span.clone()).merge(span);
        }
        let spans = joined.into_iter().map(|((_, mode), span)| (span, mode)).collect();
        LockSpans { revision: self.lock_revision(), spans }
    }

    /// The read that must precede an operation on these keys, if there is one. Its result goes to [`Self::set_loaded`].
    pub fn load_of<'a>(&self, keys: impl Iterator<Item = &'a EncodedKey>) -> Option<SpillRead> {
        let Spilled { files, loaded, .. } = self.spilled.as_deref()?;
        let keys: Vec<EncodedKey> = keys.filter(|key| files.may_have(key)).cloned().collect();
        let is_needed = keys.iter().any(|key| !loaded.contains_key(key));
        is_needed.then(|| SpillRead { files: files.clone(), wanted: Wanted::Keys(keys) })
    }

    /// Replaces the loaded keys.
    pub fn set_loaded(&mut self, page: SpillPage) {
        let loaded = self.without_discarded(page).collect();
        if let Some(spilled) = &mut self.spilled {
            spilled.loaded = loaded;
        }
    }

    /// Applies [`Self::discard`] to spilled keys.
    fn without_discarded(&self, page: SpillPage) -> impl Iterator<Item = (EncodedKey, Layer)> {
        page.keys.into_iter().map(|(key, mut layer)| {
            if self.discards.iter().any(|(keyspace, _)| *keyspace == key.keyspace()) {
                layer.write = None;
                match self.checks_reads() {
                    true => layer.check.end_reference(),
                    false => layer.check = Check::default(),
                }
            }
            (key, layer)
        })
    }

    /// The read of the first spilled writes in a range, if there may be any. Its result goes to [`Self::spilled_writes`].
    pub fn writes_read(
        &self,
        start: &EncodedKey,
        end: &EncodedKey,
        is_reverse: bool,
        limit: usize,
    ) -> Option<SpillRead> {
        let files = &self.spilled.as_ref().filter(|_| start < end)?.files;
        let (start, end, at) = (start.clone(), end.clone(), Timestamp::MAX);
        let scan = RunScan {
            start,
            end,
            at,
            is_reverse,
            limit,
            bytes_max: SPILL_PAGE_BYTES,
            access: Access::Request,
        };
        let wanted = files.overlap(&scan, true).then_some(Wanted::Page { scan, only_writes: true })?;
        Some(SpillRead { files: files.clone(), wanted })
    }

    /// The writes of a page, in ascending order. Those in [memory](Self::own_in) are newer.
    pub fn spilled_writes(&self, page: SpillPage) -> Vec<(EncodedKey, Option<Bytes>)> {
        self.without_discarded(page).filter_map(|(key, layer)| Some((key, layer.write?.value))).collect()
    }

    /// The spilled keys of each keyspace, and whether some of them are written.
    pub fn spilled_extents(&self) -> BTreeMap<KeyspaceId, (KeySpan, bool)> {
        let mut all = BTreeMap::<KeyspaceId, (KeySpan, bool)>::new();
        let files = self.spilled.iter().flat_map(|spilled| &spilled.files.all);
        for (&keyspace, extent) in files.flat_map(|file| &file.extents) {
            let (span, has_writes) = all.entry(keyspace).or_insert_with(|| (extent.span.clone(), false));
            span.merge(&extent.span);
            *has_writes |= extent.has_writes;
        }
        all
    }

    /// The read of the spilled keys from `start` on, for the commit. Its result goes to [`Self::staged_parts`].
    pub fn commit_read(&self, start: Option<EncodedKey>, keys_max: usize, bytes_max: usize) -> SpillRead {
        let files = self.spilled.as_ref().map(|spilled| spilled.files.clone()).unwrap_or_default();
        SpillRead {
            files,
            wanted: Wanted::Page { scan: scan_from(start, keys_max, bytes_max), only_writes: false },
        }
    }

    /// Cuts a page into the parts that its partitions stage. All effects of a key are in one part. None if a key has no partition.
    pub fn staged_parts(
        &self,
        page: SpillPage,
        mut partition_of: impl FnMut(&EncodedKey) -> Option<PartitionId>,
    ) -> Option<BTreeMap<PartitionId, Vec<Effects>>> {
        let mut all = BTreeMap::<PartitionId, (Vec<Effects>, usize)>::new();
        for (key, Layer { check, write, .. }) in self.without_discarded(page) {
            let mut reads = self.reads_of(&key, &check, write.is_some()).peekable();
            let put = write.map(|written| self.put_of(&key, &check, written.value, written.lifetime));
            if put.is_none() && reads.peek().is_none() {
                continue;
            }

            let weight = check_bytes(&key) + put.as_ref().map_or(0, |put| put.weight());
            let (parts, bytes) = all.entry(partition_of(&key)?).or_default();
            let is_below_limit = |part: &Effects| {
                part.writes.len() + part.reads.len() < BATCH_WRITES_MAX && *bytes + weight <= BATCH_BYTES_MAX
            };
            if !parts.last().is_some_and(is_below_limit) {
                parts.push(Effects::default());
                *bytes = 0;
            }
            *bytes += weight;
            let part = parts.last_mut()?;
            part.reads.extend(reads);
            part.writes.extend(put);
        }
        Some(all.into_iter().map(|(partition, (parts, _))| (partition, parts)).collect())
    }
}
