//! The mailbox of the system group's replica.

use ractor::RpcReplyPort;
use std::time::Duration;
use trandb_cluster::NodeId;
use trandb_cluster::placement::Members;
use trandb_cluster::raft::{GroupMessage, MembershipAt};
use trandb_cluster::system::{SystemApplied, SystemCommand};

/// Receives the result of a proposed command.
pub(crate) type Proposer = RpcReplyPort<Result<SystemApplied, String>>;

/// A message to the system group's actor.
#[derive(Debug)]
pub(crate) enum SystemMessage {
    /// Proposes a command; answered when it is applied.
    Propose(SystemCommand, Proposer),
    /// A message from another replica.
    Peer(NodeId, GroupMessage),
    /// Records up to that number are durable.
    Synced(u64),
    /// The link to a node broke.
    PeerLost(NodeId),
    /// The link to a node was restored.
    PeerFound(NodeId),
    /// Transfers leadership to another voter.
    HandOver(NodeId, RpcReplyPort<Result<(), String>>),
    /// Change the members; answered when the change is applied here.
    ChangeMembers(Members, RpcReplyPort<Result<(), String>>),
    /// The leader's snapshot is installed and durable.
    Restored(MembershipAt),
    /// Truncates the log entries that two checkpoints include.
    Purge,
    /// The timer set for that time has expired.
    Due(Duration),
    /// Updates the gauges.
    Tick,
}

impl ractor::Message for SystemMessage {}
