//! The journal of changes to the [`Metadata`], which backups and standby clusters follow.

pub use trandb_protocol::metadata::*;

use crate::ids::KeyspaceId;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use trandb_collections::{IndexedMap, SharedMap};

/// A change with its time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JournalEntry {
    /// Issued before the change was proposed, so it precedes all data in a new keyspace.
    pub at: Timestamp,
    /// The change.
    pub change: MetadataChange,
}

/// The changes that history holds still need, numbered consecutively. A dropped keyspace keeps its data while its drop is listed here.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredJournal", into = "StoredJournal")]
pub struct Journal {
    /// The number of the first entry.
    first: u64,
    entries: SharedMap<u64, Arc<JournalEntry>>,
    /// The keyspace of each entry that is a drop.
    drops: IndexedMap<u64, KeyspaceId>,
}

#[derive(Serialize, Deserialize)]
struct StoredJournal {
    first: u64,
    entries: Vec<Arc<JournalEntry>>,
}

impl From<StoredJournal> for Journal {
    fn from(stored: StoredJournal) -> Self {
        let mut journal = Self { first: stored.first, ..Self::default() };
        stored.entries.into_iter().for_each(|entry| journal.push(entry));
        journal
    }
}

impl From<Journal> for StoredJournal {
    fn from(journal: Journal) -> Self {
        Self { first: journal.first, entries: journal.entries.values().cloned().collect() }
    }
}

impl Journal {
    /// The number that the next entry will have.
    pub fn next(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    /// The entries from this number on. None if some of them were discarded.
    pub fn since(&self, number: u64) -> Option<impl Iterator<Item = &JournalEntry>> {
        let is_complete = (self.first..=self.next()).contains(&number);
        is_complete.then(|| self.entries.seek(|known| *known < number).map(|(_, entry)| &**entry))
    }

    /// The dropped keyspaces whose data must be kept.
    pub fn retained(&self) -> impl Iterator<Item = KeyspaceId> {
        self.dropped_since(0)
    }

    /// Whether a keyspace is among those of [`Self::retained`].
    pub fn retains(&self, keyspace: KeyspaceId) -> bool {
        self.drops.contains_value(keyspace)
    }

    pub(crate) fn retained_count(&self) -> usize {
        self.drops.len()
    }

    /// The keyspaces that the entries from this number on have dropped.
    pub(crate) fn dropped_since(&self, number: u64) -> impl Iterator<Item = KeyspaceId> {
        self.drops.seek(|known| *known < number).map(|(_, keyspace)| *keyspace)
    }

    pub(crate) fn push(&mut self, entry: impl Into<Arc<JournalEntry>>) {
        let (number, entry): (u64, Arc<JournalEntry>) = (self.next(), entry.into());
        if let MetadataChange::Keyspace(keyspace, None) = entry.change {
            self.drops.insert(number, keyspace);
        }
        self.entries.insert(number, entry);
    }

    /// Discards the entries before this number.
    pub(crate) fn truncate(&mut self, number: u64) {
        while self.first < number && self.entries.remove(&self.first).is_some() {
            self.drops.remove(&self.first);
            self.first += 1;
        }
    }

    pub(crate) fn discard_oldest(&mut self) {
        self.truncate(self.first + 1);
    }
}
