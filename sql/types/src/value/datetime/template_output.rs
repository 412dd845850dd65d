//! `to_char` of dates, times and intervals.

use super::calendar::{
    HOUR, JULIAN_2000, MINUTE, MONTHS, SECOND, WEEKDAYS, civil_from_days, days_from_civil, iso_week, weekday,
};
use super::template::{Item, Pattern, ROMAN, Template};
use crate::budget::reserve;
use crate::error::{Result, SqlError, state};
use crate::value::DAY;
use crate::value::zone::Zone;

/// The most bytes that one byte of a template can become.
const EXPANSION_MAX: usize = 12;

/// Formats a finite timestamp; with a zone, as local time there.
pub fn format_timestamp(at: i64, zone: Option<&Zone>, template: &str) -> Result<String> {
    let local = zone.map_or(at, |zone| zone.to_local(at));
    fill(template, |pattern| {
        pattern
            .clock(local.rem_euclid(DAY))
            .or_else(|| pattern.zone(zone, at))
            .or_else(|| pattern.date(local.div_euclid(DAY)))
    })
}

/// Formats the months, days and microseconds of an interval.
pub fn format_interval([months, days, micros]: [i64; 3], template: &str) -> Result<String> {
    fill(template, |pattern| match pattern.name {
        "CC" => Some(pattern.number(months / 1200, 2)),
        "RM" if months == 0 => Some(String::new()),
        "RM" if months < 0 => Some(pattern.word(ROMAN[months.rem_euclid(12) as usize], 4)),
        "RM" => Some(pattern.word(ROMAN[(months - 1) as usize % 12], 4)),
        "Q" if months % 12 == 0 => Some(String::new()),
        _ => pattern
            .clock(micros)
            .or_else(|| pattern.counted([months / 12, months % 12, days, months * 30 + days])),
    })
}

fn fill(template: &str, field: impl Fn(Pattern) -> Option<String>) -> Result<String> {
    reserve(template.len() * EXPANSION_MAX)?;
    let mut out = String::new();
    for item in Template::new(template) {
        match item {
            Item::Separator(character) | Item::Other(character) | Item::Quoted(character) => {
                out.push(character)
            }
            Item::Pattern(Pattern { name: "FX", .. }) => {}
            Item::Pattern(pattern) => {
                let text = field(pattern).ok_or_else(|| {
                    SqlError::new(
                        state::INVALID_DATETIME_FORMAT,
                        "invalid format specification for an interval value",
                    )
                })?;
                let suffix = ordinal_suffix(&text);
                out += &if pattern.is_lower { text.to_ascii_lowercase() } else { text };
                match pattern.ordinal.filter(|_| pattern.is_number()) {
                    Some(true) => out += &suffix.to_uppercase(),
                    Some(false) => out += suffix,
                    None => {}
                }
            }
        }
    }
    Ok(out)
}

/// The English suffix that makes these digits an ordinal number.
pub fn ordinal_suffix(number: &str) -> &'static str {
    match number.as_bytes() {
        [.., b'1', _] => "th",
        [.., b'1'] => "st",
        [.., b'2'] => "nd",
        [.., b'3'] => "rd",
        _ => "th",
    }
}

impl Pattern {
    fn number(self, number: i64, digits: usize) -> String {
        let width = if self.is_trimmed { 0 } else { digits + usize::from(number < 0) };
        format!("{number:0width$}")
    }

    fn word(self, word: &str, width: usize) -> String {
        let width = if self.is_trimmed { 0 } else { width };
        let padded = format!("{word:<width$}");
        if self.name.ends_with(char::is_lowercase) { padded } else { padded.to_uppercase() }
    }

    fn year(self, year: i64) -> String {
        let digits = self.name.len();
        self.number(if digits < 4 { year % 10_i64.pow(digits as u32) } else { year }, digits)
    }

    fn clock(self, micros: i64) -> Option<String> {
        let hour = micros / HOUR;
        let fraction =
            |digits: usize| format!("{:0digits$}", micros % SECOND / 10_i64.pow(6 - digits as u32));
        let half = if hour % 24 < 12 { "A.M." } else { "P.M." };
        Some(match self.name {
            "HH24" => self.number(hour, 2),
            "HH12" | "HH" => self.number(if hour % 12 == 0 { 12 } else { hour % 12 }, 2),
            "MI" => self.number(micros / MINUTE % 60, 2),
            "SS" => self.number(micros / SECOND % 60, 2),
            "SSSS" | "SSSSS" => self.number(micros / SECOND, 1),
            "MS" => fraction(3),
            "US" => fraction(6),
            "A.M." | "P.M." => half.to_owned(),
            "AM" | "PM" => half.replace('.', ""),
            name => fraction(name.strip_prefix("FF")?.parse().ok()?),
        })
    }

    fn zone(self, zone: Option<&Zone>, at: i64) -> Option<String> {
        let offset = zone.map_or(0, |zone| zone.ahead(at));
        let (sign, hours, minutes) =
            (if offset < 0 { '-' } else { '+' }, i64::from(offset.abs() / 3600), offset.abs() / 60 % 60);
        Some(match self.name {
            "TZ" => zone.map_or_else(String::new, |zone| zone.abbreviation(at)),
            "TZH" => format!("{sign}{hours:02}"),
            "TZM" => format!("{minutes:02}"),
            "OF" if minutes == 0 => format!("{sign}{}", self.number(hours, 2)),
            "OF" => format!("{sign}{}:{minutes:02}", self.number(hours, 2)),
            _ => return None,
        })
    }

    /// The fields that both dates and intervals have.
    fn counted(self, [year, month, day, day_of_year]: [i64; 4]) -> Option<String> {
        Some(match self.name {
            "Y,YYY" => format!("{},{:03}", year / 1000, year % 1000),
            "YYYY" | "YYY" | "YY" | "Y" => self.year(year),
            "Q" => self.number((month - 1) / 3 + 1, 1),
            "MM" => self.number(month, 2),
            "WW" => self.number((day_of_year - 1) / 7 + 1, 2),
            "W" => self.number((day - 1) / 7 + 1, 1),
            "DDD" => self.number(day_of_year, if day_of_year < 0 { 2 } else { 3 }),
            "DD" => self.number(day, if day < 0 { 1 } else { 2 }),
            _ => return None,
        })
    }

    fn date(self, days: i64) -> Option<String> {
        let ((year, month, day), (iso_year, week)) = (civil_from_days(days), iso_week(days));
        let (month_name, day_name) = (MONTHS[month as usize - 1], WEEKDAYS[weekday(days) as usize]);
        let (era, iso_day) = (if year > 0 { "A.D." } else { "B.C." }, weekday(days - 1) + 1);
        let of_era = |year: i64| if year > 0 { year } else { 1 - year };
        Some(match self.name {
            "A.D." | "B.C." => era.to_owned(),
            "AD" | "BC" => era.replace('.', ""),
            "CC" => self.number((of_era(year) + 99) / 100 * if year > 0 { 1 } else { -1 }, 2),
            "IYYY" | "IYY" | "IY" | "I" => self.year(of_era(iso_year)),
            "MONTH" | "Month" => self.word(month_name, 9),
            "MON" | "Mon" => self.word(&month_name[..3], 0),
            "RM" => self.word(ROMAN[month as usize - 1], 4),
            "DAY" | "Day" => self.word(day_name, 9),
            "DY" | "Dy" => self.word(&day_name[..3], 0),
            "D" => self.number(weekday(days) + 1, 1),
            "ID" => self.number(iso_day, 1),
            "IW" => self.number(week, 2),
            "IDDD" => self.number((week - 1) * 7 + iso_day, 3),
            "J" => self.number(days + JULIAN_2000, 1),
            _ => self.counted([
                of_era(year),
                month.into(),
                day.into(),
                days - days_from_civil(year, 1, 1) + 1,
            ])?,
        })
    }
}
