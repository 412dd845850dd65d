//! The initial state, inputs and outputs of a group.

use super::log::EntryLog;
use super::membership::{Membership, MembershipAt};
use super::message::{GroupMessage, SnapshotOffer};
use crate::ids::NodeId;
use crate::limits::ENTRY_BYTES_MAX;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

/// Term and index of a log entry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LogId {
    /// The term of the leader that created the entry.
    pub term: u64,
    /// The position in the log, starting at 1.
    pub index: u64,
}

impl fmt::Display for LogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.term, self.index)
    }
}

/// A replica's current term and its vote in that term.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vote {
    /// The term.
    pub term: u64,
    /// The candidate; none if the replica has not voted.
    pub node: Option<NodeId>,
}

/// The content of a log entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Payload {
    /// A no-op: a new leader's first entry.
    Blank,
    /// An encoded command of the group's state machine.
    Command(Bytes),
    /// An encoded membership change.
    Change(Bytes),
}

/// A log record, which must be durable before the messages that depend on it are sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Record {
    /// An entry. It replaces any existing entries from its index onward.
    Entry(LogId, Payload),
    /// The replica's vote.
    Vote(Vote),
    /// Entries up to this index are committed. A membership takes effect when it is applied, so elections after a restart depend on this.
    Committed(u64),
    /// Discards all entries; the log restarts after this snapshot.
    Restart(MembershipAt),
}

/// A committed entry, to be applied in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committed {
    /// Its position in the log.
    pub id: LogId,
    /// Its content.
    pub body: Body,
}

/// See [`Committed`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Body {
    /// A no-op for the state machine.
    Blank,
    /// An encoded command.
    Command(Bytes),
    /// The membership from this entry onward.
    Membership(Membership),
}

/// The effects of a group's inputs. The caller must carry out all of them, in any order.
#[derive(Debug, Default)]
pub struct Output {
    /// To be written to the log, in order, and synced.
    pub records: Vec<Record>,
    /// The number to pass to [`super::Group::synced`] once the records are durable.
    pub number: Option<u64>,
    /// To be sent.
    pub messages: Vec<(NodeId, GroupMessage)>,
    /// To be sent once the records are durable.
    pub promises: Vec<(NodeId, GroupMessage)>,
    /// To be applied before the group receives any further input.
    pub committed: Vec<Committed>,
    /// The leader has compacted entries that this replica needs. Fetch the snapshot, then call [`super::Group::restore`].
    pub offer: Option<SnapshotOffer>,
    /// More output is pending, so the group needs another turn soon.
    pub more: bool,
}

/// Why an operation on the group failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RaftError {
    /// This replica is not the leader, or is transferring leadership.
    #[error("this replica is not the leader")]
    NotLeader,
    /// Another membership change is in progress.
    #[error("another membership change is in progress")]
    Changing,
    /// The command is too large to be replicated.
    #[error("the log entry has {0} bytes, the limit is {ENTRY_BYTES_MAX}")]
    TooLarge(usize),
    /// Something in the log cannot be decoded.
    #[error("{0}")]
    Damaged(String),
    /// The log cannot be read.
    #[error("{0}")]
    Unreadable(String),
}

/// The configuration of a replica.
#[derive(Debug, Clone)]
pub struct Options {
    /// The node.
    pub me: NodeId,
    /// How long it refuses to vote for another node after a message from the leader.
    pub lease: Duration,
    /// The interval between a leader's heartbeats.
    pub heartbeat: Duration,
    /// The range of the random delay that is added to election timeouts.
    pub spread: Duration,
    /// It does not vote before this time, because it may have granted a lease before it restarted.
    pub votes_from: Duration,
    /// Seeds the random delays.
    pub seed: u64,
}

/// The initial state of a replica.
pub struct Start {
    /// Its vote.
    pub vote: Vote,
    /// Entries up to this index are known to be committed.
    pub committed: u64,
    /// The last applied entry, and the membership as of that entry.
    pub applied: MembershipAt,
    /// Its log.
    pub log: EntryLog,
}
