//! What goes into a turn of a replica, and what comes out of it.

use super::answer::{LockAsk, Reply};
use std::sync::Arc;
use std::time::Duration;
use trandb_cluster::error::Error;
use trandb_cluster::exits::Exits;
use trandb_cluster::forgotten::Forgotten;
use trandb_cluster::history::HistoryScan;
use trandb_cluster::ids::{KeyspaceId, NodeId, PartitionId};
use trandb_cluster::partition::{Load, Loaded, gc_floor};
use trandb_cluster::placement::Members;
use trandb_cluster::raft::{GroupMessage, LogId, Record, SnapshotOffer};
use trandb_cluster::stepped::Stepped;
use trandb_cluster::switchover::WriteFence;
use trandb_cluster::timestamp::Timestamp;
use trandb_cluster::txn::{Blocker, HeldLock, LockSpans, Revocations, Tickets, TxnApplied, TxnId, TxnStep};
use trandb_cluster::wire::{KeyOp, RangeScan};

/// Whoever asked something: a reply port in a node, a number in a test.
pub trait Caller {
    /// What it asked for is on its way into the log.
    fn proposed(&mut self) {}
}

impl Caller for u64 {}

/// The state of the node, as a replica needs it in one turn.
#[derive(Debug, Clone, Default)]
pub struct Now {
    /// Time since the node started.
    pub time: Duration,
    /// Wall time in milliseconds.
    pub clock_ms: u64,
    /// The shortest lease that any member grants.
    pub lease: Duration,
    /// Why the log can take nothing now.
    pub no_room: Option<Error>,
    /// Memory is used up here or at another replica.
    pub lacks_memory: bool,
    /// The node is unfit, and the group has a fit majority without it.
    pub steps_aside: bool,
    /// The node's disk does not respond.
    pub is_stalled: bool,
    /// A follower refuses further entries.
    pub lags: bool,
    /// Memory has room for evicted keys.
    pub has_spare_memory: bool,
    /// Bytes per second that this partition may propose while checkpoints or compaction are behind.
    pub write_rate: Option<u64>,
    /// The oldest point in time that an open transaction reads at.
    pub oldest_snapshot: Option<Timestamp>,
    /// The oldest timestamp that a backup or standby still needs.
    pub history_hold: Option<Timestamp>,
    /// The fence of a switchover. It must have been read after the timestamps of this turn were issued.
    pub fence: Option<WriteFence>,
    /// None below cluster version 12, where locks have leases instead. They must have been read as late as the fence.
    pub revocations: Option<Arc<Revocations>>,
    /// The exits of other nodes' processes. They must have been read after the inputs of this turn were collected.
    pub exits: Exits,
    /// The keyspace of the SQL catalog. It is needed only while a node is down, and below cluster version 12.
    pub catalog: Option<KeyspaceId>,
}

impl Now {
    /// Whether entries that are in flight may never be applied here.
    pub(crate) fn is_log_stuck(&self) -> bool {
        self.is_stalled || self.no_room.is_some()
    }

    /// The GC floor for an entry with this timestamp.
    pub(crate) fn gc_floor(&self, timestamp: Timestamp, history_ms: u64) -> Timestamp {
        let snapshot = self.oldest_snapshot.filter(|_| !self.lacks_memory);
        gc_floor(timestamp, history_ms, snapshot).min(self.history_hold.unwrap_or(Timestamp::MAX))
    }
}

/// What a replica is told.
#[derive(Debug)]
pub enum Input<C> {
    /// Operations on keys: reads or writes.
    Keys {
        /// The operations.
        ops: Arc<Vec<KeyOp>>,
        /// Why no values are put, if so. Deletes go on.
        refused: Option<Error>,
        /// Gets a [`Reply::Keys`].
        caller: C,
    },
    /// A part of a scan.
    Scan {
        /// What to read.
        scan: RangeScan,
        /// Gets a [`Reply::Page`].
        caller: C,
    },
    /// A page of history.
    History {
        /// The request.
        scan: HistoryScan,
        /// Gets a [`Reply::History`].
        caller: C,
    },
    /// A step of a transaction.
    Step {
        /// The step.
        step: TxnStep,
        /// Gets a [`Reply::Step`].
        caller: C,
    },
    /// A question about key locks.
    Lock {
        /// The transaction.
        txn: TxnId,
        /// The question.
        ask: LockAsk,
        /// Gets a [`Reply::Lock`].
        caller: C,
    },
    /// The answer to [`Effects::gather_locks`].
    LocksGathered {
        /// The term that asked.
        term: u64,
        /// The locks of all nodes that answered.
        locks: Vec<HeldLock>,
        /// Their escalated locks.
        spans: Vec<(TxnId, LockSpans)>,
    },
    /// The answer to a [`LockCheck`], with those of its transactions that have ended or whose locks are revoked.
    LocksChecked(LockCheck),
    /// The response to a [`Stamps`]: its batch, and the first of the timestamps.
    Stamped(u64, Result<Timestamp, Error>),
    /// The answer to a [`Push`].
    Pushed {
        /// The transaction.
        txn: TxnId,
        /// The number of the push.
        number: u64,
        /// What the anchor answered.
        answer: Result<TxnApplied, Error>,
    },
    /// The other partitions of an unfinished commit were told.
    Finished(TxnId),
    /// The result of one of [`Effects::loads`].
    Loaded(u64, Result<Loaded, Error>),
    /// Another replica says something.
    Peer(NodeId, GroupMessage),
    /// Records up to that number are durable.
    Synced(u64),
    /// The link to a node broke.
    PeerLost(NodeId),
    /// [`Now::exits`] has changed.
    PeerExited,
    /// There is a link to a node again.
    PeerFound(NodeId),
    /// Have another voter lead.
    HandOver {
        /// The next leader.
        to: NodeId,
        /// Gets a [`Reply::Group`].
        caller: C,
    },
    /// Change the members.
    ChangeMembers {
        /// The members from then on.
        members: Members,
        /// Gets a [`Reply::Group`] once the change is applied here.
        caller: C,
    },
    /// The leader proposes a [`TxnStep::Forget`].
    Forget(Forgotten),
    /// A second has passed.
    Tend,
}

/// Inputs that change nothing by themselves just now. They may wait for another one, or for the replica's next due time, which saves
/// half of all turns under load.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BatchingPolicy {
    /// Writes: timestamps for the ones before them are on their way.
    pub with_writes: bool,
    /// [`Input::Synced`].
    pub with_syncs: bool,
    /// Confirmations of followers.
    pub with_followers: bool,
}

impl<C> Input<C> {
    /// Whether it may wait.
    pub fn may_wait(&self, patience: BatchingPolicy) -> bool {
        match self {
            Self::Keys { ops, .. } => patience.with_writes && ops.iter().any(KeyOp::is_write),
            Self::Step { step, .. } => patience.with_writes && matches!(step, TxnStep::Commit { .. }),
            Self::Synced(_) => patience.with_syncs,
            Self::Peer(_, message) => patience.with_followers && message.confirms(),
            _ => false,
        }
    }
}

/// A request for consecutive timestamps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stamps {
    /// Identifies it in [`Input::Stamped`].
    pub batch: u64,
    /// How many.
    pub count: u64,
}

/// The question what became of a transaction, for its anchor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Push {
    /// The transaction.
    pub by: Blocker,
    /// To be named with the answer.
    pub number: u64,
}

/// The question whether transactions of one node still need their locks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LockCheck {
    /// The term that asks.
    pub term: u64,
    /// The node.
    pub node: NodeId,
    /// The transactions.
    pub txns: Vec<TxnId>,
}

/// What follows from a turn. To be carried out completely, in any order.
#[derive(Debug)]
pub struct Effects<C> {
    /// Answers to those who asked.
    pub answers: Vec<(C, Reply)>,
    /// A request to the oracle.
    pub stamps: Option<Stamps>,
    /// Questions for anchors of transactions.
    pub pushes: Vec<Push>,
    /// Prepared transactions whose process has probably exited. Their anchors are to decide them.
    pub orphans: Vec<Blocker>,
    /// The number of transactions whose locks were released because their process has exited.
    pub orphans_unlocked: usize,
    /// Commits whose other partitions are to be told, with their timestamps.
    pub unfinished: Vec<(TxnId, Timestamp, Vec<PartitionId>)>,
    /// Transactions that wait for locks, each behind others.
    pub lock_waits: Vec<(TxnId, Vec<TxnId>, Tickets)>,
    /// Ask all nodes, in this term, which locks their transactions hold here.
    pub gather_locks: Option<u64>,
    /// Questions for the nodes of lock holders.
    pub lock_checks: Vec<LockCheck>,
    /// To be written to the log, in order, and synced.
    pub records: Vec<Record>,
    /// What [`Input::Synced`] is to name once the records are durable.
    pub number: Option<u64>,
    /// Messages to other replicas.
    pub messages: Vec<(NodeId, GroupMessage)>,
    /// Messages to other replicas that may leave once the records are durable.
    pub promises: Vec<(NodeId, GroupMessage)>,
    /// This replica lacks entries that its leader does not have any more.
    pub offer: Option<SnapshotOffer>,
    /// There is more to do, and another turn is wanted soon.
    pub more: bool,
    /// Reads from the runs of the newest checkpoint, each with the number for its [`Input::Loaded`].
    pub loads: Vec<(u64, Arc<Load>)>,
    /// The numbers of those that the log waits for. They must not be refused for lack of memory.
    pub apply_loads: Vec<u64>,
    /// Keys and pages that clients read and that were not in memory.
    pub missed_reads: usize,
    /// Entries that were applied.
    pub applied: Vec<LogId>,
    /// What their steps did, where that is watched.
    pub steps: Vec<Stepped>,
    /// Proposals that were applied: their writes, and how long each took.
    pub committed: Vec<(usize, Duration)>,
    /// Times that the members were asked whether this replica still leads.
    pub confirmations: u64,
    /// Bytes of commands that were applied.
    pub logged_bytes: usize,
    /// The members are others now.
    pub members_changed: bool,
}

impl<C> Default for Effects<C> {
    fn default() -> Self {
        Self {
            answers: Vec::new(),
            stamps: None,
            pushes: Vec::new(),
            orphans: Vec::new(),
            orphans_unlocked: 0,
            unfinished: Vec::new(),
            lock_waits: Vec::new(),
            gather_locks: None,
            lock_checks: Vec::new(),
            records: Vec::new(),
            number: None,
            messages: Vec::new(),
            promises: Vec::new(),
            offer: None,
            more: false,
            loads: Vec::new(),
            apply_loads: Vec::new(),
            missed_reads: 0,
            applied: Vec::new(),
            steps: Vec::new(),
            committed: Vec::new(),
            confirmations: 0,
            logged_bytes: 0,
            members_changed: false,
        }
    }
}

impl<C> Effects<C> {
    pub(crate) fn answer(&mut self, caller: C, reply: Reply) {
        self.answers.push((caller, reply));
    }
}
