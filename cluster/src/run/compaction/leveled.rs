//! Leveled compaction: levels of runs that do not overlap, each about a tenth of the one below.
//!
//! ```text
//! new     [──────────────────────────────]      checkpoints, merged four at a time into the level below
//!         [──────────────────────────────]
//! 1       [──────────────][──────────────]      over its size: one run is merged with those that it overlaps
//! 0       [──][──][──][──][──][──][──][──]
//! ```
//!
//! Levels are not stored. A run is one level above the highest earlier run that it overlaps, so any list of runs has levels, and a run
//! that overlaps nothing reaches the bottom without being rewritten.
//!
//! | rule | inputs |
//! |---|---|
//! | size | of a level that is too large, the run with the least overlap, and the runs below it |
//! | new | four or more levels above those that have a size, and the runs below them |
//! | sweep | once a third of the partition is garbage below the GC floor: every run in turn, from the top level down |
//! | small | eight neighbours of a level that together are about as large as one run |
//!
//! A run that overlaps too much is first cut into pieces, so the size of a merge does not depend on the size of the partition.

use super::plan::{Compaction, Cuts, Role};
use super::{Candidate, FAN_IN, Policy, has_garbage, tier_of};
use crate::fault::{Planted, is_planted};
use crate::timestamp::Timestamp;

/// A level may grow to this part of the one below.
const RATIO: u64 = 10;

/// Levels of new runs that are merged at once, at least.
const NEW_LEVELS: usize = 4;

/// Any level may grow to this many full runs before the size rule applies to it.
const NEW_LEVEL_RUNS_MAX: u64 = 8;

/// A merge reads about this many full runs of the level below, at most.
const OVERLAP_RUNS_MAX: u64 = 12;

/// Runs smaller than this part of a full one count as this large.
const SMALL_PART: u64 = 128;

/// The positions of each level's runs in key order, from the bottom up.
fn levels_of(keys: &[(&[u8], &[u8])]) -> Vec<Vec<usize>> {
    let mut levels: Vec<Vec<usize>> = Vec::new();
    for (position, &(first, last)) in keys.iter().enumerate() {
        let place = |level: &[usize]| level.partition_point(|&other| keys[other].1 < first);
        let overlaps =
            |level: &Vec<usize>| level.get(place(level)).is_some_and(|&other| keys[other].0 <= last);
        let number = levels.iter().rposition(overlaps).map_or(0, |below| below + 1);
        if number == levels.len() {
            levels.push(Vec::new());
        }
        let nth = place(&levels[number]);
        levels[number].insert(nth, position);
    }
    levels
}

/// The number of levels of runs with these first and last keys, oldest first.
pub fn level_count(keys: &[(&[u8], &[u8])]) -> usize {
    levels_of(keys).len()
}

/// A pass over all runs that removes the garbage which existed at some time.
#[derive(Debug, Clone, Copy)]
struct Sweep {
    /// That time. The pass begins once the GC floor has reached it.
    at: Timestamp,
    /// The size of the partition at that time.
    bytes: u64,
    /// Runs with a higher ID were written after the pass began. None until it has.
    last_id: Option<u64>,
}

/// Plans the merges of one partition, one at a time. Its state is not durable: after a restart, the garbage is noticed again.
#[derive(Debug)]
pub struct Leveled {
    run_bytes: u64,
    sweep: Option<Sweep>,
    finished: Option<Sweep>,
}

impl Leveled {
    /// With outputs of about `run_bytes`.
    pub fn new(run_bytes: u64) -> Self {
        Self { run_bytes, sweep: None, finished: None }
    }

    /// The free space that a merge needs at most, if no run is larger than `largest_bytes`.
    pub fn merge_bytes_max(run_bytes: u64, largest_bytes: u64) -> u64 {
        (OVERLAP_RUNS_MAX + NEW_LEVELS as u64) * run_bytes.max(largest_bytes)
    }

    /// The GC floor at which the next sweep begins.
    pub fn reclaimable_at(&self) -> Option<Timestamp> {
        self.sweep.filter(|sweep| sweep.last_id.is_none()).map(|sweep| sweep.at)
    }

    /// Begins a sweep of the garbage below the GC floor, unless one is running.
    pub fn request_sweep(&mut self, floor: Timestamp, runs: &[Candidate<'_>]) {
        let (bytes, last_id) =
            (runs.iter().map(|run| run.info.summary.bytes).sum(), runs.iter().map(|run| run.info.id).max());
        self.sweep =
            self.sweep.filter(|sweep| sweep.last_id.is_some()).or(Some(Sweep { at: floor, bytes, last_id }));
    }

    /// The next merge among a partition's runs, oldest first.
    pub fn plan(&mut self, policy: &Policy, runs: &[Candidate<'_>]) -> Option<Compaction> {
        let keys: Vec<_> = runs.iter().map(|run| run.keys).collect();
        let levels = Levels { runs, levels: levels_of(&keys), policy, run_bytes: self.run_bytes };
        if let Some(run) = policy.dropped(runs) {
            return Some(levels.rewrite(run));
        }
        self.notice_garbage(runs);
        levels
            .oversized()
            .or_else(|| levels.new_runs())
            .or_else(|| self.continue_sweep(&levels))
            .or_else(|| levels.small())
            .or_else(|| policy.aged(runs))
    }

    fn notice_garbage(&mut self, runs: &[Candidate<'_>]) {
        let Some(last) = runs.last().map(|run| run.info) else { return };
        let bytes = runs.iter().map(|run| run.info.summary.bytes).sum();
        // The live size is an estimate, so a sweep of the same data is repeated only while it frees much.
        let is_futile =
            self.finished.is_some_and(|sweep| sweep.at == last.until && bytes > sweep.bytes / 4 * 3);
        let is_wanted = has_garbage(bytes, last.live_bytes) && !is_futile;
        self.sweep = match self.sweep {
            Some(sweep) => (is_wanted || sweep.last_id.is_some()).then_some(sweep),
            None => is_wanted.then_some(Sweep { at: last.until, bytes, last_id: None }),
        };
    }

    fn continue_sweep(&mut self, levels: &Levels<'_>) -> Option<Compaction> {
        let sweep = self.sweep.as_mut().filter(|sweep| sweep.at <= levels.policy.floor)?;
        let newest_id = levels.runs.iter().map(|run| run.info.id).max().unwrap_or(0);
        let (at, last_id) = (sweep.at, *sweep.last_id.get_or_insert(newest_id));

        let mut is_finished = true;
        for (level, runs) in levels.levels.iter().enumerate().rev() {
            for &run in runs {
                let info = &levels.runs[run].info;
                // A run of internal keys alone has no oldest version.
                let oldest =
                    if info.summary.oldest == Timestamp::MAX { info.until } else { info.summary.oldest };
                if oldest > at || level == 0 && info.id > last_id {
                    continue;
                }
                is_finished = false;
                let merge =
                    if level == 0 { levels.checked(levels.rewrite(run)) } else { levels.push(run, level) };
                if merge.is_some() {
                    return merge;
                }
            }
        }
        if is_finished {
            self.finished = self.sweep.take();
        }
        None
    }
}

/// A partition's runs by level.
struct Levels<'a> {
    runs: &'a [Candidate<'a>],
    levels: Vec<Vec<usize>>,
    policy: &'a Policy,
    run_bytes: u64,
}

impl Levels<'_> {
    fn bytes(&self, runs: &[usize]) -> u64 {
        runs.iter().map(|&run| self.runs[run].info.summary.bytes).sum()
    }

    /// The runs of a level with keys from `first` to `last`.
    fn overlapping(&self, level: usize, (first, last): (&[u8], &[u8])) -> &[usize] {
        let runs = &self.levels[level];
        let rest = &runs[runs.partition_point(|&run| self.runs[run].keys.1 < first)..];
        &rest[..rest.partition_point(|&run| self.runs[run].keys.0 <= last)]
    }

    /// The size to which a level above the bottom may grow. None if that is so little that the level is left to new runs.
    fn target(&self, level: usize) -> Option<u64> {
        let top = self.bytes(self.levels.last()?).max(self.run_bytes / SMALL_PART);
        let target = self.bytes(&self.levels[0]) / RATIO.saturating_pow(level as u32);
        (target >= (NEW_LEVELS as u64 * top).min(self.run_bytes / 2)).then_some(target)
    }

    fn oversized(&self) -> Option<Compaction> {
        self.levels.iter().enumerate().skip(1).find_map(|(level, runs)| {
            if self.bytes(runs) <= self.target(level).unwrap_or(NEW_LEVEL_RUNS_MAX * self.run_bytes) {
                return None;
            }
            let mut runs = runs.clone();
            runs.sort_by_cached_key(|&run| {
                let below = self.bytes(self.overlapping(level - 1, self.runs[run].keys));
                below.saturating_mul(100) / self.bytes(&[run]).max(1)
            });
            runs.into_iter().find_map(|run| self.push(run, level))
        })
    }

    fn new_runs(&self) -> Option<Compaction> {
        let first = (1..self.levels.len()).find(|&level| self.target(level).is_none())?;
        let mut inputs = self.levels.get(first..first + NEW_LEVELS)?.concat();
        for level in &self.levels[first + NEW_LEVELS..] {
            if self.bytes(&inputs) + self.bytes(level) > NEW_LEVEL_RUNS_MAX * self.run_bytes {
                break;
            }
            inputs.extend(level);
        }
        let keys = || inputs.iter().map(|&run| self.runs[run].keys);
        let bounds = (keys().map(|keys| keys.0).min()?, keys().map(|keys| keys.1).max()?);
        inputs.extend(self.overlapping(first - 1, bounds));
        self.checked(self.merge(&inputs, first - 1))
    }

    fn small(&self) -> Option<Compaction> {
        let is_due = |runs: &&[usize]| {
            let sizes = || runs.iter().map(|&run| self.bytes(&[run]).max(self.run_bytes / SMALL_PART));
            let total: u64 = sizes().sum();
            total <= 2 * self.run_bytes
                && sizes().all(|bytes| bytes * 3 <= total)
                && runs.iter().all(|&run| self.runs[run].info.tier == self.runs[runs[0]].info.tier)
        };
        self.levels.iter().enumerate().find_map(|(level, runs)| {
            let merge = |runs: &[usize]| {
                self.checked(Compaction { cuts: Cuts::default(), ..self.merge(runs, level) })
            };
            runs.windows(FAN_IN).filter(is_due).find_map(merge)
        })
    }

    /// Merges a run into the level below, or cuts it into pieces if it overlaps too much of that.
    fn push(&self, run: usize, level: usize) -> Option<Compaction> {
        let below = self.overlapping(level - 1, self.runs[run].keys);
        let bytes_max = (OVERLAP_RUNS_MAX * self.run_bytes).min(self.policy.free_disk_bytes / 2);
        if below.len() < 2 || self.bytes(below) <= bytes_max {
            return self.checked(self.merge(&[below, &[run]].concat(), level - 1));
        }

        let (mut merge, mut piece) = (self.rewrite(run), 0);
        for &other in below {
            let bytes = self.bytes(&[other]);
            if piece > 0 && piece + bytes > bytes_max {
                merge.cuts.keys.push(self.runs[other].keys.0.into());
                piece = 0;
            }
            piece += bytes;
        }
        self.checked(merge)
    }

    /// Rewrites a run in its place.
    fn rewrite(&self, run: usize) -> Compaction {
        self.merge(&[run], 0)
    }

    /// A merge into a level. The inputs must include every run that overlaps one of them and is in a level between two of theirs.
    fn merge(&self, inputs: &[usize], level: usize) -> Compaction {
        let (first, last) =
            inputs.iter().fold((usize::MAX, 0), |(first, last), &run| (first.min(run), last.max(run)));
        let mut roles = vec![Role::Newer; self.runs.len()];
        self.levels[..=level].iter().flatten().for_each(|&run| roles[run] = Role::Older);
        inputs.iter().for_each(|&run| roles[run] = Role::Input);
        if first < last && is_planted(Planted::LeveledMergeSkipsRun) {
            roles[first] = Role::Newer;
        }

        let has_older = |&input: &usize| {
            let (first, last) = self.runs[input].keys;
            let mut earlier = self.runs[..input].iter().zip(&roles);
            earlier.any(|(run, role)| *role != Role::Input && run.keys.0 <= last && first <= run.keys.1)
        };
        Compaction {
            span: first..last + 1,
            tier: tier_of(inputs.iter().map(|&run| &self.runs[run])),
            includes_oldest: !inputs.iter().any(has_older),
            roles: roles[first..=last].to_vec(),
            cuts: Cuts { run_bytes: Some(self.run_bytes), keys: Vec::new() },
        }
    }

    /// None if an input is excluded, or the outputs might not fit on the disk.
    fn checked(&self, merge: Compaction) -> Option<Compaction> {
        let stored: u64 = merge.inputs(self.runs).map(|run| run.info.stored_bytes).sum();
        let last = self.runs.last()?.info;
        let kept = if last.until <= self.policy.floor { stored.min(last.live_bytes) } else { stored };
        let is_possible =
            kept <= self.policy.free_disk_bytes && merge.inputs(self.runs).all(|run| !run.is_excluded);
        is_possible.then_some(merge)
    }
}
