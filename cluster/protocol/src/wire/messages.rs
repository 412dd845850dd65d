//! The types that implement [`Message`].

use super::{Hello, Page, RequestFrame, Response, ServerFrame, Versioned};
use crate::codec::Message;
use crate::colocation::DatabasePlacement;
use crate::extension::{ExtensionFrame, Part, SqlFrame};
use crate::feed::WatchPage;
use crate::jobs::JobResponse;
use crate::keyspace::KeyspaceView;
use crate::layout::LayoutReport;
use crate::regions::PolicyReport;
use crate::replication::ReplicationResponse;
use crate::{Timestamp, implement_codec};

// Frames.
implement_codec!(Message; RequestFrame, ServerFrame, Response);
implement_codec!(Message; rare: Hello, ExtensionFrame, SqlFrame);

// Responses to extension frames.
implement_codec!(Message; (), u32, u64, Option<Timestamp>, Option<Versioned>, Page, Part, WatchPage);
implement_codec!(Message; rare: JobResponse, KeyspaceView, LayoutReport, ReplicationResponse, Vec<DatabasePlacement>, Vec<PolicyReport>);
