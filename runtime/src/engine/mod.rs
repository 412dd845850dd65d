//! The storage engine, which holds checkpoints.
//!
//! The log makes a write durable, and a checkpoint lets the log be truncated. A data partition's checkpoint is
//! a *meta*, which lists its runs, and those runs. The system group's checkpoint is a meta with its whole state.
//!
//! ```text
//! sled/    one meta for each partition, replaced atomically ([`SledEngine`])
//! runs/    one immutable file for each run, durable before a meta lists it ([`Tables`])
//! ```
//!
//! # Caveats
//! One engine serves all partitions of a node and one thread ([`Worker`]) drives it, so checkpoints of
//! different partitions queue behind each other.

mod error;
pub(crate) mod guard;
#[cfg(test)]
mod kill_tests;
mod memory;
#[cfg(test)]
mod rot_tests;
mod run_storage;
pub(crate) mod sled;
#[cfg(target_os = "linux")]
mod sync_range;
pub(crate) mod table_file;
mod tables;
#[cfg(test)]
pub(crate) mod tests;
mod worker;

pub use self::error::EngineError;
pub use self::memory::MemoryEngine;
pub use self::run_storage::{RunReader, RunStorage, RunWriter};
pub use self::sled::{SledEngine, untouched_bytes};
pub use self::tables::Tables;
pub use self::worker::Worker;

use bytes::Bytes;
use std::sync::Arc;
use trandb_cluster::PartitionId;

/// The maximum size of a meta. A larger one fails with [`EngineError::Failed`].
pub const META_BYTES_MAX: usize = 64 << 20;

/// A store of checkpoints. All calls block, and calls for one partition are sequential.
pub trait Engine: Send + Sync + 'static {
    /// The partitions that have a meta, in ascending order.
    ///
    /// # Errors
    /// See [`EngineError`], which applies to all other calls too.
    fn partitions(&self) -> Result<Vec<PartitionId>, EngineError>;

    /// The meta of the partition's last commit, or `None` if it has no commit.
    ///
    /// # Errors
    /// [`EngineError::Corrupt`] for a damaged meta.
    fn meta(&self, partition: PartitionId) -> Result<Option<Bytes>, EngineError>;

    /// Durably replaces the partition's meta.
    ///
    /// # Errors
    /// After a failure, a restart finds either this meta or the previous one.
    fn commit(&self, partition: PartitionId, meta: &[u8]) -> Result<(), EngineError>;

    /// Durably removes the partition's meta. A missing partition is not an error.
    ///
    /// # Errors
    /// After a failure, the meta is either intact or removed.
    fn drop_partition(&self, partition: PartitionId) -> Result<(), EngineError>;

    /// The storage for runs. It may be used from any thread, and does not keep the engine open.
    fn runs(&self) -> Arc<dyn RunStorage>;

    /// Whether all calls fail until the engine is reopened.
    fn has_failed(&self) -> bool {
        false
    }
}

fn check_size(meta: &[u8]) -> Result<(), EngineError> {
    if meta.len() > META_BYTES_MAX {
        return Err(EngineError::failed(format!("a meta of {} bytes does not fit", meta.len())));
    }
    Ok(())
}
