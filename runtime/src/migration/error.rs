//! Why the engine of a data directory cannot be opened.

use crate::datadir::DataDirError;
use crate::engine::EngineError;
use crate::wal::WalError;
use std::path::PathBuf;
use trandb_cluster::PartitionId;

/// A failure to open or migrate a data directory. No data is lost, and the next start continues the migration.
#[derive(Debug, thiserror::Error)]
pub enum MigrationError {
    /// The log failed.
    #[error(transparent)]
    Log(#[from] WalError),
    /// A storage engine failed.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// A control file cannot be read, written or parsed.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The memory engine is configured, but the directory has checkpoints, without which its data is incomplete.
    #[error(
        "the data directory {} keeps its checkpoints on disk, which storage.engine = \"memory\" cannot read",
        .0.display()
    )]
    Volatile(PathBuf),
    /// The marker is that of an earlier release, but the directory was migrated before.
    #[error(
        "the data directory {} has files from before and after its migration. Restore a copy only into an empty directory; \
        if the file CHECKPOINTS was edited, delete it",
        .0.display()
    )]
    Mixed(PathBuf),
    /// A group's log is malformed, or does not continue its checkpoint.
    #[error("{0}: {1}")]
    Damaged(PartitionId, String),
    /// The node was stopped at a point that the current Raft library cannot safely continue from. Nothing was changed.
    #[error(
        "the members of {0} were being changed when the node stopped. Start the cluster with the release that wrote it and let the \
        change finish; if the other nodes are already upgraded, replace this one with an empty data directory"
    )]
    Changing(PartitionId),
}

impl MigrationError {
    /// The exit code of a node that cannot start because of it.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Log(error) => error.exit_code(),
            Self::Engine(error) => error.exit_code(),
            Self::DataDir(error) => error.exit_code(),
            Self::Damaged(..) => 65,
            Self::Volatile(_) | Self::Mixed(_) | Self::Changing(_) => 78,
        }
    }
}
