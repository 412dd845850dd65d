//! Dates and times in the calendar that PostgreSQL uses for all of time.

use super::zone::Zone;
use super::{DAY, DateOrder};
use crate::error::{Result, SqlError, state};

/// Days from 1970-01-01 to 2000-01-01, from which PostgreSQL counts.
pub(super) const DAYS_TO_2000: i64 = 10_957;

/// The last day that has a date, 5874897-12-31, and the first one, 4713-01-01 BC.
const DAYS_MAX: i64 = 2_145_031_948;
const DAYS_MIN: i64 = -2_451_507;

/// The last moment of the year 294276, after which timestamps end.
const TIMESTAMP_MAX: i64 = 9_223_371_331_200_000_000;

/// Writes an offset from UTC as hours, with minutes and seconds where it has some.
pub(crate) fn write_offset(ahead: i32, out: &mut String) {
    out.push(if ahead < 0 { '-' } else { '+' });
    let ahead = ahead.unsigned_abs();
    *out += &format!("{:02}", ahead / 3600);
    if !ahead.is_multiple_of(3600) {
        *out += &format!(":{:02}", ahead / 60 % 60);
    }
    if !ahead.is_multiple_of(60) {
        *out += &format!(":{:02}", ahead % 60);
    }
}

/// A moment in the calendar.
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
fn civil_from_days(days: i64) -> (i64, u32, u32) {
    let days = days + DAYS_TO_2000 + 719_468;
    let (era, day_of_era) = (days.div_euclid(146_097), days.rem_euclid(146_097));
    let year_of_era = (day_of_era - day_of_era / 1460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month = (5 * day_of_year + 2) / 153;
    let day = (day_of_year - (153 * month + 2) / 5 + 1) as u32;
    let month = if month < 10 { month + 3 } else { month - 9 } as u32;
    (year_of_era + era * 400 + i64::from(month <= 2), month, day)
}

/// How many days a month has.
pub(super) fn days_of_month(year: i64, month: u32) -> u32 {
    let (next_year, next) = if month == 12 { (year + 1, 1) } else { (year, month + 1) };
    (days_from_civil(next_year, next, 1) - days_from_civil(year, month, 1)) as u32
}

/// A timestamp in the calendar.
pub fn date_of(timestamp: i64) -> DateParts {
    let (year, month, day) = civil_from_days(timestamp.div_euclid(DAY));
    DateParts { year, month, day, micros: timestamp.rem_euclid(DAY) }
}

fn out_of_range(what: &str, text: &str) -> SqlError {
    SqlError::new(state::DATETIME_FIELD_OVERFLOW, format!("{what} out of range: \"{text}\""))
}

impl DateParts {
    /// The timestamp of the moment; none if it is out of range.
    pub fn timestamp(self) -> Option<i64> {
        let days = days_from_civil(self.year, self.month, self.day);
        let timestamp = days.checked_mul(DAY)?.checked_add(self.micros)?;
        (days >= DAYS_MIN && timestamp < TIMESTAMP_MAX).then_some(timestamp)
    }

    /// The same so many months later. A day that the month does not have becomes its last one.
    #[must_use]
    pub fn add_months(self, months: i32) -> Self {
        let month = self.year * 12 + i64::from(self.month) - 1 + i64::from(months);
        let (year, month) = (month.div_euclid(12), month.rem_euclid(12) as u32 + 1);
        Self { year, month, day: self.day.min(days_of_month(year, month)), ..self }
    }
}

/// A date as text.
pub(super) fn date_text(days: i32) -> String {
    match days {
        i32::MAX => return "infinity".to_owned(),
        i32::MIN => return "-infinity".to_owned(),
        _ => {}
    }
    let (year, month, day) = civil_from_days(days.into());
    if year <= 0 {
        return format!("{:04}-{month:02}-{day:02} BC", 1 - year);
    }
    format!("{year:04}-{month:02}-{day:02}")
}

/// A time of day as text.
pub(super) fn time_text(micros: i64) -> String {
    let (seconds, part) = (micros / 1_000_000, micros % 1_000_000);
    let mut out = format!("{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60);
    if part != 0 {
        out += format!(".{part:06}").trim_end_matches('0');
    }
    out
}

/// A timestamp as text; with a zone, as local time there.
pub fn timestamp_text(timestamp: i64, zone: Option<&Zone>) -> String {
    match timestamp {
        i64::MAX => return "infinity".to_owned(),
        i64::MIN => return "-infinity".to_owned(),
        _ => {}
    }
    let local = zone.map_or(timestamp, |zone| zone.to_local(timestamp));
    let date = date_text(local.div_euclid(DAY) as i32);
    let (date, bc) = date.strip_suffix(" BC").map_or((date.as_str(), ""), |date| (date, " BC"));
    let mut out = format!("{date} {}", time_text(local.rem_euclid(DAY)));
    if let Some(zone) = zone {
        write_offset(zone.ahead(timestamp), &mut out);
    }
    out + bc
}

const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

fn month_named(word: &str) -> Option<u32> {
    let lower = word.to_lowercase();
    let at = MONTHS.iter().position(|month| lower.len() >= 3 && lower.starts_with(month))?;
    Some(at as u32 + 1)
}

/// Common abbreviations of zones, in minutes ahead of UTC. Some are also names of zones with daylight saving time, but these win.
const ABBREVIATIONS: &[(&[&str], i32)] = &[
    (&["hst"], -600),
    (&["akst"], -540),
    (&["pst", "akdt"], -480),
    (&["mst", "pdt"], -420),
    (&["cst", "mdt"], -360),
    (&["est", "cdt"], -300),
    (&["edt"], -240),
    (&["wet"], 0),
    (&["cet", "met", "bst"], 60),
    (&["cest", "mest", "eet"], 120),
    (&["eest"], 180),
    (&["jst", "kst"], 540),
    (&["aest"], 600),
    (&["aedt"], 660),
    (&["nzst"], 720),
    (&["nzdt"], 780),
];

/// The fixed offset that an abbreviation stands for.
pub(crate) fn abbreviated_zone(name: &str) -> Option<Zone> {
    let name = name.to_lowercase();
    let (_, minutes) = ABBREVIATIONS.iter().find(|(names, _)| names.contains(&name.as_str()))?;
    Some(Zone::Fixed(minutes * 60))
}

/// The zone after a time. `+2` is east of Greenwich, but `GMT+2` is a POSIX zone, and west of it.
fn zone_in_literal(word: &str) -> Option<Zone> {
    let parse = if word.starts_with(char::is_alphabetic) { Zone::named } else { Zone::parse };
    abbreviated_zone(word).or_else(|| parse(word))
}

/// What a text says of a moment.
struct Moment {
    parts: DateParts,
    zone: Option<Zone>,
}

/// Reads a date, with or without a time. None if it is none; an error if there is no such date.
fn moment(text: &str, what: &str) -> Option<Result<Moment>> {
    let text = text.trim();
    let (text, is_bc) = match text.to_uppercase().strip_suffix(" BC") {
        Some(rest) => (&text[..rest.len()], true),
        None => (text, false),
    };
    let (mut date, mut clock, mut zone) = (Vec::new(), None, None);
    let spaced =
        match text.find(['T', 't']).filter(|at| text[..*at].ends_with(|last: char| last.is_ascii_digit())) {
            Some(at) => format!("{} {}", &text[..at], &text[at + 1..]),
            None => text.to_owned(),
        };
    for word in spaced.split([' ', ',']).filter(|word| !word.is_empty()) {
        if word.contains(':') && clock.is_none() {
            let end = word[1..].find(['+', '-', 'Z', 'z']).map_or(word.len(), |at| at + 1);
            clock = Some(clock_micros(&word[..end])?);
            if end < word.len() {
                zone = Some(zone_in_literal(&word[end..])?);
            }
        } else if clock.is_some() {
            zone = Some(zone_in_literal(word)?);
        } else {
            date.push(word);
        }
    }
    let (year, month, day) = date_fields(&date)?;
    let year = if is_bc { 1 - year } else { year };
    if month == 0 || month > 12 || day == 0 || day > days_of_month(year, month) || year == 0 && !is_bc {
        let message = format!("date/time field value out of range: \"{text}\"");
        return Some(Err(SqlError::new(state::DATETIME_FIELD_OVERFLOW, message)));
    }
    let micros = clock.unwrap_or(0);
    if micros > DAY {
        return Some(Err(out_of_range(what, text)));
    }
    Some(Ok(Moment { parts: DateParts { year, month, day, micros }, zone }))
}

fn date_fields(words: &[&str]) -> Option<(i64, u32, u32)> {
    match words {
        [word] => {
            let fields: Vec<&str> = word.split(['-', '/', '.']).collect();
            match fields[..] {
                [all] if all.len() == 8 && all.bytes().all(|byte| byte.is_ascii_digit()) => {
                    Some((all[..4].parse().ok()?, all[4..6].parse().ok()?, all[6..].parse().ok()?))
                }
                [year, month, day] if year.len() >= 3 => {
                    let month = month_named(month).or_else(|| month.parse().ok())?;
                    Some((year.parse().ok()?, month, day.parse().ok()?))
                }
                [first, second, year] => match month_named(second) {
                    Some(month) => Some((year_of(year)?, month, first.parse().ok()?)),
                    None => {
                        let (month, day) =
                            DateOrder::current().month_and_day(first.parse().ok()?, second.parse().ok()?)?;
                        Some((year_of(year)?, month, day))
                    }
                },
                _ => None,
            }
        }
        [first, second, third] => match month_named(first) {
            Some(month) => Some((year_of(third)?, month, second.parse().ok()?)),
            None => Some((year_of(third)?, month_named(second)?, first.parse().ok()?)),
        },
        _ => None,
    }
}

/// Two digits mean a year from 1970 to 2069.
fn year_of(text: &str) -> Option<i64> {
    // The last field would be the day.
    if text.len() <= 2 && DateOrder::current() == DateOrder::Ymd {
        return None;
    }
    let year: i64 = text.parse().ok()?;
    Some(match (text.len(), year) {
        (2, 0..70) => year + 2000,
        (2, _) => year + 1900,
        _ => year,
    })
}

fn clock_micros(text: &str) -> Option<i64> {
    let mut fields = text.split(':');
    let hours: i64 = fields.next()?.parse().ok()?;
    let minutes: i64 = fields.next()?.parse().ok()?;
    let (seconds, part) = match fields.next() {
        None => (0, 0),
        Some(seconds) => {
            let (whole, part) = seconds.split_once('.').unwrap_or((seconds, ""));
            if !part.bytes().all(|byte| byte.is_ascii_digit()) {
                return None;
            }
            let digits: String = part.chars().chain(std::iter::repeat('0')).take(7).collect();
            let tenths: i64 = digits.parse().ok()?;
            (whole.parse().ok()?, (tenths + 5) / 10)
        }
    };
    let fits = fields.next().is_none()
        && (0..=24).contains(&hours)
        && (0..60).contains(&minutes)
        && (0..=60).contains(&seconds);
    fits.then_some((hours * 3600 + minutes * 60 + seconds) * 1_000_000 + part)
}

/// Reads a date.
///
/// # Errors
/// `22007` and `22008`.
pub(super) fn parse_date(text: &str) -> Result<i32> {
    match text.trim().to_lowercase().as_str() {
        "infinity" => return Ok(i32::MAX),
        "-infinity" => return Ok(i32::MIN),
        "epoch" => return Ok(-DAYS_TO_2000 as i32),
        _ => {}
    }
    let moment = moment(text, "date").ok_or_else(|| invalid("date", text))??;
    let days = days_from_civil(moment.parts.year, moment.parts.month, moment.parts.day);
    let fits = (DAYS_MIN..=DAYS_MAX).contains(&days);
    fits.then_some(days as i32).ok_or_else(|| out_of_range("date", text))
}

/// Reads a time of day.
///
/// # Errors
/// `22007` and `22008`.
pub(super) fn parse_time(text: &str) -> Result<i64> {
    let clock = text.trim().rsplit([' ', 'T']).next().unwrap_or_default();
    let end = clock.get(1..).and_then(|rest| rest.find(['+', '-', 'Z'])).map_or(clock.len(), |at| at + 1);
    let micros = clock_micros(&clock[..end]).ok_or_else(|| invalid("time", text))?;
    if micros > DAY {
        let message = format!("date/time field value out of range: \"{text}\"");
        return Err(SqlError::new(state::DATETIME_FIELD_OVERFLOW, message));
    }
    Ok(micros)
}

/// Reads a timestamp. With `local`, one without a zone of its own is local time there, and the result is in UTC; without, a zone in
/// the text is ignored.
///
/// # Errors
/// `22007` and `22008`.
pub(super) fn parse_timestamp(text: &str, local: Option<&Zone>) -> Result<i64> {
    let what = if local.is_some() { "timestamp with time zone" } else { "timestamp" };
    match text.trim().to_lowercase().as_str() {
        "infinity" => return Ok(i64::MAX),
        "-infinity" => return Ok(i64::MIN),
        "epoch" => return Ok(-DAYS_TO_2000 * DAY),
        _ => {}
    }
    let Moment { parts, zone } = moment(text, what).ok_or_else(|| invalid(what, text))??;
    let timestamp = parts.timestamp().ok_or_else(|| out_of_range("timestamp", text))?;
    Ok(local.map_or(timestamp, |local| zone.as_ref().unwrap_or(local).to_utc(timestamp)))
}

fn invalid(what: &str, text: &str) -> SqlError {
    SqlError::new(state::INVALID_DATETIME_FORMAT, format!("invalid input syntax for type {what}: \"{text}\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn days_lead_back() {
        assert_eq!(days_from_civil(2000, 1, 1), 0);
        assert_eq!(days_from_civil(1970, 1, 1), -DAYS_TO_2000);
        for days in (-2_400_000..200_000).step_by(997) {
            let (year, month, day) = civil_from_days(days);
            assert_eq!(days_from_civil(year, month, day), days);
        }
        assert_eq!((days_of_month(2000, 2), days_of_month(1900, 2), days_of_month(2024, 12)), (29, 28, 31));
    }

    #[test]
    fn texts_are_read() {
        let local = Some(&Zone::Fixed(0));
        for (text, written) in [
            ("2024-02-29", "2024-02-29 00:00:00+00"),
            ("2024-02-29 12:30:15.123456+02", "2024-02-29 10:30:15.123456+00"),
            ("2024-02-29T12:30Z", "2024-02-29 12:30:00+00"),
            ("20240229", "2024-02-29 00:00:00+00"),
            ("Jan 8, 1999", "1999-01-08 00:00:00+00"),
            ("8 Jan 1999 04:05", "1999-01-08 04:05:00+00"),
            ("1/8/1999", "1999-01-08 00:00:00+00"),
            ("0044-03-15 BC", "0044-03-15 00:00:00+00 BC"),
            ("2024-12-31 23:59:60", "2025-01-01 00:00:00+00"),
            ("2024-01-01 00:00:00 -03:30", "2024-01-01 03:30:00+00"),
        ] {
            let timestamp = parse_timestamp(text, local).unwrap_or_else(|error| panic!("{text}: {error}"));
            assert_eq!(timestamp_text(timestamp, local), written, "{text}");
        }
        for (text, state) in
            [("2023-02-29", "22008"), ("yesterday's", "22007"), ("2024-13-01", "22008"), ("", "22007")]
        {
            assert_eq!(parse_date(text).expect_err(text).state(), state, "{text}");
        }
    }

    #[test]
    fn months_are_added_to_the_last_day() {
        let day = DateParts { year: 2024, month: 1, day: 31, micros: 5 };
        assert_eq!(day.add_months(1), DateParts { month: 2, day: 29, ..day });
        assert_eq!(day.add_months(-2), DateParts { year: 2023, month: 11, day: 30, ..day });
    }
}
