//! Reads the arguments of the functions, and checks the range of their results.

use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::datetime::{TimeTz, checked_date, checked_timestamp};
use trandb_sql_types::value::{DAY, Interval, Value};

pub(super) fn moment(args: &[Value], at: usize) -> i64 {
    match args.get(at) {
        Some(Value::Timestamp(moment) | Value::Time(moment)) => *moment,
        _ => 0,
    }
}

/// The first moment of a date. Dates reach further than timestamps.
pub(super) fn midnight(args: &[Value], at: usize) -> Result<i64> {
    match i32::try_from(days(args, at)) {
        Ok(i32::MAX) => Ok(i64::MAX),
        Ok(i32::MIN) => Ok(i64::MIN),
        _ => days(args, at).checked_mul(DAY).and_then(checked_timestamp).ok_or_else(|| out_of_range("date")),
    }
}

pub(super) fn days(args: &[Value], at: usize) -> i64 {
    if let Some(Value::Date(days)) = args.get(at) { i64::from(*days) } else { 0 }
}

pub(super) fn span(args: &[Value], at: usize) -> Interval {
    if let Some(Value::Interval(interval)) = args.get(at) { *interval } else { Interval::default() }
}

pub(super) fn fitting(interval: Option<Interval>) -> Result<Value> {
    interval.map(Value::Interval).ok_or_else(|| out_of_range("interval"))
}

pub(super) fn out_of_range(what: &str) -> SqlError {
    SqlError::new(state::DATETIME_FIELD_OVERFLOW, format!("{what} out of range"))
}

pub(super) fn time_tz(args: &[Value], at: usize) -> TimeTz {
    args.get(at).and_then(Value::as_scalar).copied().unwrap_or_default()
}

pub(super) fn is_infinite(at: i64) -> bool {
    matches!(at, i64::MAX | i64::MIN)
}

/// The result of a computation that may have overflowed.
pub(super) fn timestamp(at: Option<i64>) -> Result<Value> {
    at.and_then(checked_timestamp).map(Value::Timestamp).ok_or_else(|| out_of_range("timestamp"))
}

pub(super) fn day(days: i64) -> Result<Value> {
    checked_date(days).map(Value::Date).ok_or_else(|| out_of_range("date"))
}
