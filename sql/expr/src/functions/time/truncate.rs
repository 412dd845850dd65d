//! `date_trunc` and `date_bin`.

use super::arguments::{is_infinite, moment, out_of_range, span, timestamp};
use super::extract::{unit, unsupported_unit};
use crate::functions::{Function, f, local, stable, text_at};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::data_types::Type::{Interval as Span, Text, Timestamp, Timestamptz};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::datetime::{Unit, civil_from_days, weekday, zone_named};
use trandb_sql_types::value::zone::{Zone, present};
use trandb_sql_types::value::{DAY, Value, days_from_civil};

/// Returns the first day of the week, month or longer unit that contains a day.
fn first_day(unit: Unit, days: i64) -> Option<i64> {
    let (year, month, _) = civil_from_days(days);
    let (year, month) = match unit {
        Unit::Day => return Some(days),
        Unit::Week => return Some(days - weekday(days - 1)),
        Unit::Month => (year, month),
        Unit::Quarter => (year, (month - 1) / 3 * 3 + 1),
        Unit::Year => (year, 1),
        Unit::Decade => (year - year.rem_euclid(10), 1),
        Unit::Century => (year - (year - 1).rem_euclid(100), 1),
        Unit::Millennium => (year - (year - 1).rem_euclid(1000), 1),
        _ => return None,
    };
    Some(days_from_civil(year, month, 1))
}

/// A unit shorter than a day keeps the offset, which matters in an hour that comes twice.
fn truncate(args: &[Value], zone: &Zone, ty: Type) -> Result<Value> {
    let at = moment(args, 1);
    if is_infinite(at) {
        return Ok(Value::Timestamp(at));
    }
    let (unit, local) = (unit(args, ty)?, zone.to_local(at));
    if let Some(length) = unit.micros() {
        return timestamp(Some(at - local.rem_euclid(length)));
    }
    let first = first_day(unit, local.div_euclid(DAY)).ok_or_else(|| unsupported_unit(args, ty))?;
    timestamp(first.checked_mul(DAY).map(|midnight| zone.to_utc(midnight)))
}

/// `date_bin`: the start of the bin that contains a timestamp. Bins are consecutive intervals, aligned at an origin.
fn bin(args: &[Value]) -> Result<Value> {
    let (stride, at, origin) = (span(args, 0), moment(args, 1), moment(args, 2));
    if is_infinite(at) {
        return Ok(Value::Timestamp(at));
    }
    if is_infinite(origin) {
        return Err(out_of_range("origin"));
    }
    if stride.months != 0 {
        let message = "timestamps cannot be binned into intervals containing months or years";
        return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message));
    }
    let micros = i64::try_from(stride.length()).map_err(|_| out_of_range("interval"))?;
    if micros <= 0 {
        return Err(SqlError::new(state::DATETIME_FIELD_OVERFLOW, "stride must be greater than zero"));
    }
    let distance = at.checked_sub(origin).ok_or_else(|| out_of_range("interval"))?;
    timestamp(at.checked_sub(distance.rem_euclid(micros)))
}

pub(super) const FUNCTIONS: &[Function] = &[
    stable(f("date_trunc", &[Text, Timestamptz], Timestamptz, |args, _| {
        truncate(args, &present(), Timestamptz)
    })),
    f("date_trunc", &[Text, Timestamptz, Text], Timestamptz, |args, _| {
        truncate(args, &zone_named(text_at(args, 2))?.at(moment(args, 1)), Timestamptz)
    }),
    f("date_trunc", &[Text, Timestamp], Timestamp, |args, _| truncate(args, &Zone::default(), Timestamp)),
    f("date_trunc", &[Text, Span], Span, |args, _| {
        span(args, 1)
            .truncated(unit(args, Span)?)
            .map(Value::Interval)
            .ok_or_else(|| unsupported_unit(args, Span))
    }),
    f("date_bin", &[Span, Timestamptz, Timestamptz], Timestamptz, |args, _| bin(args)),
    local(f("date_bin", &[Span, Timestamp, Timestamp], Timestamp, |args, _| bin(args))),
];
