//! The messages between clients and nodes. They are MessagePack with field names, so that fields can be added:
//! readers ignore unknown fields, and `#[serde(default)]` fills in missing ones.
//!
//! A client connection is a stream of frames, each a 32-bit big-endian length and that many bytes:
//!
//! ```text
//! client                         node
//!   Hello ───────────────────────▶
//!   ◀─────────────────────────── Welcome, or Refused and the connection closes
//!   Request{id: 1} ──────────────▶
//!   Request{id: 2} ──────────────▶         any number in flight up to the Welcome's bound
//!   ◀─────────────── Response{id: 2}       replies in any order
//!   ◀─────────────── Response{id: 1}
//! ```

mod messages;

pub use crate::read::{Entry, Page, ScanRequest, Versioned};
pub use trandb_api::Error;

use crate::access::{AccessRequest, AccessResponse, Credentials};
use crate::change::Change;
use crate::condition::Condition;
use crate::extension::{Extension, UpgradeRequest};
use crate::health::Health;
use crate::ids::{ClusterId, Epoch, KeyspaceId, NodeId, PartitionId};
use crate::key::Token;
use crate::partition_map::{PartitionMap, Territory};
use crate::times::Lifetime;
use crate::timestamp::Timestamp;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The native protocol's version; a node refuses another major one.
pub const PROTOCOL: u32 = 1;

/// The W3C trace context of a request: which trace and span it belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TraceContext {
    /// The trace, 16 bytes as a number.
    pub trace_id: u128,
    /// The parent span.
    pub span_id: u64,
    /// Whether the trace is recorded.
    pub sampled: bool,
}

/// A client's first frame.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// [`PROTOCOL`].
    pub protocol: u32,
    /// The client library's name and version, for logs.
    #[serde(default)]
    pub client: String,
}

/// Any frame from a client after its [`Hello`]. It has one of `body`, `extension`, `upgrade` and `postgres`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientFrame {
    /// Chosen by the client, repeated in the response; unique among its requests in flight.
    pub id: u64,
    /// How long the client will wait, in milliseconds; zero means the node's default.
    #[serde(default)]
    pub deadline_ms: u32,
    /// The span this request is part of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace: Option<TraceContext>,
    /// A request for data, or a common one about the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub body: Option<Request>,
    /// A less common request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub extension: Option<Box<Extension>>,
    /// A request about a rolling upgrade.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<UpgradeRequest>,
    /// Turns the connection into an SQL session of its user, in this major version of the PostgreSQL protocol: 3. After
    /// the response, both sides speak that protocol from its startup message on, without authentication.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub postgres: Option<u8>,
}

/// A [`ClientFrame`] with a `body`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestFrame {
    /// Chosen by the client, repeated in the response; unique among its requests in flight.
    pub id: u64,
    /// How long the client will wait, in milliseconds; zero means the node's default.
    #[serde(default)]
    pub deadline_ms: u32,
    /// The span this request is part of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trace: Option<TraceContext>,
    /// The request.
    pub body: Request,
}

/// A client's request. Keys are raw bytes here, so that an invalid key gets a specific error.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// A key's value.
    Get {
        /// The key.
        key: Bytes,
        /// The timestamp to read at; none reads the latest value, linearizably.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        at: Option<Timestamp>,
        /// None is `default`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        keyspace: Option<String>,
    },
    /// Whether a key has a value, and which version.
    Exists {
        /// The key.
        key: Bytes,
        /// None is `default`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        keyspace: Option<String>,
    },
    /// Sets a key.
    Put {
        /// The key.
        key: Bytes,
        /// The new value.
        value: Bytes,
        /// The precondition.
        #[serde(default, skip_serializing_if = "Condition::is_any")]
        condition: Condition,
        /// None is `default`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        keyspace: Option<String>,
        /// The value's TTL; none means the keyspace's default.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        lifetime: Option<Lifetime>,
    },
    /// Removes a key. Removing an absent key also succeeds.
    Delete {
        /// The key.
        key: Bytes,
        /// The precondition.
        #[serde(default, skip_serializing_if = "Condition::is_any")]
        condition: Condition,
        /// None is `default`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        keyspace: Option<String>,
    },
    /// One page of keys and values in key order.
    Scan(ScanRequest),
    /// The partition map, for clients that go to leaders directly.
    Topology,
    /// The cluster as `GET /admin/cluster` shows it.
    ClusterStatus,
    /// Every replica's digest, compared partition by partition.
    Verify,
    /// A checkpoint of every replica, now.
    Checkpoint,
    /// Does nothing; checks the connection.
    Ping,
    /// A transaction, or a part of one.
    Txn(crate::txn::TxnRequest),
    /// Manages the invitations of new nodes.
    Invitations(crate::invitations::InvitationRequest),
    /// Removes a member that is permanently gone.
    RemoveNode(NodeId),
    /// Lists, creates, alters or drops keyspaces.
    Keyspaces(crate::keyspace::KeyspaceRequest),
    /// Computes a key's new value from the old one.
    Change {
        /// The key.
        key: Bytes,
        /// The operation.
        change: Change,
        /// The precondition.
        #[serde(default, skip_serializing_if = "Condition::is_any")]
        condition: Condition,
        /// None is `default`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        keyspace: Option<String>,
        /// The TTL as for a put, if the key has no value yet. An existing value keeps its expiry.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        lifetime: Option<Lifetime>,
    },
    /// Authenticates the following requests on this connection.
    SignIn(Credentials),
    /// Users, roles and tokens.
    Access(AccessRequest),
}

/// A frame from a node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum ServerFrame {
    /// Answers the [`Hello`].
    Welcome(Welcome),
    /// The connection is closing for this reason. Sent instead of a Welcome, or later after the responses to
    /// all started requests, so a request without a response was certainly not executed.
    Refused(Error),
    /// Answers a request.
    Response {
        /// The request's id.
        id: u64,
        /// The request was forwarded to another node; a [`Request::Topology`] would let the client avoid that hop.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        forwarded: bool,
        /// The request's result.
        result: Result<Response, Error>,
    },
}

/// A node's greeting to an accepted client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Welcome {
    /// The node's [`PROTOCOL`].
    pub protocol: u32,
    /// The node.
    pub node: NodeId,
    /// The node's cluster; none while it is still forming.
    pub cluster: Option<ClusterId>,
    /// The node's release version, for display.
    pub version: String,
    /// Requests that may be in flight on one connection; beyond it the node stops reading.
    pub in_flight_max: u32,
}

/// A request's result.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Response {
    /// The result of a get.
    Value(Option<Versioned>),
    /// The result of an existence check: the live value's version.
    Exists(Option<Timestamp>),
    /// The result of a put or delete. A failed condition arrives as the error `condition_failed`.
    Written {
        /// The new version.
        version: Timestamp,
        /// The version it replaced; none if the key had no live value.
        previous: Option<Timestamp>,
    },
    /// The result of a scan.
    Page(Page),
    /// The result of a topology request.
    Topology(Topology),
    /// The result of a cluster status request.
    Cluster(ClusterView),
    /// The result of a verify request.
    Verified(VerifyReport),
    /// The result of a checkpoint request.
    Checkpointed(CheckpointReport),
    /// The response to a ping.
    Pong,
    /// The result of a transaction's request.
    Txn(crate::txn::TxnResponse),
    /// The result of a request about invitations.
    Invitations(crate::invitations::InvitationResponse),
    /// The node is no longer a member.
    NodeRemoved,
    /// The result of a request about keyspaces.
    Keyspaces(crate::keyspace::KeyspaceResponse),
    /// The result of a change.
    Changed {
        /// The new version.
        version: Timestamp,
        /// The version it replaced; none if the key had no live value.
        previous: Option<Timestamp>,
        /// The new integer, or the value's new length in bytes.
        result: i64,
    },
    /// The client is authenticated.
    SignedIn,
    /// The result of a request about users, roles or tokens.
    Access(AccessResponse),
}

/// The partition map and its leaders, for clients that contact leaders directly.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Topology {
    /// Grows with each change of the map (not of leaders).
    pub epoch: Epoch,
    /// Every node's id and native address.
    pub nodes: Vec<(NodeId, String)>,
    /// The partitions that keyspaces share, in token order: the first token, the id, the leader where one is known.
    pub partitions: Vec<(Token, PartitionId, Option<NodeId>)>,
    /// The dedicated partitions of keyspaces: the territory, the ID, and the leader where one is known.
    #[serde(default)]
    pub own_partitions: Vec<(Territory, PartitionId, Option<NodeId>)>,
    /// Keyspaces by name.
    pub keyspaces: Vec<(String, KeyspaceId)>,
}

impl Topology {
    /// Builds the partition map.
    pub fn map(&self) -> PartitionMap {
        let shared = self.partitions.iter().map(|(start, id, _)| {
            let territory = Territory { start: *start, ..Territory::default() };
            (territory, *id)
        });
        let own = self.own_partitions.iter().map(|(territory, id, _)| (territory.clone(), *id));
        PartitionMap::new(shared.chain(own))
    }

    /// The partitions that have a known leader, with that leader.
    pub fn leaders(&self) -> impl Iterator<Item = (PartitionId, NodeId)> {
        let shared = self.partitions.iter().map(|(_, id, leader)| (*id, *leader));
        let own = self.own_partitions.iter().map(|(_, id, leader)| (*id, *leader));
        shared.chain(own).filter_map(|(id, leader)| Some((id, leader?)))
    }

    /// The keyspace of that name; none is `default`.
    pub fn keyspace(&self, name: Option<&str>) -> Option<KeyspaceId> {
        // A restore gives `default` a new number.
        let wanted = name.unwrap_or(crate::keyspace::DEFAULT_KEYSPACE);
        let listed = self.keyspaces.iter().find(|(known, _)| known == wanted).map(|(_, id)| *id);
        listed.or(name.is_none().then_some(KeyspaceId::DEFAULT))
    }
}

/// The cluster's status as reported to clients.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ClusterView {
    /// None while forming.
    pub cluster_id: Option<ClusterId>,
    /// The node that answered.
    pub answered_by: NodeId,
    /// The partition map's epoch.
    pub epoch: Epoch,
    /// Every node.
    pub nodes: Vec<NodeView>,
    /// Every group, the system group (0) first.
    pub partitions: Vec<PartitionView>,
    /// The health of the answering node.
    #[serde(default)]
    pub health: Health,
}

/// One node of a [`ClusterView`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NodeView {
    /// The node.
    pub id: NodeId,
    /// `up`, `suspect`, `down` or `removed`, as the answering node sees it.
    pub state: String,
    /// Peer address.
    pub peer: String,
    /// HTTP address.
    pub http: String,
    /// Native address.
    pub native: String,
    /// The node group that it belongs to; empty if none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub group: String,
    /// Groups that it leads.
    pub leads: u32,
    /// gRPC address, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grpc: Option<String>,
    /// PostgreSQL address, if it has one. From cluster version 13 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub postgres: Option<String>,
}

/// One group of a [`ClusterView`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PartitionView {
    /// The group.
    pub id: PartitionId,
    /// None when no leader is known.
    pub leader: Option<NodeId>,
    /// The leader's term, or the highest known here.
    pub term: u64,
    /// Nodes with a replica.
    pub replicas: Vec<NodeId>,
    /// The voters, as last reported by the leader. The other replicas are still learners.
    #[serde(default)]
    pub voters: Vec<NodeId>,
    /// The leader's last applied log index, as last reported.
    pub applied: u64,
    /// The first token in hexadecimal; empty for the system group and for ordered keyspaces.
    pub start: String,
    /// The keyspace to which it is dedicated, if any.
    #[serde(default)]
    pub keyspace: Option<String>,
    /// The partition's first key, if the keyspace is ordered.
    #[serde(default)]
    pub first_key: Option<Bytes>,
    /// None for the system group, and until its leader has reported.
    #[serde(default)]
    pub load: Option<PartitionLoad>,
}

/// A partition's size and its leader's request counts. They are meant for display, and may be some seconds old.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionLoad {
    /// Keys that have a value.
    pub keys: u64,
    /// The size of these keys and their values in bytes.
    pub bytes: u64,
    /// Keys read and pages scanned since the leader's node started.
    pub reads: u64,
    /// Values written and deleted since then.
    pub writes: u64,
}

/// Every replica's digest at one log index per partition.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerifyReport {
    /// Whether all replicas of all partitions answered and agree.
    pub identical: bool,
    /// Partition by partition.
    pub partitions: Vec<VerifiedPartition>,
}

/// One partition of a [`VerifyReport`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerifiedPartition {
    /// The partition.
    pub id: PartitionId,
    /// The log index compared at.
    pub applied: u64,
    /// Per replica its digest in hexadecimal, or why there is none.
    pub replicas: Vec<(NodeId, Result<String, String>)>,
    /// Live keys at that index.
    pub keys: u64,
    /// Whether every replica answered with the same digest.
    pub identical: bool,
}

/// The log index of each replica's durable checkpoint, after a checkpoint request.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckpointReport {
    /// Whether all replicas of all partitions have one.
    pub complete: bool,
    /// Per replica the log index that its checkpoint reaches to, or why it has none.
    pub replicas: Vec<(PartitionId, NodeId, Result<u64, String>)>,
}
