//! Ranges of keys in which scans have found only tombstones. Compaction has to keep these while their history is retained, so later scans skip them.

use super::Run;
use crate::timestamp::Timestamp;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

/// A shorter range is not remembered.
const TOMBSTONES_MIN: usize = if cfg!(test) { 2 } else { 256 };

/// The gaps of one partition. A new one replaces the oldest.
const GAPS_MAX: usize = 32;

/// No key from `first` to `last` has a value at a snapshot from `from` to `until`.
#[derive(Debug, Clone)]
pub(super) struct Gap {
    pub(super) first: Vec<u8>,
    pub(super) last: Vec<u8>,
    pub(super) from: Timestamp,
    pub(super) until: Timestamp,
    pub(super) tombstones: usize,
}

/// The gaps of a list of runs, with their IDs. The newest run has them.
#[derive(Debug, Default)]
pub(super) struct Gaps(Mutex<(Vec<u64>, VecDeque<Gap>)>);

fn with_gaps<T>(runs: &[Arc<Run>], visit: impl FnOnce(&mut VecDeque<Gap>) -> T) -> Option<T> {
    let (ids, gaps) = &mut *runs.last()?.gaps.0.lock().unwrap_or_else(PoisonError::into_inner);
    if !ids.iter().copied().eq(runs.iter().map(|run| run.id)) {
        (*ids, *gaps) = (runs.iter().map(|run| run.id).collect(), VecDeque::new());
    }
    Some(visit(gaps))
}

/// A known gap that contains the key at this snapshot.
pub(super) fn find(runs: &[Arc<Run>], key: &[u8], at: Timestamp) -> Option<Gap> {
    let contains =
        |gap: &&Gap| (gap.from..=gap.until).contains(&at) && (&*gap.first..=&*gap.last).contains(&key);
    with_gaps(runs, |gaps| gaps.iter().rev().find(contains).cloned())?
}

/// Remembers a gap if it is long.
pub(super) fn remember(runs: &[Arc<Run>], gap: Option<Gap>) {
    let Some(gap) = gap.filter(|gap| gap.tombstones >= TOMBSTONES_MIN) else { return };
    with_gaps(runs, |gaps| {
        gaps.drain(..(gaps.len() + 1).saturating_sub(GAPS_MAX));
        gaps.push_back(gap);
    });
}
