//! Calls between a node that forwards a client's work and the leader that runs it.

use crate::access::SignedIn;
use crate::txn::{TxnBatch, TxnResponse};
use crate::wire::TraceContext;
use crate::{Epoch, Error, NodeId, PartitionId, TxnId};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

// Requests.
crate::messages!(Box<ForwardCall>, ProgressCall);

// Answers, and the results of a batch as they travel with its commit.
crate::messages!(Result<Forwarded, Error>, Vec<TxnResponse>);

/// Asks a leader to run work that is a transaction of its own.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ForwardCall {
    /// The node to which the client is connected.
    pub origin: NodeId,
    /// Identifies the call at the origin. It is random, so that a restarted node does not reuse it.
    pub call: u64,
    /// The origin's. A leader with an older one may not know of a revoked privilege, and declines.
    pub epoch: Epoch,
    /// The only transaction that the work may commit. None if it must not write.
    pub txn: Option<TxnId>,
    /// The only partition that may decide it, unless the origin acknowledges another.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anchor: Option<PartitionId>,
    /// The work to run.
    pub work: Work,
    /// The caller's trace span.
    pub trace: Option<TraceContext>,
}

/// The work of a [`ForwardCall`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Work {
    /// An SQL statement with its session's state. Only the SQL service interprets it.
    Statement(Bytes),
    /// A key-value batch, which the origin has authorized.
    Batch {
        /// It has no ID of its own.
        batch: TxnBatch,
        /// The client's user.
        user: Option<SignedIn>,
        /// The client's address.
        from: Option<IpAddr>,
        /// How long the client waits.
        within_ms: u64,
    },
}

/// The answer to a [`ForwardCall`]. After the error `unknown` the work may have committed; after any other it has not.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Forwarded {
    /// The result of a statement, or its error.
    Statement(Bytes),
    /// The response to a batch, or its error.
    Batch(Result<TxnResponse, Error>),
}

/// Tells the origin that forwarded work is still running. The answer is whether it may continue.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ProgressCall {
    /// See [`ForwardCall::call`].
    pub call: u64,
    /// The result of work that commits next, if its log entry will not carry it.
    pub result: Option<Bytes>,
    /// The partition that decides it, if that is not [`ForwardCall::anchor`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anchor: Option<PartitionId>,
}
