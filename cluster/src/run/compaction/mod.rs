//! Chooses the runs of a partition to merge next. These are the rules of size-tiered compaction. [`leveled`] compaction replaces the garbage
//! and size rules.
//!
//! | rule | inputs | purpose |
//! |---|---|---|
//! | garbage | the oldest runs, once they are below the GC floor and half again as large as their live data | frees old versions |
//! | request | all runs below the GC floor, after `VACUUM`, a shortage of space or scans that pass many tombstones | frees less garbage |
//! | dropped | one run, of which a quarter belongs to dropped keyspaces | frees dropped data |
//! | size | the cheapest eight or more neighbours, of which none has over a third of the bytes | bounds the number of runs |
//! | age | one warm run that was neither written nor read for `storage.cold_after` | moves it to the cold tier |
//!
//! The size rule at least triples the run that a version is in, so a version is rewritten a logarithmic number of times.

mod leveled;
mod plan;

pub use leveled::{Leveled, level_count};
pub use plan::{Compaction, Cuts};

use super::{RunInfo, Tier};
use crate::timestamp::Timestamp;
use std::ops::Range;

/// Runs that the size rule merges at least.
const FAN_IN: usize = 8;

/// Runs that one merge reads at most.
const INPUTS_MAX: usize = 64;

/// Smaller runs count as this large, and less garbage is not worth a merge.
const SMALL_BYTES: u64 = 64 << 10;

/// Writers slow down from the first of these numbers of runs or levels in one partition, and are slowest at the second.
const DEBT_RUNS: (usize, usize) = (40, 80);

/// A run, with the state that the compaction policy needs.
#[derive(Debug, Clone, Copy, Default)]
pub struct Candidate<'a> {
    /// Its manifest entry.
    pub info: RunInfo,
    /// See [`Run::keys`](super::Run::keys).
    pub keys: (&'a [u8], &'a [u8]),
    /// Bytes of its entries that belong to dropped keyspaces.
    pub dropped_bytes: u64,
    /// When it was last written or read for a request, in milliseconds since the epoch.
    pub touched_ms: u64,
    /// It is being merged, or is damaged.
    pub is_excluded: bool,
}

/// The inputs of the policy besides the runs.
#[derive(Debug, Clone, Copy)]
pub struct Policy {
    /// The GC floor of the last checkpoint.
    pub floor: Timestamp,
    /// Runs last touched before this are cold; none without a cold tier.
    pub cold_before_ms: Option<u64>,
    /// The size above which a merge might not fit on the disk.
    pub free_disk_bytes: u64,
}

impl Policy {
    /// The next size-tiered merge among a partition's runs, oldest first.
    pub fn plan(&self, runs: &[Candidate<'_>]) -> Option<Compaction> {
        let dropped = || self.dropped(runs).map(|run| run..run + 1);
        match self.garbage(runs).or_else(dropped).or_else(|| self.similar(runs)) {
            Some(span) => Some(Compaction::of(span.clone(), tier_of(runs[span].iter()))),
            None => self.aged(runs),
        }
    }

    fn dropped(&self, runs: &[Candidate<'_>]) -> Option<usize> {
        runs.iter().position(|run| {
            let RunInfo { summary, stored_bytes, .. } = run.info;
            let kept = summary.bytes.saturating_sub(run.dropped_bytes).min(stored_bytes);
            !run.is_excluded && run.dropped_bytes * 4 > summary.bytes && kept <= self.free_disk_bytes
        })
    }

    fn aged(&self, runs: &[Candidate<'_>]) -> Option<Compaction> {
        let before_ms = self.cold_before_ms?;
        let is_due = |run: &Candidate<'_>| {
            !run.is_excluded && run.info.tier == Tier::Warm && run.touched_ms < before_ms
        };
        runs.iter().position(is_due).map(|run| Compaction::of(run..run + 1, Tier::Cold))
    }

    /// The merge of as many of the oldest runs as are below the GC floor and fit on the disk, whatever their garbage.
    pub fn requested(&self, runs: &[Candidate<'_>]) -> Option<Compaction> {
        let span = self.longest_prefix(runs, |_, _| true)?;
        Some(Compaction::of(span.clone(), tier_of(runs[span].iter())))
    }

    fn garbage(&self, runs: &[Candidate<'_>]) -> Option<Range<usize>> {
        self.longest_prefix(runs, has_garbage)
    }

    fn longest_prefix(&self, runs: &[Candidate<'_>], is_due: fn(u64, u64) -> bool) -> Option<Range<usize>> {
        let settled = runs.iter().take_while(|run| !run.is_excluded && run.info.until <= self.floor).count();
        let fits = |&count: &usize| {
            let stored: u64 = runs[..count].iter().map(|run| run.info.stored_bytes).sum();
            stored.min(runs[count - 1].info.live_bytes) <= self.free_disk_bytes
        };
        let infos = runs[..settled.min(INPUTS_MAX)].iter().map(|run| &run.info);
        prefixes(infos, is_due).filter(fits).last().map(|count| 0..count)
    }

    fn similar(&self, runs: &[Candidate<'_>]) -> Option<Range<usize>> {
        let mut best: Option<(u64, Range<usize>)> = None;
        for start in 0..runs.len() {
            let (mut total, mut largest, mut stored) = (0, 0, 0);
            let is_eligible =
                |run: &&Candidate<'_>| !run.is_excluded && run.info.tier == runs[start].info.tier;
            for (count, run) in (1..=INPUTS_MAX).zip(runs[start..].iter().take_while(is_eligible)) {
                let bytes = run.info.summary.bytes.max(SMALL_BYTES);
                (total, largest, stored) =
                    (total + bytes, bytes.max(largest), stored + run.info.stored_bytes);
                // The cost for each run that the merge removes.
                let cost = total / (count as u64 - 1).max(1);
                let is_due = count >= FAN_IN && largest * 3 <= total && stored <= self.free_disk_bytes;
                if is_due && best.as_ref().is_none_or(|(least, _)| cost < *least) {
                    best = Some((cost, start..start + count));
                }
            }
        }
        best.map(|(_, inputs)| inputs)
    }
}

/// The tier that has most of these runs' bytes.
fn tier_of<'a>(inputs: impl Iterator<Item = &'a Candidate<'a>> + Clone) -> Tier {
    let bytes = |tier| -> u64 {
        inputs.clone().filter(|run| run.info.tier == tier).map(|run| run.info.summary.bytes).sum()
    };
    if bytes(Tier::Cold) > bytes(Tier::Warm) { Tier::Cold } else { Tier::Warm }
}

/// Whether runs of this size are worth merging for their garbage.
fn has_garbage(bytes: u64, live_bytes: u64) -> bool {
    bytes > live_bytes + live_bytes / 2 + SMALL_BYTES
}

/// The lengths of the prefixes whose size and live size pass a test.
fn prefixes<'a>(
    runs: impl Iterator<Item = &'a RunInfo>,
    is_due: fn(u64, u64) -> bool,
) -> impl Iterator<Item = usize> {
    let mut bytes = 0;
    runs.zip(1..).filter_map(move |(run, count)| {
        bytes += run.summary.bytes;
        is_due(bytes, run.live_bytes).then_some(count)
    })
}

/// The lowest GC floor above `floor` at which the garbage rule frees space.
pub fn reclaimable_at(runs: &[RunInfo], floor: Timestamp) -> Option<Timestamp> {
    prefixes(runs.iter(), has_garbage).map(|count| runs[count - 1].until).find(|until| *until > floor)
}

/// The space in the warm tier that the garbage rule frees once the GC floor has reached `floor`.
pub fn reclaimable_bytes(runs: &[RunInfo], floor: Timestamp) -> u64 {
    let settled = runs.iter().take_while(|run| run.until <= floor);
    let Some(count) = prefixes(settled, has_garbage).last() else { return 0 };
    let bytes: u64 = runs[..count].iter().map(|run| run.summary.bytes).sum();
    let warm: u64 =
        runs[..count].iter().filter(|run| run.tier == Tier::Warm).map(|run| run.stored_bytes).sum();
    (warm as f64 * (1.0 - runs[count - 1].live_bytes as f64 / bytes as f64)) as u64
}

/// How far compaction is behind in a partition with so many runs, or levels if it is leveled, from 0 to 1.
pub fn compaction_debt(runs: usize) -> f64 {
    let (first, last) = DEBT_RUNS;
    (runs.saturating_sub(first) as f64 / (last - first) as f64).min(1.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::RunSummary;

    const MIB: u64 = 1 << 20;
    const POLICY: Policy = Policy { floor: Timestamp::ZERO, cold_before_ms: None, free_disk_bytes: u64::MAX };

    fn run(bytes: u64, live_bytes: u64, until: u64) -> Candidate<'static> {
        let summary = RunSummary { bytes, ..RunSummary::default() };
        let info = RunInfo {
            summary,
            stored_bytes: bytes,
            live_bytes,
            until: Timestamp(until),
            ..RunInfo::default()
        };
        Candidate { info, touched_ms: until, ..Candidate::default() }
    }

    #[test]
    fn runs_stay_few_and_are_rewritten_rarely_whatever_their_sizes() {
        let patterns: [fn(u64) -> u64; 3] =
            [|_| MIB, |nth| if nth % 7 == 0 { 16 * MIB } else { 100 }, |nth| 1 << (nth % 25)];
        for size in patterns {
            let (mut runs, mut added, mut rewritten) = (Vec::new(), 0, 0);
            for nth in 0..3000 {
                added += size(nth);
                runs.push(run(size(nth), added, 1));
                while let Some(Compaction { span: inputs, .. }) = POLICY.plan(&runs) {
                    let bytes = runs[inputs.clone()].iter().map(|run| run.info.summary.bytes).sum();
                    rewritten += bytes;
                    runs.splice(inputs, [run(bytes, added, 1)]);
                }
                assert!(compaction_debt(runs.len()) == 0.0, "{} runs after {nth}", runs.len());
            }
            assert!(rewritten < 6 * added, "{rewritten} for {added}");
        }
    }

    #[test]
    fn overwritten_data_is_merged_once_the_floor_has_passed_it() {
        let runs = [run(MIB, MIB, 10), run(MIB / 4, MIB, 20), run(MIB, MIB, 30), run(MIB, MIB, 40)];
        let plan = |floor| Policy { floor: Timestamp(floor), ..POLICY }.plan(&runs).map(|plan| plan.span);
        assert_eq!([plan(29), plan(30), plan(40)], [None, Some(0..3), Some(0..4)]);
        assert_eq!(reclaimable_at(&runs.map(|run| run.info), Timestamp(5)), Some(Timestamp(30)));
        let freed = |floor| reclaimable_bytes(&runs.map(|run| run.info), Timestamp(floor));
        assert!(freed(29) == 0 && freed(30).abs_diff(MIB + MIB / 4) <= 1);
        assert_eq!(Policy { floor: Timestamp(40), free_disk_bytes: MIB - 1, ..POLICY }.plan(&runs), None);
    }

    #[test]
    fn dropped_data_is_removed_and_untouched_runs_become_cold() {
        let mut runs = [run(MIB, MIB, 10), run(MIB, 2 * MIB, 20)];
        let cold = |before_ms| Policy { cold_before_ms: Some(before_ms), ..POLICY };
        assert_eq!(cold(10).plan(&runs), None);
        assert_eq!(cold(11).plan(&runs), Some(Compaction::of(0..1, Tier::Cold)));
        runs[1].dropped_bytes = MIB / 2;
        assert_eq!(POLICY.plan(&runs), Some(Compaction::of(1..2, Tier::Warm)));
        runs[1].is_excluded = true;
        assert_eq!(POLICY.plan(&runs), None);
    }
}
