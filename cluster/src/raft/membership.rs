//! Group membership and membership changes.

use super::{LogId, Payload, RaftError};
use crate::ids::NodeId;
use crate::placement::Members;
use raft::eraftpb::{ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2, ConfState};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The members of a group.
///
/// While voters are being replaced (joint consensus), there are two sets of voters, and every decision needs a majority of each.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// Members whose votes count.
    pub voters: BTreeSet<NodeId>,
    /// Members that replicate the log but do not vote.
    pub learners: BTreeSet<NodeId>,
    /// The voters before the change that is under way; empty otherwise.
    #[serde(default)]
    pub outgoing: BTreeSet<NodeId>,
    /// Outgoing voters that stay as learners.
    #[serde(default)]
    pub learners_next: BTreeSet<NodeId>,
}

/// A membership and the log entry at which it took effect.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembershipAt {
    /// The entry; the first one of the log for the founding members.
    pub id: LogId,
    /// The members.
    pub membership: Membership,
}

impl Membership {
    /// A membership with these voters and no learners.
    pub fn of_voters(voters: impl IntoIterator<Item = NodeId>) -> Self {
        Self { voters: voters.into_iter().collect(), ..Self::default() }
    }

    /// Whether a change of voters is under way.
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Whether these nodes are a majority of the voters, and of the outgoing ones during a change.
    pub fn is_quorum(&self, nodes: &BTreeSet<NodeId>) -> bool {
        let is_majority = |voters: &BTreeSet<NodeId>| voters.intersection(nodes).count() > voters.len() / 2;
        is_majority(&self.voters) && (!self.is_joint() || is_majority(&self.outgoing))
    }

    /// Whether the group has a single member, and therefore no followers.
    pub fn is_single(&self) -> bool {
        !self.is_joint() && self.voters.len() + self.learners.len() == 1
    }

    /// Whether the node is a current or outgoing voter.
    pub fn votes(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.outgoing.contains(&node)
    }

    /// Whether the node is the sole voter.
    pub fn is_only(&self, node: NodeId) -> bool {
        !self.is_joint() && self.voters.iter().eq([&node])
    }

    /// Whether the node is a voter or a learner.
    pub fn contains(&self, node: NodeId) -> bool {
        self.votes(node) || self.learners.contains(&node)
    }

    /// The voters, including the outgoing ones, and the learners.
    pub fn members(&self) -> Members {
        let voters = &self.voters | &self.outgoing;
        let learners = &self.learners - &voters;
        Members { voters, learners }
    }

    /// The configuration change from this membership to `members`.
    pub(super) fn change_to(&self, members: &Members) -> ConfChangeV2 {
        use ConfChangeType::{AddLearnerNode, AddNode, RemoveNode};
        let mut changes = Vec::new();
        let mut change = |kind, node: NodeId| {
            let mut change = ConfChangeSingle::default();
            change.set_change_type(kind);
            change.node_id = node.0;
            changes.push(change);
        };
        for &node in members.voters.difference(&self.voters) {
            change(AddNode, node);
        }
        for &node in members.learners.difference(&self.learners) {
            change(AddLearnerNode, node);
        }
        let now = self.members();
        for &node in now.voters.union(&now.learners).filter(|&&node| !members.contains(node)) {
            change(RemoveNode, node);
        }
        let mut joint = ConfChangeV2::default();
        // A single change is safe on its own. Several changes need joint consensus.
        let transition =
            if changes.len() > 1 { ConfChangeTransition::Explicit } else { ConfChangeTransition::Auto };
        joint.set_transition(transition);
        joint.set_changes(changes.into());
        joint
    }

    /// Converts an entry of an openraft log, which holds the whole membership `next`, to the change that leads there from this one.
    /// None if no single change does.
    ///
    /// The resulting voters are exact. Learners that do not fit into one change are omitted; the controller adds them again.
    pub fn step_to(&self, next: &Self) -> Option<Payload> {
        let payload = |change: &ConfChangeV2| Some(Payload::Change(encode_change(change).into()));
        let mut change =
            self.change_to(&Members { voters: next.voters.clone(), learners: next.learners.clone() });
        match (self.is_joint(), next.is_joint()) {
            (true, _) if next.voters != self.voters => None,
            (true, true) => (next.outgoing == self.outgoing).then_some(Payload::Blank),
            // An empty change leaves the joint configuration.
            (true, false) => payload(&ConfChangeV2::default()),
            (false, true) if next.outgoing == self.voters && next.voters != self.voters => {
                change.set_transition(ConfChangeTransition::Explicit);
                payload(&change)
            }
            (false, true) => None,
            (false, false) => match change.get_changes().len() {
                1 => payload(&change),
                _ => (next.voters == self.voters).then_some(Payload::Blank),
            },
        }
    }

    pub(super) fn to_conf_state(&self) -> ConfState {
        let ids = |nodes: &BTreeSet<NodeId>| nodes.iter().map(|node| node.0).collect::<Vec<_>>();
        let mut state = ConfState::default();
        state.set_voters(ids(&self.voters));
        state.set_learners(ids(&self.learners));
        state.set_voters_outgoing(ids(&self.outgoing));
        state.set_learners_next(ids(&self.learners_next));
        state
    }

    pub(super) fn from_conf_state(state: &ConfState) -> Self {
        let nodes = |ids: &[u64]| ids.iter().copied().map(NodeId).collect();
        Self {
            voters: nodes(state.get_voters()),
            learners: nodes(state.get_learners()),
            outgoing: nodes(state.get_voters_outgoing()),
            learners_next: nodes(state.get_learners_next()),
        }
    }
}

/// Encodes a change for the log.
pub(super) fn encode_change(change: &ConfChangeV2) -> Vec<u8> {
    protobuf::Message::write_to_bytes(change).expect("a change always encodes")
}

pub(super) fn decode_change(bytes: &[u8]) -> Result<ConfChangeV2, RaftError> {
    let mut change = ConfChangeV2::default();
    match protobuf::Message::merge_from_bytes(&mut change, bytes) {
        Ok(()) => Ok(change),
        Err(error) => Err(RaftError::Damaged(format!("a membership change cannot be decoded: {error}"))),
    }
}
