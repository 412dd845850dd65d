//! Operations of an open transaction that the leader of its keys executes in one round trip.

use crate::txn::{KeyLockRequest, LockReply};
use crate::wire::{Page, RangePage, RangeScan, TraceContext, Versioned};
use crate::{EncodedKey, Epoch, Error, PartitionId, Timestamp};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

// Requests.
crate::messages!(LockAndReadCall, SnapshotReadCall, NodeScanCall);

// Answers.
crate::messages!(Result<LockReply, Error>, Result<SnapshotRead, Error>, Result<NodeScanPages, Error>);

/// Locks keys and reads them.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LockAndReadCall {
    /// Shared, because the caller records the grants.
    pub request: Arc<KeyLockRequest>,
    /// How long the caller waits.
    pub within_ms: u64,
    /// The caller's trace span.
    pub trace: Option<TraceContext>,
}

/// Asks the oracle's node for a new snapshot, and for the first read at it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SnapshotReadCall {
    /// The keys to read.
    pub target: ReadTarget,
    /// How long the caller waits.
    pub within_ms: u64,
    /// The caller's trace span.
    pub trace: Option<TraceContext>,
}

/// The target of a [`SnapshotReadCall`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ReadTarget {
    /// The values of keys.
    Keys(Vec<EncodedKey>),
    /// The first page of a range.
    Range {
        /// Keys at or after this.
        start: EncodedKey,
        /// Keys before this.
        end: EncodedKey,
        /// Only keys of this partition.
        partition: Option<PartitionId>,
        /// Keys are returned in descending order.
        is_reverse: bool,
        /// The most entries.
        limit: usize,
        /// Values are left out.
        keys_only: bool,
    },
}

/// The response to a [`SnapshotReadCall`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum SnapshotRead {
    /// The snapshot, and a value for each key.
    Values(Timestamp, Vec<Option<Versioned>>),
    /// A page, which includes its snapshot's timestamp.
    Page(Page),
}

/// Reads a page from each of several partitions of one node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NodeScanCall {
    /// The partitions.
    pub partitions: Vec<PartitionId>,
    /// The version of the partition map that names them.
    pub epoch: Epoch,
    /// The range and the limits that apply to each partition.
    pub scan: RangeScan,
    /// The caller's trace span.
    pub trace: Option<TraceContext>,
}

/// The pages of the first partitions of a [`NodeScanCall`]. None for one that cannot be read at once.
pub type NodeScanPages = Vec<Option<RangePage>>;
