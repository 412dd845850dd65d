//! Computes the next membership of a group: its voters and learners.
//!
//! A group needs a majority of its voters, so every added voter can also cost it its availability. Therefore:
//!
//! - **Founders vote from the start.** Later nodes join as learners, whose loss does not affect the quorum.
//! - **A new node votes only after it has been up** for [`STAY_MS`] without interruption. It need not wait if the
//!   change neither raises the quorum nor reduces the tolerated failures, as when it replaces a removed voter: until
//!   then, one more failure could stop the group permanently. The leader promotes only learners that have caught up.
//! - **New nodes never make the number of voters even.** Two voters depend on each other, and four tolerate no more failures
//!   than three. A group of one therefore goes directly to three voters, and a second node is a learner until there is a third.
//! - **No voter is demoted to keep the number odd.** After a removal two voters may remain.
//!
//! The system group changes first, because a node starts a replica only when it learns of it from the system group. A partition
//! that added a node outside that group would wait forever for it to catch up, and block the changes of other partitions.

use crate::Epoch;
use crate::ids::NodeId;
use std::collections::BTreeSet;

/// Voters of the system group; further nodes follow it as learners.
pub const SYSTEM_VOTERS_MAX: usize = 5;

/// How long a new node must have been up without interruption before it votes: longer than a brief trial of a
/// second node, yet an acceptable wait for a node that will stay for months.
pub const STAY_MS: u64 = 10_000;

/// The members of a group.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Members {
    /// The members that elect leaders and commit entries.
    pub voters: BTreeSet<NodeId>,
    /// The members that only replicate the log.
    pub learners: BTreeSet<NodeId>,
}

impl Members {
    /// Whether the node is a voter or a learner.
    pub fn contains(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.learners.contains(&node)
    }
}

/// The nodes that are reachable, and those that have been so for long enough to vote.
#[derive(Debug, Clone, Default)]
pub struct Presence {
    /// The nodes that are up.
    pub up: BTreeSet<NodeId>,
    /// The nodes that have been up for [`STAY_MS`].
    pub stayed: BTreeSet<NodeId>,
}

/// The next membership of the system group, given the current one and the cluster's `nodes`, oldest first.
/// None if no change is needed.
pub fn shape_system(current: &Members, nodes: &[NodeId], presence: &Presence) -> Option<Members> {
    shape_system_among(current, nodes, nodes, presence)
}

/// Like [`shape_system`], but the voters should be the first of `candidates`.
pub fn shape_system_among(
    current: &Members,
    candidates: &[NodeId],
    nodes: &[NodeId],
    presence: &Presence,
) -> Option<Members> {
    let wanted = &candidates[..candidates.len().min(SYSTEM_VOTERS_MAX)];
    let voters = next_voters(&current.voters, wanted, nodes, presence, |_| true);
    let follows = |node: NodeId| current.contains(node) || presence.up.contains(&node);
    shape(current, voters, nodes, follows)
}

/// The next membership of a partition whose target is `replicas`, most preferred first. Only members of the
/// `system` group can be added.
pub fn shape_partition(
    current: &Members,
    replicas: &[NodeId],
    nodes: &[NodeId],
    system: &Members,
    presence: &Presence,
) -> Option<Members> {
    let known = |node| system.contains(node);
    let voters = next_voters(&current.voters, replicas, nodes, presence, known);
    let follows = |node: NodeId| current.contains(node) || (known(node) && presence.up.contains(&node));
    shape(current, voters, replicas, follows)
}

/// A membership of `voters`, with the other `wanted` members that can follow as learners. None if it equals the current one.
fn shape(
    current: &Members,
    voters: BTreeSet<NodeId>,
    wanted: &[NodeId],
    follows: impl Fn(NodeId) -> bool,
) -> Option<Members> {
    // A group without voters has no leader yet.
    if current.voters.is_empty() {
        return None;
    }
    let learners = wanted.iter().copied().filter(|node| !voters.contains(node) && follows(*node)).collect();
    let next = Members { voters, learners };
    (next != *current).then_some(next)
}

/// The next voters of a group, given the current ones and the `wanted` ones, most preferred first. Only nodes
/// that can `follow` are added.
fn next_voters(
    current: &BTreeSet<NodeId>,
    wanted: &[NodeId],
    nodes: &[NodeId],
    presence: &Presence,
    follow: impl Fn(NodeId) -> bool,
) -> BTreeSet<NodeId> {
    let early = with_new(current, wanted, nodes, |node| follow(node) && presence.up.contains(&node));
    let may_leave = |node: &NodeId| !current.contains(node) && !presence.stayed.contains(node);
    let staying: Vec<NodeId> = nodes.iter().copied().filter(|node| !may_leave(node)).collect();
    if majority(&early) <= majority(current) && spare_voters(&early, &staying) >= spare_voters(current, nodes)
    {
        return early;
    }
    with_new(current, wanted, nodes, |node| follow(node) && presence.stayed.contains(&node))
}

/// The wanted current voters plus the new ones that are `ready`, leaving out one if that makes the number odd.
///
/// Voters change all at once, since a departing voter may be needed until its replacement has joined. If some
/// new voters are not ready, the others are added only if the group then tolerates more failures than before.
fn with_new(
    current: &BTreeSet<NodeId>,
    wanted: &[NodeId],
    nodes: &[NodeId],
    ready: impl Fn(NodeId) -> bool,
) -> BTreeSet<NodeId> {
    let (stay, joining): (Vec<NodeId>, Vec<NodeId>) = wanted.iter().partition(|node| current.contains(node));
    let mut ready: Vec<NodeId> = joining.iter().copied().filter(|&node| ready(node)).collect();
    let all_ready = ready.len() == joining.len();
    if (stay.len() + ready.len()).is_multiple_of(2) {
        ready.pop();
    }
    let next: BTreeSet<NodeId> = stay.into_iter().chain(ready).collect();
    let better = spare_voters(&next, nodes) > spare_voters(current, nodes);
    if !next.is_empty() && (all_ready || better) { next } else { current.clone() }
}

/// The number of further voter failures that the group tolerates, counting voters that are no longer among
/// the cluster's `nodes` as lost. Negative if it has no majority.
fn spare_voters(voters: &BTreeSet<NodeId>, nodes: &[NodeId]) -> isize {
    let present = nodes.iter().filter(|node| voters.contains(node)).count();
    present as isize - majority(voters) as isize
}

/// The quorum size of these voters.
fn majority(voters: &BTreeSet<NodeId>) -> usize {
    voters.len() / 2 + 1
}

/// Whether to stop waiting for a partition's `new` members to catch up. They were requested by the map of epoch `asked`, and the known
/// map has epoch `map` and these `replicas`. A member that a newer map no longer includes may be gone; an older map is no evidence.
pub fn is_overtaken(new: &BTreeSet<NodeId>, asked: Epoch, replicas: &[NodeId], map: Epoch) -> bool {
    map > asked && new.iter().any(|node| !replicas.contains(node))
}
