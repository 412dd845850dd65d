//! `to_char` of dates and times.

use super::time::iso_week;
use crate::error::{Result, SqlError};
use crate::value::zone::Zone;
use crate::value::{DAY, Interval, Value, date_of, days_from_civil, write_offset};

const MONTHS: [&str; 12] = [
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
const DAYS: [&str; 7] = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];

const ROMAN: [&str; 12] = ["I", "II", "III", "IV", "V", "VI", "VII", "VIII", "IX", "X", "XI", "XII"];

/// Patterns that may also be written in lower case, longer ones before those that they begin with.
const NUMBERS: &[&str] = &[
    "HH24", "HH12", "HH", "MI", "SSSSS", "SSSS", "SS", "MS", "US", "FF1", "FF2", "FF3", "FF4", "FF5", "FF6",
    "Y,YYY", "YYYY", "YYY", "YY", "Y", "IYYY", "IYY", "IY", "IDDD", "ID", "IW", "I", "MM", "DDD", "DD", "D",
    "WW", "W", "CC", "Q", "J", "TZH", "TZM", "OF", "FX",
];

/// Patterns whose result takes their case.
const WORDS: &[&str] = &[
    "A.M.", "P.M.", "AM", "PM", "A.D.", "B.C.", "AD", "BC", "MONTH", "Month", "MON", "Mon", "DAY", "Day",
    "DY", "Dy", "RM", "TZ",
];

/// The longest pattern that a format begins with, and whether it is written in lower case.
fn pattern_at(format: &str) -> Option<(&'static str, bool)> {
    let found = NUMBERS.iter().chain(WORDS).filter_map(|pattern| {
        let written = format.get(..pattern.len()).filter(|written| written.eq_ignore_ascii_case(pattern))?;
        let is_lower = !written.contains(|letter: char| letter.is_ascii_uppercase());
        (is_lower || written == *pattern).then_some((*pattern, is_lower))
    });
    found.max_by_key(|(pattern, _)| pattern.len())
}

fn ordinal_suffix(number: &str) -> &'static str {
    match number.as_bytes() {
        [.., b'1', _] => "th",
        [.., b'1'] => "st",
        [.., b'2'] => "nd",
        [.., b'3'] => "rd",
        _ => "th",
    }
}

/// Fills in a format. `part` writes what a pattern stands for, and is told whether blanks and zeros in front are left out.
fn fill(format: &str, mut part: impl FnMut(&str, bool) -> Result<String>) -> Result<Value> {
    if format.is_empty() {
        return Ok(Value::Null);
    }
    let (mut out, mut rest, mut is_trimmed) = (String::new(), format, false);
    while let Some(first) = rest.chars().next() {
        if let Some(after) = rest.strip_prefix('"') {
            let (quoted, after) = after.split_once('"').unwrap_or((after, ""));
            out.push_str(quoted);
            rest = after;
        } else if let Some(after) = rest.strip_prefix("FM").or_else(|| rest.strip_prefix("fm")) {
            (is_trimmed, rest) = (true, after);
        } else if let Some((pattern, is_lower)) = pattern_at(rest) {
            let mut text = part(pattern, is_trimmed)?;
            (is_trimmed, rest) = (false, &rest[pattern.len()..]);
            if is_lower {
                text.make_ascii_lowercase();
            }
            out += &text;
            if rest.starts_with("TH") || rest.starts_with("th") {
                let suffix = if NUMBERS.contains(&pattern) { ordinal_suffix(&text) } else { "" };
                out += &if rest.starts_with('T') { suffix.to_uppercase() } else { suffix.to_owned() };
                rest = &rest[2..];
            }
        } else if rest.starts_with("TM") || rest.starts_with("SP") {
            return Err(SqlError::unsupported(format!("the pattern \"{rest}\" of to_char")));
        } else {
            out.push(first);
            rest = &rest[first.len_utf8()..];
        }
    }
    Ok(Value::text(out))
}

/// Formats a timestamp; with a zone, as local time there.
pub(super) fn to_char(at: i64, zone: Option<&Zone>, format: &str) -> Result<Value> {
    if matches!(at, i64::MAX | i64::MIN) {
        return Ok(Value::Null);
    }
    let ahead = zone.map_or(0, |zone| zone.ahead(at));
    let local = zone.map_or(at, |zone| zone.to_local(at));
    let parts = date_of(local);
    let day = local.div_euclid(DAY);
    let weekday = (day + 6).rem_euclid(7) as usize;
    let iso_day = if weekday == 0 { 7 } else { weekday as i64 };
    let seconds = parts.micros / 1_000_000;
    let hour = seconds / 3600;
    let (month, weekday_name) = (MONTHS[parts.month as usize - 1], DAYS[weekday]);
    // The year 0 is 1 BC.
    let counted = |year: i64| if year > 0 { year } else { 1 - year };
    let (year, iso_year) = (counted(parts.year), counted(iso_week(day).0));
    let day_of_year = day - days_from_civil(parts.year, 1, 1);

    fill(format, |pattern, is_trimmed| {
        let number = |number: i64, width: usize| {
            if is_trimmed { number.to_string() } else { format!("{number:0width$}") }
        };
        let word = |word: String| if is_trimmed { word } else { format!("{word:<9}") };
        let half = if hour < 12 { "A.M." } else { "P.M." };
        let era = if parts.year > 0 { "A.D." } else { "B.C." };
        let sign = if ahead < 0 { '-' } else { '+' };
        let (zone_hours, zone_minutes) = (i64::from(ahead.abs() / 3600), ahead.abs() / 60 % 60);
        Ok(match pattern {
            "HH24" => number(hour, 2),
            "HH12" | "HH" => number((hour + 11) % 12 + 1, 2),
            "MI" => number(seconds / 60 % 60, 2),
            "SSSS" | "SSSSS" => number(seconds, 1),
            "SS" => number(seconds % 60, 2),
            "MS" => format!("{:03}", parts.micros / 1000 % 1000),
            "US" => format!("{:06}", parts.micros % 1_000_000),
            "FF1" | "FF2" | "FF3" | "FF4" | "FF5" | "FF6" => format!("{:06}", parts.micros % 1_000_000)
                [..usize::from(pattern.as_bytes()[2] - b'0')]
                .to_owned(),
            "A.M." | "P.M." => half.to_owned(),
            "AM" | "PM" => half.replace('.', ""),
            "A.D." | "B.C." => era.to_owned(),
            "AD" | "BC" => era.replace('.', ""),
            "Y,YYY" => format!("{},{:03}", year / 1000, year % 1000),
            "YYYY" => number(year, 4),
            "YYY" | "YY" | "Y" => number(year % 10_i64.pow(pattern.len() as u32), pattern.len()),
            "IYYY" => number(iso_year, 4),
            "IYY" | "IY" | "I" => number(iso_year % 10_i64.pow(pattern.len() as u32), pattern.len()),
            "CC" if parts.year > 0 => number((year + 99) / 100, 2),
            "CC" => number(-((year + 99) / 100), 3),
            "MONTH" => word(month.to_uppercase()),
            "Month" => word(month.to_owned()),
            "MON" => month[..3].to_uppercase(),
            "Mon" => month[..3].to_owned(),
            "MM" => number(parts.month.into(), 2),
            "RM" => format!("{:<1$}", ROMAN[parts.month as usize - 1], if is_trimmed { 0 } else { 4 }),
            "DDD" => number(day_of_year + 1, 3),
            "IDDD" => number((iso_week(day).1 - 1) * 7 + iso_day, 3),
            "DAY" => word(weekday_name.to_uppercase()),
            "Day" => word(weekday_name.to_owned()),
            "DY" => weekday_name[..3].to_uppercase(),
            "Dy" => weekday_name[..3].to_owned(),
            "DD" => number(parts.day.into(), 2),
            "D" => number(weekday as i64 + 1, 1),
            "ID" => number(iso_day, 1),
            "IW" => number(iso_week(day).1, 2),
            "WW" => number(day_of_year / 7 + 1, 2),
            "W" => number((i64::from(parts.day) - 1) / 7 + 1, 1),
            "Q" => number((i64::from(parts.month) + 2) / 3, 1),
            "J" => number(day + 2_451_545, 1),
            "TZ" => zone.map_or_else(String::new, |zone| abbreviation(zone, at)),
            "TZH" => format!("{sign}{zone_hours:02}"),
            "TZM" => format!("{zone_minutes:02}"),
            "OF" if zone_minutes == 0 => format!("{sign}{}", number(zone_hours, 2)),
            "OF" => format!("{sign}{}:{zone_minutes:02}", number(zone_hours, 2)),
            // `FX` only matters when a text is parsed.
            _ => String::new(),
        })
    })
}

fn abbreviation(zone: &Zone, at: i64) -> String {
    match zone {
        Zone::Fixed(0) => "UTC".to_owned(),
        Zone::Fixed(ahead) => {
            let mut offset = String::new();
            write_offset(*ahead, &mut offset);
            offset
        }
        Zone::Named(_, zone) => zone.to_offset_info(crate::value::zone::at(at)).abbreviation().to_owned(),
    }
}

/// The same of a span of time, whose hours are not part of a day.
pub(super) fn span_to_char(span: Interval, format: &str) -> Result<Value> {
    let (years, months) = (i64::from(span.months / 12), i64::from(span.months % 12));
    let seconds = span.micros / 1_000_000;
    fill(format, |pattern, is_trimmed| {
        // A sign needs a place of its own.
        let number = |number: i64, width: usize| {
            let width = if is_trimmed { 0 } else { width + usize::from(number < 0) };
            format!("{number:0width$}")
        };
        let half = match seconds / 3600 % 12 {
            0 => 12,
            hour => hour,
        };
        Ok(match pattern {
            "YYYY" => number(years, 4),
            "MM" => number(months, 2),
            "DD" => number(span.days.into(), 2),
            "HH24" => number(seconds / 3600, 2),
            "HH12" | "HH" => number(half, 2),
            "MI" => number(seconds / 60 % 60, 2),
            "SS" => number(seconds % 60, 2),
            "SSSS" => number(seconds, 1),
            "MS" => format!("{:03}", span.micros / 1000 % 1000),
            "US" => format!("{:06}", span.micros % 1_000_000),
            other => {
                return Err(SqlError::unsupported(format!(
                    "the pattern \"{other}\" of to_char for intervals"
                )));
            }
        })
    })
}
