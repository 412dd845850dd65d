//! Decides when to compact garbage ahead of the normal schedule: after `VACUUM`, once scans have spent as much on tombstones as a merge
//! would cost, and while disk space is low. In the last case it also invalidates the snapshots that retain the garbage.

use trandb_cluster::Timestamp;
use trandb_cluster::run::RunInfo;

/// Less garbage is never worth a merge.
const GARBAGE_BYTES_MIN: i64 = 64 << 10;

/// The garbage must exceed 1/N of the live data: for a requested merge, while disk space is low, and before a snapshot is invalidated.
const REQUEST_PART: i64 = 256;
const SHORTAGE_PART: i64 = 32;
const SNAPSHOT_PART: i64 = 16;

/// Skipping a tombstone costs a scan about as much as merging this many bytes.
const TOMBSTONE_BYTES: u64 = 64;

/// A partition's compaction requests, caused by `VACUUM`, by scans and by low disk space.
#[derive(Debug, Default)]
pub struct Garbage {
    /// A request that waits for a checkpoint of this log index.
    requested: Option<u64>,
    /// A merge is due at each of these GC floors: the earliest one that was asked for, and the latest.
    floors: Vec<Timestamp>,
    tombstones: u64,
    /// The estimate right after the last such merge. The live size is itself an estimate, so this counts as no garbage.
    baseline: i64,
    /// The GC floor of such a merge, until the baseline is taken.
    merged_at: Option<Timestamp>,
    /// Such a merge is running.
    pub is_merging: bool,
    /// Older snapshots do not hold the GC floor.
    pub oldest_snapshot_kept: Timestamp,
}

impl Garbage {
    /// Requests a merge of the data up to this log index.
    pub fn request(&mut self, applied: u64) {
        self.requested = Some(applied);
    }

    /// Whether a request waits for a checkpoint.
    pub fn is_requested(&self) -> bool {
        self.requested.is_some()
    }

    /// Counts the tombstones that a scan has passed.
    pub fn passed_tombstones(&mut self, count: usize) {
        self.tombstones += count as u64;
    }

    /// The garbage in the runs that are below a GC floor, and their live size.
    fn estimate(&self, runs: &[RunInfo], floor: Timestamp) -> (i64, i64) {
        let settled = &runs[..runs.iter().take_while(|run| run.until <= floor).count()];
        let Some(last) = settled.last() else { return (0, 0) };
        let bytes: u64 = settled.iter().map(|run| run.summary.bytes).sum();
        (bytes as i64 - last.live_bytes as i64 - self.baseline, last.live_bytes as i64)
    }

    fn exceeds(&self, runs: &[RunInfo], floor: Timestamp, part: i64) -> bool {
        let (garbage, live) = self.estimate(runs, floor);
        garbage > GARBAGE_BYTES_MIN + live / part
    }

    /// Updates the schedule from the runs of a checkpoint, which covers the log up to `index` and has this GC floor.
    pub fn review(&mut self, runs: &[RunInfo], index: u64, floor: Timestamp, is_disk_short: bool) {
        let Some(newest) = runs.last().map(|run| run.until) else { return };
        if let Some(merged_at) = self.merged_at.take_if(|_| !self.is_merging) {
            self.baseline += self.estimate(runs, merged_at).0;
        }
        let bytes: u64 = runs.iter().map(|run| run.summary.bytes).sum();
        if self.requested.take_if(|requested| *requested <= index).is_some()
            || self.tombstones * TOMBSTONE_BYTES > bytes
        {
            self.tombstones = 0;
            self.floors = vec![self.floors.first().map_or(floor, |first| floor.min(*first)), newest];
        }
        if !is_disk_short || self.merged_at.is_some() {
            return;
        }
        if self.floors.iter().all(|at| *at > newest.min(floor)) && self.exceeds(runs, floor, SHORTAGE_PART) {
            self.floors.insert(0, floor);
        } else if self.floors.is_empty() && self.exceeds(runs, newest, SHORTAGE_PART) {
            self.floors.push(newest);
        }
        if !self.exceeds(runs, floor, SHORTAGE_PART) && self.exceeds(runs, newest, SNAPSHOT_PART) {
            // Invalidate the oldest snapshots first, enough to free half of the garbage.
            let half = self.estimate(runs, newest).0 / 2;
            let enough = runs.iter().map(|run| run.until).find(|until| self.estimate(runs, *until).0 >= half);
            self.oldest_snapshot_kept = self.oldest_snapshot_kept.max(enough.unwrap_or(newest));
        }
    }

    /// The next GC floor above this one at which a merge is due.
    pub fn next_floor(&self, floor: Timestamp) -> Option<Timestamp> {
        self.floors.iter().copied().chain([self.oldest_snapshot_kept]).filter(|at| *at > floor).min()
    }

    /// Whether a merge is due at this GC floor. Requests that would free nothing are dropped.
    pub fn is_due(&mut self, runs: &[RunInfo], floor: Timestamp) -> bool {
        if self.merged_at.is_some() || self.floors.iter().all(|at| *at > floor) {
            return false;
        }
        let is_worth_it = self.exceeds(runs, floor, REQUEST_PART);
        self.floors.retain(|at| is_worth_it || *at > floor);
        is_worth_it
    }

    /// Records the start of a merge that was due at this GC floor.
    pub fn began_merge(&mut self, floor: Timestamp) {
        self.floors.retain(|at| *at > floor);
        (self.merged_at, self.is_merging) = (Some(floor), true);
    }

    /// The garbage is still there, so the request stands.
    pub fn merge_failed(&mut self) {
        self.floors.extend(self.merged_at.take());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use trandb_cluster::run::RunSummary;

    fn run(mib: u64, live_mib: u64, until: u64) -> RunInfo {
        let summary = RunSummary { bytes: mib << 20, ..RunSummary::default() };
        RunInfo { summary, live_bytes: live_mib << 20, until: Timestamp(until), ..RunInfo::default() }
    }

    #[test]
    fn little_garbage_is_merged_once_on_request_or_low_disk_space() {
        let (runs, merged) = ([run(100, 100, 10), run(1, 90, 20)], [run(95, 90, 20)]);
        type Cause = fn(&mut Garbage);
        let causes: [(Cause, bool); 3] = [
            (|garbage| garbage.request(1), false),
            (|garbage| garbage.passed_tombstones(2 << 20), false),
            (|_| (), true),
        ];
        for (cause, is_short) in causes {
            let mut garbage = Garbage::default();
            let is_due = |garbage: &mut Garbage, runs: &[RunInfo], floor, is_short| {
                garbage.review(runs, 1, Timestamp(floor), is_short);
                garbage.is_due(runs, Timestamp(floor))
            };
            assert!(!is_due(&mut garbage, &runs, 20, false));
            cause(&mut garbage);
            assert!(!is_due(&mut garbage, &runs, 15, is_short));
            assert_eq!(garbage.next_floor(Timestamp(15)), Some(Timestamp(20)));
            assert!(is_due(&mut garbage, &runs, 20, is_short));
            garbage.began_merge(Timestamp(20));
            garbage.is_merging = false;
            cause(&mut garbage);
            assert!(!is_due(&mut garbage, &merged, 20, is_short));
        }
    }

    #[test]
    fn low_disk_space_invalidates_only_snapshots_that_retain_much_garbage() {
        let kept = |runs: &[RunInfo]| {
            let mut garbage = Garbage::default();
            garbage.review(runs, 1, Timestamp(10), true);
            garbage.oldest_snapshot_kept
        };
        assert_eq!(kept(&[run(100, 100, 10), run(50, 150, 20)]), Timestamp::ZERO);
        assert_eq!(kept(&[run(100, 100, 10), run(30, 100, 20), run(20, 100, 30)]), Timestamp(20));
    }
}
