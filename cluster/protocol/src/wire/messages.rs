//! The types that implement [`Message`].

use super::{ClientFrame, Hello, Page, RequestFrame, Response, ServerFrame, Versioned};
use crate::codec::Message;
use crate::colocation::DatabasePlacement;
use crate::extension::Part;
use crate::feed::WatchPage;
use crate::jobs::JobResponse;
use crate::keyspace::KeyspaceView;
use crate::layout::LayoutReport;
use crate::regions::PolicyReport;
use crate::replication::ReplicationResponse;
use crate::{Timestamp, implement_codec};

// Frames.
implement_codec!(Message; ClientFrame, RequestFrame, ServerFrame, Response);
implement_codec!(Message; rare: Hello);

// Responses to extension frames.
implement_codec!(Message; (), u32, u64, Option<Timestamp>, Option<Versioned>, Page, Part, WatchPage);
implement_codec!(Message; rare: JobResponse, KeyspaceView, LayoutReport, ReplicationResponse, Vec<DatabasePlacement>, Vec<PolicyReport>);
