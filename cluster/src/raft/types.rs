//! What a group begins with, is told and answers.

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
    /// The term of the leader that made it.
    pub term: u64,
    /// Its place in the log, from 1 on.
    pub index: u64,
}

impl fmt::Display for LogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.term, self.index)
    }
}

/// The term that a replica has reached, and whom it voted for in it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vote {
    /// The term.
    pub term: u64,
    /// The candidate; none if it voted for nobody.
    pub node: Option<NodeId>,
}

/// What a log entry holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Payload {
    /// Nothing: a new leader's first entry.
    Blank,
    /// An encoded command of the group's state machine.
    Command(Bytes),
    /// An encoded change of the members.
    Change(Bytes),
}

/// What the log must hold before the messages that depend on it may leave.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Record {
    /// An entry. It takes the place of one with the same index and of all behind that.
    Entry(LogId, Payload),
    /// The replica's vote.
    Vote(Vote),
    /// Entries up to this index are committed. A membership takes effect when it is applied, so elections after a restart depend on this.
    Committed(u64),
    /// All entries are void; the log goes on behind this snapshot.
    Restart(MembershipAt),
}

/// A committed entry, to be applied in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committed {
    /// Its place.
    pub id: LogId,
    /// What it holds.
    pub body: Body,
}

/// See [`Committed`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Body {
    /// Nothing for the state machine.
    Blank,
    /// An encoded command.
    Command(Bytes),
    /// From this entry on the members are these.
    Membership(Membership),
}

/// What follows from all that a group was told. To be carried out in any order, but completely.
#[derive(Debug, Default)]
pub struct Output {
    /// To be written to the log, in order, and synced.
    pub records: Vec<Record>,
    /// What [`super::Group::synced`] is to be told once the records are durable.
    pub number: Option<u64>,
    /// To be sent.
    pub messages: Vec<(NodeId, GroupMessage)>,
    /// To be sent once the records are durable.
    pub promises: Vec<(NodeId, GroupMessage)>,
    /// To be applied, before the group is told anything else.
    pub committed: Vec<Committed>,
    /// The leader lacks entries that this replica needs: its state is to be fetched and then given to [`super::Group::restore`].
    pub offer: Option<SnapshotOffer>,
    /// There is more, and the group wants another turn soon.
    pub more: bool,
}

/// Why the group does not do something.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RaftError {
    /// This replica does not lead, or hands over just now.
    #[error("this replica is not the leader")]
    NotLeader,
    /// Another change of the members is not through.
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

/// How a replica takes part.
#[derive(Debug, Clone)]
pub struct Options {
    /// The node.
    pub me: NodeId,
    /// For how long it votes for nobody else after it heard a leader.
    pub lease: Duration,
    /// Between two heartbeats of a leader.
    pub heartbeat: Duration,
    /// By how much elections of different replicas are spread.
    pub spread: Duration,
    /// It votes for nobody before that time: it may have granted a lease that it has forgotten.
    pub votes_from: Duration,
    /// For random times.
    pub seed: u64,
}

/// What a replica begins with.
pub struct Start {
    /// Its vote.
    pub vote: Vote,
    /// Entries up to this index are known to be committed.
    pub committed: u64,
    /// The last entry that its state holds, and the members as of it.
    pub applied: MembershipAt,
    /// Its log.
    pub log: EntryLog,
}
