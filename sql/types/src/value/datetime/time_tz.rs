//! `time with time zone`.

use super::calendar::{SECOND, rounded_micros};
use super::input::time_and_offset;
use super::output::time_text;
use crate::data_types::Type;
use crate::error::{Result, SqlError, state};
use crate::value::zone::{offset_text, present};
use crate::value::{DAY, Scalar};

/// No zone is a week from UTC.
const OFFSET_SECONDS_MAX: u32 = 7 * 86_400;

/// A time of day with an offset from UTC.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TimeTz {
    /// Microseconds since local midnight.
    pub micros: i64,
    /// Seconds east of Greenwich.
    pub offset: i32,
}

impl TimeTz {
    /// Returns the microseconds since midnight in UTC, which may be outside of one day.
    pub fn utc(self) -> i64 {
        self.micros - i64::from(self.offset) * SECOND
    }

    /// Returns the local time of a moment in UTC.
    pub fn at(utc: i64, offset: i32) -> Self {
        Self { micros: (utc % DAY + i64::from(offset) * SECOND).rem_euclid(DAY), offset }
    }

    pub fn rounded(self, precision: u32) -> Self {
        Self { micros: rounded_micros(self.micros, precision).unwrap_or(self.micros), ..self }
    }
}

impl Scalar for TimeTz {
    const TYPE: Type = Type::Timetz;

    fn parse(text: &str) -> Result<Self> {
        let (micros, offset) = time_and_offset(text, &present())
            .map_err(|invalid| invalid.error("time with time zone", text))?;
        Ok(Self { micros, offset })
    }

    fn text(&self) -> String {
        time_text(self.micros) + &offset_text(self.offset)
    }

    fn read_binary(bytes: &[u8]) -> Result<Self> {
        let time = bytes.split_first_chunk().and_then(|(micros, west)| {
            Some(Self {
                micros: i64::from_be_bytes(*micros),
                offset: i32::from_be_bytes(west.try_into().ok()?).checked_neg()?,
            })
        });
        time.filter(|time| {
            (0..=DAY).contains(&time.micros) && time.offset.unsigned_abs() <= OFFSET_SECONDS_MAX
        })
        .ok_or_else(|| {
            SqlError::new(state::INVALID_BINARY_REPRESENTATION, "invalid binary time with time zone")
        })
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        out.extend(self.micros.to_be_bytes());
        out.extend((-self.offset).to_be_bytes());
    }

    fn write_key(&self, out: &mut Vec<u8>) {
        out.extend((self.utc() ^ i64::MIN).to_be_bytes());
        out.extend((-self.offset ^ i32::MIN).to_be_bytes());
    }
}
