//! Calls to the transaction coordinators of a node.

use crate::access::{SignedIn, UserId};
use crate::txn::{Claim, ClaimCursor, ClaimPage, Confirmation, HeldLock, Probe, TxnRequest, TxnResponse};
use crate::wire::{KeyResult, TraceContext};
use crate::{EncodedKey, Error, NodeId, PartitionId, Timestamp, TxnId};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

// Requests.
crate::messages!(
    ForwardedTxnRequest,
    TxnId,
    DeadlockCall,
    ClaimsCall,
    HoldersCall,
    (Vec<TxnId>, Option<UserId>),
    (PartitionId, u64),
    (EncodedKey, u64)
);

// Answers.
crate::messages!(Result<TxnResponse, Error>, Vec<HeldLock>, Vec<Claim>, Option<u64>, Option<Result<KeyResult, Error>>);
crate::messages!(ClaimsAnswer, HoldersAnswer);

/// A partition's new leader asks a node for its locks there.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ClaimsCall {
    /// The partition.
    pub partition: PartitionId,
    /// The leader's term.
    pub term: u64,
    /// None for the first page.
    pub from: Option<ClaimCursor>,
}

/// The first timestamp of the node's process, and a page of its locks. None if it cannot tell.
pub type ClaimsAnswer = Option<(Timestamp, ClaimPage)>;

/// A leader asks a node which of these transactions have ended.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct HoldersCall(pub Vec<TxnId>);

/// The first timestamp of the node's process, and the transactions that need no locks. None if it cannot tell.
pub type HoldersAnswer = Option<(Timestamp, Vec<TxnId>)>;

/// A request that another node received from a client.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ForwardedTxnRequest {
    /// The request. Shared, since it may be sent again.
    pub request: Arc<TxnRequest>,
    /// How long its client waits.
    pub within_ms: u64,
    /// The caller's trace span.
    #[serde(default)]
    pub trace: Option<TraceContext>,
    /// The user whose request it is.
    #[serde(default)]
    pub user: Option<SignedIn>,
}

/// A message between nodes about lock waits.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum DeadlockCall {
    /// A transaction of the receiving node is waiting for others.
    Waits {
        /// The waiting transaction.
        txn: TxnId,
        /// The transactions that block it.
        behind: Vec<TxnId>,
        /// Its place in the queue.
        #[serde(default)]
        tickets: crate::txn::Tickets,
    },
    /// A wait path whose last transaction belongs to the receiving node.
    Probe(Probe),
    /// A cycle whose first transaction, which belongs to the receiving node, is the victim.
    Victim(Vec<TxnId>),
    /// A cycle whose next edge begins at a transaction of the receiving node.
    Confirm(Confirmation),
}

impl DeadlockCall {
    /// The receiving node.
    pub fn node(&self) -> Option<NodeId> {
        match self {
            Self::Waits { txn, .. } => Some(txn.node),
            Self::Probe(probe) => probe.path.last().map(|txn| txn.node),
            Self::Victim(cycle) => cycle.first().map(|txn| txn.node),
            Self::Confirm(confirmation) => confirmation.edge().map(|(waiter, _)| waiter.node),
        }
    }
}
