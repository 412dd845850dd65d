//! Startup errors.

use crate::context::Fatal;
use std::io;
use trandb_cluster::{ClusterId, PartitionId};
use trandb_runtime::cipher::CipherError;
use trandb_runtime::datadir::DataDirError;
use trandb_runtime::migration::MigrationError;
use trandb_runtime::peer::PeerError;
use trandb_runtime::tls::TlsError;
use trandb_runtime::wal::WalError;

/// The reason why a node cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory is in use, foreign, of a newer format, or cannot be written.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The data directory belongs to a different cluster than the seeds, so one of the two settings is wrong.
    #[error("the data directory belongs to cluster {ours}, and the seed {seed} to another one")]
    OtherCluster {
        /// The directory's cluster.
        ours: ClusterId,
        /// The seed in the other cluster.
        seed: String,
    },
    /// The cold tier's directory is not set, missing or unusable.
    #[error("storage.cold_dir {0}")]
    ColdTier(String),
    /// The write-ahead log is corrupt or cannot be read.
    #[error("write-ahead log: {0}")]
    Log(#[from] WalError),
    /// The operating system cannot create another thread.
    #[error("cannot start a thread: {0}")]
    Thread(io::Error),
    /// The storage engine cannot be opened, or the data directory cannot be migrated.
    #[error("storage engine: {0}")]
    Engine(#[from] MigrationError),
    /// A checkpoint ends before the log begins, so this node has lost the entries in between.
    #[error("the storage engine lost a checkpoint of {partition}: {}, and the log begins after index {purged}",
        reaches_to(*.checkpoint))]
    CheckpointLost {
        /// The affected partition.
        partition: PartitionId,
        /// The last log index of the remaining checkpoint, if there is one.
        checkpoint: Option<u64>,
        /// The last purged log index. Entries are purged only after a checkpoint beyond them is durable.
        purged: u64,
    },
    /// A checkpoint cannot be read.
    #[error("storage engine: {0}")]
    Checkpoint(io::Error),
    /// A port is in use, or an address is not local.
    #[error("cannot listen on {addr} for {protocol} connections: {error}")]
    Bind {
        /// The listener's protocol.
        protocol: &'static str,
        /// The listen address.
        addr: String,
        /// The cause.
        error: io::Error,
    },
    /// The data directory is encrypted with another key, or not at all.
    #[error("storage.key: {0}")]
    Cipher(#[from] CipherError),
    /// The audit log cannot be written.
    #[error("audit.file: {0}")]
    Audit(io::Error),
    /// The issuer's keys cannot be read.
    #[error("{0}")]
    Issuer(String),
    /// There are no usable certificates.
    #[error("tls.dir (--tls-dir): {0}")]
    Tls(#[from] TlsError),
    /// The peer links cannot start.
    #[error("peers: {0}")]
    Peers(#[from] PeerError),
    /// An actor failed while the node started.
    #[error("{}", .0.message)]
    Failed(Fatal),
}

impl StartError {
    /// The process's exit code.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::DataDir(error) => error.exit_code(),
            Self::OtherCluster { .. }
            | Self::ColdTier(_)
            | Self::Tls(_)
            | Self::Cipher(_)
            | Self::Issuer(_) => 78,
            Self::Audit(_) => 74,
            Self::Log(error) => error.exit_code(),
            Self::CheckpointLost { .. } => 65,
            Self::Checkpoint(error) if error.kind() == io::ErrorKind::InvalidData => 65,
            Self::Engine(error) => error.exit_code(),
            Self::Checkpoint(_) | Self::Thread(_) => 74,
            Self::Bind { error, .. } => match error.kind() {
                io::ErrorKind::PermissionDenied => 77,
                _ => 69,
            },
            Self::Peers(_) => 69,
            Self::Failed(fatal) => fatal.exit_code,
        }
    }
}

fn reaches_to(checkpoint: Option<u64>) -> String {
    checkpoint.map_or("no checkpoint remains".to_owned(), |index| {
        format!("the remaining checkpoint ends at index {index}")
    })
}
