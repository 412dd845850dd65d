//! A set of row keys that continues on disk, as [sorted runs](crate::spill::sorted_runs).

use super::Exec;
use crate::spill::sorted_runs::{File, Run};
use bytes::Bytes;
use foldhash::quality::FixedState;
use std::collections::HashSet;
use trandb_sql_catalog::definitions::ObjectId;
use trandb_sql_types::error::Result;

/// The memory of a key besides its bytes.
const KEY_OVERHEAD_BYTES: usize = 48;

/// A table's OID, followed by a key.
pub(super) type RowKey = Box<[u8]>;

pub(super) fn row_key_in(table: ObjectId, key: &[u8]) -> RowKey {
    [&table.to_be_bytes()[..], key].concat().into()
}

/// See the [module](self).
#[derive(Default)]
pub(super) struct KeySet {
    recent: HashSet<RowKey, FixedState>,
    /// The size of `recent`, and how much of it counts against the statement's memory so far.
    bytes: usize,
    charged: usize,
    file: Option<File>,
    runs: Vec<Run>,
}

impl KeySet {
    /// Returns the memory that this has taken. The caller must [settle](Self::settle) the set from time to time.
    pub(super) fn insert(&mut self, key: RowKey) -> usize {
        let bytes = key.len() + KEY_OVERHEAD_BYTES;
        let added = if self.recent.insert(key) { bytes } else { 0 };
        self.bytes += added;
        added
    }

    /// The memory that spilling would free.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn has_in_memory(&self, key: &[u8]) -> bool {
        self.recent.contains(key)
    }

    /// False if the key is certainly not on disk.
    pub(super) fn may_be_on_disk(&self, key: &[u8]) -> bool {
        self.runs.iter().any(|run| run.may_contain(key))
    }

    pub(super) async fn is_on_disk(&self, key: &[u8]) -> Result<bool> {
        for run in &self.runs {
            if run.get(key).await?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Moves the keys to disk if `is_full` and there is a disk. Otherwise it charges them to the statement.
    pub(super) async fn settle(&mut self, is_full: bool, exec: &mut Exec<'_>) -> Result<()> {
        let spills = is_full && !self.recent.is_empty();
        if spills && self.file.is_none() {
            self.file = exec.database.scratch().map(File::new);
        }
        if let Some(file) = self.file.as_ref().filter(|_| spills) {
            let mut run = Run::new(file.clone());
            run.append(&self.recent.drain().map(|key| (Bytes::from(key), None)).collect()).await?;
            self.bytes = 0;
            exec.release(std::mem::take(&mut self.charged));
            exec.charge(run.index_bytes)?;
            self.runs.push(run);
        }
        exec.charge(self.bytes - std::mem::replace(&mut self.charged, self.bytes))
    }
}
