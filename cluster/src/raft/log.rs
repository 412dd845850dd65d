//! A group's log as Raft sees it: the terms of all entries, and the recent entries themselves.
//!
//! Older entries are read back through an [`Archive`], which is the write-ahead log in a node. Entries leave memory only after
//! they were written.

use super::membership::Membership;
use super::{LogId, Payload, Vote};
use bytes::Bytes;
use raft::eraftpb::{ConfState, Entry, EntryType, HardState, Snapshot, SnapshotMetadata};
use raft::{GetEntriesContext, RaftState, Storage, StorageError};
use std::collections::VecDeque;

/// Bytes of entries cached in memory if the group has followers. For a follower that lags further, the leader reads from disk.
const RECENT_BYTES_MAX: usize = 4 << 20;

/// Number of entries kept in memory for followers regardless of size, because they are about to be sent.
const RECENT_ENTRIES_MIN: usize = 8;

/// Memory overhead of an entry, in addition to its data.
const ENTRY_BYTES: usize = 128;

/// Reads entries that were evicted from memory.
pub trait Archive: Send + Sync {
    /// Reads the payload of an entry.
    ///
    /// # Errors
    /// When it cannot be read. The archive itself reports damage to the operator.
    fn read(&self, id: LogId) -> Result<Payload, String>;
}

/// An archive for logs that never leave memory.
#[derive(Debug, Default)]
pub struct NoArchive;

impl Archive for NoArchive {
    fn read(&self, id: LogId) -> Result<Payload, String> {
        Err(format!("entry {id} was never archived"))
    }
}

/// See the module.
pub struct EntryLog {
    /// The last entry that was compacted or is covered by a snapshot. The log starts after it.
    base: LogId,
    terms: VecDeque<u64>,
    /// The last entries, without a gap.
    recent: VecDeque<Entry>,
    recent_bytes: usize,
    /// Entries up to this index can be read from the archive.
    archived: u64,
    archive: Box<dyn Archive>,
    pub(super) vote: Vote,
    /// The commit index that a restart would begin with, once all records are durable.
    pub(super) committed: u64,
    /// The last applied entry and the membership as of that entry. They form the metadata of a snapshot.
    pub(super) applied: LogId,
    pub(super) membership: Membership,
    /// Encodes the state, if it is small enough to be sent inside Raft's snapshot message.
    pub(super) small_state: Option<Box<dyn Fn() -> Bytes + Send + Sync>>,
}

impl EntryLog {
    /// A log that follows `base` and has entries of these terms, all in the archive.
    pub fn new(base: LogId, terms: impl IntoIterator<Item = u64>, archive: Box<dyn Archive>) -> Self {
        let terms: VecDeque<u64> = terms.into_iter().collect();
        Self {
            base,
            archived: base.index + terms.len() as u64,
            terms,
            recent: VecDeque::new(),
            recent_bytes: 0,
            archive,
            vote: Vote::default(),
            committed: 0,
            applied: LogId::default(),
            membership: Membership::default(),
            small_state: None,
        }
    }

    /// The last entry that was compacted out of the log.
    pub fn base(&self) -> LogId {
        self.base
    }

    /// The last entry.
    pub fn last(&self) -> LogId {
        let index = self.base.index + self.terms.len() as u64;
        LogId { term: self.terms.back().copied().unwrap_or(self.base.term), index }
    }

    /// The term of an entry in the log, or of the base entry.
    pub fn term_at(&self, index: u64) -> Option<u64> {
        match index.checked_sub(self.base.index)? {
            0 => Some(self.base.term),
            after => self.terms.get(after as usize - 1).copied(),
        }
    }

    /// Loads all entries after `index` into memory. Raft reads them immediately and cannot tolerate a failure.
    pub(super) fn load_after(&mut self, index: u64) -> Result<(), String> {
        for index in index.max(self.base.index) + 1..=self.last().index {
            let term = self.term_at(index).expect("all terms are there");
            let id = LogId { term, index };
            let entry = self.archive.read(id)?.into_entry(id);
            self.recent_bytes += entry.data.len() + ENTRY_BYTES;
            self.recent.push_back(entry);
        }
        Ok(())
    }

    /// The index of the second to last membership change among the loaded entries. A leader proposes a change only after it has applied
    /// the previous one, so that entry is committed.
    pub(super) fn implied_commit(&self) -> Option<u64> {
        let is_change = |entry: &&Entry| entry.get_entry_type() != EntryType::EntryNormal;
        self.recent.iter().rev().filter(is_change).nth(1).map(|entry| entry.index)
    }

    /// Appends entries, replacing any existing entries from the first new index onward.
    pub(super) fn append(&mut self, entries: &[Entry]) {
        let Some(first) = entries.first() else { return };
        self.truncate_after(first.index - 1);
        for entry in entries {
            self.terms.push_back(entry.term);
            self.recent_bytes += entry.data.len() + ENTRY_BYTES;
            self.recent.push_back(entry.clone());
        }
    }

    fn truncate_after(&mut self, index: u64) {
        self.terms.truncate(index.saturating_sub(self.base.index) as usize);
        while let Some(entry) = self.recent.pop_back_if(|entry| entry.index > index) {
            self.recent_bytes -= entry.data.len() + ENTRY_BYTES;
        }
        self.archived = self.archived.min(index);
    }

    /// Records that the entries up to `id` can be read from the archive.
    pub(super) fn archived(&mut self, id: LogId) {
        if self.term_at(id.index) == Some(id.term) {
            self.archived = self.archived.max(id.index);
        }
        self.evict();
    }

    /// Removes from memory the entries that are archived and applied, unless followers may soon need them.
    pub(super) fn evict(&mut self) {
        let may_go = self.archived.min(self.applied.index);
        let (bytes_max, entries_min) =
            if self.membership.is_single() { (0, 0) } else { (RECENT_BYTES_MAX, RECENT_ENTRIES_MIN) };
        while self.recent_bytes > bytes_max && self.recent.len() > entries_min {
            let Some(entry) = self.recent.pop_front_if(|entry| entry.index <= may_go) else { return };
            self.recent_bytes -= entry.data.len() + ENTRY_BYTES;
        }
    }

    /// Discards the entries up to `index`, which must have been applied.
    pub(super) fn compact(&mut self, index: u64) {
        let Some(term) = self.term_at(index).filter(|_| index > self.base.index) else { return };
        self.terms.drain(..(index - self.base.index) as usize);
        self.base = LogId { term, index };
        while let Some(entry) = self.recent.pop_front_if(|entry| entry.index <= index) {
            self.recent_bytes -= entry.data.len() + ENTRY_BYTES;
        }
    }

    /// Clears the log and restarts it after a snapshot.
    pub(super) fn restart(&mut self, base: LogId, membership: Membership) {
        self.terms.clear();
        self.recent.clear();
        (self.recent_bytes, self.archived, self.base) = (0, base.index, base);
        (self.applied, self.membership) = (base, membership);
        self.committed = self.committed.max(base.index);
    }

    fn read(&self, index: u64) -> raft::Result<Entry> {
        let id = LogId { term: self.term_at(index).ok_or(StorageError::Unavailable)?, index };
        let payload = self.archive.read(id).map_err(|why| StorageError::Other(why.into()))?;
        Ok(payload.into_entry(id))
    }
}

impl Storage for EntryLog {
    fn initial_state(&self) -> raft::Result<RaftState> {
        let hard_state = HardState {
            term: self.vote.term,
            vote: self.vote.node.map_or(0, |node| node.0),
            commit: self.committed,
            ..HardState::default()
        };
        Ok(RaftState { hard_state, conf_state: self.membership.to_conf_state() })
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        if low <= self.base.index {
            return Err(StorageError::Compacted.into());
        }
        let bytes_max = max_size.into().unwrap_or(u64::MAX);
        let first_recent = self.recent.front().map_or(u64::MAX, |entry| entry.index);
        let (mut entries, mut bytes) = (Vec::new(), 0);
        for index in low..high {
            let entry = match index.checked_sub(first_recent) {
                Some(place) => self.recent.get(place as usize).cloned().ok_or(StorageError::Unavailable)?,
                None => match self.read(index) {
                    Ok(entry) => entry,
                    // The read is for a follower, which gets a snapshot instead. All other callers read only entries that are in memory.
                    Err(_) if context.can_async() => return Err(StorageError::Compacted.into()),
                    Err(error) => return Err(error),
                },
            };
            bytes += (entry.data.len() + ENTRY_BYTES) as u64;
            if bytes > bytes_max && !entries.is_empty() {
                break;
            }
            entries.push(entry);
        }
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if index < self.base.index {
            return Err(StorageError::Compacted.into());
        }
        self.term_at(index).ok_or_else(|| StorageError::Unavailable.into())
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.base.index + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last().index)
    }

    fn snapshot(&self, request_index: u64, _: u64) -> raft::Result<Snapshot> {
        if self.applied.index < request_index {
            return Err(StorageError::SnapshotTemporarilyUnavailable.into());
        }
        let mut snapshot = snapshot(self.applied, self.membership.to_conf_state());
        snapshot.data = self.small_state.as_ref().map(|encode| encode()).unwrap_or_default();
        Ok(snapshot)
    }
}

pub(super) fn snapshot(id: LogId, members: ConfState) -> Snapshot {
    let mut metadata = SnapshotMetadata::default();
    (metadata.index, metadata.term) = (id.index, id.term);
    metadata.set_conf_state(members);
    let mut snapshot = Snapshot::default();
    snapshot.set_metadata(metadata);
    snapshot
}

impl Payload {
    pub(super) fn into_entry(self, id: LogId) -> Entry {
        let mut entry = Entry::default();
        (entry.term, entry.index) = (id.term, id.index);
        match self {
            Self::Blank => {}
            Self::Command(command) => entry.data = command,
            Self::Change(change) => {
                entry.set_entry_type(EntryType::EntryConfChangeV2);
                entry.data = change;
            }
        }
        entry
    }

    pub(super) fn of_entry(entry: &Entry) -> Self {
        match entry.get_entry_type() {
            EntryType::EntryNormal if entry.data.is_empty() => Self::Blank,
            EntryType::EntryNormal => Self::Command(entry.data.clone()),
            EntryType::EntryConfChange | EntryType::EntryConfChangeV2 => Self::Change(entry.data.clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::NodeId;

    #[test]
    fn applied_entries_stay_in_memory_only_for_followers() {
        let kept = |voters: &[u64]| {
            let mut log = EntryLog::new(LogId::default(), [], Box::new(NoArchive));
            log.membership.voters.extend(voters.iter().copied().map(NodeId));
            let id = |index| LogId { term: 1, index };
            for index in 1..=20 {
                log.append(&[Payload::Command(vec![0; 1 << 20].into()).into_entry(id(index))]);
            }
            log.applied = id(19);
            log.archived(id(20));
            log.recent.len()
        };
        assert_eq!([kept(&[1]), kept(&[1, 2, 3])], [1, RECENT_ENTRIES_MIN]);
    }
}
