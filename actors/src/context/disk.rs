//! The node's log, storage engine and run files.

use super::StorageLoad;
use std::sync::Arc;
use tokio::sync::{Semaphore, watch};
use trandb_runtime::engine;
use trandb_runtime::runs::RunStore;
use trandb_runtime::wal::{WalError, WalReader, Writer};

/// See the [module](self).
pub(crate) struct NodeDisk {
    /// The storage engine, on its own thread.
    pub(crate) engine: engine::Worker,
    /// The runs of all partitions.
    pub(crate) runs: Arc<RunStore>,
    /// How far checkpoints are behind, and how full the disk is.
    pub(crate) load: StorageLoad,
    /// The write-ahead log, for its measurements.
    pub(crate) log: Writer,
    /// Reads from the write-ahead log.
    pub(crate) log_reader: WalReader,
    /// Set while the write-ahead log is blocked because its disk is full or read-only.
    pub(crate) log_full: watch::Receiver<Option<WalError>>,
    /// Held by the one checkpoint that is being written.
    pub(crate) checkpoint_turn: Semaphore,
}

impl NodeDisk {
    /// Whether the WAL has found the disk to be read-only.
    pub(crate) fn is_read_only(&self) -> bool {
        matches!(&*self.log_full.borrow(), Some(WalError::ReadOnly { .. }))
    }

    /// Whether data can leave memory for the disk.
    pub(super) fn can_evict(&self) -> bool {
        !self.load.is_volatile
    }

    /// Deletes the runs that are no longer needed, in the background.
    pub(crate) fn delete_retired_runs(&self) {
        if self.runs.has_garbage() && !self.is_read_only() {
            let runs = self.runs.clone();
            self.runs.background.submit(move || {
                if let Err(error) = runs.delete_garbage() {
                    tracing::warn!(%error, "an obsolete run could not be deleted");
                }
            });
        }
    }
}
