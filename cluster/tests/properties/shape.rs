//! The steps that change the voters and learners of a group.

use std::collections::BTreeSet;
use trandb_cluster::Epoch;
use trandb_cluster::ids::NodeId;
use trandb_cluster::placement::{Members, Presence, is_overtaken, shape_partition, shape_system};

fn nodes(ids: &[u64]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

fn members(voters: &[u64], learners: &[u64]) -> Members {
    Members { voters: nodes(voters).into_iter().collect(), learners: nodes(learners).into_iter().collect() }
}

fn majority(voters: &BTreeSet<NodeId>) -> usize {
    voters.len() / 2 + 1
}

/// The number of further failures that a majority survives.
fn spare_voters(voters: &BTreeSet<NodeId>, alive: &[NodeId]) -> isize {
    voters.iter().filter(|voter| alive.contains(voter)).count() as isize - majority(voters) as isize
}

/// The `stayed` nodes have been up long enough to vote, and the `new` ones have just started.
fn up(stayed: &[u64], new: &[u64]) -> Presence {
    let stayed: BTreeSet<NodeId> = nodes(stayed).into_iter().collect();
    Presence { up: stayed.iter().copied().chain(nodes(new)).collect(), stayed }
}

fn system(current: &Members, of: &[u64], presence: &Presence) -> Option<Members> {
    shape_system(current, &nodes(of), presence)
}

/// The next membership of a partition with the target replicas `on`, when all nodes are in the system group.
fn partition(current: &Members, on: &[u64], of: &[u64], presence: &Presence) -> Option<Members> {
    shape_partition(current, &nodes(on), &nodes(of), &members(of, &[]), presence)
}

#[test]
fn one_voter_becomes_three_and_never_two() {
    let alone = members(&[1], &[]);
    assert_eq!(system(&members(&[], &[]), &[1], &up(&[1], &[])), None, "the members are not known yet");
    let followed = members(&[1], &[2]);
    assert_eq!(system(&alone, &[1, 2], &up(&[1], &[2])), Some(followed.clone()));
    assert_eq!(system(&followed, &[1, 2], &up(&[1, 2], &[])), None, "it has stayed, and one more is needed");
    assert_eq!(system(&followed, &[1, 2], &up(&[1], &[])), None, "a lost learner changes nothing");
    let by_two = members(&[1], &[2, 3]);
    assert_eq!(system(&followed, &[1, 2, 3], &up(&[1, 2], &[3])), Some(by_two.clone()));
    assert_eq!(system(&by_two, &[1, 2, 3], &up(&[1, 2], &[3])), None, "the third has not stayed");
    assert_eq!(system(&by_two, &[1, 2, 3], &up(&[1, 2, 3], &[])), Some(members(&[1, 2, 3], &[])));
}

#[test]
fn new_voters_are_added_so_that_the_count_is_odd() {
    let three = members(&[1, 2, 3], &[]);
    assert_eq!(
        system(&three, &[1, 2, 3, 4], &up(&[1, 2, 3, 4], &[])),
        Some(members(&[1, 2, 3], &[4])),
        "four voters tolerate no more failures than three"
    );
    assert_eq!(
        system(&three, &[1, 2, 3, 4, 5], &up(&[1, 2, 3, 4, 5], &[])),
        Some(members(&[1, 2, 3, 4, 5], &[]))
    );
    let two = members(&[1, 2], &[]);
    assert_eq!(system(&two, &[1, 2], &up(&[1, 2], &[])), None, "founders keep their votes");
    assert_eq!(
        system(&two, &[1, 2, 3], &up(&[1, 2], &[3])),
        Some(members(&[1, 2, 3], &[])),
        "two of three are needed, as both of two are"
    );
    assert_eq!(
        system(&two, &[1, 2, 3, 4], &up(&[1, 2, 3], &[4])),
        Some(members(&[1, 2, 3], &[4])),
        "the third need not wait for the fourth"
    );
}

#[test]
fn five_vote_in_the_system_group_and_the_others_follow() {
    let five = members(&[1, 2, 3, 4, 5], &[]);
    let all = [1, 2, 3, 4, 5, 6];
    assert_eq!(system(&five, &all[..5], &up(&all[..5], &[])), None);
    let six = members(&[1, 2, 3, 4, 5], &[6]);
    assert_eq!(system(&five, &all, &up(&[1], &[6])), Some(six.clone()));
    assert_eq!(system(&six, &all, &up(&[1], &[])), None, "it stays while it is down");
    let founded = members(&[1, 2, 3, 4, 5, 6, 7], &[]);
    let settled = members(&[1, 2, 3, 4, 5], &[6, 7]);
    assert_eq!(system(&founded, &[1, 2, 3, 4, 5, 6, 7], &up(&[1], &[])), Some(settled));
}

#[test]
fn a_removed_voter_is_kept_until_its_successor_is_up() {
    let three = members(&[1, 2, 3], &[]);
    assert_eq!(
        system(&three, &[1, 2, 4], &up(&[1, 2], &[])),
        None,
        "two of three are as good as both of two"
    );
    assert_eq!(
        system(&three, &[1, 2, 4], &up(&[1, 2], &[4])),
        Some(members(&[1, 2, 4], &[])),
        "if it leaves again, both others are needed, as they are without it"
    );
    let five = members(&[1, 2, 3, 4, 5], &[]);
    assert_eq!(
        system(&five, &[1, 2, 3, 4, 6, 7, 8], &up(&[1], &[7])),
        Some(members(&[1, 2, 3, 4, 5], &[7])),
        "a node that is down joins later and delays no learner"
    );
    let six = members(&[1, 2, 3, 4, 5], &[6]);
    assert_eq!(system(&six, &[1, 2, 3, 4, 6], &up(&[1, 6], &[])), Some(members(&[1, 2, 3, 4, 6], &[])));
    assert_eq!(system(&six, &[1, 2, 3, 4, 5], &up(&[1], &[])), Some(members(&[1, 2, 3, 4, 5], &[])));
}

#[test]
fn a_removal_without_a_successor_leaves_the_others_their_votes() {
    let three = members(&[1, 2, 3], &[]);
    let two = members(&[1, 2], &[]);
    assert_eq!(system(&three, &[1, 2], &up(&[1, 2], &[])), Some(two.clone()));
    assert_eq!(partition(&three, &[1, 2], &[1, 2], &up(&[1, 2], &[])), Some(two.clone()));
    assert_eq!(system(&two, &[1, 2], &up(&[1], &[])), None, "also while one is down");
    // After one of four voters is removed, the other three tolerate one more failure.
    let four = members(&[1, 2, 3, 4], &[]);
    assert_eq!(system(&four, &[1, 2, 3, 5], &up(&[1, 2, 3], &[])), Some(three));
}

#[test]
fn partitions_add_only_members_of_the_system_group() {
    let (alone, three) = (members(&[1], &[]), [1, 2, 3]);
    let presence = up(&three, &[]);
    let shaped = |known: &Members| shape_partition(&alone, &nodes(&three), &nodes(&three), known, &presence);
    assert_eq!(shaped(&alone), None, "the others have not heard of it");
    assert_eq!(shaped(&members(&[1], &[2])), Some(members(&[1], &[2])));
    assert_eq!(shaped(&members(&[1], &[2, 3])), Some(members(&three, &[])));
    assert_eq!(partition(&members(&[], &[]), &three, &three, &presence), None, "it has no leader yet");
}

#[test]
fn moving_replica_is_removed_once_its_successor_is_stable() {
    let (three, of) = (members(&[1, 2, 3], &[]), [1, 2, 3, 4]);
    let followed = members(&[1, 2, 3], &[4]);
    assert_eq!(partition(&three, &[4, 1, 2], &of, &up(&[1, 2, 3], &[])), None, "the new one is down");
    assert_eq!(partition(&three, &[4, 1, 2], &of, &up(&[1, 2, 3], &[4])), Some(followed.clone()));
    assert_eq!(partition(&followed, &[4, 1, 2], &of, &up(&[1, 2, 3], &[4])), None);
    assert_eq!(partition(&followed, &[4, 1, 2], &of, &up(&of, &[])), Some(members(&[1, 2, 4], &[])));
    // A sole replica moves too, and need not be up itself.
    let moving = members(&[1], &[2]);
    assert_eq!(partition(&members(&[1], &[]), &[2], &[1, 2], &up(&[1], &[2])), Some(moving.clone()));
    assert_eq!(partition(&moving, &[2], &[1, 2], &up(&[2], &[])), Some(members(&[2], &[])));
    // A learner from an earlier target placement is removed.
    assert_eq!(partition(&moving, &[1], &[1, 2], &up(&[1], &[])), Some(members(&[1], &[])));
}

/// Covers all memberships and all sets of nodes that have stayed, with all other nodes up.
#[test]
fn no_newcomer_can_stop_a_group_alone() {
    const NODES: u64 = 5;
    let subsets = || 1_u32..1 << NODES;
    let of = |bits: u32| -> Vec<u64> { (1..=NODES).filter(|node| bits >> (node - 1) & 1 == 1).collect() };
    for (current, cluster) in
        subsets().flat_map(|current| subsets().map(move |cluster| (of(current), of(cluster))))
    {
        let (before, there) = (members(&current, &[]), nodes(&cluster));
        for stayed in subsets().map(of) {
            let Some(after) = system(&before, &cluster, &up(&stayed, &cluster)) else { continue };
            let change = format!("{before:?} to {after:?}, of {cluster:?}, where {stayed:?} have stayed");
            let new: BTreeSet<NodeId> = after.voters.difference(&before.voters).copied().collect();
            let left: Vec<NodeId> = there
                .iter()
                .copied()
                .filter(|node| !new.contains(node) || stayed.contains(&node.0))
                .collect();
            let (was, is) = (spare_voters(&before.voters, &there), spare_voters(&after.voters, &left));
            assert!(is >= was, "worse off without those that have not stayed: {change}");
            let all_stayed = new.iter().all(|node| stayed.contains(&node.0));
            assert!(
                all_stayed || majority(&after.voters) <= majority(&before.voters),
                "needs more: {change}"
            );
            // A group all of whose voters are removed can go on only with new ones.
            for one in new.iter().filter(|_| was >= 0) {
                let others: Vec<NodeId> = there.iter().copied().filter(|node| node != one).collect();
                assert!(spare_voters(&after.voters, &others) >= 0, "{one} can stop it: {change}");
            }
        }
    }
}

/// The map must be compared with the epoch of the request. If a leader used the map that it knew when it
/// started the change, and that was already the newer one, it would wait for a node that is gone.
#[test]
fn stops_waiting_for_members_that_a_newer_map_does_not_want() {
    let new = BTreeSet::from([NodeId(3)]);
    let (earlier, asked, later) = (Epoch(4), Epoch(5), Epoch(6));
    assert!(is_overtaken(&new, asked, &nodes(&[1, 4]), later));
    assert!(!is_overtaken(&new, asked, &nodes(&[3, 2]), later), "it is still wanted");
    assert!(!is_overtaken(&new, asked, &nodes(&[1, 4]), asked));
    assert!(!is_overtaken(&new, asked, &nodes(&[1, 2]), earlier), "the requester has a newer map");
}
