//! Divides the time axis into buckets.
//!
//! A time is an integer, or microseconds since 2000. Buckets never overlap, and none starts after one of its times, whatever the clocks do:
//!
//! | the local start of a bucket | the bucket starts |
//! |---|---|
//! | is skipped | at the clock change |
//! | comes twice, and the width is under a day | both times: there are two buckets |
//! | comes twice, and the width is a day or more | the first time |

use std::cell::RefCell;
use std::ops::RangeInclusive;
use std::sync::Arc;
use trandb_sql_catalog::definitions::continuous::{BucketGrid, BucketWidth};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::datetime::{SECOND, civil_from_days, zone_named};
use trandb_sql_types::value::zone::Zone;
use trandb_sql_types::value::{DAY, days_from_civil};

/// More than any offset from UTC, and less than the time between two clock changes.
const NEAR: i128 = DAY as i128;

/// A [`BucketGrid`] whose zone is resolved. It computes with 128 bits, so only its results can be out of range.
#[derive(Debug, Clone)]
pub struct Buckets {
    width: BucketWidth,
    shift: i128,
    zone: Zone,
}

/// Resolves a zone. Consecutive rows nearly always name the same one.
pub(super) fn bucket_zone(name: &Arc<str>) -> Result<Zone> {
    thread_local!(static LAST: RefCell<Option<(Arc<str>, Zone)>> = const { RefCell::new(None) });
    LAST.with_borrow_mut(|last| match last {
        Some((known, zone)) if known == name => Ok(zone.clone()),
        // An abbreviation has its latest offset.
        _ => Ok(last.insert((name.clone(), zone_named(name)?.at(36_500 * DAY))).1.clone()),
    })
}

/// The number of a day's month, counted from January of the year 0.
pub(super) fn month_number(days: i64) -> i64 {
    let (year, month, _) = civil_from_days(days);
    year * 12 + i64::from(month) - 1
}

fn saturated(time: i128) -> i64 {
    time.clamp(i64::MIN.into(), i64::MAX.into()) as i64
}

/// The first time after `before` at which a condition holds, given that it holds from then until `after`.
fn first_where(mut before: i128, mut after: i128, holds: impl Fn(i128) -> bool) -> i128 {
    while after - before > 1 {
        let middle = before.midpoint(after);
        if holds(middle) { after = middle } else { before = middle }
    }
    after
}

impl Buckets {
    pub fn new(grid: &BucketGrid) -> Result<Self> {
        let zone = grid.zone.as_ref().map(bucket_zone).transpose()?.unwrap_or_default();
        Ok(Self { width: grid.width, shift: grid.shift.into(), zone })
    }

    fn offset(&self, time: i128) -> i128 {
        (i64::from(self.zone.ahead(saturated(time))) * SECOND).into()
    }

    fn local_start(&self, local: i128) -> i128 {
        match self.width {
            BucketWidth::Fixed(width) => local - (local - self.shift).rem_euclid(width.into()),
            BucketWidth::Months { count, origin } => {
                let month = month_number((local - self.shift).div_euclid(DAY.into()) as i64);
                let month = month - (month - origin).rem_euclid(count);
                let days = days_from_civil(month.div_euclid(12), month.rem_euclid(12) as u32 + 1, 1);
                i128::from(days) * i128::from(DAY) + self.shift
            }
        }
    }

    /// The first time at which the clocks show a local time or a later one.
    fn first_reached(&self, local: i128) -> i128 {
        let early = local - self.offset(local - NEAR);
        let late = local - self.offset(early);
        if early == late || late + self.offset(late) == local {
            return late;
        }
        first_where(late, early, |time| time + self.offset(time) >= local)
    }

    /// The start of the bucket that contains a time.
    pub(super) fn exact_start(&self, time: i128) -> i128 {
        let offset = self.offset(time);
        let local = self.local_start(time + offset);
        match (&self.zone, self.width) {
            (Zone::Fixed(_), _) => local - offset,
            (_, BucketWidth::Fixed(width)) if width < DAY => {
                let before = self.offset(local - offset);
                if before == offset {
                    return local - offset;
                }
                let change = first_where(local - offset, time, |time| self.offset(time) == offset);
                if local >= change + before { change } else { self.local_start(change - 1 + before) - before }
            }
            _ => {
                // The clocks may have been set back across the start of the next bucket.
                let latest = self.local_start(time + offset.max(self.offset(time - NEAR)));
                Some(self.first_reached(latest))
                    .filter(|start| *start <= time)
                    .unwrap_or_else(|| self.first_reached(local))
            }
        }
    }

    /// The first time of the bucket that contains a time. The ends of the axis stand for the infinities.
    pub fn first(&self, time: i64) -> i64 {
        saturated(self.exact_start(time.into()))
    }

    /// Its last time.
    pub fn last(&self, time: i64) -> i64 {
        let start = self.exact_start(time.into());
        let is_later = |time| self.exact_start(time) > start;
        let likely = start
            + match self.width {
                BucketWidth::Fixed(width) => i128::from(width),
                BucketWidth::Months { count, .. } => i128::from(count) * i128::from(31 * DAY),
            };
        let is_next = is_later(likely) && !is_later(likely - 1);
        saturated(if is_next { likely } else { first_where(start, likely + 2 * NEAR, is_later) } - 1)
    }

    /// The buckets that overlap a range.
    pub fn covering(&self, times: &RangeInclusive<i64>) -> RangeInclusive<i64> {
        self.first(*times.start())..=self.last(*times.end())
    }

    /// The buckets that lie completely within a range, if there are any.
    pub fn within(&self, times: &RangeInclusive<i64>) -> Option<RangeInclusive<i64>> {
        let (first, last) = (*times.start(), *times.end());
        let first = if self.first(first) == first { first } else { self.last(first).checked_add(1)? };
        let last = if self.last(last) == last { last } else { self.first(last).checked_sub(1)? };
        (first <= last).then_some(first..=last)
    }
}
