//! The system group's state: nodes, keyspaces, the partition map, and the timestamp window.

mod admission;
mod apply;
mod colocation;
#[cfg(test)]
mod colocation_tests;
mod dropped_names;
mod jobs;
mod journal;
mod keyspaces;
mod layout;
mod prepared_access;
#[cfg(test)]
mod prepared_access_tests;
mod regions;
mod slots;
mod standby;
mod switchover;
mod timelines;

pub use crate::access::TokenDigest;
use crate::forgotten::Forgotten;
pub use crate::keyspace::DEFAULT_KEYSPACE;
pub use admission::{Admission, Invitation, Invitee, JoinCredentials};
pub use dropped_names::DroppedNames;
pub use prepared_access::PreparedAccess;

use crate::TxnId;
use crate::access::{Access, AccessCommand, GrantTimes};
use crate::alterations::KeyspaceAlteration;
use crate::colocation::TableHome;
use crate::ids::{ClusterId, Epoch, InstanceId, KeyspaceId, NodeId, PartitionId};
use crate::jobs::{JobCommand, Jobs};
use crate::keyspace::{KeyspaceNames, KeyspaceSettings, NewKeyspace};
use crate::layout::{Layout, LayoutCommand};
use crate::partition_map::Territory;
use crate::regions::RegionCommand;
use crate::timeline::{NewTimeline, Side, Timelines};
use crate::timestamp::Timestamp;
use crate::txn::{Revocation, Revocations};
use crate::version::ClusterVersion;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_collections::{SharedMap, SharedSet};

/// The number of the newest [`ClusterVersion`] that this release supports, as its nodes report it.
pub const LEVEL: u32 = ClusterVersion::CURRENT.number();

/// The highest partition number. Numbers are never reused.
pub const PARTITION_NUMBER_MAX: u32 = (1 << 29) - 1;

/// The highest partition number when replaying a log from before cluster version 10.
pub const OLD_PARTITION_NUMBER_MAX: u32 = u16::MAX as u32;

/// A node's report on itself: its addresses, group and release level.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeAddresses {
    /// Peer links.
    pub peer: String,
    /// HTTP.
    pub http: String,
    /// Native protocol.
    pub native: String,
    /// The node group that it belongs to; empty if none.
    #[serde(default)]
    pub group: String,
    /// The [`LEVEL`] that the node reports; zero if it reports none.
    #[serde(default)]
    pub level: u32,
}

/// A member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeInfo {
    /// The ID of the node's data directory; zero until a seed has reported in.
    pub instance: InstanceId,
    /// The node's addresses.
    pub addresses: NodeAddresses,
    /// The node was removed, or replaced by a fresh data directory. The record prevents reuse of its ID.
    #[serde(default)]
    pub removed: bool,
}

/// A partition of the map.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionInfo {
    /// The keys that it holds.
    #[serde(flatten)]
    pub territory: Territory,
    /// The nodes that should hold a replica, most preferred leader first.
    pub replicas: Vec<NodeId>,
    /// The group's initial members. A listed node whose replica is empty initializes the group with exactly this
    /// set, so the result does not depend on which node is first. Empty once the partition has been placed again.
    pub founders: Vec<NodeId>,
}

/// The system group's complete state. Each change publishes a copy, so the maps that grow with the number of SQL tables are shared.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SystemState {
    /// None until [`SystemCommand::Found`] is applied.
    pub cluster_id: Option<ClusterId>,
    /// Replicas that each partition should have, where there are enough nodes.
    pub replication: u32,
    /// All members, including removed ones.
    pub nodes: BTreeMap<NodeId, NodeInfo>,
    /// Keyspaces by name.
    pub keyspaces: KeyspaceNames,
    /// The keyspaces' settings, where these are not the default ones.
    #[serde(default)]
    pub keyspace_settings: BTreeMap<KeyspaceId, KeyspaceSettings>,
    /// The highest keyspace number ever assigned; zero while only `default` has existed.
    #[serde(default)]
    pub last_keyspace: u32,
    /// Keyspaces that are dropped, and of which some partition may still have keys.
    #[serde(default)]
    pub dropped_keyspaces: SharedSet<KeyspaceId>,
    /// The partition map.
    pub partitions: BTreeMap<PartitionId, PartitionInfo>,
    /// The highest partition number ever assigned; zero until a partition is added or dropped.
    #[serde(default)]
    pub last_partition: PartitionId,
    /// The index of the log entry that last changed nodes, keyspaces, partitions or users.
    pub epoch: Epoch,
    /// Timestamps up to here (exclusive) may have been issued.
    pub timestamp_window: Timestamp,
    /// Invitations by ID, which is the index of the log entry that created each.
    #[serde(default)]
    pub invitations: BTreeMap<u64, Invitation>,
    /// Users, roles and tokens.
    #[serde(default)]
    pub access: Arc<Access>,
    /// Transactions that began before this may have been decided in a partition that was removed since, together with their outcome.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcomes_lost_before: Option<Timestamp>,
    /// Recorded from cluster version 2 on.
    #[serde(default, skip_serializing_if = "DroppedNames::is_empty")]
    pub dropped_names: DroppedNames,
    /// For each keyspace that reuses a name, the earliest timestamp at which it may be read.
    #[serde(default, skip_serializing_if = "SharedMap::is_empty")]
    pub readable_from: SharedMap<KeyspaceId, Timestamp>,
    /// See [`SystemState::version`].
    #[serde(default, skip_serializing_if = "ClusterVersion::is_first")]
    pub active_version: ClusterVersion,
    /// Jobs and history holds, from cluster version 4 on.
    #[serde(default, skip_serializing_if = "Jobs::is_empty")]
    pub jobs: Jobs,
    /// Splits, merges, zones, drains and settings, from cluster version 5 on.
    #[serde(default, skip_serializing_if = "Layout::is_empty")]
    pub layout: Layout,
    /// From cluster version 8 on.
    #[serde(default, skip_serializing_if = "Timelines::is_empty")]
    pub timelines: Timelines,
    /// From cluster version 12 on.
    #[serde(default, skip_serializing_if = "Revocations::is_empty")]
    pub revocations: Arc<Revocations>,
    /// From cluster version 13 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prepared_access: Option<Arc<PreparedAccess>>,
    /// When the rights in `access` began, from cluster version 13 on.
    #[serde(default, skip_serializing_if = "GrantTimes::is_empty")]
    pub grant_times: Arc<GrantTimes>,
}

impl SystemState {
    /// The data directories of all nodes that have reported theirs.
    pub fn instances(&self) -> BTreeMap<NodeId, InstanceId> {
        let reported = self.nodes.iter().filter(|(_, info)| info.instance != InstanceId::default());
        reported.map(|(&id, info)| (id, info.instance)).collect()
    }

    /// The active cluster version: all members can read its formats. It only rises.
    pub fn version(&self) -> ClusterVersion {
        self.active_version
    }

    /// Nodes that are not removed.
    pub fn members(&self) -> impl Iterator<Item = (NodeId, &NodeInfo)> {
        self.nodes.iter().filter(|(_, info)| !info.removed).map(|(&id, info)| (id, info))
    }
}

/// An entry in the system group's log. New kinds are added at the end; a kind is never reused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SystemCommand {
    /// Founds the cluster. The first one applied wins; later ones change nothing.
    Found {
        /// A random ID, chosen by the proposer.
        cluster_id: ClusterId,
        /// The first members.
        nodes: BTreeMap<NodeId, NodeInfo>,
        /// Data partitions.
        partitions: u32,
        /// Replicas per partition where there are enough nodes.
        replication: u32,
        /// The digest of a token that admits any number of nodes and does not expire.
        #[serde(default)]
        token: Option<TokenDigest>,
        /// The version that it begins with.
        #[serde(default, skip_serializing_if = "ClusterVersion::is_first")]
        version: ClusterVersion,
        /// See [`Colocation::by_default`](crate::colocation::Colocation::by_default). Needs cluster version 9.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        colocates: Option<bool>,
    },
    /// Records a member's start or its new addresses. In the logs of earlier versions it also admits any new node.
    Join {
        /// The data directory's ID.
        instance: InstanceId,
        /// The node ID that it claims; zero requests a new one.
        node: NodeId,
        /// The node's addresses.
        addresses: NodeAddresses,
    },
    /// Sets the planned replicas of partitions. Refused if the map has changed since `epoch`.
    Place {
        /// The epoch that it was planned from.
        epoch: Epoch,
        /// The target replicas of each listed partition.
        replicas: BTreeMap<PartitionId, Vec<NodeId>>,
    },
    /// Timestamps below `until` may be issued by the leader that proposed this.
    ReserveTimestamps {
        /// Exclusive. Never moves the window back.
        until: Timestamp,
    },
    /// Admits a node as [`SystemState::admission`] decides. A member that it replaces is marked as removed.
    Admit {
        /// The data directory's ID.
        instance: InstanceId,
        /// The node's addresses.
        addresses: NodeAddresses,
        /// The credentials that it presents.
        shown: JoinCredentials,
        /// The proposer's Unix time, against which invitations expire.
        now_ms: u64,
    },
    /// Creates an invitation.
    Invite {
        /// The invitee, the number of uses and the expiry.
        invitation: Invitation,
        /// The proposer's Unix time.
        now_ms: u64,
    },
    /// Revokes an invitation.
    Revoke {
        /// The invitation's number.
        invitation: u64,
    },
    /// Removes a member permanently: it cannot rejoin, and other nodes take over its replicas. Refused for
    /// the last member, and for one that has the only replica of a partition.
    Remove {
        /// The member.
        node: NodeId,
    },
    /// Continues the cluster from one survivor, under a new ID. It is never proposed, but appended to the
    /// survivor's log while that node is stopped.
    Recover {
        /// The new cluster ID.
        cluster_id: ClusterId,
        /// The only member from now on.
        survivor: NodeId,
        /// Partitions of which it has no replica. They restart empty.
        lost: BTreeSet<PartitionId>,
    },
    /// Creates a keyspace. Refused if a different one has the same name.
    MakeKeyspace(NewKeyspace),
    /// Replaces a keyspace's settings.
    AlterKeyspace {
        /// The keyspace's name.
        name: String,
        /// All of its settings.
        settings: KeyspaceSettings,
    },
    /// Changes some settings of the keyspace with this name. From cluster version 13 on.
    MergeKeyspaceSettings(String, KeyspaceAlteration),
    /// Frees a keyspace's name and schedules its keys for deletion.
    DropKeyspace {
        /// The keyspace's name.
        name: String,
    },
    /// Forgets a dropped keyspace once no partition has its keys, and removes its dedicated partitions.
    ForgetKeyspace {
        /// The keyspace's number.
        keyspace: KeyspaceId,
    },
    /// Users, roles or tokens change.
    Access(AccessCommand),
    /// Raises the cluster version. Never refused: the previous release cannot decode it, so the proposer has to make sure that
    /// no member can run that release any more.
    Finalize {
        /// The new version. A lower one than the active one changes nothing.
        version: ClusterVersion,
    },
    /// A command with a timestamp that was issued before it was proposed. Needs cluster version 4.
    Stamped(Timestamp, Box<Self>),
    /// Jobs or history holds change. Needs cluster version 4.
    Job(JobCommand),
    /// The layout changes. Needs cluster version 5.
    Layout(LayoutCommand),
    /// Starts a timeline, and reserves timestamps like [`Self::ReserveTimestamps`]. Needs cluster version 8.
    StartTimeline {
        /// The timeline.
        timeline: NewTimeline,
        /// The end of its first window.
        until: Timestamp,
    },
    /// The oracle starts a timeline with a tag of this side, unless it has one. Needs cluster version 8.
    SetTimelineSide(Side),
    /// [`Self::MakeKeyspace`] for a table or index, which is placed with the rest of its database. Needs cluster version 9.
    MakeTableKeyspace {
        /// The keyspace.
        new: NewKeyspace,
        /// The database of the table or index.
        home: Box<TableHome>,
        /// The nodes for a new colocation group, best first.
        nodes: Vec<NodeId>,
    },
    /// No commit that relies on these locks gets a later timestamp. Needs cluster version 12.
    RevokeLocks(Revocation),
    /// Holds a transaction's changes of users and roles. Refused unless they apply. Needs cluster version 13.
    PrepareAccess(Arc<PreparedAccess>),
    /// Applies them if the transaction has a commit timestamp, and otherwise discards them. It can be repeated. Needs cluster version 13.
    ResolveAccess(TxnId, Option<Timestamp>),
}

impl SystemCommand {
    /// Whether it is proposed as [`Self::Stamped`], because backups need its time.
    pub fn needs_timestamp(&self) -> bool {
        matches!(
            self,
            Self::MakeKeyspace(_)
                | Self::MakeTableKeyspace { .. }
                | Self::AlterKeyspace { .. }
                | Self::MergeKeyspaceSettings(..)
                | Self::DropKeyspace { .. }
                | Self::Access(_)
                | Self::Layout(
                    LayoutCommand::Set(..)
                        | LayoutCommand::Regions(
                            RegionCommand::SetPolicy(..) | RegionCommand::MergePolicy(..)
                        )
                )
                | Self::Job(_)
        )
    }
}

/// The result of applying a [`SystemCommand`], which is returned to the proposer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SystemApplied {
    /// The cluster's ID, whether this command or an earlier one founded it.
    Founded(ClusterId),
    /// The node's id.
    Joined(NodeId),
    /// The map has the requested placement.
    Placed,
    /// The window's end before and after.
    Reserved {
        /// The previous end. The reserving leader may not issue timestamps below it.
        from: Timestamp,
        /// The new end.
        until: Timestamp,
    },
    /// The command was refused for this reason.
    Refused(String),
    /// The new invitation's number; none where too many are open.
    Invited(Option<u64>),
    /// Whether the revoked invitation existed.
    Revoked(bool),
    /// The node is no longer a member.
    Removed,
    /// The keyspace exists as requested.
    KeyspaceIs(KeyspaceId),
    /// The keyspace that had the name.
    KeyspaceDropped(KeyspaceId),
    /// The keyspace is completely removed.
    KeyspaceForgotten,
    /// The change is in effect from this epoch on.
    AccessChanged(Epoch),
    /// The version is active in this map and all later ones.
    Finalized(Epoch),
    /// The job command was applied at this log index.
    JobChanged(u64),
    /// The layout command, or the side of the timelines, is in effect from this map on.
    LayoutChanged(Epoch),
    /// All revocations, with the new one.
    LocksRevoked(Arc<Revocations>),
    /// The command had no effect, because this transaction's changes of users are prepared in this epoch.
    Blocked(TxnId, Epoch),
}

impl Forgotten {
    /// All keyspaces that a state of the system group has forgotten.
    pub fn of(state: &SystemState) -> Self {
        let listed = state.keyspaces.iter().map(|(_, id)| id).chain(state.dropped_keyspaces.iter());
        Self::up_to(state.last_keyspace, listed.copied())
    }
}
