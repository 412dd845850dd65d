//! Makes dates, times and intervals from numbers.

use super::arguments::{day, fitting, out_of_range, timestamp};
use crate::functions::{Function, f, float_at, int_at, invalid, stable, text_at};
use trandb_sql_types::data_types::Type::{
    Date, Float8, Int4, Interval as Span, Text, Time, Timestamp, Timestamptz,
};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::datetime::{
    DAYS_TO_2000, HOUR, MINUTE, days_of_month, parse_offset, zone_named,
};
use trandb_sql_types::value::zone::{Zone, present};
use trandb_sql_types::value::{DAY, Interval, Value, days_from_civil};

/// Years, months, weeks, days, hours, minutes and seconds.
fn make_interval(args: &[Value]) -> Option<Interval> {
    let seconds = (float_at(args, 6) * 1e6).round();
    let clock = int_at(args, 4) * 3_600_000_000 + int_at(args, 5) * 60_000_000;
    Some(Interval {
        months: i32::try_from(int_at(args, 0) * 12 + int_at(args, 1)).ok()?,
        days: i32::try_from(int_at(args, 2) * 7 + int_at(args, 3)).ok()?,
        micros: clock.checked_add((seconds.abs() < 9.2e18).then_some(seconds as i64)?)?,
    })
}

fn make_days(args: &[Value]) -> Result<i64> {
    let [written, month, day] = [0, 1, 2].map(|at| int_at(args, at));
    // There is no year 0: -1 is 1 BC.
    let year = written + i64::from(written < 0);
    if written == 0
        || !(1..=12).contains(&month)
        || !(1..=days_of_month(year, month as u32).into()).contains(&day)
    {
        let message = format!("date field value out of range: {written}-{month:02}-{day:02}");
        return Err(SqlError::new(state::DATETIME_FIELD_OVERFLOW, message));
    }
    Ok(days_from_civil(year, month as u32, day as u32))
}

fn make_micros(args: &[Value]) -> Result<i64> {
    match (int_at(args, 0), int_at(args, 1), float_at(args, 2)) {
        (hour @ 0..=24, minute @ 0..60, second @ 0.0..=60.0) => {
            Ok(hour * HOUR + minute * MINUTE + (second * 1e6).round() as i64)
        }
        _ => Err(out_of_range("time field value")),
    }
}

fn make_local(args: &[Value]) -> Result<i64> {
    let (midnight, micros) = (make_days(args)?.checked_mul(DAY), make_micros(&args[3..])?);
    midnight.and_then(|midnight| midnight.checked_add(micros)).ok_or_else(|| out_of_range("timestamp"))
}

/// A numeric zone is an offset east of UTC here.
fn make_in_zone(args: &[Value]) -> Result<Value> {
    let (written, name) = (make_local(args)?, text_at(args, 6));
    let sign = match name.bytes().next() {
        Some(b'+') => 1,
        Some(b'-') => -1,
        Some(b'0'..=b'9') => {
            return Err(invalid(format!("invalid input syntax for type numeric time zone: \"{name}\"")));
        }
        _ => return timestamp(Some(zone_named(name)?.to_utc(written))),
    };
    let offset = parse_offset(&name[1..])
        .map_err(|_| invalid(format!("numeric time zone \"{name}\" out of range")))?;
    timestamp(Some(Zone::Fixed(sign * offset).to_utc(written)))
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("make_date", &[Int4, Int4, Int4], Date, |args, _| day(make_days(args)?)),
    f("make_time", &[Int4, Int4, Float8], Time, |args, _| match make_micros(args)? {
        micros @ ..=DAY => Ok(Value::Time(micros)),
        _ => Err(out_of_range("time field value")),
    }),
    f("make_timestamp", &[Int4, Int4, Int4, Int4, Int4, Float8], Timestamp, |args, _| {
        timestamp(Some(make_local(args)?))
    }),
    stable(f("make_timestamptz", &[Int4, Int4, Int4, Int4, Int4, Float8], Timestamptz, |args, _| {
        timestamp(Some(present().to_utc(make_local(args)?)))
    })),
    stable(f("make_timestamptz", &[Int4, Int4, Int4, Int4, Int4, Float8, Text], Timestamptz, |args, _| {
        make_in_zone(args)
    })),
    f("to_timestamp", &[Float8], Timestamptz, |args, _| match float_at(args, 0) {
        seconds if seconds.is_infinite() => Ok(Value::Timestamp(seconds as i64)),
        seconds if seconds.is_nan() => timestamp(None),
        seconds => timestamp(
            ((seconds * 1e6).round() as i128).saturating_sub((DAYS_TO_2000 * DAY).into()).try_into().ok(),
        ),
    }),
    f("make_interval", &[Int4, Int4, Int4, Int4, Int4, Int4, Float8], Span, |args, _| {
        fitting(make_interval(args))
    }),
];
