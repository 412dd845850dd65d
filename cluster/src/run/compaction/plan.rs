//! One merge: its inputs, the bounds of its outputs, and their place among the partition's runs.

use crate::key::keyspace_of;
use crate::run::{RunBuilder, Tier};
use std::ops::Range;

/// The role of a run that lies between a merge's first and last input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Input,
    /// It stays before the outputs.
    Older,
    /// It stays after them.
    Newer,
}

/// Where one output of a merge ends and the next begins. The versions of a key are never separated.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Cuts {
    /// An output ends at this size. With an eighth of it, it also ends with its keyspace, which leaves a gap for other keyspaces.
    pub(super) run_bytes: Option<u64>,
    /// An output also ends before each of these keys, which are sorted.
    pub(super) keys: Vec<Box<[u8]>>,
}

impl Cuts {
    /// Whether `output` must end before this key.
    #[inline]
    pub(in crate::run) fn is_before(&self, key: &[u8], output: &RunBuilder) -> bool {
        let (Some(run_bytes), (bytes, last)) = (self.run_bytes, output.progress()) else { return false };
        let passes_key = || {
            let next = self.keys.partition_point(|cut| **cut <= *last);
            self.keys.get(next).is_some_and(|cut| **cut <= *key)
        };
        let is_due = bytes >= run_bytes
            || bytes >= run_bytes / 8 && keyspace_of(key) != keyspace_of(last)
            || passes_key();
        bytes > 0 && is_due && key != last
    }
}

/// A merge to run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Compaction {
    /// The positions from its first input to its last.
    pub span: Range<usize>,
    /// One for each of these.
    pub(super) roles: Vec<Role>,
    /// Where the outputs go.
    pub tier: Tier,
    /// No other run has older versions of the inputs' keys, so tombstones can be discarded.
    pub includes_oldest: bool,
    /// The bounds of its outputs.
    pub cuts: Cuts,
}

impl Compaction {
    /// Merges neighbours into one run.
    pub fn of(span: Range<usize>, tier: Tier) -> Self {
        let (roles, includes_oldest) = (vec![Role::Input; span.len()], span.start == 0);
        Self { span, roles, tier, includes_oldest, cuts: Cuts::default() }
    }

    /// Its inputs, oldest first, from a list with an element for each run of the partition.
    pub fn inputs<'a, T>(&'a self, runs: &'a [T]) -> impl Iterator<Item = &'a T> {
        runs[self.span.clone()]
            .iter()
            .zip(&self.roles)
            .filter(|(_, role)| **role == Role::Input)
            .map(|(run, _)| run)
    }

    /// Whether every run of its span is an input.
    pub fn is_contiguous(&self) -> bool {
        self.roles.iter().all(|role| *role == Role::Input)
    }

    /// Replaces its inputs in such a list. Returns the new positions of its span.
    pub fn splice<T>(&self, runs: &mut Vec<T>, outputs: Vec<T>) -> Range<usize> {
        let (mut older, mut newer) = (Vec::new(), Vec::new());
        for (run, role) in runs.drain(self.span.clone()).zip(&self.roles) {
            match role {
                Role::Input => {}
                Role::Older => older.push(run),
                Role::Newer => newer.push(run),
            }
        }
        let (start, count) = (self.span.start, older.len() + outputs.len() + newer.len());
        runs.splice(start..start, older.into_iter().chain(outputs).chain(newer));
        start..start + count
    }
}
