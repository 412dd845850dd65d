//! Errors from opening or using a data directory.

use std::io;
use std::path::{Path, PathBuf};
use trandb_cluster::ClusterId;

/// A data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// Another process holds its lock.
    #[error("the data directory {} is in use{}", path.display(), process.map(|p| format!(" by process {p}")).unwrap_or_default())]
    InUse {
        /// The directory.
        path: PathBuf,
        /// The holder's process ID, if it could be read.
        process: Option<u32>,
    },
    /// A later release wrote it.
    #[error("the data directory {} has format {found}, this release reads up to {known}", path.display())]
    NewerFormat {
        /// The directory.
        path: PathBuf,
        /// The directory's format.
        found: u32,
        /// The newest format that this build reads.
        known: u32,
    },
    /// The directory contains unrelated files.
    #[error("{} is not a data directory and is not empty: it contains {found:?}, but no file VERSION", path.display())]
    Foreign {
        /// The directory.
        path: PathBuf,
        /// The name of one of them.
        found: String,
    },
    /// The directory belongs to another cluster.
    #[error("the data directory {} belongs to cluster {found}, not to {expected}", path.display())]
    OtherCluster {
        /// The directory.
        path: PathBuf,
        /// The cluster that it belongs to.
        found: ClusterId,
        /// The expected cluster.
        expected: ClusterId,
    },
    /// The directory's data cannot be rebuilt from other nodes, since it belongs to no cluster.
    #[error("the data directory {} belongs to no cluster yet, so there are no other nodes to rebuild it from", path.display())]
    NoCluster {
        /// The directory.
        path: PathBuf,
    },
    /// A file in it is corrupt.
    #[error("{} is corrupt: {what}", path.display())]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// A description of the damage.
        what: String,
    },
    /// An I/O error.
    #[error("the data directory {} cannot be used: {error}", path.display())]
    Io {
        /// The directory.
        path: PathBuf,
        /// The operating system's error.
        error: io::Error,
    },
}

impl DataDirError {
    /// The exit code of a node that stops because of this error.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::InUse { .. } => 75,
            Self::NewerFormat { .. } | Self::Foreign { .. } | Self::OtherCluster { .. } => 78,
            Self::Corrupt { .. } | Self::NoCluster { .. } => 65,
            Self::Io { error, .. } if error.kind() == io::ErrorKind::PermissionDenied => 77,
            Self::Io { .. } => 74,
        }
    }

    pub(crate) fn io(path: &Path, error: io::Error) -> Self {
        Self::Io { path: path.into(), error }
    }

    pub(crate) fn corrupt(path: PathBuf, what: impl Into<String>) -> Self {
        Self::Corrupt { path, what: what.into() }
    }
}
