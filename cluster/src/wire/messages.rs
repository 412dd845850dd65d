//! The public types that implement [`Message`](super::Message). `calls` and `stored` list those that need the `raft` feature.

use super::{Hello, RequestFrame, Response, ServerFrame, Versioned};
use crate::colocation::DatabasePlacement;
use crate::command::Command;
use crate::extension::{ExtensionFrame, SqlFrame};
use crate::feed::WatchPage;
use crate::jobs::{JobResponse, JobSpec};
use crate::layout::LayoutReport;
use crate::replication::ReplicationResponse;
use crate::system::SystemCommand;
use crate::timestamp::Timestamp;
use crate::upgrade::{UpgradeFrame, UpgradeStatus};
use crate::{backup, messages};

messages!((), bool, u8, u16, u32, u64, String, Option<Timestamp>);

// Frames of the native protocol.
messages!(Hello, RequestFrame, ExtensionFrame, SqlFrame, UpgradeFrame, ServerFrame, Response);

// Responses to extension and upgrade frames.
messages!(JobResponse, LayoutReport, Option<Versioned>, ReplicationResponse, UpgradeStatus, WatchPage);
messages!(Vec<DatabasePlacement>, Vec<crate::regions::PolicyReport>, super::Page);

// Log entries. A job specification is encoded by itself to check its size.
messages!(Command, SystemCommand, JobSpec);

// Backup files.
messages!(backup::Manifest, Vec<backup::Record>);
