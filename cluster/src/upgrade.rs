//! The status of a rolling upgrade, and the rule for finalizing it.
//!
//! ```text
//! restart each node with the new release ──▶ finalize ──▶ new formats are written; the old release is refused
//!        (can be rolled back)
//! ```

use crate::ids::NodeId;
use crate::system::SystemState;
use crate::version::ClusterVersion;
use serde::{Deserialize, Serialize};

pub use trandb_protocol::extension::UpgradeRequest;

/// The progress of an upgrade, as one node sees it. Versions are numbers, so that a client of any release can read them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeStatus {
    /// The active cluster version.
    pub version: u32,
    /// The newest version that the answering node supports.
    pub target: u32,
    /// Whether the active version is the target.
    pub finalized: bool,
    /// Why the upgrade cannot be finalized now; empty if it can, or already is.
    pub blockers: Vec<String>,
    /// All members.
    pub nodes: Vec<NodeVersion>,
    /// The steps that a finalized upgrade leaves to the operator.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// A member's part in an upgrade.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeVersion {
    /// The member.
    pub id: NodeId,
    /// Whether the answering node can reach it.
    pub up: bool,
    /// The newest cluster version that it supports, as it last reported; zero if it has reported none.
    pub supports: u32,
}

impl UpgradeStatus {
    /// Finalizing needs every member to be up and to support the target.
    pub fn of(state: &SystemState, is_up: impl Fn(NodeId) -> bool) -> Self {
        let target = ClusterVersion::CURRENT.number();
        let finalized = state.version().number() >= target;
        let nodes: Vec<NodeVersion> = state
            .members()
            .map(|(id, info)| NodeVersion { id, up: is_up(id), supports: info.addresses.level })
            .collect();

        let blocker = |&NodeVersion { id, up, supports }: &NodeVersion| match up {
            false => Some(format!("{id} is down: start it with the new release, or remove it")),
            true if supports < target => Some(format!("{id} runs an earlier release: upgrade it")),
            true => None,
        };
        let blockers = if finalized { Vec::new() } else { nodes.iter().filter_map(blocker).collect() };
        Self { version: state.version().number(), target, finalized, blockers, nodes, warnings: Vec::new() }
    }
}

crate::messages!(rare: UpgradeStatus);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{Epoch, InstanceId};
    use crate::system::{LEVEL, NodeAddresses, NodeInfo, SystemApplied, SystemCommand};
    use crate::wire;

    fn state(levels: &[(u32, bool)]) -> SystemState {
        let info = |&(level, removed): &(u32, bool)| NodeInfo {
            instance: InstanceId(1),
            addresses: NodeAddresses { level, ..NodeAddresses::default() },
            removed,
        };
        SystemState {
            nodes: (1..).map(NodeId).zip(levels.iter().map(info)).collect(),
            ..SystemState::default()
        }
    }

    #[test]
    fn old_and_unreachable_members_block_finalizing_but_removed_ones_do_not() {
        let state = state(&[(LEVEL, false), (2, false), (LEVEL, false), (1, true)]);
        let status = UpgradeStatus::of(&state, |node| node.0 < 3);
        assert_eq!(
            (status.version, status.target, status.finalized, status.nodes.len()),
            (1, LEVEL, false, 3)
        );
        assert_eq!(
            status.blockers,
            [
                "n2 runs an earlier release: upgrade it",
                "n3 is down: start it with the new release, or remove it"
            ]
        );
    }

    #[test]
    fn the_version_only_rises_and_is_stored_only_once_it_has() {
        let mut state = state(&[(LEVEL, false)]);
        let is_stored = |state: &SystemState| {
            wire::generic::encode(state).windows(14).any(|name| name == b"active_version")
        };
        assert!(!is_stored(&state));

        for (index, version) in
            [(7, ClusterVersion::CURRENT), (8, ClusterVersion::V1), (9, ClusterVersion::V2)]
        {
            let applied = state.apply(index, SystemCommand::Finalize { version });
            assert_eq!(
                (applied, state.version()),
                (SystemApplied::Finalized(Epoch(7)), ClusterVersion::CURRENT)
            );
        }
        assert!(is_stored(&state));
        assert_eq!(wire::generic::decode::<SystemState>(&wire::generic::encode(&state)), Ok(state.clone()));
        assert_eq!(UpgradeStatus::of(&state, |_| false).blockers, [""; 0]);
    }
}
