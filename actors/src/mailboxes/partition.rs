//! The mailbox of a partition's actor.

use super::turns::Turn;
use super::{Answer, LockAnswer};
use std::time::Duration;
use tokio::sync::OwnedMutexGuard;
use trandb_cluster::audit::Report;
use trandb_cluster::calls::{
    BaseProgress, DigestCall, DigestReply, Execute, LockCall, PeerCall, ScanCall, SuspectCall,
    TransferAnswer, TransferCall, TxnCall,
};
use trandb_cluster::history::{HistoryPage, HistoryScan};
use trandb_cluster::partition::{Flush, Manifest, PartitionHeader, PartitionState};
use trandb_cluster::placement::Members;
use trandb_cluster::raft::MembershipAt;
use trandb_cluster::run::{BlockBuilder, RunError};
use trandb_cluster::txn::TxnApplied;
use trandb_cluster::wire::{KeyResult, RangePage};
use trandb_cluster::{EncodedKey, Error, NodeId, Timestamp};
use trandb_runtime::rpc::Reply;
use trandb_runtime::runs::StoredRun;

/// What a partition's actor is sent. All but the last may come from a peer.
#[derive(Debug)]
pub(crate) enum PartitionMessage {
    /// Operations on keys of this partition; answered when all are done.
    Execute(Execute, Reply<Answer<Vec<Result<KeyResult, Error>>>>),
    /// This partition's part of a scan.
    Scan(ScanCall, Reply<Answer<RangePage>>),
    /// A page of this partition's history. Needs cluster version 4.
    History(HistoryScan, Reply<Answer<HistoryPage>>),
    /// The leader's applied index and timestamp, if it holds a lease. Needs cluster version 5.
    ReadIndex((), Reply<Option<(u64, Timestamp)>>),
    /// A step of a transaction; answered when it is applied.
    Txn(TxnCall, Reply<Answer<TxnApplied>>),
    /// What a transaction asks about key locks.
    Lock(LockCall, Reply<Answer<LockAnswer>>),
    /// A message of another replica that is too large to be posted.
    Peer(PeerCall, Reply<()>),
    /// The state's digest, at any replica.
    Digest(DigestCall, Reply<DigestReply>),
    /// The replica on that node says to its leader that it is wrong.
    Doubt(NodeId, Reply<()>),
    /// The leader has found this replica wrong.
    Suspect(SuspectCall, Reply<()>),
    /// Another replica fetches the state of this one.
    Lend(TransferCall, Reply<Result<TransferAnswer, String>>),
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

/// What a node asks of its own partition actor.
#[derive(Debug)]
pub(crate) enum LocalPartition {
    /// Run a turn with all that has gathered.
    Turn(Turn),
    /// The log has failed. Whoever waits is told that the outcome is unknown.
    LogFailed,
    /// The replica may have something to do by itself.
    Wake,
    /// The timer for that time has run out.
    Due(Duration),
    /// Have another voter lead.
    HandOver(NodeId, ractor::RpcReplyPort<Result<(), String>>),
    /// Change the members; answered when the change is applied here.
    ChangeMembers(Members, ractor::RpcReplyPort<Result<(), String>>),
    /// A large message to that follower has arrived, or is lost.
    Arrived(NodeId),
    /// What replicas say of themselves at a log index.
    Reported {
        /// The index.
        index: u64,
        /// The voters that were asked.
        voters: Vec<NodeId>,
        /// What those said that answered.
        reports: Vec<Report>,
    },
    /// An attempt to fetch another replica's state has ended.
    Fetched(Result<Box<Fetched>, String>),
    /// A fetched state is durable and may take the place of the old one.
    Written(Box<Written>),
    /// How far is the replica with its first state?
    BaseProgress(ractor::RpcReplyPort<BaseProgress>),
    /// The timer of the tick at that time has run out: checkpoints, garbage collection, gauges.
    Tick(Duration),
    /// Forget more of the past.
    Collect,
    /// Evict so many bytes of unused keys.
    Evict(u64),
    /// Take the next step of that.
    EvictMore,
    /// A run could not be read.
    ReadFailed(RunError),
    /// A merge of the runs with these ids has ended, successfully or not.
    Merged(Vec<u64>, bool),
    /// Write a checkpoint now, if there is anything to write.
    Checkpoint,
    /// `VACUUM` wants the garbage merged away.
    Compact,
    /// A scan of the runs has passed so many tombstones.
    PassedTombstones(usize),
    /// Let log entries go up to that index, however few stay for followers.
    Purge(u64),
    /// What a checkpoint that is being written needs next.
    CheckpointStep(CheckpointStep),
    /// Change a byte of a key's value in memory, the digest along with it or not, and say whether there was one. For tests: only debug
    /// builds have a door to it.
    Flip(EncodedKey, bool, ractor::RpcReplyPort<bool>),
}

/// What a checkpoint that is being written asks of its partition, in this order. Each takes less than a millisecond, whatever
/// the partition holds. A run that a received snapshot has overtaken gets no answer, which ends it.
#[derive(Debug)]
pub(crate) enum CheckpointStep {
    /// Begin, unless there is nothing to write.
    Begin(ractor::RpcReplyPort<Option<Begun>>),
    /// The next entries of a flush; none when all were handed out.
    Entries(u64, Box<Flush>, ractor::RpcReplyPort<(Box<Flush>, Option<BlockBuilder>)>),
    /// The run was committed, or was not.
    End(u64, bool, ractor::RpcReplyPort<()>),
}

/// A checkpoint that has begun, with the token for its further steps.
#[derive(Debug)]
pub(crate) struct Begun {
    pub(crate) run: u64,
    pub(crate) flush: Box<Flush>,
    /// The last entry that it includes.
    pub(crate) at: MembershipAt,
}

/// Another replica's state, or the base of a split's or merge's target if it is from this node.
#[derive(Debug)]
pub(crate) struct Fetched {
    pub(crate) from: NodeId,
    pub(crate) at: MembershipAt,
    pub(crate) state: PartitionState,
    /// Its checkpoint, if that consists of runs. They are stored here, but not committed.
    pub(crate) runs: Option<(PartitionHeader, Manifest, Vec<StoredRun>)>,
}

/// A fetched state that is durable. Nobody else writes to the engine for this replica until it is taken.
#[derive(Debug)]
pub(crate) struct Written {
    pub(crate) fetched: Fetched,
    pub(crate) generation: u16,
    pub(crate) _writing: OwnedMutexGuard<()>,
}
