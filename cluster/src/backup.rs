//! The contents of backup files. `docs/administration/backup.md` describes the format; `trandb_runtime::backup` compresses, encrypts and stores them.
//!
//! Backups are numbered consecutively within a destination. A full backup and the incremental ones after it form a chain.

use crate::history::KeyVersion;
use crate::ids::{ClusterId, KeyspaceId};
use crate::key::EncodedKey;
use crate::metadata::{JournalEntry, Metadata};
use crate::settings::SettingsHistory;
use crate::timeline::Origin;
use crate::timestamp::Timestamp;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Describes one backup. It is written last, so a backup without a manifest does not exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The backup's number.
    pub number: u64,
    /// The number of the full backup that starts its chain.
    pub base: u64,
    /// The timestamp of that full backup.
    pub base_at: Timestamp,
    /// The cluster that wrote it.
    pub cluster: ClusterId,
    /// The writing cluster's version, which determines the formats of SQL rows and catalog records.
    pub cluster_version: u32,
    /// The `upto` of the previous backup; none for a full one.
    pub since: Option<Timestamp>,
    /// The backup includes all transactions up to this timestamp.
    pub upto: Timestamp,
    /// Keyspaces and users at `upto`. Only a full backup has them.
    pub metadata: Option<Metadata>,
    /// The changes of keyspaces and users since the previous backup.
    pub changes: Vec<JournalEntry>,
    /// The number of the first journal entry that it does not include.
    pub journal_next: u64,
    /// The backup's data files.
    pub files: Vec<DataFile>,
    /// The timeline of `upto`. From format 2 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
    /// The cluster settings at every moment that it covers. From format 2 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings: Option<SettingsHistory>,
}

/// A data file as its manifest lists it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataFile {
    /// The file's path within the destination.
    pub name: String,
    /// The file's size as stored.
    pub bytes: u64,
    /// The checksum at its end.
    pub checksum: u64,
    /// The number of its records.
    pub records: u64,
    /// The keyspaces of these records.
    pub keyspaces: BTreeSet<KeyspaceId>,
}

/// A version in a data file: its key, timestamp, value and expiry, and the timestamp of the key's next version in the same backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record(EncodedKey, Timestamp, Option<Bytes>, Option<Timestamp>, Option<Timestamp>);

impl Record {
    /// The keyspace of its key.
    pub fn keyspace(&self) -> KeyspaceId {
        self.0.keyspace()
    }

    /// The version, if it is the newest one of its key at `at` in its backup.
    pub fn visible_at(self, at: Timestamp) -> Option<KeyVersion> {
        let Self(key, timestamp, value, expires, superseded) = self;
        (timestamp <= at && superseded.is_none_or(|next| at < next)).then_some(KeyVersion {
            key,
            timestamp,
            value,
            expires,
        })
    }
}

/// Turns the versions of one history scan into records, which can then be restored in any order.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordBuilder {
    previous: Option<(EncodedKey, Timestamp)>,
}

impl RecordBuilder {
    /// The record of the scan's next version.
    pub fn record(&mut self, KeyVersion { key, timestamp, value, expires }: KeyVersion) -> Record {
        let previous = self.previous.replace((key.clone(), timestamp));
        let superseded = previous.filter(|(previous, _)| *previous == key).map(|(_, newer)| newer);
        Record(key, timestamp, value, expires, superseded)
    }
}

impl Manifest {
    /// The stored size of its data files.
    pub fn bytes(&self) -> u64 {
        self.files.iter().map(|file| file.bytes).sum()
    }

    /// Whether it is the increment after `previous`.
    pub fn follows(&self, previous: &Self) -> bool {
        (self.cluster, self.base, self.since) == (previous.cluster, previous.base, Some(previous.upto))
    }
}

/// The keyspaces and users at a timestamp that a chain covers.
///
/// # Errors
/// The reason why the manifests do not form a chain.
pub fn metadata_at(chain: &[Manifest], at: Timestamp) -> Result<Metadata, String> {
    let full = chain.first().and_then(|first| first.metadata.clone());
    let mut metadata = full.ok_or("the chain does not start with a full backup")?;
    // A transaction's changes of users can follow later changes of keyspaces.
    for entry in chain.iter().flat_map(|manifest| &manifest.changes).filter(|entry| entry.at <= at) {
        metadata.apply(&entry.change)?;
    }
    Ok(metadata)
}

crate::messages!(Vec<Record>);
