//! The row counts of a fragment.

use serde::{Deserialize, Serialize};

/// The row counts of a part of a fragment's input.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Count {
    /// The rows that were read.
    pub read: u64,
    /// The rows that passed all steps.
    pub kept: u64,
    /// Empty unless the fragment [counts its steps](super::Fragment::counts_steps).
    #[serde(default, skip_serializing_if = "StepCounts::is_empty")]
    pub steps: StepCounts,
    /// The same for the parent table of a co-located join.
    #[serde(default, skip_serializing_if = "StepCounts::is_empty")]
    pub parent_steps: StepCounts,
    /// The same for the table of each lookup.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lookup_steps: Vec<StepCounts>,
}

impl Count {
    pub(super) fn add_lookup(&mut self, number: usize, counts: &StepCounts) {
        self.lookup_steps.resize(self.lookup_steps.len().max(number + 1), StepCounts::default());
        self.lookup_steps[number].merge(counts);
    }
}

impl std::ops::AddAssign for Count {
    fn add_assign(&mut self, other: Self) {
        self.read += other.read;
        self.kept += other.kept;
        self.steps.merge(&other.steps);
        self.parent_steps.merge(&other.parent_steps);
        other.lookup_steps.iter().enumerate().for_each(|(number, counts)| self.add_lookup(number, counts));
    }
}

/// The rows that were read, followed by the rows that remained after each step.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepCounts(Vec<u64>);

impl StepCounts {
    /// The rows that passed this many leading steps.
    pub fn after(&self, steps: usize) -> u64 {
        self.0.get(steps).copied().unwrap_or(0)
    }

    /// The rows that the step at this position removed.
    pub fn removed_by(&self, step: usize) -> u64 {
        self.after(step).saturating_sub(self.after(step + 1))
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn add(&mut self, steps: usize, rows: u64) {
        if self.0.len() <= steps {
            self.0.resize(steps + 1, 0);
        }
        self.0[steps] += rows;
    }

    fn merge(&mut self, other: &Self) {
        other.0.iter().enumerate().for_each(|(steps, rows)| self.add(steps, *rows));
    }

    /// Counts the first `consumed` rows of a batch, given its selection after each step that was fully vectorized.
    pub(super) fn add_batch(&mut self, selections: &[Vec<usize>], consumed: usize) {
        self.add(0, consumed as u64);
        for (step, selection) in selections.iter().enumerate() {
            self.add(step + 1, selection.partition_point(|position| *position < consumed) as u64);
        }
    }

    /// Counts a row that has passed `passed` steps, of which [`Self::add_batch`] counts the first `vectorized`.
    pub(super) fn add_row(&mut self, vectorized: usize, passed: usize) {
        (vectorized..passed).for_each(|step| self.add(step + 1, 1));
    }
}
