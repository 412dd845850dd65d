//! The mailboxes of transactions' coordinators, and of the supervisor that other nodes reach them through.

use ractor::RpcReplyPort;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use trandb_backend::RequestContext;
use trandb_cluster::access::{SignedIn, UserId};
use trandb_cluster::txn::{Claim, HeldLock, Probe, TxnOp, TxnOutcome, TxnRequest, TxnResponse};
use trandb_cluster::wire::{KeyResult, TraceContext};
use trandb_cluster::{EncodedKey, Error, NodeId, PartitionId, TxnId};
use trandb_runtime::rpc::Reply;

/// Under which name a node's coordinators are reached by others.
pub(crate) const COORDINATORS: &str = "txn";

/// The messages of the coordinators' supervisor. Other nodes send all of them except `Tick`.
#[derive(Debug)]
pub(crate) enum CoordinatorsMessage {
    /// A request about a transaction that began on this node.
    Ask(TxnAsk, Reply<Result<TxnResponse, Error>>),
    /// The client of these transactions of this node is gone, as far as another node knows.
    Left((Vec<TxnId>, Option<UserId>), Reply<()>),
    /// What another node says about waits for locks.
    Deadlock(DeadlockCall, Reply<()>),
    /// A partition's leader asks, in its new term, which locks this node's transactions hold there.
    HeldLocks((PartitionId, u64), Reply<Vec<HeldLock>>),
    /// The same, with the grant of each lock. Sent from cluster version 2 on.
    LockClaims((PartitionId, u64), Reply<Vec<Claim>>),
    /// A schema change asks for how many milliseconds this node's oldest SQL commit has been running.
    OldestCommit((), Reply<Option<u64>>),
    /// A schema change expires this node's copy of the catalog; true if it is still to commit. Sent from cluster version 2 on.
    ExpireCatalog(bool, Reply<()>),
    /// A node without a replica asks for a follower read with a staleness in milliseconds. None: ask the leader. Needs cluster version 5.
    FollowerGet((EncodedKey, u64), Reply<Option<Result<KeyResult, Error>>>),
    /// Look for idle transactions, keep the locks of the others alive, and tell other nodes of their snapshots.
    Tick,
}

trandb_runtime::wire_message! {
    CoordinatorsMessage {
        call Ask(TxnAsk) as forwarded;
        call Left((Vec<TxnId>, Option<UserId>));
        call Deadlock(DeadlockCall);
        call HeldLocks((PartitionId, u64));
        call LockClaims((PartitionId, u64));
        call OldestCommit(());
        call ExpireCatalog(bool);
        call FollowerGet((EncodedKey, u64)) as forwarded;
    }
}

/// A request that another node took in.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct TxnAsk {
    /// What is asked. Shared, since it may be sent again.
    pub request: Arc<TxnRequest>,
    /// How long its client waits.
    pub within_ms: u64,
    /// The span that asked.
    #[serde(default)]
    pub trace: Option<TraceContext>,
    /// The user whose request it is.
    #[serde(default)]
    pub user: Option<SignedIn>,
}

/// What nodes tell each other about waits.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum DeadlockCall {
    /// A transaction of the node that is told waits behind others.
    Waits {
        /// Who waits.
        txn: TxnId,
        /// The transactions in its way.
        behind: Vec<TxnId>,
        /// Its place in the queue.
        #[serde(default)]
        tickets: trandb_cluster::txn::Tickets,
    },
    /// A path of waits, whose last one is of the node that is told.
    Probe(Probe),
    /// A cycle, whose first one, of the node that is told, gives way.
    Victim(Vec<TxnId>),
}

impl DeadlockCall {
    /// The node that is told.
    pub(crate) fn node(&self) -> Option<NodeId> {
        match self {
            Self::Waits { txn, .. } => Some(txn.node),
            Self::Probe(probe) => probe.path.last().map(|txn| txn.node),
            Self::Victim(cycle) => cycle.first().map(|txn| txn.node),
        }
    }
}

/// What a coordinator is sent.
#[derive(Debug)]
pub(crate) enum SessionMessage {
    /// Do an operation.
    Op(Box<TxnOp>, RequestContext, RpcReplyPort<Result<TxnResponse, Error>>),
    /// Commit.
    Commit(RequestContext, RpcReplyPort<Result<TxnOutcome, Error>>),
    /// Abort.
    Abort(RpcReplyPort<TxnOutcome>),
    /// Abort if nothing was asked of it for too long.
    Idle,
}

impl ractor::Message for SessionMessage {}
