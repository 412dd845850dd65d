//! Operators, `age` and `OVERLAPS`.

use super::arguments::{
    day, days, fitting, is_infinite, midnight, moment, out_of_range, span, time_tz, timestamp,
};
use crate::functions::{Function, f, float_at, int_at, lax, stable};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::data_types::Type::{
    Bool, Date, Float8, Int4, Interval as Span, Time, Timestamp, Timestamptz, Timetz,
};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::datetime::{TimeTz, checked_date};
use trandb_sql_types::value::zone::present;
use trandb_sql_types::value::{DAY, DateParts, Interval, Value, date_of, days_from_civil};

/// Converts a timestamp to local time.
fn local_time(args: &[Value], at: usize) -> i64 {
    present().to_local(moment(args, at))
}

/// Adds months and days in the zone's local calendar, and the rest as elapsed time.
fn add_in_zone(moment: i64, interval: Interval) -> Result<Value> {
    let mut at = moment;
    let none = Interval::default();
    // A round trip through local time would lose the offset in an hour that comes twice.
    for step in [Interval { months: interval.months, ..none }, Interval { days: interval.days, ..none }] {
        if (step.months != 0 || step.days != 0)
            && let Value::Timestamp(local) = add(present().to_local(at), step)?
        {
            at = present().to_utc(local);
        }
    }
    add(at, Interval { micros: interval.micros, ..none })
}

fn add(moment: i64, interval: Interval) -> Result<Value> {
    if is_infinite(moment) {
        return Ok(Value::Timestamp(moment));
    }
    let parts = date_of(moment).add_months(interval.months);
    let rest = Interval { months: 0, ..interval }.length();
    timestamp(parts.timestamp().and_then(|at| (i128::from(at) + rest).try_into().ok()))
}

fn subtract(moment: i64, interval: Interval) -> Result<Value> {
    add(moment, interval.negate().ok_or_else(|| out_of_range("interval"))?)
}

fn between(later: i64, earlier: i64) -> Result<Value> {
    if is_infinite(later) || is_infinite(earlier) {
        return Err(SqlError::new(state::DATETIME_FIELD_OVERFLOW, "cannot subtract infinite timestamps"));
    }
    let micros = later.checked_sub(earlier).ok_or_else(|| out_of_range("interval"))?;
    Ok(Value::Interval(Interval { months: 0, days: (micros / DAY) as i32, micros: micros % DAY }))
}

/// The difference between two timestamps in calendar years, months and days.
fn age(later: i64, earlier: i64) -> Result<Value> {
    if is_infinite(later) || is_infinite(earlier) {
        return Err(out_of_range("timestamp"));
    }
    let is_backwards = later < earlier;
    let (to, from) = (date_of(later.max(earlier)), date_of(later.min(earlier)));
    let mut months = (to.year - from.year) * 12 + i64::from(to.month) - i64::from(from.month);
    let mut days = i64::from(to.day) - i64::from(from.day);
    let mut micros = to.micros - from.micros;
    if micros < 0 {
        micros += DAY;
        days -= 1;
    }
    if days < 0 {
        months -= 1;
        // Borrow the number of days of the earlier month.
        let next = DateParts { day: 1, micros: 0, ..from }.add_months(1);
        days += days_from_civil(next.year, next.month, 1) - days_from_civil(from.year, from.month, 1);
    }
    let span = Interval { months: months as i32, days: days as i32, micros };
    fitting(if is_backwards { span.negate() } else { Some(span) })
}

fn times(interval: Interval, factor: f64) -> Result<Value> {
    interval.multiply(factor).map(Value::Interval).ok_or_else(|| out_of_range("interval"))
}

fn add_days(date: i64, count: i64) -> Result<Value> {
    match date as i32 {
        infinite @ (i32::MAX | i32::MIN) => Ok(Value::Date(infinite)),
        _ => day(date + count),
    }
}

fn add_micros(at: i64, micros: i64) -> Result<Value> {
    add(at, Interval { micros, ..Interval::default() })
}

fn add_to_time(time: TimeTz, micros: i64) -> Result<Value> {
    Ok(Value::scalar(TimeTz::at(time.utc() + micros % DAY, time.offset)))
}

/// Returns the start of a period and its end, which may be unknown. None if both are.
fn period(args: &[Value], ty: Type) -> Result<Option<(i64, Option<i64>)>> {
    let end = match (&args[0], &args[1]) {
        (Value::Timestamp(start), Value::Interval(length)) if ty == Timestamptz => {
            add_in_zone(*start, *length)?
        }
        (Value::Timestamp(start), Value::Interval(length)) => add(*start, *length)?,
        (Value::Time(start), Value::Interval(length)) => {
            Value::Time((start + length.micros % DAY).rem_euclid(DAY))
        }
        (_, end) => end.clone(),
    };
    let [first, second] = [&args[0], &end].map(|value| match value {
        Value::Timestamp(at) | Value::Time(at) => Some(*at),
        other => other.as_scalar::<TimeTz>().map(|time| time.utc()),
    });
    Ok(match (first, second) {
        (Some(first), Some(second)) => Some((first.min(second), Some(first.max(second)))),
        _ => first.or(second).map(|start| (start, None)),
    })
}

fn overlaps(args: &[Value], ty: Type) -> Result<Value> {
    let (Some(left), Some(right)) = (period(args, ty)?, period(&args[2..], ty)?) else {
        return Ok(Value::Null);
    };
    Ok(match (left.min(right), left.max(right)) {
        ((first, Some(end)), (second, _)) if first < second && second < end => Value::Bool(true),
        ((first, Some(_)), (second, Some(_))) => Value::Bool(first == second),
        _ => Value::Null,
    })
}

pub(super) const FUNCTIONS: &[Function] = &[
    stable(f("+", &[Timestamptz, Span], Timestamptz, |args, _| add_in_zone(moment(args, 0), span(args, 1)))),
    stable(f("+", &[Span, Timestamptz], Timestamptz, |args, _| add_in_zone(moment(args, 1), span(args, 0)))),
    stable(f("-", &[Timestamptz, Span], Timestamptz, |args, _| {
        add_in_zone(moment(args, 0), span(args, 1).negate().ok_or_else(|| out_of_range("interval"))?)
    })),
    f("+", &[Timestamp, Span], Timestamp, |args, _| add(moment(args, 0), span(args, 1))),
    f("+", &[Span, Timestamp], Timestamp, |args, _| add(moment(args, 1), span(args, 0))),
    f("-", &[Timestamp, Span], Timestamp, |args, _| subtract(moment(args, 0), span(args, 1))),
    f("+", &[Date, Span], Timestamp, |args, _| add(midnight(args, 0)?, span(args, 1))),
    f("+", &[Span, Date], Timestamp, |args, _| add(midnight(args, 1)?, span(args, 0))),
    f("-", &[Date, Span], Timestamp, |args, _| subtract(midnight(args, 0)?, span(args, 1))),
    f("+", &[Date, Int4], Date, |args, _| add_days(days(args, 0), int_at(args, 1))),
    f("+", &[Int4, Date], Date, |args, _| add_days(days(args, 1), int_at(args, 0))),
    f("-", &[Date, Int4], Date, |args, _| add_days(days(args, 0), -int_at(args, 1))),
    f("-", &[Date, Date], Int4, |args, _| match [0, 1].map(|at| checked_date(days(args, at))) {
        [Some(later), Some(earlier)] => Ok(Value::Int((later - earlier).into())),
        _ => Err(SqlError::new(state::DATETIME_FIELD_OVERFLOW, "cannot subtract infinite dates")),
    }),
    f("-", &[Timestamptz, Timestamptz], Span, |args, _| between(moment(args, 0), moment(args, 1))),
    f("-", &[Timestamp, Timestamp], Span, |args, _| between(moment(args, 0), moment(args, 1))),
    f("-", &[Time, Time], Span, |args, _| {
        Ok(Value::Interval(Interval { micros: moment(args, 0) - moment(args, 1), ..Interval::default() }))
    }),
    f("+", &[Time, Span], Time, |args, _| {
        Ok(Value::Time((moment(args, 0) + span(args, 1).micros % DAY).rem_euclid(DAY)))
    }),
    f("-", &[Time, Span], Time, |args, _| {
        Ok(Value::Time((moment(args, 0) - span(args, 1).micros % DAY).rem_euclid(DAY)))
    }),
    f("+", &[Span, Span], Span, |args, _| {
        Interval::plus(span(args, 0), span(args, 1))
            .map(Value::Interval)
            .ok_or_else(|| out_of_range("interval"))
    }),
    f("-", &[Span, Span], Span, |args, _| {
        let difference = span(args, 1).negate().and_then(|other| Interval::plus(span(args, 0), other));
        difference.map(Value::Interval).ok_or_else(|| out_of_range("interval"))
    }),
    f("-", &[Span], Span, |args, _| {
        span(args, 0).negate().map(Value::Interval).ok_or_else(|| out_of_range("interval"))
    }),
    f("*", &[Span, Float8], Span, |args, _| times(span(args, 0), float_at(args, 1))),
    f("*", &[Float8, Span], Span, |args, _| times(span(args, 1), float_at(args, 0))),
    f("/", &[Span, Float8], Span, |args, _| match float_at(args, 1) {
        0.0 => Err(SqlError::new(state::DIVISION_BY_ZERO, "division by zero")),
        divisor => fitting(span(args, 0).divide(divisor)),
    }),
    stable(f("age", &[Timestamptz, Timestamptz], Span, |args, _| {
        age(local_time(args, 0), local_time(args, 1))
    })),
    f("age", &[Timestamp, Timestamp], Span, |args, _| age(moment(args, 0), moment(args, 1))),
    stable(f("age", &[Timestamptz], Span, |args, environment| {
        age(present().to_local(environment.now).div_euclid(DAY) * DAY, local_time(args, 0))
    })),
    stable(f("age", &[Timestamp], Span, |args, environment| {
        age(present().to_local(environment.now).div_euclid(DAY) * DAY, moment(args, 0))
    })),
    f("+", &[Date, Time], Timestamp, |args, _| add_micros(midnight(args, 0)?, moment(args, 1))),
    f("+", &[Time, Date], Timestamp, |args, _| add_micros(midnight(args, 1)?, moment(args, 0))),
    f("+", &[Date, Timetz], Timestamptz, |args, _| add_micros(midnight(args, 0)?, time_tz(args, 1).utc())),
    f("+", &[Timetz, Date], Timestamptz, |args, _| add_micros(midnight(args, 1)?, time_tz(args, 0).utc())),
    f("+", &[Span, Time], Time, |args, _| {
        Ok(Value::Time((moment(args, 1) + span(args, 0).micros % DAY).rem_euclid(DAY)))
    }),
    f("+", &[Timetz, Span], Timetz, |args, _| add_to_time(time_tz(args, 0), span(args, 1).micros)),
    f("+", &[Span, Timetz], Timetz, |args, _| add_to_time(time_tz(args, 1), span(args, 0).micros)),
    f("-", &[Timetz, Span], Timetz, |args, _| add_to_time(time_tz(args, 0), -(span(args, 1).micros % DAY))),
    f("timestamp", &[Date, Time], Timestamp, |args, _| add_micros(midnight(args, 0)?, moment(args, 1))),
    f("timestamptz", &[Date, Timetz], Timestamptz, |args, _| {
        add_micros(midnight(args, 0)?, time_tz(args, 1).utc())
    }),
    stable(f("timestamptz", &[Date, Time], Timestamptz, |args, _| {
        let local = add_micros(midnight(args, 0)?, moment(args, 1))?;
        Ok(Value::Timestamp(present().to_utc(moment(&[local], 0))))
    })),
    f("justify_interval", &[Span], Span, |args, _| fitting(span(args, 0).justify())),
    f("justify_hours", &[Span], Span, |args, _| fitting(span(args, 0).justify_hours())),
    f("justify_days", &[Span], Span, |args, _| fitting(span(args, 0).justify_days())),
    lax("overlaps", &[Timestamptz, Timestamptz, Timestamptz, Timestamptz], Bool, |args, _| {
        overlaps(args, Timestamptz)
    }),
    stable(lax("overlaps", &[Timestamptz, Timestamptz, Timestamptz, Span], Bool, |args, _| {
        overlaps(args, Timestamptz)
    })),
    stable(lax("overlaps", &[Timestamptz, Span, Timestamptz, Timestamptz], Bool, |args, _| {
        overlaps(args, Timestamptz)
    })),
    stable(lax("overlaps", &[Timestamptz, Span, Timestamptz, Span], Bool, |args, _| {
        overlaps(args, Timestamptz)
    })),
    lax("overlaps", &[Timestamp, Timestamp, Timestamp, Timestamp], Bool, |args, _| overlaps(args, Timestamp)),
    lax("overlaps", &[Timestamp, Timestamp, Timestamp, Span], Bool, |args, _| overlaps(args, Timestamp)),
    lax("overlaps", &[Timestamp, Span, Timestamp, Timestamp], Bool, |args, _| overlaps(args, Timestamp)),
    lax("overlaps", &[Timestamp, Span, Timestamp, Span], Bool, |args, _| overlaps(args, Timestamp)),
    lax("overlaps", &[Time, Time, Time, Time], Bool, |args, _| overlaps(args, Time)),
    lax("overlaps", &[Time, Time, Time, Span], Bool, |args, _| overlaps(args, Time)),
    lax("overlaps", &[Time, Span, Time, Time], Bool, |args, _| overlaps(args, Time)),
    lax("overlaps", &[Time, Span, Time, Span], Bool, |args, _| overlaps(args, Time)),
    lax("overlaps", &[Timetz, Timetz, Timetz, Timetz], Bool, |args, _| overlaps(args, Timetz)),
];
