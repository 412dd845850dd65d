//! The less common requests of the native protocol. The response is a [`Response::Value`](crate::wire::Response::Value)
//! that holds the encoded result.

use crate::alterations::KeyspaceAlteration;
use crate::colocation::DatabaseRequest;
use crate::feed::WatchRequest;
use crate::ids::NodeId;
use crate::jobs::JobRequest;
use crate::layout::{FollowerRead, LayoutRequest};
use crate::read::ScanRequest;
use crate::regions::PolicyRequest;
use crate::replication::ReplicationRequest;
use crate::timestamp::Timestamp;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A request. Each but [`Self::Import`] can be repeated safely.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Extension {
    /// Returns a [`WatchPage`](crate::feed::WatchPage).
    Watch(WatchRequest),
    /// Returns a [`JobResponse`](crate::jobs::JobResponse).
    Job(JobRequest),
    /// Returns a [`ReplicationResponse`](crate::replication::ReplicationResponse).
    Replication(ReplicationRequest),
    /// Returns a [`LayoutReport`](crate::layout::LayoutReport).
    Layout(LayoutRequest),
    /// See [`FollowerRead`].
    Read(FollowerRead),
    /// Returns a [`Part`]. A client sends this after a response was refused as `too_large`.
    Part(PartRequest),
    /// See [`DatabaseRequest`].
    Databases(DatabaseRequest),
    /// Returns a fresh timestamp as a `u64`, from which [`Import::before`] is computed.
    ImportClock,
    /// Returns the number of existing values that were kept, as a `u32`.
    Import(Import),
    /// An encoded `NodeRequest` of the runtime crate, for this node.
    Node(NodeId, Bytes),
    /// See [`PolicyRequest`].
    Policies(PolicyRequest),
    /// A scan whose snapshot may be so many milliseconds old, so that the nearest replicas can serve it. Returns a [`Page`](crate::wire::Page).
    StaleScan(ScanRequest, u64),
    /// Returns a closed [`Timestamp`] that is at most so many milliseconds old, if there is one.
    StaleSnapshot(u64),
    /// Changes the keyspace with this name. Returns a [`KeyspaceView`](crate::keyspace::KeyspaceView).
    AlterKeyspace(String, KeyspaceAlteration),
}

/// Puts that their partitions apply as sorted batches. The error is `invalid` if the keyspace cannot take those.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Import {
    /// None is `default`.
    pub keyspace: Option<String>,
    /// Strictly ascending keys, with their values.
    pub puts: Vec<(Bytes, Bytes)>,
    /// A key that has a value keeps it.
    pub keeps_existing: bool,
    /// From this timestamp on, the puts are refused.
    pub before: Timestamp,
}

/// A request for a part of a response that exceeds a frame.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartRequest {
    /// Executes a feed's request, and keeps the response.
    Watch(WatchRequest),
    /// Executes a request about jobs, and keeps the response.
    Job(JobRequest),
    /// Executes a standby's request, and keeps the response.
    Replication(ReplicationRequest),
    /// Continues the response with this ID at this offset. The error is `not_found` if the node no longer has it.
    Next(u64, u64),
}

/// A part of an encoded response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The node that keeps the response.
    pub node: NodeId,
    /// The response's ID there.
    pub id: u64,
    /// The size of the whole response.
    pub total: u64,
    /// The bytes of this part.
    pub bytes: Bytes,
}

impl Extension {
    /// The request for the first part of the response. None if the response always fits a frame.
    pub fn in_parts(&self) -> Option<PartRequest> {
        match self {
            Self::Watch(request) => Some(PartRequest::Watch(request.clone())),
            Self::Job(request) => Some(PartRequest::Job(request.clone())),
            Self::Replication(request) => Some(PartRequest::Replication(request.clone())),
            Self::Layout(_)
            | Self::Databases(_)
            | Self::Read(_)
            | Self::Part(_)
            | Self::ImportClock
            | Self::Node(..)
            | Self::Policies(_)
            | Self::StaleScan(..)
            | Self::StaleSnapshot(_)
            | Self::AlterKeyspace(..)
            | Self::Import(_) => None,
        }
    }
}

/// An operator's request about a rolling upgrade. It returns the upgrade's status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum UpgradeRequest {
    /// Changes nothing.
    Status,
    /// Raises the cluster version to that of this release. Idempotent.
    Finalize,
}

/// A parameter that an SQL session on a native connection reports: `on` while it has state that outlives a transaction.
pub const SESSION_STATE: &str = "trandb.session_state";

/// The parameter with such a session's transaction status: `idle`, `open` or `failed`.
pub const TRANSACTION_STATUS: &str = "trandb.transaction_status";
