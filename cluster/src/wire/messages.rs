//! The public types that implement [`Message`]. `calls` and `stored` list those that need the `raft` feature.

use super::{
    ClientFrame, DecodeError, Fields, Hello, Message, Page, RequestFrame, Response, ServerFrame, Versioned,
};
use crate::colocation::DatabasePlacement;
use crate::command::Command;
use crate::extension::Part;
use crate::messages;
use crate::timestamp::Timestamp;
use trandb_protocol::feed::WatchPage;
use trandb_protocol::jobs::{JobResponse, JobSpec};
use trandb_protocol::keyspace::KeyspaceView;
use trandb_protocol::layout::LayoutReport;
use trandb_protocol::regions::PolicyReport;
use trandb_protocol::replication::ReplicationResponse;

/// Reuses the codecs that `trandb-protocol` has compiled.
macro_rules! reused {
    ($($message:ty),*) => {$(
        impl Message for $message {
            #[inline]
            fn encode_into(&self, out: &mut Vec<u8>, fields: Fields) {
                trandb_protocol::codec::Message::encode_into(self, out, fields);
            }

            #[inline]
            fn decode_from(bytes: &[u8]) -> Result<Self, DecodeError> {
                trandb_protocol::codec::Message::decode_from(bytes)
            }
        }
    )*};
}

reused!(RequestFrame, ServerFrame, Response, Hello, ClientFrame);
reused!((), u32, u64, Option<Timestamp>, Option<Versioned>, Page, Part, WatchPage);
reused!(
    JobResponse,
    KeyspaceView,
    LayoutReport,
    ReplicationResponse,
    Vec<DatabasePlacement>,
    Vec<PolicyReport>
);

messages!(bool, u8, u16, String, Command);

// A job specification is encoded by itself to check its size.
messages!(rare: JobSpec);
