//! Why a node does not start.

use crate::context::Fatal;
use std::io;
use trandb_cluster::{ClusterId, PartitionId};
use trandb_runtime::cipher::CipherError;
use trandb_runtime::datadir::DataDirError;
use trandb_runtime::engine::HomeError;
use trandb_runtime::peer::PeerError;
use trandb_runtime::tls::TlsError;
use trandb_runtime::wal::WalError;

/// Why a node does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory is in use, foreign, of a newer format, or cannot be written.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The data directory is of another cluster than the seeds: one of the two settings is a slip.
    #[error("the data directory belongs to cluster {ours}, and the seed {seed} to another one")]
    OtherCluster {
        /// Whose the directory is.
        ours: ClusterId,
        /// Which seed.
        seed: String,
    },
    /// The cold tier's directory is not set, missing or unusable.
    #[error("storage.cold_dir {0}")]
    ColdTier(String),
    /// The write-ahead log is corrupt or cannot be read.
    #[error("write-ahead log: {0}")]
    Log(#[from] WalError),
    /// The system gives no more threads.
    #[error("cannot start a thread: {0}")]
    Thread(io::Error),
    /// The storage engine cannot be opened, or is not the one that is set.
    #[error("storage engine: {0}")]
    Engine(#[from] HomeError),
    /// A checkpoint ends before the log begins: what lies between them is on this node no more.
    #[error("the storage engine lost a checkpoint of {partition}: {}, and the log begins after index {purged}",
        reaches_to(*.checkpoint))]
    CheckpointLost {
        /// Whose.
        partition: PartitionId,
        /// The last log index of the one that is there, if any is.
        checkpoint: Option<u64>,
        /// The last log index that was purged, which is never done before a checkpoint beyond it is durable.
        purged: u64,
    },
    /// A checkpoint cannot be read.
    #[error("storage engine: {0}")]
    Checkpoint(io::Error),
    /// A port is in use or an address is not ours.
    #[error("cannot listen on {addr} for {protocol} connections: {error}")]
    Bind {
        /// Which listener.
        protocol: &'static str,
        /// Where.
        addr: String,
        /// Why not.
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
    /// There are no certificates that can be used.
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
