//! Consistency audit: the leader compares the reports of a partition's replicas to find the faulty ones.
//!
//! Each replica reports its digest at one log index, and whether its memory passed [`crate::partition`]'s check. Digests are
//! updated as entries are applied, so they reflect the state that the log produced even if the data in memory was damaged later:
//!
//! ```text
//!           digest   memory
//!  n1       d        sound      ─┐ a majority of the voters has d:
//!  n2       d        damaged     ├▶ n2 is damaged, and is rebuilt from n1
//!  n3       e        sound      ─┘ n3 differs, and is rebuilt from n1
//! ```
//!
//! Without a majority the correct digest is unknown, so an alarm is raised and nothing is rebuilt. A damaged
//! replica is faulty regardless of the other reports; if all sound replicas agree, it is rebuilt from them.
//!
//! **Caveat:** digests cover only the newest value of each key and the existence of transaction state. Damage
//! to an older version is not detected.

use crate::digest::Digest;
use crate::ids::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// A replica's report on its own state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The replica's node.
    pub node: NodeId,
    /// The log index that the digest belongs to.
    pub index: u64,
    /// Its digest right after that entry.
    pub digest: Digest,
    /// The memory check has found no damage so far, and no other fault was detected.
    pub sound: bool,
}

/// The fault of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fault {
    /// Its data differs from the applied entries: its memory or a run on disk is corrupt.
    Damaged,
    /// Its digest differs from the majority's at the same log index.
    Differs,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Damaged => "its data is not what was written",
            Self::Differs => "it differs from the majority",
        })
    }
}

/// The result of comparing the reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// No fault was found. Replicas that did not report are not assessed.
    Agree,
    /// Some replicas are faulty and must be rebuilt from a correct one.
    Wrong {
        /// The faulty replicas and their faults; sorted, never empty.
        replicas: Vec<(NodeId, Fault)>,
        /// The correct replicas; sorted, never empty.
        lenders: Vec<NodeId>,
    },
    /// Some replicas are faulty, but they cannot be identified, or no replica has the correct data.
    Undecided {
        /// The reported digests, sorted by node.
        digests: Vec<(NodeId, Digest)>,
    },
}

/// Compares the reports of a partition's replicas at log index `index`. Reports at other indices, reports
/// from non-voters and duplicates from the same node are ignored.
pub fn judge(voters: &[NodeId], index: u64, reports: &[Report]) -> Verdict {
    let mut by_node: BTreeMap<NodeId, Report> = BTreeMap::new();
    for report in reports.iter().filter(|report| report.index == index && voters.contains(&report.node)) {
        by_node.entry(report.node).or_insert(*report);
    }
    let reports: Vec<Report> = by_node.into_values().collect();
    let Some(first) = reports.first() else { return Verdict::Agree };
    if reports.iter().all(|report| report.sound && report.digest == first.digest) {
        return Verdict::Agree;
    }
    let undecided =
        || Verdict::Undecided { digests: reports.iter().map(|one| (one.node, one.digest)).collect() };
    let Some(right) = majority(voters.len(), &reports).or_else(|| common(&reports)) else {
        return undecided();
    };
    let lenders: Vec<NodeId> =
        reports.iter().filter(|one| one.sound && one.digest == right).map(|one| one.node).collect();
    if lenders.is_empty() {
        return undecided();
    }
    let fault = |one: &Report| match one {
        Report { sound: false, .. } => Some((one.node, Fault::Damaged)),
        Report { digest, .. } if *digest != right => Some((one.node, Fault::Differs)),
        _ => None,
    };
    Verdict::Wrong { replicas: reports.iter().filter_map(fault).collect(), lenders }
}

/// The digest of a majority of the voters. Damaged replicas count, because their digests reflect the applied entries.
fn majority(voters: usize, reports: &[Report]) -> Option<Digest> {
    let votes = |digest: Digest| reports.iter().filter(|report| report.digest == digest).count();
    reports.iter().map(|report| report.digest).find(|&digest| votes(digest) * 2 > voters)
}

/// The digest that all sound replicas have, if there is one.
fn common(reports: &[Report]) -> Option<Digest> {
    let mut sound = reports.iter().filter(|report| report.sound).map(|report| report.digest);
    let first = sound.next()?;
    sound.all(|digest| digest == first).then_some(first)
}
