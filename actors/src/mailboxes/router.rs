//! The mailbox of a node's router.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use trandb_cluster::{Epoch, NodeId, PartitionId};

/// The router's messages.
#[derive(Debug)]
pub(crate) enum RouterMessage {
    /// The system group applied a change of nodes, keyspaces or partitions.
    MapChanged,
    /// A replica on this node has a new view of its group.
    Seen(PartitionId, Lead),
    /// The gossip from other nodes' heartbeats.
    PeerGossip(Arc<BTreeMap<NodeId, Bytes>>),
    /// Publishes the groups that this node leads in the next heartbeats.
    Publish,
    /// The timer set for that time, to publish a batch of changes, has expired.
    Flush(Duration),
    /// This node's verdict on its processors has changed.
    Cpu(trandb_cluster::placement::CpuReport),
    /// The members' peer addresses, from another node whose map has this epoch or a later one.
    Members(Epoch, BTreeMap<NodeId, String>),
    /// A member announces a new peer address.
    Moved(NodeId, String),
    /// Log which leaders have changed.
    LogLeaders,
}

impl ractor::Message for RouterMessage {}

/// What is known of a group's leader.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lead {
    /// The highest known term.
    pub term: u64,
    /// Its leader; none while it has none.
    pub leader: Option<NodeId>,
    /// The leader's last reported applied index.
    pub applied: u64,
    /// The group's committed voters, as the leader knows them.
    pub voters: Vec<NodeId>,
    /// The non-voting members, some of which are about to become voters.
    pub learners: Vec<NodeId>,
}
