//! The part of the system group's state that belongs to the data: keyspaces, users and privileges. Backups and standby clusters copy it.

use crate::access::{Access, AccessCommand};
use crate::ids::KeyspaceId;
use crate::keyspace::NewKeyspace;
use crate::regions::Policy;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_collections::{IndexedMap, SharedMap};

/// Keyspaces and users at one moment.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Metadata {
    /// The definition of each keyspace, including hidden ones.
    pub keyspaces: BTreeMap<KeyspaceId, NewKeyspace>,
    /// Users, roles, tokens and privileges.
    pub access: Access,
    /// The placement policies of key-value keyspaces, and that of the cluster under `None`. From cluster version 11 on.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub policies: BTreeMap<Option<KeyspaceId>, Policy>,
}

/// A change that the system group has applied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MetadataChange {
    /// A keyspace was created, altered or renamed, or dropped if there is no definition.
    Keyspace(KeyspaceId, Option<NewKeyspace>),
    /// The command in the log entry with this index.
    Access(u64, AccessCommand),
    /// A restore added these users.
    MergeAccess(Access),
    /// A standby replaced all users with these. Needs cluster version 8.
    SetAccess(Access),
    /// The placement policy of a key-value keyspace, or that of the cluster, was replaced. Needs cluster version 11.
    Policy(Option<KeyspaceId>, Policy),
}

impl Metadata {
    /// Replays a change.
    ///
    /// # Errors
    /// The reason why it does not follow from this state.
    pub fn apply(&mut self, change: &MetadataChange) -> Result<(), String> {
        match change {
            MetadataChange::Keyspace(id, Some(new)) => _ = self.keyspaces.insert(*id, new.clone()),
            MetadataChange::Keyspace(id, None) => {
                self.keyspaces.remove(id);
                self.policies.remove(&Some(*id));
            }
            MetadataChange::Policy(id, policy) if policy.is_empty() => _ = self.policies.remove(id),
            MetadataChange::Policy(id, policy) => _ = self.policies.insert(*id, policy.clone()),
            MetadataChange::Access(index, command) => self.access.apply(*index, command.clone())?,
            MetadataChange::MergeAccess(access) => self.access.merge(access),
            MetadataChange::SetAccess(access) => self.access = access.clone(),
        }
        Ok(())
    }
}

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
