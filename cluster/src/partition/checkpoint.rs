//! Tracks the versions that the next checkpoint must write, which [`super::flush`] writes as a run. The record format of cluster versions
//! 1 and 2 is still written for a snapshot from a replica that has no runs.
//!
//! A checkpoint at log index i consists of the versions after the last committed one up to i, and a header.
//! Its caller runs:
//!
//! ```text
//! begin_checkpoint ─▶ header
//! checkpoint_puts, until there are none ─▶ engine.put
//! engine.commit(header)
//! end_checkpoint(committed)
//! checkpoint_removes, until empty ─▶ engine.remove, before the next engine.commit
//! ```
//!
//! The caller may request the removals before it ends the checkpoint, but must remove nothing before the
//! commit. Writes continue throughout. After a crash, the engine holds the previous checkpoint's header and
//! possibly some newer records, which a restore ignores and the next checkpoint writes again.
//!
//! # When a record may be removed
//! Versions pruned before a checkpoint began may be removed once it is committed, because its header carries
//! the GC floor that pruning used. A removal need not be durable, since a record that reappears is pruned
//! again. The exception is a tombstone: it must stay while an older record could reappear, or the key would
//! be resurrected. So it is removed only after a complete checkpoint has made the earlier removals durable.
//! An engine that has failed a removal must therefore not be used any further.
//!
//! # Versions that are never written
//! A version that is superseded below the GC floor before its checkpoint begins is discarded immediately. So a checkpoint's
//! size is bounded by the live data and the retained history, however old the previous checkpoint is.

use super::key_list::KeyList;
use super::txn::records;
use super::{PartitionHeader, PartitionState};
use crate::key::EncodedKey;
use crate::mvcc::StoredVersion;
use crate::timestamp::Timestamp;
use std::collections::BTreeSet;
use std::sync::Arc;

/// An engine record that is no longer needed.
#[derive(Debug)]
struct Removal {
    key: EncodedKey,
    timestamp: Timestamp,
    /// It is a tombstone, and the last version of its key.
    tombstone: bool,
}

/// Keys that one checkpoint step visits, whether or not they have versions to write. This takes well below a millisecond.
const KEYS_MAX: usize = 256;

/// Versions that no checkpoint has yet.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Unflushed {
    /// Their size.
    pub(super) bytes: u64,
    /// The memory used by the versions that they have superseded.
    pub(super) history_bytes: u64,
    /// A keyspace was purged.
    pub(super) has_purged: bool,
}

/// A checkpoint in progress.
#[derive(Debug)]
struct Running {
    index: u64,
    /// Keys with versions to put.
    keys: Arc<KeyList>,
    is_flush: bool,
    unflushed: Unflushed,
    /// The offset of the next key in `keys`.
    next: usize,
    /// The last version of that key that was returned.
    after: Option<Timestamp>,
    /// The records of the holdings as of the index that remain to be written.
    held: Vec<StoredVersion>,
    /// The keys and timestamps of all those records.
    held_names: Vec<(EncodedKey, Timestamp)>,
}

/// Tracks the versions that the engine lacks, and the records that it no longer needs. Pending removals are
/// bounded by the versions of one checkpoint, since only checkpointed versions need a removal.
#[derive(Debug, Default)]
pub(super) struct Checkpoints {
    /// The log index of the last committed checkpoint; zero if there is none.
    committed: u64,
    /// The highest log index at which any checkpoint has begun, committed or not. Later versions have no record.
    begun: u64,
    /// Every key whose newest version came after [`Self::dirty_since`], each once.
    dirty: KeyList,
    running: Option<Running>,
    /// Since the last checkpoint began.
    pub(super) unflushed: Unflushed,
    /// The last committed checkpoint consists of runs.
    has_runs: bool,
    /// Pruned since the last checkpoint began.
    pruned: Vec<Removal>,
    /// Tombstones pruned since the last checkpoint began.
    tombstones: Vec<Removal>,
    /// Tombstones pruned earlier, waiting until the versions pruned with them are durably removed.
    tombstones_waiting: Vec<Removal>,
    /// May be removed once the running checkpoint is committed; without one, at once.
    removable: Vec<Removal>,
    /// Returned to the caller, to be removed after the running checkpoint's commit.
    handed_out: Vec<Removal>,
    /// The records of the holdings as of the last committed checkpoint.
    held: Vec<(EncodedKey, Timestamp)>,
    /// Holdings records of other checkpoints. A restore ignores them, so they may be removed at any time,
    /// except during a checkpoint, which might write a record with the same key.
    held_garbage: Vec<(EncodedKey, Timestamp)>,
}

impl Checkpoints {
    /// For a replica that was just restored from the checkpoint at `index`. Records of later, uncommitted
    /// checkpoints may exist up to the index `begun`.
    pub(super) fn committed_at(
        index: u64,
        begun: u64,
        held: Vec<(EncodedKey, Timestamp)>,
        held_garbage: Vec<(EncodedKey, Timestamp)>,
    ) -> Self {
        Self { committed: index, begun: begun.max(index), held, held_garbage, ..Self::default() }
    }

    /// For a replica that was just opened from the runs of the checkpoint at `index`.
    pub(super) fn of_runs(index: u64) -> Self {
        Self { committed: index, begun: index, has_runs: true, ..Self::default() }
    }

    pub(super) fn has_runs(&self) -> bool {
        self.has_runs
    }

    pub(super) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// Whether the first run is being written.
    pub(super) fn is_converting(&self) -> bool {
        !self.has_runs && self.running.as_ref().is_some_and(|running| running.is_flush)
    }

    /// Including the running checkpoint's.
    pub(super) fn unflushed_bytes(&self) -> u64 {
        self.unflushed.bytes + self.running.as_ref().map_or(0, |running| running.unflushed.bytes)
    }

    /// Begins a checkpoint that is written as a run. Returns the keys that changed since the last one.
    pub(super) fn begin_flush(&mut self, index: u64) -> Arc<KeyList> {
        self.end(false);
        let keys = Arc::new(std::mem::take(&mut self.dirty));
        let (unflushed, held, held_names) = (std::mem::take(&mut self.unflushed), Vec::new(), Vec::new());
        self.begun = self.begun.max(index);
        self.running = Some(Running {
            index,
            keys: keys.clone(),
            is_flush: true,
            unflushed,
            next: 0,
            after: None,
            held,
            held_names,
        });
        keys
    }

    /// For a replica whose engine is empty. `keys` are all of its keys.
    pub(super) fn all_dirty(keys: KeyList) -> Self {
        Self { dirty: keys, ..Self::default() }
    }

    pub(super) fn committed(&self) -> u64 {
        self.committed
    }

    /// Versions after this log index were never written to the engine, so they have no record to remove.
    pub(super) fn begun(&self) -> u64 {
        self.begun
    }

    /// Versions after this log index are in no checkpoint, not even in a running one.
    pub(super) fn dirty_since(&self) -> u64 {
        self.running.as_ref().map_or(self.committed, |running| running.index)
    }

    /// Notes a key whose newest version was not after [`Self::dirty_since`] until now.
    pub(super) fn mark_dirty(&mut self, key: &[u8]) {
        self.dirty.push(key);
    }

    /// A version was pruned because a newer one of its key replaces it.
    pub(super) fn superseded(&mut self, key: &[u8], timestamp: Timestamp) {
        self.pruned.push(Removal { key: EncodedKey::copied(key), timestamp, tombstone: false });
    }

    /// A key's last version, a tombstone, was pruned.
    pub(super) fn key_forgotten(&mut self, key: &[u8], timestamp: Timestamp) {
        self.tombstones.push(Removal { key: EncodedKey::copied(key), timestamp, tombstone: true });
    }

    fn begin(&mut self, index: u64, held: Vec<StoredVersion>) {
        let (keys, unflushed) =
            (Arc::new(std::mem::take(&mut self.dirty)), std::mem::take(&mut self.unflushed));
        let held_names: Vec<_> = held.iter().map(|one| (one.key.clone(), one.version.timestamp)).collect();
        // A record that is written again under the same key is no longer garbage.
        let again: BTreeSet<&(EncodedKey, Timestamp)> = held_names.iter().collect();
        self.held_garbage.retain(|name| !again.contains(name));
        self.begun = self.begun.max(index);
        self.running =
            Some(Running { index, keys, is_flush: false, unflushed, next: 0, after: None, held, held_names });
        if self.removable.is_empty() {
            // All pending removals were already returned, and this checkpoint's commit makes them durable.
            join(&mut self.removable, &mut self.tombstones_waiting);
        }
        join(&mut self.removable, &mut self.pruned);
        join(&mut self.tombstones_waiting, &mut self.tombstones);
    }

    fn end(&mut self, committed: bool) {
        let Some(running) = self.running.take() else { return };
        if committed && running.is_flush {
            let (dirty, unflushed) = (std::mem::take(&mut self.dirty), self.unflushed);
            *self = Self { dirty, unflushed, ..Self::of_runs(running.index) };
            return;
        }
        let handed_out = std::mem::take(&mut self.handed_out);
        if committed {
            // A checkpoint of an index that already has one writes the same records once more.
            if running.index != self.committed {
                self.held_garbage.append(&mut self.held);
            }
            self.committed = running.index;
            self.held = running.held_names;
            return;
        }
        if running.index != self.committed {
            self.held_garbage.extend(running.held_names);
        }
        self.unflushed.bytes += running.unflushed.bytes;
        self.unflushed.has_purged |= running.unflushed.has_purged;
        self.unflushed.history_bytes += running.unflushed.history_bytes;
        // Deduplicate the keys that were written again during the checkpoint.
        let keys: BTreeSet<&[u8]> = self.dirty.iter().chain(running.keys.iter()).collect();
        self.dirty = keys.into_iter().collect();
        for removal in handed_out.into_iter().chain(std::mem::take(&mut self.removable)) {
            if removal.tombstone {
                self.tombstones.push(removal);
            } else {
                self.pruned.push(removal);
            }
        }
        self.tombstones.append(&mut self.tombstones_waiting);
    }

    fn removes(&mut self, max: usize) -> Vec<(EncodedKey, Timestamp)> {
        let removals = take_last(&mut self.removable, max);
        if self.running.is_none() {
            let garbage = take_last(&mut self.held_garbage, max - removals.len());
            let removals = removals.into_iter().map(|removal| (removal.key, removal.timestamp));
            return removals.chain(garbage).collect();
        }
        let records = removals.iter().map(|removal| (removal.key.clone(), removal.timestamp)).collect();
        self.handed_out.extend(removals);
        records
    }
}

/// Moves all of `more` into `all`. Copies the shorter vector, because one is usually empty and the other may have millions of elements.
fn join<T>(all: &mut Vec<T>, more: &mut Vec<T>) {
    if all.len() < more.len() {
        std::mem::swap(all, more);
    }
    all.append(more);
}

/// Removes and returns up to `max` elements from the end.
fn take_last<T>(all: &mut Vec<T>, max: usize) -> Vec<T> {
    if all.len() <= max { std::mem::take(all) } else { all.split_off(all.len() - max) }
}

impl PartitionState {
    /// Begins a checkpoint of the current state in the record format. A running checkpoint is abandoned.
    pub fn begin_checkpoint(&mut self) -> PartitionHeader {
        assert!(!self.has_runs(), "a partition with runs never returns to the record format");
        self.checkpoints.end(false);
        self.checkpoints.begin(self.applied, records::encode(&self.holdings, self.applied));
        self.header()
    }

    /// The next versions to write to the engine, from after the previous checkpoint up to this one. Returns
    /// about `bytes_max` bytes and at least one version, unless many consecutive keys were removed. `None`
    /// when all versions have been returned.
    pub fn checkpoint_puts(&mut self, bytes_max: usize) -> Option<Vec<StoredVersion>> {
        let committed = self.checkpoints.committed;
        let running = self.checkpoints.running.as_mut()?;
        if running.held.is_empty() && running.keys.at(running.next).is_none() {
            return None;
        }
        let mut puts = Vec::new();
        let mut bytes = 0;
        while let Some(record) = running.held.pop() {
            bytes += record.weight();
            puts.push(record);
            if bytes >= bytes_max {
                return Some(puts);
            }
        }
        for _ in 0..KEYS_MAX {
            let Some((key, next)) = running.keys.at(running.next) else { break };
            if let Some(chain) = self.keys.get(key) {
                for version in chain.between(committed, running.index, running.after) {
                    if bytes >= bytes_max && !puts.is_empty() {
                        return Some(puts);
                    }
                    let put = StoredVersion { key: chain.to_key(), version: version.to_version() };
                    bytes += put.weight();
                    running.after = Some(version.timestamp);
                    puts.push(put);
                }
            }
            running.next = next;
            running.after = None;
        }
        Some(puts)
    }

    /// Returns up to `max` (at least 1) obsolete engine records, by key and timestamp, each once; empty when
    /// none is left. They may be removed immediately or, if a checkpoint is running, after its commit. They
    /// accumulate until requested, bounded by the contents of that checkpoint and the earlier ones.
    pub fn checkpoint_removes(&mut self, max: usize) -> Vec<(EncodedKey, Timestamp)> {
        self.checkpoints.removes(max)
    }

    /// Ends the running checkpoint. If it was not committed, the next one returns all of its puts and
    /// removals again.
    pub fn end_checkpoint(&mut self, committed: bool) {
        self.checkpoints.end(committed);
        if self.has_runs() {
            self.holdings.stages.flushed(self.checkpoints.committed());
        }
        self.ends.index.end_flush(committed);
        self.ingested.release(self.checkpoints.committed());
    }
}
