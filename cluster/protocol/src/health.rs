//! The availability of each partition, as seen by one node. `/readyz` and `trandb health` report it.
//!
//! A partition serves reads and writes if its leader is reachable and in contact with a majority of the
//! replicas. Writes, scans and transactions also need timestamps, which only the system group's leader can
//! issue. If that group has lost its majority, partitions that still have theirs serve only single-key reads.

use crate::ids::{NodeId, PartitionId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of partitions listed in a response, which is polled every second. The rest are only counted.
pub const PARTITIONS_NAMED_MAX: usize = 32;

/// How long a leader may hold entries without applying any before its group counts as stalled. Far above a slow sync or an election.
pub const STALL_MS: u64 = 5_000;

/// Follows a node's name in the line of [`Health::details`] that reports its verdict.
const IS_UNFIT: &str = " is unfit to lead: ";

/// Why a node judges itself unfit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Unfit {
    /// A sync of its log does not end.
    DiskStalled,
    /// Its syncs are slow, or were so recently.
    DiskSlow,
    /// Its disk has only the reserve left, or nothing.
    DiskFull,
    /// Its disk rejects writes.
    DiskReadOnly,
    /// Its memory stays full, or did so recently.
    OutOfMemory,
    /// Its disk or memory works now, but has failed it repeatedly.
    Probation,
}

impl Unfit {
    /// All reasons.
    pub const ALL: [Self; 6] = [
        Self::DiskStalled,
        Self::DiskSlow,
        Self::DiskFull,
        Self::DiskReadOnly,
        Self::OutOfMemory,
        Self::Probation,
    ];

    /// The label of `trandb_unfit`.
    pub fn label(self) -> &'static str {
        ["disk_stalled", "disk_slow", "disk_full", "disk_read_only", "out_of_memory", "probation"]
            [self as usize]
    }

    /// The line that reports this verdict of a node.
    pub fn describe(self, node: NodeId) -> String {
        format!("{node}{IS_UNFIT}{self}")
    }

    /// Whether its disk takes no puts.
    pub fn lacks_disk_space(self) -> bool {
        matches!(self, Self::DiskFull | Self::DiskReadOnly)
    }
}

impl std::fmt::Display for Unfit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::DiskStalled => "its disk is not responding",
            Self::DiskSlow => "its disk is slow",
            Self::DiskFull => "its disk is full",
            Self::DiskReadOnly => "its disk is read-only",
            Self::OutOfMemory => "it is out of memory",
            Self::Probation => "it is on probation after repeated faults",
        })
    }
}

/// A node's readiness, and the partitions that it cannot fully serve.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Health {
    /// The node is not stopping, its replicas have caught up since it started, and every partition takes reads and writes through it.
    /// While some partition does, those with a replica on an unfit node are exempt.
    pub ready: bool,
    /// Why it is not ready; empty if it is.
    pub reasons: Vec<String>,
    /// Problems that need not affect readiness: faulty replicas that others cover for, or requests that are partly rejected.
    pub details: Vec<String>,
    /// The availability of the partitions.
    pub partitions: PartitionsHealth,
}

impl Health {
    /// The details that [`Unfit::describe`] has produced. Clients construct this type, so it cannot gain a field for them.
    pub fn unfit_nodes(&self) -> Vec<String> {
        self.details.iter().filter(|line| line.contains(IS_UNFIT)).cloned().collect()
    }
}

/// Partition counts by availability.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionsHealth {
    /// All data partitions.
    pub total: u32,
    /// Partitions that serve reads and writes.
    pub reads_and_writes: u32,
    /// Partitions that serve only single-key reads.
    pub reads_only: u32,
    /// Unavailable partitions.
    pub nothing: u32,
    /// The first [`PARTITIONS_NAMED_MAX`] partitions that are not fully available.
    pub affected: Vec<Affected>,
}

/// A partition that is not fully available.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Affected {
    /// The partition.
    pub id: PartitionId,
    /// Whether it answers reads of single keys.
    pub reads: bool,
    /// The cause.
    pub lacks: Lack,
}

/// The missing prerequisite of a partition that is not fully available.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Lack {
    /// A leader that this node can reach.
    Leader,
    /// A majority of its replicas that accepts entries.
    Majority,
    /// Timestamps for writes: the system group does not serve.
    Timestamps,
    /// A writable disk at its leader.
    Disk,
}

impl Lack {
    fn allows_reads(self) -> bool {
        matches!(self, Self::Timestamps | Self::Disk)
    }
}

/// The state of a group's leader, if it is reachable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Leader {
    /// Whether it is in contact with a majority of the replicas.
    pub has_majority: bool,
    /// Whether its disk accepts writes.
    pub takes_writes: bool,
    /// Whether it has entries that it has been unable to apply for [`STALL_MS`].
    pub is_stalled: bool,
}

/// The prerequisite that the group itself lacks; none if it can commit.
fn lack(leader: Option<Leader>) -> Option<Lack> {
    match leader {
        None => Some(Lack::Leader),
        Some(Leader { has_majority: false, .. }) => Some(Lack::Majority),
        Some(Leader { takes_writes: false, .. }) => Some(Lack::Disk),
        Some(Leader { is_stalled: true, .. }) => Some(Lack::Majority),
        Some(_) => None,
    }
}

impl PartitionsHealth {
    /// Computes the availability of partitions from their leaders, with one reason for each missing prerequisite.
    pub fn assess(
        system: Option<Leader>,
        partitions: impl IntoIterator<Item = (PartitionId, Option<Leader>)>,
    ) -> (Self, Vec<String>) {
        let mut health = Self::default();
        let mut lacking: [Vec<PartitionId>; 4] = Default::default();
        let mut note = |id, leader: Option<Leader>| match lack(leader) {
            Some(Lack::Leader) => lacking[0].push(id),
            Some(Lack::Majority) if leader.is_some_and(|leader| leader.has_majority) => lacking[3].push(id),
            Some(Lack::Majority) => lacking[1].push(id),
            Some(Lack::Disk) => lacking[2].push(id),
            Some(Lack::Timestamps) | None => {}
        };
        note(PartitionId::SYSTEM, system);
        let system = lack(system);
        for (id, leader) in partitions {
            health.total += 1;
            let Some(lacks) = lack(leader).or(system.map(|_| Lack::Timestamps)) else {
                health.reads_and_writes += 1;
                continue;
            };
            note(id, leader);
            let reads = lacks.allows_reads();
            *(if reads { &mut health.reads_only } else { &mut health.nothing }) += 1;
            if health.affected.len() < PARTITIONS_NAMED_MAX {
                health.affected.push(Affected { id, reads, lacks });
            }
        }
        let [leaderless, cut_off, full, stalled] = lacking.map(|ids| (!ids.is_empty()).then(|| names(&ids)));
        let reasons = [
            leaderless.map(|ids| format!("no leader can be reached for {ids}")),
            cut_off.map(|ids| format!("no majority of the replicas can be reached for {ids}")),
            full.map(|ids| format!("the leader's disk is not writable for {ids}")),
            stalled
                .map(|ids| format!("replication is stalled in {ids}: the leader cannot commit its entries")),
            system.map(|_| "the system group is not issuing timestamps, which writes need".to_owned()),
        ];
        (health, reasons.into_iter().flatten().collect())
    }
}

/// Detects stalled groups from periodic samples of the groups that a node leads.
#[derive(Debug, Default)]
pub struct Stalls {
    /// For each group with unapplied entries: its applied index, and when that index was first seen.
    waiting: BTreeMap<PartitionId, (u64, u64)>,
}

impl Stalls {
    /// Takes the applied index of each group that has unapplied entries, and returns the stalled ones.
    pub fn observe(
        &mut self,
        now_ms: u64,
        waiting: impl IntoIterator<Item = (PartitionId, u64)>,
    ) -> BTreeSet<PartitionId> {
        let before = std::mem::take(&mut self.waiting);
        for (id, applied) in waiting {
            let unchanged = before.get(&id).copied().filter(|&(index, _)| index == applied);
            self.waiting.insert(id, unchanged.unwrap_or((applied, now_ms)));
        }
        self.waiting.iter().filter(|(_, (_, since))| now_ms >= since + STALL_MS).map(|(&id, _)| id).collect()
    }
}

/// Lists the first few partitions and counts the rest.
pub fn names(ids: &[PartitionId]) -> String {
    /// Few enough to keep a log line readable.
    const NAMES: usize = 8;
    let first: Vec<String> = ids.iter().take(NAMES).map(PartitionId::to_string).collect();
    match ids.len().saturating_sub(NAMES) {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: Leader = Leader { has_majority: true, takes_writes: true, is_stalled: false };

    fn assess(system: Option<Leader>, leaders: &[Option<Leader>]) -> (PartitionsHealth, Vec<String>) {
        PartitionsHealth::assess(system, (1..).map(PartitionId).zip(leaders.iter().copied()))
    }

    #[test]
    fn every_partition_with_a_leader_that_can_commit_serves() {
        let (health, reasons) = assess(Some(LEADER), &[Some(LEADER), Some(LEADER)]);
        let expected = PartitionsHealth { total: 2, reads_and_writes: 2, ..PartitionsHealth::default() };
        assert_eq!((health, reasons), (expected, Vec::new()));
    }

    /// When three nodes are stopped in turn, the last one ends up leading every group.
    #[test]
    fn a_leader_without_a_majority_serves_nothing() {
        let alone = Leader { has_majority: false, ..LEADER };
        let (health, reasons) = assess(Some(alone), &[Some(alone), Some(alone)]);
        assert_eq!((health.reads_and_writes, health.reads_only, health.nothing), (0, 0, 2));
        assert_eq!(health.affected[1], Affected { id: PartitionId(2), reads: false, lacks: Lack::Majority });
        assert_eq!(
            reasons,
            [
                "no majority of the replicas can be reached for p0, p1, p2",
                "the system group is not issuing timestamps, which writes need"
            ]
        );
    }

    #[test]
    fn without_the_system_group_or_with_a_full_disk_there_are_reads_only() {
        let (health, reasons) = assess(None, &[Some(LEADER), None]);
        assert_eq!((health.reads_and_writes, health.reads_only, health.nothing), (0, 1, 1));
        assert_eq!(health.affected[0].lacks, Lack::Timestamps);
        assert_eq!(reasons[0], "no leader can be reached for p0, p2");
        let full = Leader { takes_writes: false, ..LEADER };
        let (health, reasons) = assess(Some(LEADER), &[Some(LEADER), Some(full)]);
        assert_eq!((health.reads_and_writes, health.reads_only, health.nothing), (1, 1, 0));
        assert_eq!(reasons, ["the leader's disk is not writable for p2"]);
    }

    #[test]
    fn a_stalled_partition_is_reported_apart_from_a_lost_majority() {
        let stalled = Leader { is_stalled: true, ..LEADER };
        let cut_off = Leader { has_majority: false, ..stalled };
        let (health, reasons) = assess(Some(LEADER), &[Some(LEADER), Some(stalled), Some(cut_off)]);
        assert_eq!((health.reads_and_writes, health.nothing), (1, 2));
        assert_eq!(
            reasons,
            [
                "no majority of the replicas can be reached for p3",
                "replication is stalled in p2: the leader cannot commit its entries"
            ]
        );
    }

    #[test]
    fn only_a_group_that_applies_nothing_for_the_whole_time_is_stalled() {
        let (stuck, busy, sporadic) = (PartitionId(1), PartitionId(2), PartitionId(3));
        let mut stalls = Stalls::default();
        assert!(stalls.observe(0, [(stuck, 7), (busy, 7), (sporadic, 7)]).is_empty());
        assert!(stalls.observe(STALL_MS - 1, [(stuck, 7), (busy, 8)]).is_empty());
        assert_eq!(stalls.observe(STALL_MS, [(stuck, 7), (busy, 8), (sporadic, 7)]), [stuck].into());
        assert!(stalls.observe(STALL_MS + 1, [(stuck, 8)]).is_empty());
    }

    #[test]
    fn response_lists_a_limited_number_of_partitions() {
        let (health, reasons) = assess(Some(LEADER), &[None; 1000]);
        assert_eq!((health.total, health.nothing, health.affected.len()), (1000, 1000, PARTITIONS_NAMED_MAX));
        assert_eq!(reasons, ["no leader can be reached for p1, p2, p3, p4, p5, p6, p7, p8 and 992 more"]);
    }
}
