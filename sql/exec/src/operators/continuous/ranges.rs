//! Sets of times.

use serde::{Deserialize, Serialize};
use std::ops::RangeInclusive;

/// A range of the time axis. It includes its end, so that it can contain `infinity`.
pub type Times = RangeInclusive<i64>;

pub const ALL_TIME: Times = i64::MIN..=i64::MAX;

/// Ranges in ascending order that neither overlap nor touch.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Ranges(Vec<(i64, i64)>);

impl Ranges {
    pub(super) fn of(ranges: impl IntoIterator<Item = Times>) -> Self {
        let mut all: Vec<_> =
            ranges.into_iter().filter(|range| !range.is_empty()).map(Times::into_inner).collect();
        all.sort_unstable();
        Self(all).joined(1)
    }

    /// Joins neighbours that are at most this far apart.
    fn joined(mut self, distance: u64) -> Self {
        self.0.dedup_by(|(first, last), (_, end)| {
            let is_near = *first <= end.saturating_add_unsigned(distance);
            if is_near {
                *end = (*end).max(*last);
            }
            is_near
        });
        self
    }

    /// A superset of at most `count` ranges, in which the smallest gaps are closed.
    pub(super) fn coarsened(self, count: usize) -> Self {
        let Some(excess) = self.0.len().checked_sub(count + 1) else { return self };
        let mut gaps: Vec<u64> = self.0.windows(2).map(|pair| pair[1].0.abs_diff(pair[0].1)).collect();
        self.joined(*gaps.select_nth_unstable(excess).1)
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = Times> {
        self.0.iter().map(|(first, last)| *first..=*last)
    }

    pub(super) fn within(&self, window: &Times) -> Self {
        Self::of(self.0.iter().map(|(first, last)| *first.max(window.start())..=*last.min(window.end())))
    }

    pub(super) fn without(&self, hole: &Times) -> Self {
        let before = hole.start().checked_sub(1).map(|last| i64::MIN..=last);
        let after = hole.end().checked_add(1).map(|first| first..=i64::MAX);
        Self(before.iter().chain(&after).flat_map(|side| self.within(side).0).collect())
    }
}
