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

/// These have stayed, and the `new` ones have just come.
fn up(stayed: &[u64], new: &[u64]) -> Presence {
    let stayed: BTreeSet<NodeId> = nodes(stayed).into_iter().collect();
    Presence { up: stayed.iter().copied().chain(nodes(new)).collect(), stayed }
}

fn system(are: &Members, of: &[u64], presence: &Presence) -> Option<Members> {
    shape_system(are, &nodes(of), presence)
}

/// Of a partition that should be on those, in a cluster where the system group has told all.
fn partition(are: &Members, on: &[u64], of: &[u64], presence: &Presence) -> Option<Members> {
    shape_partition(are, &nodes(on), &nodes(of), &members(of, &[]), presence)
}

#[test]
fn one_voter_becomes_three_and_never_two() {
    let alone = members(&[1], &[]);
    assert_eq!(system(&members(&[], &[]), &[1], &up(&[1], &[])), None, "nobody knows them yet");
    let followed = members(&[1], &[2]);
    assert_eq!(system(&alone, &[1, 2], &up(&[1], &[2])), Some(followed.clone()));
    assert_eq!(system(&followed, &[1, 2], &up(&[1, 2], &[])), None, "it has stayed, and one more is needed");
    assert_eq!(system(&followed, &[1, 2], &up(&[1], &[])), None, "it is gone, and stops nobody");
    let by_two = members(&[1], &[2, 3]);
    assert_eq!(system(&followed, &[1, 2, 3], &up(&[1, 2], &[3])), Some(by_two.clone()));
    assert_eq!(system(&by_two, &[1, 2, 3], &up(&[1, 2], &[3])), None, "the third has not stayed");
    assert_eq!(system(&by_two, &[1, 2, 3], &up(&[1, 2, 3], &[])), Some(members(&[1, 2, 3], &[])));
}

#[test]
fn newcomers_come_in_by_two_where_voters_are_odd_and_by_one_where_they_are_even() {
    let three = members(&[1, 2, 3], &[]);
    assert_eq!(
        system(&three, &[1, 2, 3, 4], &up(&[1, 2, 3, 4], &[])),
        Some(members(&[1, 2, 3], &[4])),
        "four voters outlive no more than three"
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
        "who is down comes in later and holds up no learner"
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
    // Of four, of which one was removed, three outlive one more.
    let four = members(&[1, 2, 3, 4], &[]);
    assert_eq!(system(&four, &[1, 2, 3, 5], &up(&[1, 2, 3], &[])), Some(three));
}

#[test]
fn partitions_ask_for_those_only_that_know_of_them() {
    let (alone, three) = (members(&[1], &[]), [1, 2, 3]);
    let presence = up(&three, &[]);
    let shaped = |known: &Members| shape_partition(&alone, &nodes(&three), &nodes(&three), known, &presence);
    assert_eq!(shaped(&alone), None, "the others have not heard of it");
    assert_eq!(shaped(&members(&[1], &[2])), Some(members(&[1], &[2])));
    assert_eq!(shaped(&members(&[1], &[2, 3])), Some(members(&three, &[])));
    assert_eq!(partition(&members(&[], &[]), &three, &three, &presence), None, "nobody leads it yet");
}

#[test]
fn a_replica_that_moves_is_given_up_when_the_new_one_has_stayed() {
    let (three, of) = (members(&[1, 2, 3], &[]), [1, 2, 3, 4]);
    let followed = members(&[1, 2, 3], &[4]);
    assert_eq!(partition(&three, &[4, 1, 2], &of, &up(&[1, 2, 3], &[])), None, "the new one is down");
    assert_eq!(partition(&three, &[4, 1, 2], &of, &up(&[1, 2, 3], &[4])), Some(followed.clone()));
    assert_eq!(partition(&followed, &[4, 1, 2], &of, &up(&[1, 2, 3], &[4])), None);
    assert_eq!(partition(&followed, &[4, 1, 2], &of, &up(&of, &[])), Some(members(&[1, 2, 4], &[])));
    // The only one, too, which need not be up itself.
    let moving = members(&[1], &[2]);
    assert_eq!(partition(&members(&[1], &[]), &[2], &[1, 2], &up(&[1], &[2])), Some(moving.clone()));
    assert_eq!(partition(&moving, &[2], &[1, 2], &up(&[2], &[])), Some(members(&[2], &[])));
    // A learner of an earlier wish is let go.
    assert_eq!(partition(&moving, &[1], &[1, 2], &up(&[1], &[])), Some(members(&[1], &[])));
}

/// Whatever the members are, whoever has stayed, and where all others are up that have not.
#[test]
fn no_newcomer_can_stop_a_group_alone() {
    const NODES: u64 = 5;
    let subsets = || 1_u32..1 << NODES;
    let of = |bits: u32| -> Vec<u64> { (1..=NODES).filter(|node| bits >> (node - 1) & 1 == 1).collect() };
    for (are, cluster) in subsets().flat_map(|are| subsets().map(move |cluster| (of(are), of(cluster)))) {
        let (before, there) = (members(&are, &[]), nodes(&cluster));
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

/// A leader once compared with the map that it knew when it took up what it was asked. If that was the later one already,
/// it waited for a node that had gone.
#[test]
fn stops_waiting_for_members_that_a_newer_map_does_not_want() {
    let new = BTreeSet::from([NodeId(3)]);
    let (earlier, asked, later) = (Epoch(4), Epoch(5), Epoch(6));
    assert!(is_overtaken(&new, asked, &nodes(&[1, 4]), later));
    assert!(!is_overtaken(&new, asked, &nodes(&[3, 2]), later), "it is still wanted");
    assert!(!is_overtaken(&new, asked, &nodes(&[1, 4]), asked));
    assert!(!is_overtaken(&new, asked, &nodes(&[1, 2]), earlier), "whoever asked knows more");
}
