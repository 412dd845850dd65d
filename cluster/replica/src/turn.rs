//! The inputs and effects of a replica's turn.

use super::responses::{LockOperation, Reply};
use super::wait_reports::WaitChange;
use std::sync::Arc;
use std::time::Duration;
use trandb_cluster::error::Error;
use trandb_cluster::exits::Exits;
use trandb_cluster::forgotten::Forgotten;
use trandb_cluster::history::HistoryScan;
use trandb_cluster::ids::{NodeId, PartitionId};
use trandb_cluster::partition::{Load, Loaded, gc_floor};
use trandb_cluster::placement::Members;
use trandb_cluster::raft::{GroupMessage, LogId, Record, SnapshotOffer};
use trandb_cluster::step_record::StepRecord;
use trandb_cluster::switchover::WriteFence;
use trandb_cluster::timestamp::Timestamp;
use trandb_cluster::txn::{Blocker, HeldLock, LockSpans, Revocations, TxnApplied, TxnId, TxnStep};
use trandb_cluster::wire::{KeyOp, RangeScan};

/// The sender of a request: a reply port in a node, a number in a test.
pub trait Caller {
    /// Called when the request is proposed to the log.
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
    /// Why the log cannot accept writes at present.
    pub write_rejection: Option<Error>,
    /// Memory is exhausted on this node or at another replica.
    pub lacks_memory: bool,
    /// The node is unhealthy, and the group has a healthy majority without it.
    pub steps_aside: bool,
    /// The node's disk does not respond.
    pub is_stalled: bool,
    /// A follower refuses further entries.
    pub lags: bool,
    /// There is enough free memory to reload evicted keys.
    pub has_spare_memory: bool,
    /// Bytes per second that this partition may propose while checkpoints or compaction are behind.
    pub write_rate: Option<u64>,
    /// The oldest read timestamp of any open transaction.
    pub oldest_snapshot: Option<Timestamp>,
    /// The oldest timestamp that a backup or standby still needs.
    pub history_hold: Option<Timestamp>,
    /// The fence of a switchover. It must have been read after the timestamps of this turn were issued.
    pub fence: Option<WriteFence>,
    /// The revoked locks. They must have been read as late as the fence.
    pub revocations: Arc<Revocations>,
    /// The exits of other nodes' processes. They must have been read after the inputs of this turn were collected.
    pub exits: Exits,
}

impl Now {
    /// Whether entries that are in flight may never be applied here.
    pub(crate) fn is_log_stuck(&self) -> bool {
        self.is_stalled || self.write_rejection.is_some()
    }

    /// The GC floor for an entry with this timestamp.
    pub(crate) fn gc_floor(&self, timestamp: Timestamp, history_ms: u64) -> Timestamp {
        let snapshot = self.oldest_snapshot.filter(|_| !self.lacks_memory);
        gc_floor(timestamp, history_ms, snapshot).min(self.history_hold.unwrap_or(Timestamp::MAX))
    }
}

/// An input of a replica.
#[derive(Debug)]
pub enum Input<C> {
    /// Operations on keys: reads or writes.
    Keys {
        /// The operations.
        ops: Arc<Vec<KeyOp>>,
        /// If set, puts fail with this error. Deletes are still accepted.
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
    /// A lock request.
    Lock {
        /// The transaction.
        txn: TxnId,
        /// The request.
        operation: LockOperation,
        /// Gets a [`Reply::Lock`].
        caller: C,
    },
    /// The answer to [`Effects::gather_locks`].
    LocksGathered {
        /// The term in which the locks were requested.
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
        /// The anchor's response.
        answer: Result<TxnApplied, Error>,
    },
    /// The participants of an unfinished commit were notified.
    Finished(TxnId),
    /// The result of one of [`Effects::loads`].
    Loaded(u64, Result<Loaded, Error>),
    /// A Raft message from another replica.
    Peer(NodeId, GroupMessage),
    /// Records up to that number are durable.
    Synced(u64),
    /// The link to a node is down.
    PeerLost(NodeId),
    /// [`Now::exits`] has changed.
    PeerExited,
    /// The link to a node is up again.
    PeerFound(NodeId),
    /// Transfer leadership to another voter.
    HandOver {
        /// The next leader.
        to: NodeId,
        /// Gets a [`Reply::Group`].
        caller: C,
    },
    /// Change the membership.
    ChangeMembers {
        /// The new members.
        members: Members,
        /// Gets a [`Reply::Group`] once the change is applied here.
        caller: C,
    },
    /// The leader proposes a [`TxnStep::Forget`].
    Forget(Forgotten),
    /// A second has passed.
    Housekeeping,
}

/// The kinds of input that currently have no effect on their own. They may be deferred until another input
/// arrives or a timer is due, which halves the number of turns under load.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BatchingPolicy {
    /// Writes, while the previous batch is waiting for its timestamps.
    pub with_writes: bool,
    /// [`Input::Synced`].
    pub with_syncs: bool,
    /// Acknowledgments from followers.
    pub with_followers: bool,
}

impl<C> Input<C> {
    /// Whether the input may be deferred.
    pub fn may_wait(&self, policy: BatchingPolicy) -> bool {
        match self {
            Self::Keys { ops, .. } => policy.with_writes && ops.iter().any(KeyOp::is_write),
            Self::Step { step, .. } => policy.with_writes && matches!(step, TxnStep::Commit { .. }),
            Self::Synced(_) => policy.with_syncs,
            Self::Peer(_, message) => policy.with_followers && message.confirms(),
            _ => false,
        }
    }
}

/// A request for consecutive timestamps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stamps {
    /// Identifies it in [`Input::Stamped`].
    pub batch: u64,
    /// The number of timestamps.
    pub count: u64,
}

/// A request to a transaction's anchor for its status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Push {
    /// The transaction.
    pub by: Blocker,
    /// Identifies it in [`Input::Pushed`].
    pub number: u64,
}

/// A request to a node to check whether its transactions still need their locks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LockCheck {
    /// The term of the requesting leader.
    pub term: u64,
    /// The node.
    pub node: NodeId,
    /// The transactions.
    pub txns: Vec<TxnId>,
}

/// The effects of a turn. The caller must carry out all of them, in any order.
#[derive(Debug)]
pub struct Effects<C> {
    /// Responses to callers.
    pub answers: Vec<(C, Reply)>,
    /// A request to the oracle.
    pub stamps: Option<Stamps>,
    /// Status requests to the anchors of transactions.
    pub pushes: Vec<Push>,
    /// Prepared transactions whose process has probably exited. Their anchors are to decide them.
    pub orphans: Vec<Blocker>,
    /// Commits whose participants must be notified, with their timestamps.
    pub unfinished: Vec<(TxnId, Timestamp, Vec<PartitionId>)>,
    /// Changes of the wait-for graph, in order. They precede the answers, after which a transaction may begin another wait.
    pub lock_waits: Vec<WaitChange>,
    /// Ask all nodes, in this term, which locks their transactions hold here.
    pub gather_locks: Option<u64>,
    /// Requests to the nodes of lock holders.
    pub lock_checks: Vec<LockCheck>,
    /// To be written to the log, in order, and synced.
    pub records: Vec<Record>,
    /// The number to pass in [`Input::Synced`] once the records are durable.
    pub number: Option<u64>,
    /// Messages to other replicas.
    pub messages: Vec<(NodeId, GroupMessage)>,
    /// Messages to other replicas, to be sent once the records are durable.
    pub promises: Vec<(NodeId, GroupMessage)>,
    /// This replica needs a snapshot, because its leader has compacted entries that it lacks.
    pub offer: Option<SnapshotOffer>,
    /// More work is pending, so another turn is needed soon.
    pub more: bool,
    /// Reads from the runs of the newest checkpoint, each with the number for its [`Input::Loaded`].
    pub loads: Vec<(u64, Arc<Load>)>,
    /// The numbers of the loads that block applying the log. They must not be refused for lack of memory.
    pub apply_loads: Vec<u64>,
    /// Keys and pages that clients read and that were not in memory.
    pub missed_reads: usize,
    /// Entries that were applied.
    pub applied: Vec<LogId>,
    /// The results of their transaction steps, if [`Replica::is_watched`](crate::Replica::is_watched) is set.
    pub steps: Vec<StepRecord>,
    /// For each applied proposal, its number of writes and its latency.
    pub committed: Vec<(usize, Duration)>,
    /// The number of times that a majority was asked to confirm leadership.
    pub confirmations: u64,
    /// Bytes of commands that were applied.
    pub logged_bytes: usize,
    /// The membership has changed.
    pub members_changed: bool,
}

impl<C> Default for Effects<C> {
    fn default() -> Self {
        Self {
            answers: Vec::new(),
            stamps: None,
            pushes: Vec::new(),
            orphans: Vec::new(),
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
