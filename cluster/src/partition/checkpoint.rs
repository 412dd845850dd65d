//! Tracks the keys that the next checkpoint must write, which [`super::flush`] writes as a run.
//!
//! A version that is superseded below the GC floor before its checkpoint begins is discarded immediately. So a
//! checkpoint's size is bounded by the live data and the retained history, however old the previous one is.

use super::PartitionState;
use super::key_list::KeyList;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Versions that no checkpoint has yet.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Unflushed {
    /// The size of these versions.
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
    /// The keys with versions to write.
    keys: Arc<KeyList>,
    unflushed: Unflushed,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Checkpoints {
    /// The log index of the last committed checkpoint; zero if there is none.
    committed: u64,
    /// The highest log index at which any checkpoint has begun, committed or not.
    begun: u64,
    /// Every key whose newest version came after [`Self::dirty_since`], each once.
    dirty: KeyList,
    running: Option<Running>,
    /// Since the last checkpoint began.
    pub(super) unflushed: Unflushed,
}

impl Checkpoints {
    /// For a replica that was just opened from the checkpoint at `index`.
    pub(super) fn committed_at(index: u64) -> Self {
        Self { committed: index, begun: index, ..Self::default() }
    }

    pub(super) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// The bytes that no committed checkpoint has.
    pub(super) fn unflushed_bytes(&self) -> u64 {
        self.unflushed.bytes + self.running.as_ref().map_or(0, |running| running.unflushed.bytes)
    }

    /// Begins a checkpoint, and abandons a running one. Returns the keys that changed since the last commit.
    pub(super) fn begin(&mut self, index: u64) -> Arc<KeyList> {
        self.end(false);
        let keys = Arc::new(std::mem::take(&mut self.dirty));
        self.begun = self.begun.max(index);
        self.running =
            Some(Running { index, keys: keys.clone(), unflushed: std::mem::take(&mut self.unflushed) });
        keys
    }

    pub(super) fn committed(&self) -> u64 {
        self.committed
    }

    /// Versions after this log index were never written to a run.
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

    fn end(&mut self, committed: bool) {
        let Some(running) = self.running.take() else { return };
        if committed {
            self.committed = running.index;
            return;
        }
        self.unflushed.bytes += running.unflushed.bytes;
        self.unflushed.has_purged |= running.unflushed.has_purged;
        self.unflushed.history_bytes += running.unflushed.history_bytes;
        // Deduplicate the keys that were written again during the checkpoint.
        let keys: BTreeSet<&[u8]> = self.dirty.iter().chain(running.keys.iter()).collect();
        self.dirty = keys.into_iter().collect();
    }
}

impl PartitionState {
    /// Ends the running checkpoint. If it was not committed, the next one writes all of its versions again.
    pub fn end_checkpoint(&mut self, committed: bool) {
        self.checkpoints.end(committed);
        self.holdings.stages.flushed(self.checkpoints.committed());
        self.ends.index.end_flush(committed);
        self.ingested.release(self.checkpoints.committed());
    }
}
