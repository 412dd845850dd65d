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
mod regions;
mod slots;
mod standby;
mod switchover;
mod timelines;

pub use crate::keyspace::DEFAULT_KEYSPACE;
pub use admission::{Admission, Guest, Invitation, Shown, TokenDigest};
pub use dropped_names::DroppedNames;

use crate::access::{Access, AccessCommand};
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

/// The highest partition number. Numbers are never reused, and storage engines keep them in 29 bits.
pub const PARTITION_NUMBER_MAX: u32 = (1 << 29) - 1;

/// The same before cluster version 10.
pub const OLD_PARTITION_NUMBER_MAX: u32 = u16::MAX as u32;

/// What a node says of itself: where it can be reached, and what it is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeAddresses {
    /// Peer links.
    pub peer: String,
    /// HTTP.
    pub http: String,
    /// Native protocol.
    pub native: String,
    /// The group of nodes that it belongs to; empty: none.
    #[serde(default)]
    pub group: String,
    /// Its release's [`LEVEL`]; zero for those that had none.
    #[serde(default)]
    pub level: u32,
}

/// A member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeInfo {
    /// Its data directory's own number; zero until a seed has reported in.
    pub instance: InstanceId,
    /// Where it is.
    pub addresses: NodeAddresses,
    /// Gone for good: it was removed, or its place was taken by a fresh data directory. Kept so that its id is never reused.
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
    /// The members that the group is created with. A node in here whose replica is empty initialises the
    /// group with exactly this set, which is the same whoever does it first. None once the partition was placed anew.
    pub founders: Vec<NodeId>,
}

/// Everything the system group knows. Each change publishes a copy, so the maps that grow with the number of SQL tables are shared.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SystemState {
    /// None until [`SystemCommand::Found`] is applied.
    pub cluster_id: Option<ClusterId>,
    /// Replicas that each partition should have, where there are enough nodes.
    pub replication: u32,
    /// Members, the removed ones too.
    pub nodes: BTreeMap<NodeId, NodeInfo>,
    /// Keyspaces by name.
    pub keyspaces: KeyspaceNames,
    /// Their settings, where these are not the default ones.
    #[serde(default)]
    pub keyspace_settings: BTreeMap<KeyspaceId, KeyspaceSettings>,
    /// The highest number that a keyspace ever had; zero as long as there was none but `default`.
    #[serde(default)]
    pub last_keyspace: u32,
    /// Keyspaces that are dropped, and of which some partition may still have keys.
    #[serde(default)]
    pub dropped_keyspaces: SharedSet<KeyspaceId>,
    /// The partition map.
    pub partitions: BTreeMap<PartitionId, PartitionInfo>,
    /// The highest number that a partition ever had; zero as long as none was ever dropped or added.
    #[serde(default)]
    pub last_partition: PartitionId,
    /// The index of the log entry that last changed nodes, keyspaces, partitions or users.
    pub epoch: Epoch,
    /// Timestamps up to here (exclusive) may have been issued.
    pub timestamp_window: Timestamp,
    /// By number, which is the index of the log entry that made it.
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
    /// The cluster begins. The first one applied wins; later ones change nothing.
    Found {
        /// A random name, made by whoever proposes.
        cluster_id: ClusterId,
        /// The first members.
        nodes: BTreeMap<NodeId, NodeInfo>,
        /// Data partitions.
        partitions: u32,
        /// Replicas per partition where there are enough nodes.
        replication: u32,
        /// Whoever shows a token with this digest is let in, for good.
        #[serde(default)]
        token: Option<TokenDigest>,
        /// The version that it begins with.
        #[serde(default, skip_serializing_if = "ClusterVersion::is_first")]
        version: ClusterVersion,
        /// See [`Colocation::by_default`](crate::colocation::Colocation::by_default). Needs cluster version 9.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        colocates: Option<bool>,
    },
    /// A member is there, or its addresses changed. In logs of earlier versions also: somebody wants to be one, and is
    /// taken in whoever it is.
    Join {
        /// The data directory's number.
        instance: InstanceId,
        /// The id that it believes it has; zero asks for one.
        node: NodeId,
        /// Where it is.
        addresses: NodeAddresses,
    },
    /// Where partitions should live, as the planner wants it. Refused when the map has moved on from
    /// `epoch`.
    Place {
        /// The epoch that it was planned from.
        epoch: Epoch,
        /// Wanted replicas of each partition named.
        replicas: BTreeMap<PartitionId, Vec<NodeId>>,
    },
    /// Timestamps below `until` may be issued by the leader that proposed this.
    ReserveTimestamps {
        /// Exclusive. Never moves the window back.
        until: Timestamp,
    },
    /// A node wants to be a member. It is let in as [`SystemState::admission`] says; a member whose place it takes is marked removed.
    Admit {
        /// The data directory's number.
        instance: InstanceId,
        /// Where it is.
        addresses: NodeAddresses,
        /// What it shows.
        shown: Shown,
        /// The proposer's Unix time, by which invitations end.
        now_ms: u64,
    },
    /// Nodes may come in.
    Invite {
        /// Which, how many and until when.
        invitation: Invitation,
        /// The proposer's Unix time.
        now_ms: u64,
    },
    /// An invitation is taken back.
    Revoke {
        /// Its number.
        invitation: u64,
    },
    /// A member is gone for good: it is let in no more, and others take over its replicas. Refused for the last member, and for
    /// one that has the only replica of a partition.
    Remove {
        /// Which one.
        node: NodeId,
    },
    /// The cluster goes on from one survivor, under another name. Proposed by nobody: it is put into the survivor's log while that
    /// does not run.
    Recover {
        /// The new name.
        cluster_id: ClusterId,
        /// The only member from now on.
        survivor: NodeId,
        /// Partitions of which it has no replica: they begin anew, empty.
        lost: BTreeSet<PartitionId>,
    },
    /// There is to be a keyspace. Refused if another one has its name.
    MakeKeyspace(NewKeyspace),
    /// A keyspace has other settings from now on.
    AlterKeyspace {
        /// Its name.
        name: String,
        /// All of its settings.
        settings: KeyspaceSettings,
    },
    /// A keyspace has no name any more, and its keys are to go.
    DropKeyspace {
        /// Its name.
        name: String,
    },
    /// No partition has keys of a dropped keyspace any more. Those that were its own go, too.
    ForgetKeyspace {
        /// Its number.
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
        /// Its database.
        home: Box<TableHome>,
        /// The nodes for a new colocation group, best first.
        nodes: Vec<NodeId>,
    },
    /// No commit that relies on these locks gets a later timestamp. Needs cluster version 12.
    RevokeLocks(Revocation),
}

impl SystemCommand {
    /// Whether it is proposed as [`Self::Stamped`], because backups need its time.
    pub fn needs_timestamp(&self) -> bool {
        matches!(
            self,
            Self::MakeKeyspace(_)
                | Self::MakeTableKeyspace { .. }
                | Self::AlterKeyspace { .. }
                | Self::DropKeyspace { .. }
                | Self::Access(_)
                | Self::Layout(LayoutCommand::Set(..) | LayoutCommand::Regions(RegionCommand::SetPolicy(..)))
                | Self::Job(_)
        )
    }
}

/// What applying a [`SystemCommand`] answers to whoever proposed it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SystemApplied {
    /// The cluster's name, whether this command or an earlier one founded it.
    Founded(ClusterId),
    /// The node's id.
    Joined(NodeId),
    /// The map has changed (or was already so).
    Placed,
    /// The window's end before and after.
    Reserved {
        /// Before: nothing below this may be issued by whoever reserved.
        from: Timestamp,
        /// After.
        until: Timestamp,
    },
    /// Nothing was done, and why.
    Refused(String),
    /// The new invitation's number; none where too many are open.
    Invited(Option<u64>),
    /// Whether there was such an invitation. Now there is none.
    Revoked(bool),
    /// The node is no member any more.
    Removed,
    /// There is such a keyspace.
    KeyspaceIs(KeyspaceId),
    /// The keyspace that had the name.
    KeyspaceDropped(KeyspaceId),
    /// Nothing is left of the keyspace.
    KeyspaceForgotten,
    /// It is so, from this map on.
    AccessChanged(Epoch),
    /// The version is active in this map and all later ones.
    Finalized(Epoch),
    /// The job command was applied at this log index.
    JobChanged(u64),
    /// The layout command, or the side of the timelines, is in effect from this map on.
    LayoutChanged(Epoch),
    /// All revocations, with the new one.
    LocksRevoked(Arc<Revocations>),
}
