//! Calls to the replica of a partition.

use super::{LeaderResponse, LockOperation, LockResponse};
use crate::audit::Fault;
use crate::digest::Digest;
use crate::history::{HistoryPage, HistoryScan};
use crate::mvcc::StoredVersion;
use crate::partition::{Manifest, PartitionHeader};
use crate::raft::{GroupMessage, MembershipAt};
use crate::txn::{TxnApplied, TxnStep};
use crate::wire::{KeyOp, KeyResult, RangePage, RangeScan, TraceContext};
use crate::{EncodedKey, Epoch, Error, NodeId, Timestamp, TxnId};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

// Requests.
crate::messages!(Execute, ScanCall, HistoryScan, TxnCall, LockCall, GroupMessage, PeerCall, NodeId);
crate::messages!(rare: DigestCall, SuspectCall, TransferCall);

// Answers.
crate::messages!(
    LeaderResponse<Vec<Result<KeyResult, Error>>>,
    LeaderResponse<RangePage>,
    LeaderResponse<HistoryPage>,
    LeaderResponse<TxnApplied>,
    LeaderResponse<LockResponse>,
    Option<(u64, Timestamp)>
);
crate::messages!(rare: DigestReply, Result<TransferResponse, String>);

/// A message between replicas.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PeerCall {
    /// The sender.
    pub from: NodeId,
    /// The message.
    pub message: GroupMessage,
}

/// Operations that one session sends to one partition together.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Execute {
    /// Results are returned in the same order. Shared, since a misrouted call is sent again.
    pub ops: Arc<Vec<KeyOp>>,
    /// The epoch of the partition map that routed them here.
    #[serde(default)]
    pub epoch: Epoch,
    /// The caller's trace span; the first caller's if several were batched.
    #[serde(default)]
    pub trace: Option<TraceContext>,
}

/// A scan of one partition.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ScanCall {
    /// The range to read.
    pub scan: RangeScan,
    /// See [`Execute::epoch`].
    #[serde(default)]
    pub epoch: Epoch,
    /// The caller's trace span.
    #[serde(default)]
    pub trace: Option<TraceContext>,
}

/// A step of a transaction in one partition.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TxnCall {
    /// Shared, since a misrouted call is sent again.
    pub step: Arc<TxnStep>,
    /// The caller's trace span.
    #[serde(default)]
    pub trace: Option<TraceContext>,
}

/// A transaction's request about key locks.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LockCall {
    /// The transaction.
    pub txn: TxnId,
    /// The request.
    pub ask: LockOperation,
}

/// Asks for a digest.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct DigestCall {
    /// At this log index; none means at the last applied one.
    pub at: Option<u64>,
}

/// A replica's digest.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct DigestReply {
    /// The last index applied.
    pub applied: u64,
    /// Digest and live keys at the index asked for; none when it is ahead of this replica or forgotten.
    pub digest: Option<(Digest, u64)>,
    /// The memory check has found no damage so far, and no other fault was detected.
    pub sound: bool,
}

/// Notifies a replica that an audit has found it faulty.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SuspectCall {
    /// The log index of the audit.
    pub index: u64,
    /// The fault.
    pub fault: Fault,
    /// The nodes whose replicas are correct.
    pub lenders: Vec<NodeId>,
}

/// A request from a snapshot's receiver.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum TransferCall {
    /// Starts the transfer of a fresh checkpoint.
    Open {
        /// The receiver.
        by: NodeId,
    },
    /// The next blocks of a run, after [`TransferResponse::Runs`].
    Blocks {
        /// The transfer's ID.
        loan: u64,
        /// The run's position in the manifest.
        run: usize,
        /// The first block.
        from: u32,
    },
    /// The next versions of a shared run, whose blocks also hold the keys of other partitions.
    Versions {
        /// The transfer's ID.
        loan: u64,
        /// The run's position in the manifest.
        run: usize,
        /// The last version that was received.
        after: Option<(EncodedKey, Timestamp)>,
    },
    /// Ends the transfer, which is complete or abandoned.
    Close {
        /// The transfer's ID.
        loan: u64,
    },
}

/// A response from a snapshot's sender.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum TransferResponse {
    /// The checkpoint, whose runs the receiver copies.
    Runs(Box<Opened>, Manifest),
    /// Consecutive blocks of a run, at least one.
    Blocks {
        /// Compressed and checksummed.
        blocks: Vec<bytes::Bytes>,
        /// How long to wait before the next request, so that other work is not delayed.
        rest_ms: u64,
    },
    /// Consecutive versions of a shared run.
    Versions {
        /// Empty after the last one.
        versions: Vec<StoredVersion>,
        /// As in [`Self::Blocks`].
        rest_ms: u64,
    },
    /// The checkpoint was released.
    Closed,
}

/// The start of a snapshot transfer.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Opened {
    /// The transfer's ID.
    pub loan: u64,
    /// The checkpoint's header.
    pub header: PartitionHeader,
    /// The last entry in it, and the members as of it.
    pub at: MembershipAt,
}
