//! The input functions of dates and times. They fail with `22007`, `22008` and `22009`, or `22023` for an unknown zone.

use super::abbreviations::ZoneName;
use super::calendar::{DAYS_TO_2000, SECOND, checked_date, checked_timestamp};
use super::decode::Fields;
use super::tokens::{Decoded, Invalid, tokens};
use crate::error::{Result, SqlError, state};
use crate::value::zone::{Clock, Zone};
use crate::value::{DAY, DateOrder};

fn out_of_range(what: &str, text: &str) -> SqlError {
    SqlError::new(state::DATETIME_FIELD_OVERFLOW, format!("{what} out of range: \"{text}\""))
}

/// Returns the day, the time and the zone of a text in lower case.
fn moment(text: &str) -> Decoded<(i64, i64, Option<ZoneName>)> {
    let tokens = tokens(text)?;
    let fields = Fields::decode(&tokens, false)?;
    // See `Clock::without`.
    if DateOrder::current() != DateOrder::Mdy
        && Clock::now().is_none()
        && let Ok(default) = DateOrder::Mdy.within(|| Fields::decode(&tokens, false)?.days())
    {
        Invalid::Syntax.unless(fields.days()? == default)?;
    }
    Ok((fields.days()?, fields.time()?, fields.zone))
}

pub(crate) fn parse_date(text: &str) -> Result<i32> {
    let days = match &*text.trim().to_ascii_lowercase() {
        "infinity" => return Ok(i32::MAX),
        "-infinity" => return Ok(i32::MIN),
        "epoch" => -DAYS_TO_2000,
        lower => moment(lower).map_err(|invalid| invalid.error("date", text))?.0,
    };
    checked_date(days).ok_or_else(|| out_of_range("date", text))
}

/// With `local`, a text without a zone is local time there, and the result is in UTC. Without, a zone in the text is ignored.
pub(crate) fn parse_timestamp(text: &str, local: Option<&Zone>) -> Result<i64> {
    if let Some(timestamp) = super::iso::timestamp(text, local) {
        return Ok(timestamp);
    }
    let type_name = if local.is_some() { "timestamp with time zone" } else { "timestamp" };
    let (days, time, zone) = match &*text.trim().to_ascii_lowercase() {
        "infinity" => return Ok(i64::MAX),
        "-infinity" => return Ok(i64::MIN),
        "epoch" => return Ok(-DAYS_TO_2000 * DAY),
        lower => moment(lower).map_err(|invalid| invalid.error(type_name, text))?,
    };
    let written = days.checked_mul(DAY).and_then(|midnight| midnight.checked_add(time));
    let timestamp = written.map(|written| match (local, zone) {
        (None, _) => written,
        (Some(local), None) => local.to_utc(written),
        (Some(_), Some(zone)) => zone.to_utc(written),
    });
    timestamp.and_then(checked_timestamp).ok_or_else(|| out_of_range("timestamp", text))
}

pub(crate) fn parse_time(text: &str) -> Result<i64> {
    time_and_offset(text, &Zone::default())
        .map(|(time, _)| time)
        .map_err(|invalid| invalid.error("time", text))
}

/// Reads a time, perhaps after a date, and returns it with its offset from UTC.
pub(super) fn time_and_offset(text: &str, local: &Zone) -> Decoded<(i64, i32)> {
    let lower = text.to_ascii_lowercase();
    let tokens = tokens(&lower)?;
    let dated = Fields::decode(&tokens, false).ok().filter(|fields| fields.has_date() && fields.has_time());
    let fields = dated.map_or_else(|| Fields::decode(&tokens, true), Ok)?;
    Invalid::Syntax.unless(fields.has_time())?;

    let days = match &fields.zone {
        _ if fields.has_date_part() => fields.days()?,
        Some(ZoneName::Zone(zone)) if !zone.is_constant() => return Err(Invalid::Syntax),
        _ => local.to_local(Clock::now().unwrap_or_default()).div_euclid(DAY),
    };
    let time = fields.time()?;
    let written = days.checked_mul(DAY).and_then(checked_timestamp).ok_or(Invalid::Field)? + time;
    let utc = fields.zone.map_or_else(|| local.to_utc(written), |zone| zone.to_utc(written));
    Ok((time, ((written - utc) / SECOND) as i32))
}
