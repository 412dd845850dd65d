//! Ranges and multiranges.
//!
//! A bound is a [`Cut`]: a position between values. A range holds the values between two cuts, so all operators reduce to comparisons
//! of cuts. A multirange is a sorted list of ranges that neither overlap nor touch, and a range is such a list of at most one.

pub(super) mod binary;
pub(super) mod text;

use super::{Value, bounds, compare};
use crate::data_types::RangeType;
use crate::error::{Result, SqlError, state};
use std::cmp::Ordering;

/// The SQLSTATE `data_exception`.
pub const DATA_EXCEPTION: &str = "22000";

/// A position in the order of a subtype's values.
#[derive(Debug, Clone, PartialEq)]
pub enum Cut {
    /// Below all values.
    Start,
    /// Just below a value: an inclusive lower or an exclusive upper bound.
    Below(Value),
    /// Just above a value.
    Above(Value),
    /// Above all values.
    End,
}

impl Cut {
    /// A lower bound. NULL means none.
    pub fn lower(value: Value, is_inclusive: bool) -> Self {
        match value {
            Value::Null => Self::Start,
            _ if is_inclusive => Self::Below(value),
            _ => Self::Above(value),
        }
    }

    /// An upper bound. NULL means none.
    pub fn upper(value: Value, is_inclusive: bool) -> Self {
        if value.is_null() { Self::End } else { Self::lower(value, !is_inclusive) }
    }

    pub fn value(&self) -> Option<&Value> {
        if let Self::Below(value) | Self::Above(value) = self { Some(value) } else { None }
    }

    /// The number of its variant, which keys store.
    pub fn rank(&self) -> u8 {
        match self {
            Self::Start => 0,
            Self::Below(_) => 1,
            Self::Above(_) => 2,
            Self::End => 3,
        }
    }

    pub fn compare(&self, other: &Self) -> Ordering {
        let values =
            self.value().zip(other.value()).map_or(Ordering::Equal, |(left, right)| compare(left, right));
        values.then(self.rank().cmp(&other.rank()))
    }

    pub fn is_before(&self, other: &Self) -> bool {
        self.compare(other).is_lt()
    }

    /// In a discrete type, the position above a value is the one below its successor.
    fn canonical(self, ty: &RangeType) -> Result<Self> {
        Ok(match self {
            _ if !ty.is_discrete => self,
            Self::Above(Value::Int(number)) if number == bounds(ty.subtype).1 => {
                return Err(SqlError::new(
                    state::NUMERIC_VALUE_OUT_OF_RANGE,
                    format!("{} out of range", ty.subtype),
                ));
            }
            Self::Above(Value::Int(number)) => Self::Below(Value::Int(number + 1)),
            Self::Above(Value::Date(days)) if days != i32::MIN && days != i32::MAX => {
                Self::Below(Value::Date(days + 1))
            }
            other => other,
        })
    }
}

/// A range that is not empty.
#[derive(Debug, Clone, PartialEq)]
pub struct Range {
    /// Its lower bound.
    pub lower: Cut,
    /// Its upper bound.
    pub upper: Cut,
}

impl Range {
    /// Validates and normalizes bounds. None if the range is empty.
    pub fn new(lower: Cut, upper: Cut, ty: &RangeType) -> Result<Option<Self>> {
        if lower.value().zip(upper.value()).is_some_and(|(lower, upper)| compare(lower, upper).is_gt()) {
            return Err(SqlError::new(
                DATA_EXCEPTION,
                "range lower bound must be less than or equal to range upper bound",
            ));
        }
        if !lower.is_before(&upper) {
            return Ok(None);
        }
        Ok(Self::between(&lower.canonical(ty)?, &upper.canonical(ty)?))
    }

    fn between(lower: &Cut, upper: &Cut) -> Option<Self> {
        lower.is_before(upper).then(|| Self { lower: lower.clone(), upper: upper.clone() })
    }

    pub fn is_adjacent_to(&self, other: &Self) -> bool {
        self.upper.compare(&other.lower).is_eq() || other.upper.compare(&self.lower).is_eq()
    }

    pub fn includes_lower(&self) -> bool {
        matches!(self.lower, Cut::Below(_))
    }

    pub fn includes_upper(&self) -> bool {
        matches!(self.upper, Cut::Above(_))
    }
}

/// All bounds in order.
pub fn cuts(ranges: &[Range]) -> impl Iterator<Item = &Cut> {
    ranges.iter().flat_map(|range| [&range.lower, &range.upper])
}

pub(super) fn compare_ranges(left: &[Range], right: &[Range]) -> Ordering {
    let mut orders = cuts(left).zip(cuts(right)).map(|(left, right)| left.compare(right));
    orders.find(|order| order.is_ne()).unwrap_or(left.len().cmp(&right.len()))
}

/// Sorts ranges, and merges those that overlap or touch.
pub fn union(mut ranges: Vec<Range>) -> Vec<Range> {
    ranges.sort_by(|left, right| left.lower.compare(&right.lower));
    ranges.dedup_by(|next, kept| {
        let touches = !kept.upper.is_before(&next.lower);
        if touches && kept.upper.is_before(&next.upper) {
            kept.upper = next.upper.clone();
        }
        touches
    });
    ranges
}

pub fn intersection(mut left: &[Range], mut right: &[Range]) -> Vec<Range> {
    let mut common = Vec::new();
    while let ([first, left_rest @ ..], [second, right_rest @ ..]) = (left, right) {
        let lower = if first.lower.is_before(&second.lower) { &second.lower } else { &first.lower };
        if second.upper.is_before(&first.upper) {
            common.extend(Range::between(lower, &second.upper));
            right = right_rest;
        } else {
            common.extend(Range::between(lower, &first.upper));
            left = left_rest;
        }
    }
    common
}

pub fn difference(left: &[Range], right: &[Range]) -> Vec<Range> {
    let edges: Vec<&Cut> = [&Cut::Start].into_iter().chain(cuts(right)).chain([&Cut::End]).collect();
    let gaps: Vec<Range> = edges.chunks(2).filter_map(|pair| Range::between(pair[0], pair[1])).collect();
    intersection(left, &gaps)
}

/// The smallest range that contains a multirange.
pub fn hull(ranges: &[Range]) -> Option<Range> {
    Range::between(&ranges.first()?.lower, &ranges.last()?.upper)
}

impl Value {
    /// A range; none is the empty one.
    pub fn range(range: Option<Range>) -> Self {
        Self::Range(range.into_iter().collect())
    }

    /// The parts of a range or multirange.
    pub fn ranges(&self) -> &[Range] {
        if let Self::Range(ranges) | Self::Multirange(ranges) = self { ranges } else { &[] }
    }
}
