//! Reduces consecutive changes of one table to their net effect, so that a few statements can apply them.

use std::collections::BTreeMap;
use trandb_sql_types::pgoutput::{Datum, Tuple};

/// An insert has no old row, and a delete no new one. Only the replica identity of the old row is meaningful.
#[derive(Debug, Clone)]
pub(super) struct RowChange {
    pub(super) old: Option<Tuple>,
    pub(super) new: Option<Tuple>,
}

/// Changes of distinct rows. Its deletes must be applied first, and its inserts last.
pub(super) type Step = Vec<RowChange>;

/// The values of a row's identifying columns.
type Key<'a> = Vec<&'a Datum>;

#[derive(Default)]
struct StepBuilder<'a> {
    changes: Step,
    /// The position of each key's last change. None for the keys of a row that has moved from one to the other.
    last: BTreeMap<Key<'a>, Option<usize>>,
}

impl<'a> StepBuilder<'a> {
    /// Returns false if the change has to begin a new step.
    fn add(&mut self, change: &'a RowChange, columns: &[usize]) -> bool {
        let Some(row) = change.old.as_ref().or(change.new.as_ref()) else { return true };
        let key: Key<'a> = columns.iter().map(|at| &row[*at]).collect();
        let new = change.new.as_ref().unwrap_or(row);
        let new_key: Key<'a> =
            columns.iter().map(|&at| if new[at] == Datum::Unchanged { &row[at] } else { &new[at] }).collect();

        match self.last.get(&key).copied() {
            None if key == new_key => self.push(change, key),
            None if !self.last.contains_key(&new_key) => {
                self.last.extend([(key, None), (new_key, None)]);
                self.changes.push(change.clone());
            }
            Some(Some(at)) if key == new_key => match (&mut self.changes[at].new, &change.old, &change.new) {
                (Some(earlier), Some(_), Some(later)) => overlay(earlier, later),
                (earlier @ Some(_), Some(_), None) => *earlier = None,
                (None, None, _) => self.push(change, key),
                _ => return false,
            },
            _ => return false,
        }
        true
    }

    fn push(&mut self, change: &RowChange, key: Key<'a>) {
        self.last.insert(key, Some(self.changes.len()));
        self.changes.push(change.clone());
    }

    /// Leaves out the rows that were inserted and deleted again.
    fn finish(mut self) -> Step {
        self.changes.retain(|change| change.old.is_some() || change.new.is_some());
        self.changes
    }
}

fn overlay(earlier: &mut [Datum], later: &[Datum]) {
    for (earlier, later) in earlier.iter_mut().zip(later).filter(|(_, later)| **later != Datum::Unchanged) {
        earlier.clone_from(later);
    }
}

/// For a table in which the columns at the positions `key` identify a row.
pub(super) fn merged(changes: &[RowChange], key: &[usize]) -> Vec<Step> {
    let (mut steps, mut step) = (Vec::new(), StepBuilder::default());
    for change in changes {
        while !step.add(change, key) {
            steps.push(std::mem::take(&mut step).finish());
        }
    }
    steps.push(step.finish());
    steps
}

/// Keeps the original order. Only consecutive inserts share a step.
pub(super) fn in_order(changes: &[RowChange]) -> Vec<Step> {
    changes
        .chunk_by(|earlier, later| earlier.old.is_none() && later.old.is_none())
        .map(<[RowChange]>::to_vec)
        .collect()
}
