//! The fields and the precision of an interval type, encoded as PostgreSQL's `atttypmod`.
//!
//! The upper half has a bit for each field, and the lower half is the precision. No bits, like all bits, stand for all fields.

use super::arithmetic::Interval;
use crate::error::{Result, SqlError, state};
use crate::value::datetime::{Unit, rounded_micros};

/// Each field, and its bit.
const FIELDS: [(Unit, u32); 6] = [
    (Unit::Year, 2),
    (Unit::Month, 1),
    (Unit::Day, 3),
    (Unit::Hour, 10),
    (Unit::Minute, 11),
    (Unit::Second, 12),
];
const ALL_FIELDS: i32 = 0x7fff;
const FULL_PRECISION: i32 = 0xffff;

/// Encodes fields such as `day to second`, and a precision.
pub fn typmod(fields: Option<&str>, precision: Option<u8>) -> i32 {
    let bits = fields.and_then(|fields| {
        let (first, last) = fields.split_once(" to ").unwrap_or((fields, fields));
        let units = Unit::named(last)?..=Unit::named(first)?;
        Some(
            FIELDS.iter().filter(|(unit, _)| units.contains(unit)).map(|(.., bit)| 1_i32 << bit).sum::<i32>(),
        )
    });
    match (bits, precision) {
        (None, None) => -1,
        _ => {
            bits.unwrap_or(ALL_FIELDS) << 16 | precision.map_or(FULL_PRECISION, |digits| digits.min(6).into())
        }
    }
}

/// Returns the fields from the largest to the smallest, or none if the type has all.
pub(super) fn fields(typmod: i32) -> impl DoubleEndedIterator<Item = Unit> {
    let bits = if typmod < 0 || typmod >> 16 == ALL_FIELDS { 0 } else { typmod >> 16 };
    FIELDS.into_iter().filter(move |(.., bit)| bits >> bit & 1 == 1).map(|(unit, _)| unit)
}

pub(super) fn out_of_range() -> SqlError {
    SqlError::new(state::DATETIME_FIELD_OVERFLOW, "interval out of range")
}

impl Interval {
    /// Drops the parts that are smaller than a unit. None for units that intervals do not have.
    pub fn truncated(self, unit: Unit) -> Option<Self> {
        Some(match (unit.micros(), unit.months()) {
            (Some(step), _) => Self { micros: self.micros / step * step, ..self },
            (_, Some(step)) => Self { months: self.months / step * step, days: 0, micros: 0 },
            _ => (unit == Unit::Day).then_some(Self { micros: 0, ..self })?,
        })
    }

    /// Fits it to the fields and the precision of a type.
    pub fn restricted(self, typmod: i32) -> Result<Self> {
        let fitted = match fields(typmod).next_back() {
            None | Some(Unit::Second) => rounded_micros(self.micros, (typmod & FULL_PRECISION) as u32)
                .map(|micros| Self { micros, ..self }),
            Some(unit) => self.truncated(unit),
        };
        fitted.ok_or_else(out_of_range)
    }
}
