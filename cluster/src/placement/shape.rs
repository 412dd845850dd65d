//! Which members groups should have next, and which of them vote.
//!
//! A group needs most of its voters, so every voter is also a way to stop it. Therefore:
//!
//! - **Founders vote from the start.** Whoever comes later follows as a learner first, which stops nobody when it is lost.
//! - **A newcomer votes only when it has stayed**: up for [`STAY_MS`] without a break. Only where the group needs no more votes than
//!   before, and keeps all that it has, it need not have stayed, as in the place of a voter that is removed: until that one has
//!   a successor, the next loss may stop the group for good. The leader gives a vote only to who has caught up.
//! - **Newcomers never make the number of voters even.** Two voters need each other, and four outlive no more than three. So a
//!   group of one goes to three voters at once, and a second node follows until there is a third.
//! - **No vote is taken away for that.** After a removal two voters may remain.
//!
//! The system group comes first: a node starts a replica when the system group tells it of one, so a partition that asks a node
//! to catch up which the system group does not know yet waits for ever, and holds a turn that others need.

use crate::Epoch;
use crate::ids::NodeId;
use std::collections::BTreeSet;

/// Voters of the system group; further nodes follow it as learners.
pub const SYSTEM_VOTERS_MAX: usize = 5;

/// How long a newcomer must have been up without a break before it votes. Longer than somebody tries a second node for, and no
/// longer than anybody minds to wait for a node that is to stay for months.
pub const STAY_MS: u64 = 10_000;

/// The members of a group.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Members {
    /// Those that elect and commit.
    pub voters: BTreeSet<NodeId>,
    /// Those that follow.
    pub learners: BTreeSet<NodeId>,
}

impl Members {
    /// Whether the node is told what the group decides.
    pub fn contains(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.learners.contains(&node)
    }
}

/// Which nodes can be reached, and counted on.
#[derive(Debug, Clone, Default)]
pub struct Presence {
    /// Those that are up.
    pub up: BTreeSet<NodeId>,
    /// Those of them that have been for [`STAY_MS`].
    pub stayed: BTreeSet<NodeId>,
}

/// What the system group's members, which `are` these, should be next, where the cluster consists of `nodes`, oldest first.
/// None where nothing is to be done.
pub fn shape_system(are: &Members, nodes: &[NodeId], presence: &Presence) -> Option<Members> {
    shape_system_among(are, nodes, nodes, presence)
}

/// The same where the voters should be the first of these `candidates`.
pub fn shape_system_among(
    are: &Members,
    candidates: &[NodeId],
    nodes: &[NodeId],
    presence: &Presence,
) -> Option<Members> {
    let wanted = &candidates[..candidates.len().min(SYSTEM_VOTERS_MAX)];
    let voters = next_voters(&are.voters, wanted, nodes, presence, |_| true);
    let follows = |node: NodeId| are.contains(node) || presence.up.contains(&node);
    shape(are, voters, nodes, follows)
}

/// The same for a partition, which should have `replicas` in the end, the most wanted first. Only members of the `system` group
/// can become new ones.
pub fn shape_partition(
    are: &Members,
    replicas: &[NodeId],
    nodes: &[NodeId],
    system: &Members,
    presence: &Presence,
) -> Option<Members> {
    let known = |node| system.contains(node);
    let voters = next_voters(&are.voters, replicas, nodes, presence, known);
    let follows = |node: NodeId| are.contains(node) || (known(node) && presence.up.contains(&node));
    shape(are, voters, replicas, follows)
}

/// These voters, and as learners the others of the `wanted` members that can follow, if that is not so yet.
fn shape(
    are: &Members,
    voters: BTreeSet<NodeId>,
    wanted: &[NodeId],
    follows: impl Fn(NodeId) -> bool,
) -> Option<Members> {
    // A group without voters is one that nobody leads yet.
    if are.voters.is_empty() {
        return None;
    }
    let learners = wanted.iter().copied().filter(|node| !voters.contains(node) && follows(*node)).collect();
    let next = Members { voters, learners };
    (next != *are).then_some(next)
}

/// Who should vote next in a group where these voters `are`, and the `wanted` ones should be, the most wanted first. Only those
/// that can `follow` come in.
fn next_voters(
    are: &BTreeSet<NodeId>,
    wanted: &[NodeId],
    nodes: &[NodeId],
    presence: &Presence,
    follow: impl Fn(NodeId) -> bool,
) -> BTreeSet<NodeId> {
    let early = with_new(are, wanted, nodes, |node| follow(node) && presence.up.contains(&node));
    let may_leave = |node: &NodeId| !are.contains(node) && !presence.stayed.contains(node);
    let staying: Vec<NodeId> = nodes.iter().copied().filter(|node| !may_leave(node)).collect();
    if majority(&early) <= majority(are) && spare_voters(&early, &staying) >= spare_voters(are, nodes) {
        return early;
    }
    with_new(are, wanted, nodes, |node| follow(node) && presence.stayed.contains(&node))
}

/// The voters with those new ones that are `ready`, as many at once as it takes for an odd number.
///
/// Voters change all at once, since one that leaves may be needed for as long as another has not come in. Where some of the new
/// ones are not ready, the others come in only if the group can then do without more voters than before.
fn with_new(
    are: &BTreeSet<NodeId>,
    wanted: &[NodeId],
    nodes: &[NodeId],
    ready: impl Fn(NodeId) -> bool,
) -> BTreeSet<NodeId> {
    let (stay, come): (Vec<NodeId>, Vec<NodeId>) = wanted.iter().partition(|node| are.contains(node));
    let mut ready: Vec<NodeId> = come.iter().copied().filter(|&node| ready(node)).collect();
    let all_ready = ready.len() == come.len();
    if (stay.len() + ready.len()).is_multiple_of(2) {
        ready.pop();
    }
    let next: BTreeSet<NodeId> = stay.into_iter().chain(ready).collect();
    let better = spare_voters(&next, nodes) > spare_voters(are, nodes);
    if !next.is_empty() && (all_ready || better) { next } else { are.clone() }
}

/// How many more of these voters the group can do without, where those are lost that are not among the cluster's `nodes` any
/// more. Negative if it cannot go on.
fn spare_voters(voters: &BTreeSet<NodeId>, nodes: &[NodeId]) -> isize {
    let there = nodes.iter().filter(|node| voters.contains(node)).count();
    there as isize - majority(voters) as isize
}

/// How many of these voters the group needs.
fn majority(voters: &BTreeSet<NodeId>) -> usize {
    voters.len() / 2 + 1
}

/// Whether it is in vain to wait for these `new` members of a partition to catch up, which the map of the epoch `asked` wants, where
/// the map that is known has the epoch `map` and these `replicas`: one that is not wanted any more may have gone. An earlier map
/// than the one that was asked with says nothing.
pub fn is_overtaken(new: &BTreeSet<NodeId>, asked: Epoch, replicas: &[NodeId], map: Epoch) -> bool {
    map > asked && new.iter().any(|node| !replicas.contains(node))
}
