//! The positions from which a backup or a restore continues after a takeover.

use crate::backup::{DataFile, RecordBuilder};
use crate::history::ScanPosition;
use crate::ids::{ClusterId, PartitionId};
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The position of a job at one destination. Its size does not depend on the size of the data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Checkpoint {
    /// Of a backup, or of a schedule's running backup.
    Backup(BackupCheckpoint),
    /// Of a restore. While it exists, a new attempt keeps the staged keyspaces.
    Restore(RestoreCheckpoint),
}

/// The part of a backup that is written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupCheckpoint {
    /// The name of a file in the destination with the unfinished manifest. None until the first data file is written.
    pub draft: Option<String>,
    /// The data files that the draft does not list yet.
    pub files: Vec<DataFile>,
    /// The partitions that are not completely written, with a cursor if a part is. They may have been split or merged since.
    pub pending: BTreeMap<PartitionId, Option<ScanCursor>>,
    /// The keyspaces that were dropped from this journal entry on must be retained until the backup ends.
    pub journal_from: u64,
}

/// The position after the last written record of a partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScanCursor {
    /// The start of the next page.
    pub start: ScanPosition,
    /// The state of the conversion into records.
    pub builder: RecordBuilder,
}

/// The part of a restore that is loaded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreCheckpoint {
    /// The target. A recovery from a minority changes its ID, and may lose loaded data.
    pub cluster: ClusterId,
    /// The number and end of the chain's last backup. Newer backups do not change the restore.
    pub last: (u64, Timestamp),
    /// The restored moment.
    pub at: Timestamp,
    /// The attempt that has created the staged keyspaces.
    pub staged_by: u32,
    /// The backups with lower numbers are loaded.
    pub backup: u64,
    /// So are this many of this backup's wanted files, counted from the first.
    pub files: usize,
    /// The positions of the few later files that finished early.
    pub ahead: BTreeSet<usize>,
}

impl RestoreCheckpoint {
    /// Whether the file at this position among a backup's wanted files is loaded.
    pub fn has_loaded(&self, backup: u64, position: usize) -> bool {
        (backup, position) < (self.backup, self.files)
            || backup == self.backup && self.ahead.contains(&position)
    }

    /// Records a loaded file. All files of earlier backups must be loaded.
    pub fn record(&mut self, backup: u64, position: usize) {
        if backup > self.backup {
            (self.backup, self.files, self.ahead) = (backup, 0, BTreeSet::new());
        }
        self.ahead.insert(position);
        while self.ahead.remove(&self.files) {
            self.files += 1;
        }
    }
}
