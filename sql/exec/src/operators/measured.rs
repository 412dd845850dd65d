//! The figures of plan nodes for `EXPLAIN ANALYZE`.

use super::Exec;
use std::collections::BTreeMap;
use trandb_sql_expr::plan::{Plan, Scan};
use trandb_sql_expr::pushdown::{Count, Step, StepCounts};

/// The figures of a plan node.
#[derive(Debug, Default, Clone, Copy)]
pub struct Measured {
    /// How often it ran.
    pub runs: u64,
    /// The rows that it returned in all runs.
    pub rows: u64,
    /// Of a scan: the rows that its filter removed.
    pub left_out: u64,
    /// The microseconds spent in it and its inputs.
    pub time: i64,
    /// A join has changed its method.
    pub has_switched: bool,
    /// Of a scan: it was joined with its parent table at the partition leaders.
    pub is_colocated: bool,
    /// Of a scan: the rows that this join removed.
    pub unmatched: u64,
    /// Of a scan: the rows that the runtime filters of its fragment removed. They are included in `rows`.
    pub runtime_filtered: u64,
    /// Of a scan: the rows that all steps of its fragment removed.
    pub removed_in_fragment: u64,
    /// Of a scan: the number of hash joins in its fragment.
    pub hash_joins: usize,
}

/// Identifies a part of a plan for as long as the plan does not move.
pub fn place_of<T>(part: &T) -> usize {
    std::ptr::from_ref(part) as usize
}

/// Identifies a plan node. A scan has the same place with and without its [`Plan`].
pub fn place_of_node(plan: &Plan) -> usize {
    if let Plan::Scan(scan) = plan { place_of(scan) } else { place_of(plan) }
}

impl Exec<'_> {
    /// Measures the nodes of all plans that run from now on.
    pub fn measure(&mut self) {
        self.measured = Some(BTreeMap::new());
    }

    /// The figures, by [place](place_of_node).
    pub fn measured(self) -> BTreeMap<usize, Measured> {
        self.measured.unwrap_or_default()
    }

    pub(super) fn note(&mut self, part: usize, note: impl FnOnce(&mut Measured)) {
        if let Some(measured) = &mut self.measured {
            note(measured.entry(part).or_default());
        }
    }

    /// The current time, if plans are measured.
    pub(super) fn measuring_time(&self) -> Option<i64> {
        self.measured.as_ref().map(|_| self.database.now())
    }
}

/// The plan nodes that a list of steps replaces. They have no operator that could count their rows.
#[derive(Clone)]
pub(super) struct FragmentNodes<'p> {
    /// Its filter, if it has one, is the first step of a measured fragment.
    pub(super) scan: &'p Scan,
    /// The place of each node above the scan, and the number of steps that produce its rows.
    pub(super) above: Vec<(usize, usize)>,
}

impl FragmentNodes<'_> {
    fn scan_steps(&self) -> usize {
        usize::from(self.scan.filter.is_some())
    }

    fn all(&self) -> impl Iterator<Item = (usize, usize)> {
        self.above.iter().copied().chain([(place_of(self.scan), self.scan_steps())])
    }

    pub(super) fn note_start(&self, exec: &mut Exec<'_>) {
        self.all().for_each(|(place, _)| exec.note(place, |node| node.runs += 1));
    }

    /// Adds the row counts of a result, and the time that the statement has waited for it.
    pub(super) fn note_rows(&self, counts: &StepCounts, time: i64, exec: &mut Exec<'_>) {
        self.note_rows_above(counts, time, exec);
        exec.note(place_of(self.scan), |scan| {
            scan.rows += counts.after(self.scan_steps());
            scan.time += time;
        });
        self.note_filter(counts, exec);
    }

    /// The same without the scan.
    pub(super) fn note_rows_above(&self, counts: &StepCounts, time: i64, exec: &mut Exec<'_>) {
        for &(place, steps) in &self.above {
            exec.note(place, |node| {
                node.rows += counts.after(steps);
                node.time += time;
            });
        }
    }

    /// The same for the rest of a running scan, whose operator counts the rows that it receives.
    pub(super) fn note_rest(&self, count: &Count, exec: &mut Exec<'_>) {
        let removed_later = count.steps.after(self.scan_steps()).saturating_sub(count.kept);
        exec.note(place_of(self.scan), |scan| scan.rows += removed_later);
        self.note_filter(&count.steps, exec);
    }

    fn note_filter(&self, counts: &StepCounts, exec: &mut Exec<'_>) {
        if self.scan.filter.is_some() {
            exec.note(place_of(self.scan), |scan| scan.left_out += counts.removed_by(0));
        }
    }

    /// Adds the rows that were removed by steps without a plan node of their own, and by a co-located join.
    pub(super) fn note_joins(&self, steps: &[Step], counts: &StepCounts, exec: &mut Exec<'_>) {
        exec.note(place_of(self.scan), |scan| {
            for (position, step) in steps.iter().enumerate() {
                match step {
                    Step::RuntimeFilter(..) => scan.runtime_filtered += counts.removed_by(position),
                    Step::Join(_) => scan.unmatched += counts.removed_by(position),
                    _ if step.as_lookup().is_some() => scan.unmatched += counts.removed_by(position),
                    _ => {}
                }
            }
        });
    }
}
