//! `time_bucket`, and the conversions between values and the time axis.

use super::arguments::{is_infinite, out_of_range};
use super::bucket_grid::{Buckets, bucket_zone, month_number};
use crate::functions::{Function, f, invalid, lax};
use std::sync::Arc;
use trandb_sql_catalog::definitions::continuous::{BucketGrid, BucketWidth};
use trandb_sql_types::data_types::Type::{
    self, Date, Int2, Int4, Int8, Interval as Span, Text, Timestamp, Timestamptz,
};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::datetime::checked_timestamp;
use trandb_sql_types::value::{DAY, Interval, Value};

/// 2000-01-03, so that weeks start on a Monday.
const DEFAULT_ORIGIN: i64 = 2 * DAY;

/// The position of a value on the time axis.
pub fn time_of(value: &Value) -> Option<i64> {
    match *value {
        Value::Int(time) | Value::Timestamp(time) => Some(time),
        Value::Date(days) => Some(i64::from(days).saturating_mul(DAY)),
        _ => None,
    }
}

/// The value of a type at a position, or the nearest one that the type has. A date is rounded down.
pub fn value_at(time: i64, ty: Type) -> Value {
    match ty {
        Int2 => Value::Int(time.clamp(i16::MIN.into(), i16::MAX.into())),
        Int4 => Value::Int(time.clamp(i32::MIN.into(), i32::MAX.into())),
        Int8 => Value::Int(time),
        Date if is_infinite(time) => Value::Date(if time < 0 { i32::MIN } else { i32::MAX }),
        Date => Value::Date(time.div_euclid(DAY) as i32),
        _ => Value::Timestamp(time),
    }
}

/// The length of an interval without its months.
fn fixed_part(interval: Interval) -> Result<i64> {
    i64::try_from(Interval { months: 0, ..interval }.length()).map_err(|_| out_of_range("interval"))
}

fn as_interval(value: &Value) -> Option<Interval> {
    match *value {
        Value::Interval(interval) => Some(interval),
        Value::Int(micros) => Some(Interval { micros, ..Interval::default() }),
        _ => None,
    }
}

/// The origin in local time, if there is one among the arguments.
fn local_origin(options: &[Value], zone: Option<&Arc<str>>) -> Result<Option<i64>> {
    match (options.iter().filter(|option| as_interval(option).is_none()).find_map(time_of), zone) {
        (Some(origin), _) if is_infinite(origin) => Err(invalid("invalid origin value: infinity")),
        (Some(origin), Some(zone)) => Ok(Some(bucket_zone(zone)?.to_local(origin))),
        (origin, _) => Ok(origin),
    }
}

/// The buckets of a call. `options` are the arguments after the time: a zone, an origin and an offset, which differ in their types.
pub fn grid_of(width: &Value, options: &[Value], ty: Type) -> Result<BucketGrid> {
    let width = as_interval(width).ok_or_else(|| invalid("bucket_width cannot be NULL"))?;
    let zone = options.iter().find_map(Value::as_text).map(Arc::from);
    let origin = local_origin(options, zone.as_ref())?;
    let offset = options.iter().find_map(as_interval).unwrap_or_default();
    let (length, shift) = (fixed_part(width)?, fixed_part(offset)?);
    if ty == Date && (length % DAY != 0 || shift % DAY != 0) {
        return Err(invalid("interval must not have sub-day precision"));
    }

    match (i64::from(width.months), length) {
        (count @ 1.., 0) => {
            let origin = month_number(origin.unwrap_or(0).div_euclid(DAY)) + i64::from(offset.months);
            Ok(BucketGrid { width: BucketWidth::Months { count, origin }, shift, zone })
        }
        (1.., _) => Err(SqlError::unsupported("a bucket width of both months and days or time")),
        (0, 1..) if offset.months != 0 => {
            Err(SqlError::unsupported("an offset of months for buckets of a fixed width"))
        }
        (0, 1..) => {
            let origin = origin.unwrap_or(if ty.is_integer() { 0 } else { DEFAULT_ORIGIN });
            let shift = (i128::from(origin) + i128::from(shift)).rem_euclid(length.into()) as i64;
            Ok(BucketGrid { width: BucketWidth::Fixed(length), shift, zone })
        }
        _ => Err(invalid("period must be greater than 0")),
    }
}

/// The start of the bucket that contains a finite time.
pub(super) fn bucket_value(buckets: &Buckets, time: i64, ty: Type) -> Result<Value> {
    let start =
        i64::try_from(buckets.exact_start(time.into())).ok().filter(|start| match value_at(*start, ty) {
            Value::Int(nearest) => nearest == *start,
            _ => checked_timestamp(*start).is_some(),
        });
    start.map(|start| value_at(start, ty)).ok_or_else(|| out_of_range("timestamp"))
}

fn bucket(args: &[Value], ty: Type) -> Result<Value> {
    let buckets = Buckets::new(&grid_of(&args[0], &args[2..], ty)?)?;
    match (&args[1], time_of(&args[1])) {
        (Value::Date(i32::MIN | i32::MAX) | Value::Timestamp(i64::MIN | i64::MAX), _) | (_, None) => {
            Ok(args[1].clone())
        }
        (Value::Date(_), Some(i64::MAX)) => Err(out_of_range("date")),
        (_, Some(time)) => bucket_value(&buckets, time, ty),
    }
}

/// Only the origin and the offset may be NULL.
fn bucket_in_zone(args: &[Value]) -> Result<Value> {
    if args[..3].iter().any(Value::is_null) { Ok(Value::Null) } else { bucket(args, Timestamptz) }
}

/// The function's name.
pub const TIME_BUCKET: &str = "time_bucket";

pub(super) const FUNCTIONS: &[Function] = &[
    f(TIME_BUCKET, &[Span, Timestamptz], Timestamptz, |args, _| bucket(args, Timestamptz)),
    f(TIME_BUCKET, &[Span, Timestamptz, Text], Timestamptz, |args, _| bucket(args, Timestamptz)),
    lax(TIME_BUCKET, &[Span, Timestamptz, Text, Timestamptz], Timestamptz, |args, _| bucket_in_zone(args)),
    lax(TIME_BUCKET, &[Span, Timestamptz, Text, Timestamptz, Span], Timestamptz, |args, _| {
        bucket_in_zone(args)
    }),
    f(TIME_BUCKET, &[Span, Timestamptz, Timestamptz], Timestamptz, |args, _| bucket(args, Timestamptz)),
    f(TIME_BUCKET, &[Span, Timestamptz, Span], Timestamptz, |args, _| bucket(args, Timestamptz)),
    f(TIME_BUCKET, &[Span, Timestamp], Timestamp, |args, _| bucket(args, Timestamp)),
    f(TIME_BUCKET, &[Span, Timestamp, Timestamp], Timestamp, |args, _| bucket(args, Timestamp)),
    f(TIME_BUCKET, &[Span, Timestamp, Span], Timestamp, |args, _| bucket(args, Timestamp)),
    f(TIME_BUCKET, &[Span, Date], Date, |args, _| bucket(args, Date)),
    f(TIME_BUCKET, &[Span, Date, Date], Date, |args, _| bucket(args, Date)),
    f(TIME_BUCKET, &[Span, Date, Span], Date, |args, _| bucket(args, Date)),
    f(TIME_BUCKET, &[Int4, Int4], Int4, |args, _| bucket(args, Int4)),
    f(TIME_BUCKET, &[Int4, Int4, Int4], Int4, |args, _| bucket(args, Int4)),
    f(TIME_BUCKET, &[Int8, Int8], Int8, |args, _| bucket(args, Int8)),
    f(TIME_BUCKET, &[Int8, Int8, Int8], Int8, |args, _| bucket(args, Int8)),
    f(TIME_BUCKET, &[Int2, Int2], Int2, |args, _| bucket(args, Int2)),
    f(TIME_BUCKET, &[Int2, Int2, Int2], Int2, |args, _| bucket(args, Int2)),
];
