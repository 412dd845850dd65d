//! A node's verdict on its own fitness, and decisions based on the verdicts of a group's voters.
//!
//! A node whose disk or memory has failed it stays unfit for a while after it has recovered, and twice as long after each relapse. So
//! leaders do not follow a disk that alternates between slow and fast.

use std::collections::VecDeque;
use trandb_cluster::health::Unfit;
use trandb_cluster::ids::NodeId;

/// A sync that is pending for this long has stalled.
const STALL_MS: u64 = 1_000;

/// The time over which syncs are judged, and how many of them must be slow at least.
const WINDOW_MS: u64 = 5_000;
const SLOW_SYNCS_MIN: u64 = 3;

/// Memory that is full for a shorter time only makes writers wait.
const FULL_MEMORY_MS: u64 = 1_000;

/// How long a node stays unfit after its recovery. The time starts over after [`PROBATION_MS_MAX`] of fitness.
const PROBATION_MS: u64 = 15_000;
const PROBATION_MS_MAX: u64 = 600_000;

/// The most time that counts between two samples. A process that was frozen must not blame its disk.
const GAP_MS_MAX: u64 = 500;

/// The measurements since the last sample.
#[derive(Debug, Default, Clone, Copy)]
pub struct Sample {
    /// The syncs of the log that have ended.
    pub syncs: u64,
    /// Those of them that were slow, and their total time.
    pub slow_syncs: u64,
    /// See [`Self::slow_syncs`].
    pub slow_ms: u64,
    /// For how long the running sync has been pending, beyond what its size explains.
    pub pending_ms: u64,
    /// Why the disk rejects puts: it is full or read-only.
    pub disk: Option<Unfit>,
    /// Memory is too full to accept puts.
    pub is_memory_full: bool,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub struct Fitness {
    window: VecDeque<(u64, Sample)>,
    sampled_at: u64,
    pending_ms: u64,
    full_memory_ms: u64,
    /// The last fault, and when it was last seen.
    fault: Option<(Unfit, u64)>,
    probation_ms: u64,
}

impl Fitness {
    /// Takes a sample, and returns the verdict.
    pub fn judge(&mut self, now_ms: u64, sample: Sample) -> Option<Unfit> {
        let gap_ms = now_ms.saturating_sub(std::mem::replace(&mut self.sampled_at, now_ms)).min(GAP_MS_MAX);
        self.pending_ms = sample.pending_ms.min(self.pending_ms + gap_ms);
        self.full_memory_ms = if sample.is_memory_full { self.full_memory_ms + gap_ms } else { 0 };
        self.window.push_back((now_ms, sample));
        while self.window.pop_front_if(|(at, _)| *at + WINDOW_MS <= now_ms).is_some() {}

        let is_stalled = self.pending_ms >= STALL_MS;
        let fault = match () {
            () if is_stalled => Some(Unfit::DiskSlow),
            () if self.full_memory_ms > FULL_MEMORY_MS => Some(Unfit::OutOfMemory),
            () => self.is_slow().then_some(Unfit::DiskSlow),
        };
        if let Some(fault) = fault {
            self.probation_ms = match self.fault.map(|(_, seen_at)| now_ms - seen_at) {
                Some(since_ms) if since_ms < self.probation_ms => self.probation_ms,
                Some(since_ms) if since_ms < self.probation_ms + PROBATION_MS_MAX => {
                    PROBATION_MS_MAX.min(2 * self.probation_ms)
                }
                _ => PROBATION_MS,
            };
            self.fault = Some((fault, now_ms));
        }
        let recent = self.fault.and_then(|(fault, seen_at)| match now_ms - seen_at {
            since_ms if since_ms < PROBATION_MS => Some(fault),
            since_ms => (since_ms < self.probation_ms).then_some(Unfit::Probation),
        });
        is_stalled.then_some(Unfit::DiskStalled).or(sample.disk).or(recent)
    }

    /// Whether most of the recent syncs were slow, or slow ones took most of the time.
    fn is_slow(&self) -> bool {
        let sum = |of: fn(&Sample) -> u64| self.window.iter().map(|(_, sample)| of(sample)).sum::<u64>();
        let slow = sum(|sample| sample.slow_syncs);
        slow >= SLOW_SYNCS_MIN
            && (2 * slow >= sum(|sample| sample.syncs) || 2 * sum(|sample| sample.slow_ms) >= WINDOW_MS)
    }
}

/// Whether a node with the first verdict leads better than an unfit one with the second.
pub fn outranks(verdict: Option<Unfit>, unfit: Unfit) -> bool {
    match verdict {
        None => true,
        Some(Unfit::Probation) => unfit != Unfit::Probation,
        Some(Unfit::DiskSlow) => unfit == Unfit::DiskStalled,
        Some(_) => false,
    }
}

/// Whether the voters that pass a test are a majority.
pub fn is_majority(voters: &[NodeId], passes: impl Fn(NodeId) -> bool) -> bool {
    voters.iter().filter(|voter| passes(**voter)).count() > voters.len() / 2
}

#[cfg(test)]
mod tests {
    use super::*;

    const FAST: Sample =
        Sample { syncs: 50, slow_syncs: 0, slow_ms: 0, pending_ms: 0, disk: None, is_memory_full: false };
    const SLOW: Sample = Sample { syncs: 1, slow_syncs: 1, slow_ms: 250, ..FAST };

    /// The times at which the verdict changes, with a sample every 250 ms.
    fn changes(until_ms: u64, sample_at: impl Fn(u64) -> Sample) -> Vec<(u64, Option<Unfit>)> {
        let mut fitness = Fitness::default();
        let times = (0..until_ms).step_by(250);
        let mut verdicts = Vec::from_iter(times.map(|at| (at, fitness.judge(at, sample_at(at)))));
        verdicts.dedup_by_key(|(_, verdict)| *verdict);
        verdicts.split_off(1)
    }

    #[test]
    fn a_stall_is_noticed_after_a_second_and_followed_by_probation() {
        let hung = |at: u64| if at < 5_000 { Sample { pending_ms: at, ..Sample::default() } } else { FAST };
        let expected = [(1_000, Some(Unfit::DiskStalled)), (5_000, Some(Unfit::DiskSlow)), (19_750, None)];
        assert_eq!(changes(60_000, hung), expected);
    }

    #[test]
    fn neither_occasional_slow_syncs_nor_a_frozen_process_make_a_node_unfit() {
        let hiccups = |at: u64| if at.is_multiple_of(1_000) { SLOW } else { FAST };
        assert_eq!(changes(60_000, hiccups), []);
        let mut fitness = Fitness::default();
        assert_eq!(fitness.judge(9_000, Sample { pending_ms: 9_000, ..FAST }), None);
    }

    #[test]
    fn a_disk_that_alternates_becomes_fit_only_a_few_times() {
        let alternating = |at: u64| if at % 60_000 < 10_000 { SLOW } else { FAST };
        let verdicts = changes(3_600_000, alternating);
        assert_eq!(verdicts.iter().filter(|(_, verdict)| verdict.is_none()).count(), 2, "{verdicts:?}");
    }

    #[test]
    fn a_long_probation_outranks_a_disk_that_is_slow_now() {
        let twice = |at: u64| if at % 60_000 < 10_000 { SLOW } else { FAST };
        let verdicts = Vec::from_iter(changes(119_000, twice).into_iter().map(|(_, verdict)| verdict));
        assert_eq!(
            verdicts,
            [Some(Unfit::DiskSlow), None, Some(Unfit::DiskSlow), Some(Unfit::Probation), None]
        );
        assert!(outranks(Some(Unfit::Probation), Unfit::DiskSlow));
        for (one, other) in Unfit::ALL.into_iter().flat_map(|one| Unfit::ALL.map(|other| (one, other))) {
            assert!(!(outranks(Some(one), other) && outranks(Some(other), one)), "{one:?} and {other:?}");
        }
    }

    #[test]
    fn memory_must_stay_full_and_a_disk_with_space_again_needs_no_probation() {
        let brief = |at: u64| Sample { is_memory_full: at % 2_000 < 1_000, ..FAST };
        assert_eq!(changes(60_000, brief), []);
        let lasting = |at: u64| Sample { is_memory_full: at > 0, ..FAST };
        assert_eq!(changes(60_000, lasting), [(1_250, Some(Unfit::OutOfMemory))]);
        let full = |at: u64| Sample { disk: (at == 250).then_some(Unfit::DiskFull), ..FAST };
        assert_eq!(changes(60_000, full), [(250, Some(Unfit::DiskFull)), (500, None)]);
    }
}
