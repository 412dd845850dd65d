//! Calls to the control actor of a node.

use crate::access::SignedIn;
use crate::system::{SystemApplied, SystemCommand};
use crate::version::ClusterVersion;
use crate::wire::Announcement;
use crate::{EncodedKey, Epoch, Error, NodeId, PartitionId, Timestamp};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// A control request to another node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ControlCall {
    /// To the system leader: propose this command to the system log.
    Propose(SystemCommand),
    /// To a group's leader: change the group's membership.
    Reconfigure {
        /// The group.
        group: PartitionId,
        /// The epoch of the map that requires the change.
        map: Epoch,
        /// The complete set of voters.
        voters: Vec<NodeId>,
        /// The non-voting members.
        learners: Vec<NodeId>,
    },
    /// To a node with a replica: write a checkpoint now.
    Checkpoint {
        /// The partition.
        group: PartitionId,
        /// The timeout.
        within_ms: u64,
    },
    /// Execute a plan fragment of a query.
    #[serde(rename = "Errand")]
    Fragment(FragmentCall),
    /// List or signal this node's SQL sessions.
    Sessions(crate::activity::SessionRequest),
    /// Deliver these announcements to this node's clients.
    Announce(Vec<Announcement>),
    /// To a group's leader: transfer leadership.
    Transfer {
        /// The group.
        group: PartitionId,
        /// The intended leader.
        to: NodeId,
    },
    /// To every member, before an upgrade is finalized: refuse releases that do not support this version.
    RaiseFence(ClusterVersion),
    /// To the system leader: return its epoch, if it holds a lease.
    Epoch,
    /// Check that this directory has this probe file.
    FindProbe(String, String),
    /// To a partition's leader: return a bound that divides its data, or its requests if true.
    SplitPoint(PartitionId, bool),
    /// To a decommissioned node: shut down.
    Leave,
    /// To the system leader: remove a member.
    Remove {
        /// The member.
        node: NodeId,
        /// The timeout.
        within_ms: u64,
    },
    /// Return this node's statements for the index advisor.
    Workload,
    /// An encoded Raft message of the system group from this node, too large to be posted.
    SystemRaft(NodeId, Bytes),
    /// To a node with a replica of a split's or merge's target: report the progress of its base.
    BaseProgress(PartitionId),
    /// To the leader of a split's or merge's source: copy a page of its versions to the targets.
    CopyPage(CopyPage),
    /// An encoded `NodeRequest` of the runtime crate, whose rights the caller has checked.
    Node(Bytes),
    /// From this leader of partitions to every node.
    Closed(NodeId, Vec<ClosedPartitions>),
    /// The sender serves stale reads, so leaders should close timestamps.
    WantClosed,
    /// To a node with a replica of this partition: compact it to remove garbage.
    Compact(PartitionId),
}

/// Partitions whose logs hold all versions up to a timestamp.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ClosedPartitions {
    /// The closed timestamp.
    pub at: Timestamp,
    /// The milliseconds since the sender requested it from the oracle.
    pub age_ms: u64,
    /// Each partition, with the log index that a replica must have applied.
    pub indexes: Vec<(PartitionId, u64)>,
}

/// A page of the versions that a split or merge copies.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CopyPage {
    /// The ID of the split or merge.
    pub reshape: u64,
    /// The partition that has the versions.
    pub source: PartitionId,
    /// The page's first key.
    pub start: EncodedKey,
    /// Versions after the first timestamp and up to the second. Without the first, the snapshot at the second.
    pub window: (Option<Timestamp>, Timestamp),
    /// The copy keeps to the configured rate, and waits for memory and disk space.
    pub is_throttled: bool,
    /// Only the keyspaces that the relocation moves are copied.
    pub is_relocated_only: bool,
}

/// A plan fragment of another node's query.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct FragmentCall {
    /// The encoded fragment, with the rows that it applies to.
    #[serde(rename = "errand")]
    pub fragment: Bytes,
    /// How long the other node waits.
    pub within_ms: u64,
    /// The user who runs the query.
    pub user: Option<SignedIn>,
    /// The address of that user.
    pub from: Option<IpAddr>,
}

/// The response to a [`ControlCall`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ControlResponse {
    /// The SQL sessions that a request concerns.
    Sessions(Vec<crate::activity::Activity>),
    /// Done.
    Done,
    /// The result of applying the system command.
    Applied(SystemApplied),
    /// The rows that a fragment has found.
    #[serde(rename = "Errand")]
    Fragment(Result<Bytes, Error>),
    /// The log index that a durable checkpoint reaches to.
    Checkpointed(u64),
    /// The epoch of the system group's state.
    Epoch(Epoch),
    /// None if no bound divides the partition.
    SplitPoint(Option<crate::span::Territory>),
    /// The answer to a request to remove a member.
    Removal(Result<(), Error>),
    /// The node's statements, encoded.
    Workload(Bytes),
    /// The progress of a target's replica.
    BaseProgress(BaseProgress),
    /// The first key of the next page, if there is one.
    Copied(Option<EncodedKey>),
    /// The encoded response to a `NodeRequest`.
    Node(Result<Bytes, Error>),
}

/// The progress of a replica of a split's or merge's target in obtaining its initial state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum BaseProgress {
    /// The replica is building or fetching the state.
    Building,
    /// The replica has the state.
    Ready,
    /// The replica is empty, and waits for a snapshot or its next attempt.
    Failed,
}
