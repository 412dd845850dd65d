//! Storage engines, which hold checkpoints.
//!
//! The log makes a write durable; an engine is written in the background. From cluster version 3 on, a partition's checkpoint is a meta record
//! that lists its runs, and the runs are in the engine's [`RunStorage`]. Before that, it is a meta record and one record for each version:
//!
//! ```text
//! put, put, …      records of the next checkpoint; they may or may not survive a crash
//! commit(meta)     all puts before it and the meta are durable; a crash leaves the old meta or the new one
//! remove, …        records that the committed checkpoint no longer needs; durable with the next commit
//! ```
//!
//! After a crash, an engine may hold records of a checkpoint that was never committed. The loader drops the records that are newer than the
//! meta. A record that was committed and not removed is never missing.
//!
//! # Caveats
//! One engine serves all partitions of a node and one thread ([`Worker`]) drives it, so checkpoints of
//! different partitions queue behind each other.

mod conversion;
mod encrypted;
mod error;
mod files;
mod fjall;
mod fjall_journal;
#[cfg(test)]
mod fjall_tests;
mod fjall_tree;
mod guard;
mod home;
#[cfg(test)]
mod home_tests;
#[cfg(test)]
mod kill_tests;
mod memory;
mod record;
#[cfg(test)]
mod rot_tests;
mod run_storage;
mod sled;
mod sled_runs;
#[cfg(test)]
mod sled_tests;
#[cfg(target_os = "linux")]
mod sync_range;
mod tables;
#[cfg(test)]
mod tests;
mod worker;

pub use self::conversion::Conversion;
pub use self::encrypted::EncryptedEngine;
pub use self::error::EngineError;
pub use self::fjall::{FjallEngine, FjallOptions};
pub use self::home::{HomeError, ProgressCallback, open, open_in_background};
pub use self::memory::MemoryEngine;
pub use self::run_storage::{RunReader, RunStorage, RunWriter};
pub use self::sled::{SledEngine, SledOptions};
pub use self::tables::Tables;
pub use self::worker::Worker;

use bytes::Bytes;
use std::sync::Arc;
use trandb_cluster::mvcc::StoredVersion;
use trandb_cluster::{EncodedKey, PartitionId, Timestamp};

/// The maximum size of a partition's meta: a checkpoint's header and manifest, which list the partition's keyspaces, or the system group's
/// state. A larger one fails with [`EngineError::Failed`].
pub const META_BYTES_MAX: usize = 64 << 20;

/// A store of checkpoints. All calls block, and calls for one partition are sequential. Partition numbers are opaque.
pub trait Engine: Send + Sync + 'static {
    /// The partitions for which it holds any data, in ascending order.
    ///
    /// # Errors
    /// See [`EngineError`], which applies to all other calls too.
    fn partitions(&self) -> Result<Vec<PartitionId>, EngineError>;

    /// The meta of the partition's last commit, or `None` if it has no commit.
    ///
    /// # Errors
    /// [`EngineError::Corrupt`] for a damaged meta.
    fn meta(&self, partition: PartitionId) -> Result<Option<Bytes>, EngineError>;

    /// Passes every record of the partition to `sink`, in any order. This includes records of a checkpoint that was never committed.
    ///
    /// # Errors
    /// [`EngineError::Corrupt`] for a damaged record.
    fn load(&self, partition: PartitionId, sink: &mut dyn FnMut(StoredVersion)) -> Result<(), EngineError>;

    /// Writes records. A record is identified by its key and timestamp, and replaces an existing one.
    ///
    /// # Errors
    /// When it fails, any of them may have been written.
    fn put(&self, partition: PartitionId, versions: &[StoredVersion]) -> Result<(), EngineError>;

    /// Makes the partition's puts and removals so far durable, and `meta` with them.
    ///
    /// # Errors
    /// After a failure, a restart finds either this meta or the previous one.
    fn commit(&self, partition: PartitionId, meta: &[u8]) -> Result<(), EngineError>;

    /// Removes records, and ignores missing ones. Until the next commit, a crash may undo the removal.
    ///
    /// # Errors
    /// After a failure, any of them may have been removed.
    fn remove(&self, partition: PartitionId, versions: &[(EncodedKey, Timestamp)])
    -> Result<(), EngineError>;

    /// Durably removes the partition's records and its meta. A missing partition is not an error.
    ///
    /// # Errors
    /// After a failure, the partition is either intact or completely removed.
    fn drop_partition(&self, partition: PartitionId) -> Result<(), EngineError>;

    /// The storage for runs. It may be used from any thread, and does not keep the engine open.
    fn runs(self: Arc<Self>) -> Arc<dyn RunStorage>;

    /// Whether all calls fail until the engine is reopened.
    fn has_failed(&self) -> bool {
        false
    }
}
