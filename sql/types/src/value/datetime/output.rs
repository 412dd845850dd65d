//! The output formats of dates and times.

use super::calendar::{HOUR, MINUTE, MONTHS, WEEKDAYS, civil_from_days, weekday};
use crate::value::DAY;
use crate::value::date_order::DateFormat;
use crate::value::digits::write_digits;
use crate::value::zone::{Zone, write_offset};
use std::fmt;

/// Formats microseconds as seconds with at least `width` digits, and a fraction if there is one.
pub(crate) fn seconds_text(micros: u64, width: usize) -> String {
    match (micros / 1_000_000, micros % 1_000_000) {
        (seconds, 0) => format!("{seconds:0width$}"),
        (seconds, fraction) => format!("{seconds:0width$}.{fraction:06}").trim_end_matches('0').to_owned(),
    }
}

/// Formats hours, minutes and seconds, without a sign.
pub(crate) fn time_text(micros: i64) -> String {
    let seconds = seconds_text((micros % MINUTE).unsigned_abs(), 2);
    format!("{:02}:{:02}:{seconds}", (micros / HOUR).abs(), (micros / MINUTE % 60).abs())
}

pub(crate) fn date_text(days: i32) -> String {
    styled_date(days, DateFormat::Iso)
}

/// Formats a timestamp; with a zone, as local time there.
pub fn timestamp_text(timestamp: i64, zone: Option<&Zone>) -> String {
    styled_timestamp(timestamp, zone, DateFormat::Iso)
}

/// Returns the year, month and day as they are written, and the suffix of the era.
fn written(days: i64) -> ((i64, u32, u32), &'static str) {
    let (year, month, day) = civil_from_days(days);
    if year > 0 { ((year, month, day), "") } else { ((1 - year, month, day), " BC") }
}

fn numeric_date((year, month, day): (i64, u32, u32), format: DateFormat) -> String {
    let (separator, is_day_first) = match format {
        DateFormat::Iso => return format!("{year:04}-{month:02}-{day:02}"),
        DateFormat::Sql { is_day_first } => ('/', is_day_first),
        DateFormat::Postgres { is_day_first } => ('-', is_day_first),
        DateFormat::German => ('.', true),
    };
    let (first, second) = if is_day_first { (day, month) } else { (month, day) };
    format!("{first:02}{separator}{second:02}{separator}{year:04}")
}

pub(crate) fn styled_date(days: i32, format: DateFormat) -> String {
    let (date, era) = match days {
        i32::MAX => return "infinity".to_owned(),
        i32::MIN => return "-infinity".to_owned(),
        _ => written(days.into()),
    };
    numeric_date(date, format) + era
}

/// Appends a timestamp in the ISO format.
pub(crate) fn write_timestamp(timestamp: i64, zone: Option<&Zone>, out: &mut String) -> fmt::Result {
    if timestamp == i64::MAX || timestamp == i64::MIN {
        out.push_str(if timestamp < 0 { "-infinity" } else { "infinity" });
        return Ok(());
    }
    let ahead = zone.map(|zone| zone.ahead(timestamp));
    let local = timestamp.saturating_add(i64::from(ahead.unwrap_or(0)) * 1_000_000);
    let ((year, month, day), era) = written(local.div_euclid(DAY));
    let micros = local.rem_euclid(DAY).unsigned_abs();
    let (seconds, fraction) = (micros / 1_000_000, micros % 1_000_000);

    write_digits(year.unsigned_abs(), 4, out)?;
    let fields = [u64::from(month), u64::from(day), seconds / 3600, seconds / 60 % 60, seconds % 60];
    for (separator, field) in ['-', '-', ' ', ':', ':'].into_iter().zip(fields) {
        out.push(separator);
        write_digits(field, 2, out)?;
    }
    if fraction > 0 {
        out.push('.');
        write_digits(fraction, 6, out)?;
        out.truncate(out.trim_end_matches('0').len());
    }
    if let Some(ahead) = ahead {
        write_offset(ahead, out)?;
    }
    out.push_str(era);
    Ok(())
}

pub(crate) fn styled_timestamp(timestamp: i64, zone: Option<&Zone>, format: DateFormat) -> String {
    if format == DateFormat::Iso || timestamp == i64::MAX || timestamp == i64::MIN {
        let mut text = String::with_capacity(32);
        write_timestamp(timestamp, zone, &mut text).unwrap_or_default();
        return text;
    }
    let local = zone.map_or(timestamp, |zone| zone.to_local(timestamp));
    let (days, time) = (local.div_euclid(DAY), time_text(local.rem_euclid(DAY)));
    let (date @ (year, month, day), era) = written(days);
    let zone = zone.map_or_else(String::new, |zone| format!(" {}", zone.abbreviation(timestamp)));
    let DateFormat::Postgres { is_day_first } = format else {
        return format!("{} {time}{zone}{era}", numeric_date(date, format));
    };
    let month = &MONTHS[month as usize - 1][..3];
    let date = if is_day_first { format!("{day:02} {month}") } else { format!("{month} {day:02}") };
    format!("{} {date} {time} {year:04}{zone}{era}", &WEEKDAYS[weekday(days) as usize][..3])
}
