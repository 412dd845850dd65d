//! The mailboxes of transactions' coordinators, and of the supervisor that other nodes reach them through.

use ractor::RpcReplyPort;
use trandb_backend::RequestContext;
use trandb_cluster::access::UserId;
use trandb_cluster::calls::{
    ClaimsAnswer, ClaimsCall, DeadlockCall, ForwardCall, Forwarded, ForwardedTxnRequest, HoldersAnswer,
    HoldersCall, LockAndReadCall, NodeScanCall, NodeScanPages, ProgressCall, SnapshotRead, SnapshotReadCall,
};
use trandb_cluster::txn::{LockReply, TxnOp, TxnOutcome, TxnResponse};
use trandb_cluster::wire::KeyResult;
use trandb_cluster::{EncodedKey, Error, TxnId};
use trandb_runtime::rpc::Reply;
use trandb_runtime::telemetry::WaitMeter;

/// The name under which other nodes call a node's coordinators.
pub(crate) const COORDINATORS: &str = "txn";

/// The messages of the coordinators' supervisor. Other nodes send all of them except `Tick`.
#[derive(Debug)]
pub(crate) enum CoordinatorsMessage {
    /// A request about a transaction that began on this node.
    Ask(ForwardedTxnRequest, Reply<Result<TxnResponse, Error>>),
    /// Locks keys that this node leads, and reads them.
    LockAndRead(LockAndReadCall, Reply<Result<LockReply, Error>>),
    /// Takes a snapshot, and reads keys that this node leads.
    SnapshotRead(SnapshotReadCall, Reply<Result<SnapshotRead, Error>>),
    /// Scans several partitions of this node.
    NodeScan(NodeScanCall, Reply<Result<NodeScanPages, Error>>),
    /// Another node reports that the client of these transactions has disconnected.
    Left((Vec<TxnId>, Option<UserId>), Reply<()>),
    /// A deadlock detection message from another node.
    Deadlock(DeadlockCall, Reply<()>),
    /// A partition's leader asks, in its new term, for a page of the locks that this node's transactions hold there.
    ClaimPage(ClaimsCall, Reply<ClaimsAnswer>),
    /// A leader asks which holders of its locks have ended.
    EndedHolders(HoldersCall, Reply<HoldersAnswer>),
    /// A leader asks whether this process is committing a prepared transaction.
    IsCommitting(TxnId, Reply<bool>),
    /// A schema change asks for how many milliseconds this node's oldest SQL commit has been running.
    OldestCommit((), Reply<Option<u64>>),
    /// A schema change expires this node's copy of the catalog; true if it is still to commit.
    ExpireCatalog(bool, Reply<()>),
    /// A node without a replica asks for a follower read with a staleness in milliseconds. None: ask the leader.
    FollowerGet((EncodedKey, u64), Reply<Option<Result<KeyResult, Error>>>),
    /// Another node forwards a statement or a batch whose partitions this node leads.
    Forward(Box<ForwardCall>, Reply<Result<Forwarded, Error>>),
    /// A leader is still running work that this node has forwarded.
    Progress(ProgressCall, Reply<bool>),
    /// Checks for idle transactions, repeats the escalated locks of the others, and reports their snapshots to other nodes.
    Tick,
}

trandb_runtime::wire_message! {
    CoordinatorsMessage {
        call Ask(ForwardedTxnRequest) as forwarded;
        call LockAndRead(LockAndReadCall) as forwarded;
        call SnapshotRead(SnapshotReadCall) as forwarded;
        call NodeScan(NodeScanCall) as forwarded;
        call Left((Vec<TxnId>, Option<UserId>));
        call Deadlock(DeadlockCall);
        call ClaimPage(ClaimsCall);
        call EndedHolders(HoldersCall);
        call IsCommitting(TxnId);
        call OldestCommit(());
        call ExpireCatalog(bool);
        call Forward(Box<ForwardCall>) as forwarded;
        call Progress(ProgressCall) as forwarded;
        call FollowerGet((EncodedKey, u64)) as forwarded;
    }
}

/// A coordinator's message. It ignores one for a transaction that it no longer has.
#[derive(Debug)]
pub(crate) struct TxnMessage {
    pub(crate) txn: TxnId,
    pub(crate) request: TxnAction,
}

/// See [`TxnMessage`].
#[derive(Debug)]
pub(crate) enum TxnAction {
    /// Executes an operation.
    Op(Box<TxnOp>, RequestContext, RpcReplyPort<Result<TxnResponse, Error>>),
    /// Commit, and count its round trips for the statement.
    Commit(RequestContext, Option<WaitMeter>, RpcReplyPort<Result<TxnOutcome, Error>>),
    /// Abort.
    Abort(Option<RpcReplyPort<TxnOutcome>>),
    /// Aborts the transaction if it has been idle for too long.
    Idle,
}

impl ractor::Message for TxnMessage {}
