//! The proleptic Gregorian calendar. Days and microseconds count from 2000-01-01.

use crate::value::DAY;

pub const SECOND: i64 = 1_000_000;
pub const MINUTE: i64 = 60 * SECOND;
pub const HOUR: i64 = 60 * MINUTE;

pub(super) const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
pub(super) const WEEKDAYS: [&str; 7] =
    ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];

/// The Julian day of 2000-01-01.
pub const JULIAN_2000: i64 = 2_451_545;

/// Days from 1970-01-01 to 2000-01-01, from which PostgreSQL counts.
pub const DAYS_TO_2000: i64 = 10_957;

/// The last day that has a date, 5874897-12-31, and the first one, 4714-11-24 BC.
const DAYS_MAX: i64 = 2_145_031_948;
const DAYS_MIN: i64 = -JULIAN_2000;

/// The last moment of the year 294276, after which timestamps end.
const TIMESTAMP_MAX: i64 = 9_223_371_331_200_000_000;

/// A calendar date and time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DateParts {
    /// The year; 0 is 1 BC.
    pub year: i64,
    /// From 1 on.
    pub month: u32,
    /// From 1 on.
    pub day: u32,
    /// Microseconds since midnight.
    pub micros: i64,
}

/// Days from 2000-01-01 to a date.
pub fn days_from_civil(year: i64, month: u32, day: u32) -> i64 {
    // Years begin in March here, so that a leap day is the last of its year.
    let year = if month <= 2 { year - 1 } else { year };
    let (era, year_of_era) = (year.div_euclid(400), year.rem_euclid(400));
    let month = i64::from((month + 9) % 12);
    let day_of_year = (153 * month + 2) / 5 + i64::from(day) - 1;
    let day_of_era = year_of_era * 365 + year_of_era / 4 - year_of_era / 100 + day_of_year;
    era * 146_097 + day_of_era - 719_468 - DAYS_TO_2000
}

/// The date of a day, counted from 2000-01-01.
pub fn civil_from_days(days: i64) -> (i64, u32, u32) {
    let days = days + DAYS_TO_2000 + 719_468;
    let (era, day_of_era) = (days.div_euclid(146_097), days.rem_euclid(146_097));
    let year_of_era = (day_of_era - day_of_era / 1460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month = (5 * day_of_year + 2) / 153;
    let day = (day_of_year - (153 * month + 2) / 5 + 1) as u32;
    let month = if month < 10 { month + 3 } else { month - 9 } as u32;
    (year_of_era + era * 400 + i64::from(month <= 2), month, day)
}

/// The number of days in a month.
pub fn days_of_month(year: i64, month: u32) -> u32 {
    let (next_year, next) = if month == 12 { (year + 1, 1) } else { (year, month + 1) };
    (days_from_civil(next_year, next, 1) - days_from_civil(year, month, 1)) as u32
}

/// Splits a timestamp into its calendar fields.
pub fn date_of(timestamp: i64) -> DateParts {
    let (year, month, day) = civil_from_days(timestamp.div_euclid(DAY));
    DateParts { year, month, day, micros: timestamp.rem_euclid(DAY) }
}

impl DateParts {
    /// Converts it to a timestamp, or returns `None` if it is out of range.
    pub fn timestamp(self) -> Option<i64> {
        let days = days_from_civil(self.year, self.month, self.day);
        let timestamp = days.checked_mul(DAY)?.checked_add(self.micros)?;
        (days >= DAYS_MIN && timestamp < TIMESTAMP_MAX).then_some(timestamp)
    }

    /// Adds months. A day beyond the end of the resulting month becomes its last day.
    #[must_use]
    pub fn add_months(self, months: i32) -> Self {
        let month = self.year * 12 + i64::from(self.month) - 1 + i64::from(months);
        let (year, month) = (month.div_euclid(12), month.rem_euclid(12) as u32 + 1);
        Self { year, month, day: self.day.min(days_of_month(year, month)), ..self }
    }
}

/// Returns the day of the week; Sunday is 0.
pub fn weekday(days: i64) -> i64 {
    (days + 6).rem_euclid(7)
}

/// Returns the ISO year and week of a day. Weeks begin on Monday, and the first one has the year's first Thursday.
pub fn iso_week(days: i64) -> (i64, i64) {
    let thursday = days - weekday(days - 1) + 3;
    let (year, ..) = civil_from_days(thursday);
    (year, (thursday - days_from_civil(year, 1, 1)) / 7 + 1)
}

/// Returns the date if it is finite and in range.
pub fn checked_date(days: i64) -> Option<i32> {
    (DAYS_MIN..=DAYS_MAX).contains(&days).then_some(days as i32)
}

/// Returns the timestamp if it is finite and in range.
pub fn checked_timestamp(at: i64) -> Option<i64> {
    (DAYS_MIN * DAY..TIMESTAMP_MAX).contains(&at).then_some(at)
}

/// Rounds to so many digits of a second, halves away from zero.
pub fn rounded_micros(micros: i64, precision: u32) -> Option<i64> {
    let step = 10_i64.pow(6_u32.saturating_sub(precision));
    Some(micros.checked_add(step / 2 * micros.signum())? / step * step)
}
