//! Cluster formation: decides from the seeds' responses whether a fresh node joins a cluster, founds one or waits.
//!
//! The seed list is the initial membership. Several nodes may found the cluster concurrently: each computes the same IDs from the same
//! list, and their Raft group decides which cluster ID wins. Founding requires a majority of fresh seeds with the same list. A wiped
//! node that can reach the others therefore never founds a second cluster, because every majority includes a member of the first.
//!
//! Caveat: if a majority of a cluster's disks is wiped at once, the remaining nodes cannot stop those nodes from
//! founding a new cluster, which rejects the old members because its ID differs. [`Bootstrap`] can prevent this.

use crate::ids::{ClusterId, InstanceId, NodeId};
use serde::{Deserialize, Serialize};

/// When a node with an empty data directory may found a cluster.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Bootstrap {
    /// When a majority of the seeds are up and empty.
    #[default]
    Majority,
    /// When all seeds are up and empty, so that one surviving volume prevents it.
    All,
    /// Never: it only joins.
    Never,
}

/// The known state of one seed.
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

/// The next step of a fresh node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    /// Retry later, for this reason.
    Wait(String),
    /// Send a join request to this seed.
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

/// Decides what the node with `instance` does next. `seeds` is its own list, normalized, and `answers` holds one
/// state per seed.
///
/// # Panics
/// When there are not as many answers as seeds.
pub fn decide(
    instance: InstanceId,
    seeds: &[String],
    answers: &[SeedState],
    bootstrap: Bootstrap,
) -> Decision {
    assert_eq!(seeds.len(), answers.len(), "one answer per seed");
    for (seed, answer) in seeds.iter().zip(answers) {
        if matches!(answer, SeedState::Member { .. }) {
            return Decision::Join(seed.clone());
        }
    }
    for (seed, answer) in seeds.iter().zip(answers) {
        if let SeedState::Rejoins { cluster } = answer {
            return Decision::Wait(format!("{seed} belongs to cluster {cluster}, of which no member is up"));
        }
    }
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
            if *theirs == instance {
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
    let needed = match bootstrap {
        Bootstrap::Majority => seeds.len() / 2 + 1,
        Bootstrap::All => seeds.len(),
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
///
/// # Panics
/// When there are not as many answers as seeds.
pub fn decide_again(cluster: ClusterId, seeds: &[String], answers: &[SeedState]) -> Decision {
    assert_eq!(seeds.len(), answers.len(), "one answer per seed");
    let mut others = None;
    for (seed, answer) in seeds.iter().zip(answers) {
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

    fn decide(instance: InstanceId, seeds: &[String], answers: &[SeedState]) -> Decision {
        super::decide(instance, seeds, answers, Bootstrap::Majority)
    }

    #[test]
    fn the_bootstrap_mode_restricts_founding_but_not_joining() {
        let member = SeedState::Member { cluster: ClusterId(5) };
        for (mode, founds) in [
            (Bootstrap::Majority, [true, true]),
            (Bootstrap::All, [false, true]),
            (Bootstrap::Never, [false, false]),
        ] {
            let with = |third| super::decide(InstanceId(7), &seeds(), &[fresh(7), fresh(8), third], mode);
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
        let decide = |answers: [SeedState; 3]| decide_again(ClusterId(5), &seeds(), &answers);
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
