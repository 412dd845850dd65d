//! Errors that stop a running node.

use std::io;
use trandb_cluster::NodeId;
use trandb_runtime::peer::Reverted;
use trandb_runtime::wal::WalError;

/// The reason why a running node must stop.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fatal {
    /// In lower case: what happened, then the values.
    pub message: String,
    /// The process's exit code (sysexits).
    pub exit_code: u8,
    /// Whether restarting the node from disk may help. All acknowledged writes are on disk.
    pub rebuild: bool,
}

impl Fatal {
    /// An actor that cannot be restarted: exit code 1.
    pub(crate) fn actor(message: String) -> Self {
        Self { message, exit_code: 1, rebuild: false }
    }

    /// The WAL accepts no more writes. Whether its last write is durable is unknown until it is reopened.
    pub(crate) fn log(error: &WalError) -> Self {
        let rebuild = error.had_no_effect() || matches!(error, WalError::Io { .. } | WalError::Poisoned);
        Self { message: format!("write-ahead log: {error}"), exit_code: error.exit_code(), rebuild }
    }

    /// A corrupt checkpoint. The replica must be rebuilt from other replicas.
    pub(crate) fn damaged(why: &io::Error) -> Self {
        Self { message: format!("storage engine: {why}"), exit_code: 65, rebuild: false }
    }

    /// The data directory is older than its peers remember. The node has lost writes that it acknowledged, so it can only rejoin as a new
    /// node.
    pub(crate) fn reverted(reverted: &Reverted) -> Self {
        Self { message: format!("data directory: {reverted}"), exit_code: 65, rebuild: false }
    }

    /// The cluster has removed this node and reassigned its replicas. It can only rejoin as a new node.
    pub(crate) fn removed(node: NodeId) -> Self {
        let message = format!(
            "{node} was removed from its cluster: to add this machine again, move its data directory away, invite it, and start it as a new node"
        );
        Self { message, exit_code: 77, rebuild: false }
    }

    /// The node has no replicas left, and shuts down cleanly so that it can be removed.
    pub(crate) fn decommissioned(node: NodeId) -> Self {
        Self { message: format!("{node} is decommissioned"), exit_code: 0, rebuild: false }
    }

    /// The storage engine cannot read a checkpoint, and is unusable until it is reopened.
    pub(crate) fn unreadable(why: &io::Error) -> Self {
        Self { message: format!("storage engine: {why}"), exit_code: 74, rebuild: true }
    }

    /// A log that cannot be read back.
    pub(crate) fn unreadable_log(why: &io::Error) -> Self {
        Self { message: format!("write-ahead log: {why}"), exit_code: 74, rebuild: true }
    }

    /// The storage engine has failed although its disk has free space. It must be reopened.
    pub(crate) fn engine() -> Self {
        let message = "the storage engine has failed, and no checkpoint can be written".to_owned();
        Self { message, exit_code: 74, rebuild: true }
    }
}
