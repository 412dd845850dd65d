//! Formats of earlier releases, for the migration of their data directories.

use crate::NodeId;
use crate::partition::{Manifest, PartitionHeader};
use crate::raft::{LogId, Membership, MembershipAt};
use crate::system::SystemState;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

crate::messages!(rare: Meta, OldLogId, OldMembership, OldVote);

/// The entry that every group's log begins after.
pub const FOUNDING: LogId = LogId { term: 1, index: 1 };

/// The position of a log entry.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct OldLogId {
    /// The term.
    leader_id: u64,
    /// The log index.
    pub index: u64,
}

impl OldLogId {
    /// Converts it to the current format.
    pub fn convert(self) -> LogId {
        if self.index <= FOUNDING.index {
            FOUNDING
        } else {
            LogId { term: self.leader_id, index: self.index }
        }
    }
}

/// A vote.
#[derive(Serialize, Deserialize)]
pub struct OldVote {
    /// The vote's term and candidate.
    pub leader_id: OldLeader,
}

/// The contents of an [`OldVote`].
#[derive(Serialize, Deserialize)]
pub struct OldLeader {
    /// The term.
    pub term: u64,
    /// The candidate that received the vote.
    pub voted_for: Option<NodeId>,
}

/// The members of a group.
#[derive(Default, Serialize, Deserialize)]
pub struct OldMembership {
    /// The voters; the old and the new ones while they change.
    configs: Vec<BTreeSet<NodeId>>,
    /// Voters and learners.
    nodes: BTreeMap<NodeId, ()>,
}

impl OldMembership {
    /// Converts it to the current format.
    pub fn convert(&self) -> Membership {
        let (outgoing, voters) = match self.configs.as_slice() {
            [] => Default::default(),
            [voters] => (BTreeSet::new(), voters.clone()),
            [outgoing, .., voters] => (outgoing.clone(), voters.clone()),
        };
        let is_learner = |node: &NodeId| !voters.contains(node) && !outgoing.contains(node);
        let learners = self.nodes.keys().copied().filter(is_learner).collect();
        Membership { voters, learners, outgoing, learners_next: BTreeSet::new() }
    }
}

/// A checkpoint's metadata in any format.
#[derive(Serialize, Deserialize)]
pub struct Meta {
    /// Of a data partition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub header: Option<PartitionHeader>,
    /// None if the engine has a record for each version instead.
    #[serde(default, skip_serializing)]
    pub manifest: Option<Manifest>,
    /// Of the system group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    state: Option<SystemState>,
    /// The position, unless openraft wrote it.
    #[serde(default)]
    at: Option<MembershipAt>,
    /// The position in openraft's format.
    #[serde(default, skip_serializing)]
    log_id: Option<OldLogId>,
    #[serde(default, skip_serializing)]
    membership: OldStoredMembership,
}

#[derive(Default, Deserialize)]
struct OldStoredMembership {
    membership: OldMembership,
}

impl Meta {
    /// Whether it has only the position in openraft's format.
    pub fn is_openraft(&self) -> bool {
        self.at.is_none()
    }

    /// The last log entry that the checkpoint includes. Encoding writes this position afterwards.
    pub fn position(&mut self) -> &MembershipAt {
        self.at.get_or_insert_with(|| {
            let membership = self.membership.membership.convert();
            self.log_id.map(|id| MembershipAt { id: id.convert(), membership }).unwrap_or_default()
        })
    }
}
