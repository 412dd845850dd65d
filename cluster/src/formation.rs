//! Cluster formation: decides from the seeds' responses whether a fresh node joins a cluster, founds one or waits.
//!
//! The seed list is the initial membership. Several nodes may found the cluster concurrently: each computes the same IDs from the same
//! list, and their Raft group decides which cluster ID wins. By default, founding requires all seeds to be fresh and to have the same
//! list, so one surviving disk prevents a second cluster. A seed's name may have several addresses. Any of them can lead to a cluster to
//! join, but a founder's name must stand for one node.
//!
//! Caveat: if the disks of all seeds are wiped at once, the other members cannot stop them from founding a new cluster, which rejects the
//! old members because its ID differs. [`Bootstrap::Never`] prevents this.

use crate::fault::{Planted, is_planted};
use crate::ids::{ClusterId, InstanceId, NodeId};
use serde::{Deserialize, Serialize};

/// When a node with an empty data directory may found a cluster.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Bootstrap {
    /// When a majority of the seeds are up and empty. A node with a join token requires all of them.
    Majority,
    /// When all seeds are up and empty, so that one surviving volume prevents it.
    #[default]
    All,
    /// Never: it only joins.
    Never,
}

/// The known state of one address of a seed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SeedState {
    /// No answer.
    Silent,
    /// A node without a cluster.
    Fresh {
        /// Its data directory. If it equals the querying node's, the seed is that node.
        instance: InstanceId,
        /// The seed list that it was started with.
        seeds: Vec<String>,
    },
    /// A node that knows its cluster.
    Member {
        /// The cluster.
        cluster: ClusterId,
    },
    /// A node that belongs to a cluster but cannot admit nodes yet: it is starting, or its data was set aside
    /// and it is waiting to rejoin.
    Rejoins {
        /// The cluster.
        cluster: ClusterId,
    },
}

/// The state of each address of one seed.
pub type Answers = Vec<(String, SeedState)>;

/// The node that decides.
#[derive(Debug, Clone, Copy)]
pub struct Candidate<'a> {
    /// Its data directory.
    pub instance: InstanceId,
    /// The peer address that it advertises.
    pub advertised: &'a str,
    /// When it may found a cluster.
    pub bootstrap: Bootstrap,
    /// Whether it has a join token, which suggests that its cluster exists.
    pub has_token: bool,
}

/// The next step of a fresh node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    /// Retry later, for this reason.
    Wait(String),
    /// Send a join request to this address.
    Join(String),
    /// Bootstrap the system group together with the other founders.
    Found {
        /// This node's id.
        me: NodeId,
        /// Every founder's id and peer address.
        founders: Vec<(NodeId, String)>,
    },
}

/// The seed list as all founders see it: sorted, each address once.
pub fn normalize(seeds: &[String]) -> Vec<String> {
    let mut seeds: Vec<String> = seeds.iter().map(|seed| seed.trim().to_ascii_lowercase()).collect();
    seeds.sort();
    seeds.dedup();
    seeds
}

/// Decides what the node does next. `seeds` is its own list, normalized, and `answers` has one element per seed.
///
/// # Panics
/// When there are not as many answers as seeds.
pub fn decide(node: Candidate<'_>, seeds: &[String], answers: &[Answers]) -> Decision {
    assert_eq!(seeds.len(), answers.len(), "one answer per seed");
    for (address, answer) in answers.iter().flatten() {
        if matches!(answer, SeedState::Member { .. }) {
            return Decision::Join(address.clone());
        }
    }
    for (address, answer) in answers.iter().flatten() {
        if let SeedState::Rejoins { cluster } = answer {
            return Decision::Wait(format!(
                "{address} belongs to cluster {cluster}, of which no member is up"
            ));
        }
    }

    let state = |(seed, answers): (&String, _)| single_state(node, seed, seeds.len(), answers);
    match seeds.iter().zip(answers).map(state).collect::<Result<Vec<_>, _>>() {
        Ok(states) => decide_founding(node, seeds, &states),
        Err(why) => Decision::Wait(why),
    }
}

/// The state of the one node that a seed stands for, or the reason why it may stand for several.
fn single_state(
    node: Candidate<'_>,
    seed: &str,
    seeds: usize,
    answers: &Answers,
) -> Result<SeedState, String> {
    let (silent, up): (Vec<_>, Vec<_>) = answers.iter().partition(|(_, state)| *state == SeedState::Silent);
    let Some((address, state)) = up.first() else { return Ok(SeedState::Silent) };
    let advice = "name each node separately in --seeds";
    if let Some((other, _)) = up.iter().find(|(_, other)| other != state) {
        return Err(format!("the seed {seed} leads to different nodes, at {address} and {other}: {advice}"));
    }

    // A silent address may be a member that is down. Each founder rules that out for its own seed: the address is of an IP version on
    // which it does not answer at all, or the seed is the name that it advertises among other founders.
    let is_own = matches!(state, SeedState::Fresh { instance, .. } if *instance == node.instance);
    let is_declared = seeds > 1 && seed.eq_ignore_ascii_case(node.advertised);
    if is_own && node.has_token && seeds == 1 && !seed.eq_ignore_ascii_case(node.advertised) {
        // A name service may omit the members that are down.
        return Err(format!("the seed {seed} leads only to this node, which has a join token: {advice}"));
    }
    let answers_on = |is_v6| up.iter().any(|(address, _)| address.starts_with('[') == is_v6);
    match silent.iter().find(|(other, _)| answers_on(other.starts_with('['))) {
        Some((other, _)) if is_own && !is_declared => {
            Err(format!("the seed {seed} also leads to {other}, which may be another node: {advice}"))
        }
        _ => Ok(state.clone()),
    }
}

/// Decides whether to found a cluster with seeds of which none has one.
fn decide_founding(node: Candidate<'_>, seeds: &[String], answers: &[SeedState]) -> Decision {
    let mut me = None;
    let mut fresh = 0;
    for (place, (seed, answer)) in seeds.iter().zip(answers).enumerate() {
        if let SeedState::Fresh { instance: theirs, seeds: their_seeds } = answer {
            // Each seed becomes a voter. If two seeds were the same node, only one of them would ever vote.
            if let Some(first) = answers[..place].iter().position(|other| other == answer) {
                return Decision::Wait(format!(
                    "the seeds {} and {seed} are the same node: name each node once in --seeds",
                    seeds[first]
                ));
            }
            if *theirs == node.instance {
                me = Some(NodeId(place as u64 + 1));
            } else if normalize(their_seeds) != seeds {
                return Decision::Wait(format!(
                    "{seed} was started with the seeds {}, this node with {}",
                    normalize(their_seeds).join(","),
                    seeds.join(",")
                ));
            }
            fresh += 1;
        }
    }
    let needed = match node.bootstrap {
        _ if is_planted(Planted::MajorityFounds) => seeds.len() / 2 + 1,
        Bootstrap::Majority if !node.has_token => seeds.len() / 2 + 1,
        Bootstrap::Majority | Bootstrap::All => seeds.len(),
        Bootstrap::Never => {
            return Decision::Wait("no seed knows a cluster, and node.bootstrap is \"never\"".into());
        }
    };
    match me {
        None => Decision::Wait("no seed is this node, and none knows a cluster yet".into()),
        Some(_) if fresh < needed => {
            Decision::Wait(format!("{fresh} of {} seeds are up, {needed} are needed", seeds.len()))
        }
        Some(me) => {
            let founders = seeds
                .iter()
                .enumerate()
                .map(|(place, seed)| (NodeId(place as u64 + 1), seed.clone()))
                .collect();
            Decision::Found { me, founders }
        }
    }
}

/// Like [`decide`], for a node that was a member of `cluster` before its data was set aside. Such a node
/// never founds a cluster, because the other members still have the data.
pub fn decide_again(cluster: ClusterId, answers: &[Answers]) -> Decision {
    let mut others = None;
    for (seed, answer) in answers.iter().flatten() {
        match answer {
            SeedState::Member { cluster: theirs } if *theirs == cluster => {
                return Decision::Join(seed.clone());
            }
            SeedState::Member { cluster: theirs } => others = Some((seed, theirs)),
            SeedState::Silent | SeedState::Fresh { .. } | SeedState::Rejoins { .. } => {}
        }
    }
    Decision::Wait(match others {
        Some((seed, theirs)) => format!("{seed} is in cluster {theirs}, this node's data was in {cluster}"),
        None => format!("no seed is in cluster {cluster}, from which this node's data is to be rebuilt"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn candidate(instance: InstanceId) -> Candidate<'static> {
        Candidate { instance, advertised: "other:1", bootstrap: Bootstrap::Majority, has_token: false }
    }

    /// The answers of seeds that have one address each.
    fn single(states: &[SeedState]) -> Vec<Answers> {
        seeds().into_iter().zip(states).map(|(seed, state)| vec![(seed, state.clone())]).collect()
    }

    fn decide(instance: InstanceId, seeds: &[String], answers: &[SeedState]) -> Decision {
        super::decide(candidate(instance), seeds, &single(answers))
    }

    #[test]
    fn seed_with_several_addresses_founds_only_as_one_node() {
        let shared = vec!["db:1".to_owned()];
        let fresh = |instance| SeedState::Fresh { instance: InstanceId(instance), seeds: shared.clone() };
        let with = |address: &str, state| {
            let node = Candidate { advertised: "db:1", ..candidate(InstanceId(7)) };
            super::decide(node, &shared, &[vec![("10.0.0.1:1".into(), fresh(7)), (address.into(), state)]])
        };
        let waits = |decision, part| matches!(decision, Decision::Wait(why) if why.contains(part));
        let member = SeedState::Member { cluster: ClusterId(5) };
        assert_eq!(with("10.0.0.2:1", member), Decision::Join("10.0.0.2:1".into()));
        assert!(waits(with("10.0.0.2:1", fresh(8)), "leads to different nodes"));
        assert!(waits(with("[::2]:1", fresh(8)), "leads to different nodes"));
        assert!(waits(with("10.0.0.2:1", SeedState::Silent), "may be another node"));
        assert!(matches!(with("10.0.0.2:1", fresh(7)), Decision::Found { .. }));
        assert!(matches!(with("[::1]:1", SeedState::Silent), Decision::Found { .. }));

        let invited = Candidate { has_token: true, ..candidate(InstanceId(7)) };
        assert!(waits(
            super::decide(invited, &shared, &[vec![("10.0.0.1:1".into(), fresh(7))]]),
            "join token"
        ));
    }

    #[test]
    fn advertised_seed_may_have_a_dead_address() {
        let mut answers = single(&[fresh(7), fresh(8), fresh(9)]);
        answers.iter_mut().for_each(|seed| seed.insert(0, ("10.0.0.9:1".into(), SeedState::Silent)));
        for (advertised, founds) in [("A:1", true), ("other:1", false)] {
            let decision =
                super::decide(Candidate { advertised, ..candidate(InstanceId(7)) }, &seeds(), &answers);
            assert_eq!(matches!(decision, Decision::Found { .. }), founds, "{decision:?}");
        }
    }

    #[test]
    fn the_bootstrap_mode_restricts_founding_but_not_joining() {
        let member = SeedState::Member { cluster: ClusterId(5) };
        for (bootstrap, has_token, founds) in [
            (Bootstrap::Majority, false, [true, true]),
            (Bootstrap::Majority, true, [false, true]),
            (Bootstrap::default(), false, [false, true]),
            (Bootstrap::Never, false, [false, false]),
        ] {
            let node = Candidate { bootstrap, has_token, ..candidate(InstanceId(7)) };
            let with = |third| super::decide(node, &seeds(), &single(&[fresh(7), fresh(8), third]));
            assert_eq!(
                [SeedState::Silent, fresh(9)].map(|third| matches!(with(third), Decision::Found { .. })),
                founds
            );
            assert_eq!(with(member.clone()), Decision::Join("c:1".into()));
        }
    }

    fn seeds() -> Vec<String> {
        normalize(&["c:1".into(), "A:1".into(), "b:1".into(), "a:1 ".into()])
    }

    fn fresh(instance: u64) -> SeedState {
        SeedState::Fresh {
            instance: InstanceId(instance),
            seeds: vec!["b:1".into(), "a:1".into(), "c:1".into()],
        }
    }

    #[test]
    fn majority_of_fresh_seeds_founds_with_positional_ids() {
        assert_eq!(seeds(), ["a:1", "b:1", "c:1"]);
        let answers = [SeedState::Silent, fresh(7), fresh(8)];
        let Decision::Found { me, founders } = decide(InstanceId(8), &seeds(), &answers) else {
            panic!("two of three are enough")
        };
        assert_eq!(me, NodeId(3));
        assert_eq!(founders[0], (NodeId(1), "a:1".into()), "also the silent one is a founder");
        assert_eq!(founders.len(), 3);
        let Decision::Found { founders: theirs, .. } = decide(InstanceId(7), &seeds(), &answers) else {
            panic!("the other one founds, too")
        };
        assert_eq!(founders, theirs, "every founder computes the same members");
    }

    #[test]
    fn duplicate_seed_prevents_founding() {
        let why = "the seeds a:1 and c:1 are the same node: name each node once in --seeds";
        for instance in [7, 8] {
            let decision = decide(InstanceId(instance), &seeds(), &[fresh(7), fresh(8), fresh(7)]);
            assert_eq!(decision, Decision::Wait(why.into()));
        }
    }

    #[test]
    fn a_minority_waits() {
        let decision = decide(InstanceId(8), &seeds(), &[SeedState::Silent, SeedState::Silent, fresh(8)]);
        assert_eq!(decision, Decision::Wait("1 of 3 seeds are up, 2 are needed".into()));
    }

    #[test]
    fn existing_cluster_is_joined() {
        let member = SeedState::Member { cluster: ClusterId(5) };
        let decision = decide(InstanceId(8), &seeds(), &[fresh(7), member, fresh(8)]);
        assert_eq!(decision, Decision::Join("b:1".into()));
    }

    #[test]
    fn non_seed_does_not_found() {
        let decision = decide(InstanceId(9), &seeds(), &[fresh(6), fresh(7), fresh(8)]);
        assert_eq!(decision, Decision::Wait("no seed is this node, and none knows a cluster yet".into()));
    }

    #[test]
    fn former_member_rejoins_and_never_founds() {
        let decide = |answers: [SeedState; 3]| decide_again(ClusterId(5), &single(&answers));
        let again = || SeedState::Rejoins { cluster: ClusterId(5) };
        let wait = |why: &str| Decision::Wait(why.replace('5', &ClusterId(5).to_string()));
        let none = "no seed is in cluster 5, from which this node's data is to be rebuilt";
        assert_eq!(decide([again(), fresh(7), fresh(8)]), wait(none));
        assert_eq!(decide([again(), again(), SeedState::Silent]), wait(none));
        let member = |cluster| SeedState::Member { cluster: ClusterId(cluster) };
        assert_eq!(decide([member(6), again(), member(5)]), Decision::Join("c:1".into()));
        let Decision::Wait(why) = decide([again(), member(6), SeedState::Silent]) else { panic!("another") };
        assert!(why.starts_with("b:1 is in cluster"), "{why}");
    }

    #[test]
    fn rejoining_seed_prevents_founding() {
        let answers = [fresh(7), fresh(8), SeedState::Rejoins { cluster: ClusterId(5) }];
        let Decision::Wait(why) = decide(InstanceId(8), &seeds(), &answers) else { panic!("there was one") };
        assert_eq!(why, format!("c:1 belongs to cluster {}, of which no member is up", ClusterId(5)));
    }

    #[test]
    fn mismatched_seed_lists_are_reported() {
        let other = SeedState::Fresh { instance: InstanceId(7), seeds: vec!["a:1".into(), "z:1".into()] };
        let Decision::Wait(why) = decide(InstanceId(8), &seeds(), &[other, fresh(8), SeedState::Silent])
        else {
            panic!("they do not agree")
        };
        assert_eq!(why, "a:1 was started with the seeds a:1,z:1, this node with a:1,b:1,c:1");
    }
}
