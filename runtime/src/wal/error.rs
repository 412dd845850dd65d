//! Errors of the write-ahead log.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use trandb_cluster::PartitionId;

/// A failure of the write-ahead log. It concerns this node only; replicas do not share it.
#[derive(Debug, Clone, thiserror::Error)]
pub enum WalError {
    /// An I/O error. If it occurred during a write, the log is poisoned.
    #[error("could not {action} {}: {source}", file.display())]
    Io {
        /// The failed operation.
        action: &'static str,
        /// The affected file.
        file: PathBuf,
        /// The operating system's error.
        source: Arc<io::Error>,
    },
    /// The disk is full. The write had no effect and may be retried.
    #[error("the disk is full: could not {action} {}: {source}", file.display())]
    Full {
        /// The failed operation.
        action: &'static str,
        /// The affected file.
        file: PathBuf,
        /// The operating system's error.
        source: Arc<io::Error>,
    },
    /// The disk is read-only. The write had no effect and may be retried.
    #[error("the disk is read-only: could not {action} {}: {source}", file.display())]
    ReadOnly {
        /// The failed operation.
        action: &'static str,
        /// The affected file.
        file: PathBuf,
        /// The operating system's error.
        source: Arc<io::Error>,
    },
    /// Durable data failed validation. It is never repaired silently.
    #[error("the log is corrupt in {} at byte {offset}{}: {what}", file.display(), of_group(*group))]
    Corrupt {
        /// The segment.
        file: PathBuf,
        /// The byte offset in the segment.
        offset: u64,
        /// The record's group, if known.
        group: Option<PartitionId>,
        /// A description of the damage.
        what: String,
    },
    /// Written by a newer TranDB.
    #[error("{} has log format {found}, this release supports {known}", file.display())]
    Format {
        /// The segment.
        file: PathBuf,
        /// Its format.
        found: u32,
        /// The newest format known.
        known: u32,
    },
    /// An earlier write failed, so the state on disk is unknown until the log is reopened.
    #[error("the log rejects writes after a failed write")]
    Poisoned,
    /// A record or a write over its limit. Nothing was written.
    #[error("{bytes} bytes to log at once, the limit is {bytes_max}")]
    TooLarge {
        /// The requested size.
        bytes: u64,
        /// The limit.
        bytes_max: u64,
    },
    /// The record's segment was removed after every group had purged its entries in it.
    #[error("log segment {segment} no longer exists")]
    Purged {
        /// The segment's sequence number.
        segment: u64,
    },
    /// The writer has stopped.
    #[error("the log is closed")]
    Closed,
}

impl WalError {
    /// The sysexits code for a process that stops because of this error.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Corrupt { .. } => 65,
            Self::Io { .. } | Self::Full { .. } | Self::ReadOnly { .. } | Self::Poisoned => 74,
            Self::Format { .. } => 78,
            Self::TooLarge { .. } | Self::Purged { .. } | Self::Closed => 1,
        }
    }

    /// Whether the write had no effect, so that it may be retried.
    pub fn had_no_effect(&self) -> bool {
        matches!(self, Self::Full { .. } | Self::ReadOnly { .. })
    }

    pub(super) fn io(action: &'static str, file: &Path) -> impl FnOnce(io::Error) -> Self {
        let file = file.to_owned();
        move |source| Self::Io { action, file, source: Arc::new(source) }
    }

    /// Like [`WalError::io`], but a full or read-only disk gives a retryable error. Only for calls whose failure leaves the log unchanged.
    pub(super) fn retryable(action: &'static str, file: &Path) -> impl FnOnce(io::Error) -> Self {
        let file = file.to_owned();
        move |source| {
            let kind = source.kind();
            let source = Arc::new(source);
            match kind {
                io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                    Self::Full { action, file, source }
                }
                io::ErrorKind::ReadOnlyFilesystem => Self::ReadOnly { action, file, source },
                _ => Self::Io { action, file, source },
            }
        }
    }
}

fn of_group(group: Option<PartitionId>) -> String {
    group.map(|group| format!(" in {group}")).unwrap_or_default()
}
