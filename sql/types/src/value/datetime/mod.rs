//! Dates and times: the calendar, and PostgreSQL's input formats, output formats and templates.

mod abbreviations;
mod calendar;
mod decode;
mod input;
mod iso;
mod output;
mod template;
mod template_input;
mod template_output;
#[cfg(test)]
mod tests;
mod time_tz;
pub(super) mod tokens;
mod unit;

pub use abbreviations::{all_abbreviations, zone_named};
pub use calendar::{
    DAYS_TO_2000, DateParts, HOUR, JULIAN_2000, MINUTE, SECOND, checked_date, checked_timestamp,
    civil_from_days, date_of, days_from_civil, days_of_month, iso_week, rounded_micros, weekday,
};
pub(crate) use input::{parse_date, parse_time, parse_timestamp};
pub use output::timestamp_text;
pub(crate) use output::{date_text, seconds_text, styled_date, styled_timestamp, time_text, write_timestamp};
pub use template_input::parse_template;
pub use template_output::{format_interval, format_timestamp, ordinal_suffix};
pub use time_tz::TimeTz;
pub use tokens::parse_offset;
pub use unit::Unit;
