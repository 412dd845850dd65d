//! The mailbox of a partition's actor.

use super::turns::Turn;
use super::{LeaderResponse, LockResponse};
use crate::checkpointed::Checkpointed;
use std::time::Duration;
use tokio::sync::OwnedMutexGuard;
use trandb_cluster::audit::Report;
use trandb_cluster::calls::{
    BaseProgress, DigestCall, DigestReply, Execute, LockCall, PeerCall, ScanCall, SuspectCall, TransferCall,
    TransferResponse, TxnCall,
};
use trandb_cluster::history::{HistoryPage, HistoryScan};
use trandb_cluster::partition::{Flush, PartitionState};
use trandb_cluster::placement::Members;
use trandb_cluster::raft::MembershipAt;
use trandb_cluster::run::{BlockBuilder, RunError};
use trandb_cluster::txn::TxnApplied;
use trandb_cluster::wire::{KeyResult, RangePage};
use trandb_cluster::{EncodedKey, Error, NodeId, Timestamp};
use trandb_runtime::rpc::Reply;

/// A message to a partition's actor. All variants but the last may come from a peer.
#[derive(Debug)]
pub(crate) enum PartitionMessage {
    /// Operations on keys of this partition; answered when all are done.
    Execute(Execute, Reply<LeaderResponse<Vec<Result<KeyResult, Error>>>>),
    /// This partition's part of a scan.
    Scan(ScanCall, Reply<LeaderResponse<RangePage>>),
    /// A page of this partition's history.
    History(HistoryScan, Reply<LeaderResponse<HistoryPage>>),
    /// The leader's applied index and timestamp, if it holds a lease.
    ReadIndex((), Reply<Option<(u64, Timestamp)>>),
    /// A step of a transaction; answered when it is applied.
    Txn(TxnCall, Reply<LeaderResponse<TxnApplied>>),
    /// A transaction's request about key locks.
    Lock(LockCall, Reply<LeaderResponse<LockResponse>>),
    /// A message from another replica that is too large to be posted.
    Peer(PeerCall, Reply<()>),
    /// The state's digest, at any replica.
    Digest(DigestCall, Reply<DigestReply>),
    /// The replica on that node reports to its leader that its own state is incorrect.
    Doubt(NodeId, Reply<()>),
    /// The leader has found that this replica's state is incorrect.
    Suspect(SuspectCall, Reply<()>),
    /// A snapshot transfer: another replica fetches the state of this one.
    Lend(TransferCall, Reply<Result<TransferResponse, String>>),
    /// From this node only.
    Local(LocalPartition),
}

trandb_runtime::wire_message! {
    PartitionMessage {
        call Execute(Execute) as forwarded;
        call Scan(ScanCall) as forwarded;
        call Txn(TxnCall);
        call Lock(LockCall);
        call Peer(PeerCall);
        call Digest(DigestCall);
        call Doubt(NodeId);
        call Suspect(SuspectCall);
        call Lend(TransferCall);
        call History(HistoryScan) as forwarded;
        call ReadIndex(()) as forwarded;
    }
}

/// A message to a partition's actor from its own node.
#[derive(Debug)]
pub(crate) enum LocalPartition {
    /// Runs a turn over all queued inputs.
    Turn(Turn),
    /// The log has failed. Waiting callers get an unknown outcome.
    LogFailed,
    /// The replica may have work to do without any input.
    Wake,
    /// The timer set for that time has expired.
    Due(Duration),
    /// Transfers leadership to another voter.
    HandOver(NodeId, ractor::RpcReplyPort<Result<(), String>>),
    /// Change the members; answered when the change is applied here.
    ChangeMembers(Members, ractor::RpcReplyPort<Result<(), String>>),
    /// A large message to that follower was delivered or lost.
    Arrived(NodeId),
    /// The replicas' reports about their state at a log index.
    Reported {
        /// The index.
        index: u64,
        /// The voters that were asked.
        voters: Vec<NodeId>,
        /// The reports of the voters that responded.
        reports: Vec<Report>,
    },
    /// An attempt to fetch another replica's state has ended.
    Fetched(Result<Box<Fetched>, String>),
    /// A fetched state is durable and may replace the old one.
    Written(Box<Written>),
    /// Asks for the replica's progress in building its base.
    BaseProgress(ractor::RpcReplyPort<BaseProgress>),
    /// The tick timer set for that time has expired: checkpoints, garbage collection, gauges.
    Tick(Duration),
    /// Collects more garbage.
    Collect,
    /// Evicts this many bytes of unused keys.
    Evict(u64),
    /// Continues the eviction.
    EvictMore,
    /// A run could not be read.
    ReadFailed(RunError),
    /// A merge of the runs with these ids has ended, successfully or not.
    Merged(Vec<u64>, bool),
    /// Write a checkpoint now, if there is anything to write.
    Checkpoint,
    /// `VACUUM` wants the garbage merged away.
    Compact,
    /// A scan of the runs has skipped this many tombstones.
    PassedTombstones(usize),
    /// Truncates the log up to that index, however few entries remain for followers.
    Purge(u64),
    /// The next request of a running checkpoint.
    CheckpointStep(CheckpointStep),
    /// Corrupts a byte of a key's value in memory, optionally updating the digest, and replies whether there was a value. For tests: only
    /// debug builds have a route that sends it.
    Flip(EncodedKey, bool, ractor::RpcReplyPort<bool>),
}

/// The requests of a running checkpoint to its partition, in order. Each takes less than a millisecond, regardless of the partition's size.
/// A checkpoint that a received snapshot has superseded gets no reply, which ends it.
#[derive(Debug)]
pub(crate) enum CheckpointStep {
    /// Begin, unless there is nothing to write.
    Begin(ractor::RpcReplyPort<Option<StartedCheckpoint>>),
    /// The next entries of a flush; none when all were handed out.
    Entries(u64, Box<Flush>, ractor::RpcReplyPort<(Box<Flush>, Option<BlockBuilder>)>),
    /// The run was committed, or was not.
    End(u64, bool, ractor::RpcReplyPort<()>),
}

/// A checkpoint that has begun, with the token for its further steps.
#[derive(Debug)]
pub(crate) struct StartedCheckpoint {
    pub(crate) run: u64,
    pub(crate) flush: Box<Flush>,
    /// The last entry that it includes.
    pub(crate) at: MembershipAt,
}

/// Another replica's state, or the base of a split's or merge's target if it is from this node.
#[derive(Debug)]
pub(crate) struct Fetched {
    pub(crate) from: NodeId,
    pub(crate) state: PartitionState,
    /// The runs of the state. They are stored on this node, but not committed.
    pub(crate) checkpoint: Checkpointed,
}

impl Fetched {
    /// Opens the state of a checkpoint. This blocks on the storage of its runs.
    pub(crate) fn open(from: NodeId, checkpoint: Checkpointed) -> std::io::Result<Self> {
        Ok(Self { from, state: checkpoint.open().map_err(std::io::Error::other)?, checkpoint })
    }
}

/// A fetched state that is durable. It holds the replica's engine write lock until it is installed.
#[derive(Debug)]
pub(crate) struct Written {
    pub(crate) fetched: Fetched,
    pub(crate) _writing: OwnedMutexGuard<()>,
}
