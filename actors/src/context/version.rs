//! The cluster version on this node, and the fence that keeps earlier releases out.

use super::NodeContext;
use std::path::PathBuf;
use tokio::sync::Mutex;
use trandb_cluster::version::ClusterVersion;
use trandb_runtime::datadir::{self, DataDirError};
use trandb_runtime::peer::PeerHub;

/// Keeps releases that do not support a cluster version away from this node's data directory and peer port.
pub(crate) struct VersionFence {
    hub: PeerHub,
    /// None for a node without a data directory. Locked while its format is written.
    directory: Mutex<Option<PathBuf>>,
}

impl VersionFence {
    /// Restores the fence that the data directory records.
    ///
    /// # Errors
    /// When the directory's format cannot be read.
    pub(crate) fn restore(hub: PeerHub, directory: Option<PathBuf>) -> Result<Self, DataDirError> {
        if let Some(directory) = &directory {
            hub.require(datadir::format_of(directory)?);
        }
        Ok(Self { hub, directory: Mutex::new(directory) })
    }

    /// Raises the fence. It cannot be lowered.
    ///
    /// # Errors
    /// When the directory's format cannot be written.
    pub(crate) async fn raise(&self, version: ClusterVersion) -> Result<(), DataDirError> {
        self.hub.require(version);
        // Writes a few bytes, once in the life of a release.
        self.directory.lock().await.as_deref().map_or(Ok(()), |path| datadir::raise_format(path, version))
    }
}

impl NodeContext {
    /// The active cluster version, as far as this node has applied the system log. It only rises, and may lag on a restarted node.
    pub(crate) fn cluster_version(&self) -> ClusterVersion {
        self.system.borrow().version()
    }
}
