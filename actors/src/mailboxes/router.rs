//! The mailbox of a node's router.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use trandb_cluster::{Epoch, NodeId, PartitionId};

/// What the router is sent.
#[derive(Debug)]
pub(crate) enum RouterMessage {
    /// The system group applied a change of nodes, keyspaces or partitions.
    MapChanged,
    /// A replica on this node has a new view of its group.
    Seen(PartitionId, Lead),
    /// What other nodes said with their heartbeats.
    Heard(Arc<BTreeMap<NodeId, Bytes>>),
    /// Put what this node leads on the next heartbeats.
    Publish,
    /// The timer for publishing a batch of changes at that time has run out.
    Flush(Duration),
    /// This node's verdict on its processors has changed.
    Cpu(trandb_cluster::placement::CpuReport),
    /// Peer addresses of members, as another node knows them whose map is of this epoch or a later one.
    Members(Epoch, BTreeMap<NodeId, String>),
    /// A member says that it is at another peer address.
    Moved(NodeId, String),
    /// Log which leaders have changed.
    TellLeaders,
}

impl ractor::Message for RouterMessage {}

/// What is known of a group's leader.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lead {
    /// The highest term heard of.
    pub term: u64,
    /// Its leader; none while it has none.
    pub leader: Option<NodeId>,
    /// The last entry that the leader had applied, when last heard.
    pub applied: u64,
    /// The group's committed voters, as the leader knows them.
    pub voters: Vec<NodeId>,
    /// And those who follow without a vote, some of them on their way to one.
    pub learners: Vec<NodeId>,
}
