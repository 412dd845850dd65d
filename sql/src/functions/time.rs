//! Dates, times and intervals.

use super::to_char::{span_to_char, to_char};
use super::{Function, f, float_at, int_at, invalid, local, stable, text_at};
use crate::error::{Result, SqlError, state};
use crate::types::Type::{
    self, Date, Float8, Int4, Interval as Span, Numeric, Text, Time, Timestamp, Timestamptz,
};
use crate::value::zone::{Zone, present};
use crate::value::{DAY, DateParts, Decimal, Interval, Value, abbreviated_zone, date_of, days_from_civil};

/// Microseconds from 1970 to 2000.
const TO_2000: i64 = 10_957 * DAY;

fn moment(args: &[Value], at: usize) -> i64 {
    match args.get(at) {
        Some(Value::Timestamp(moment) | Value::Time(moment)) => *moment,
        _ => 0,
    }
}

/// The first moment of a date. Dates reach further than timestamps.
fn midnight(args: &[Value], at: usize) -> Result<i64> {
    match i32::try_from(days(args, at)) {
        Ok(i32::MAX) => Ok(i64::MAX),
        Ok(i32::MIN) => Ok(i64::MIN),
        _ => days(args, at).checked_mul(DAY).ok_or_else(|| out_of_range("date")),
    }
}

/// The result of a computation that may have overflowed.
fn timestamp(at: Option<i64>) -> Result<Value> {
    let at = at.filter(|at| date_of(*at).timestamp().is_some());
    at.map(Value::Timestamp).ok_or_else(|| out_of_range("timestamp"))
}

/// A moment as local time.
fn local_time(args: &[Value], at: usize) -> i64 {
    present().to_local(moment(args, at))
}

/// Adds months and days as the calendar has them there, and hours as they pass.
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

fn days(args: &[Value], at: usize) -> i64 {
    if let Some(Value::Date(days)) = args.get(at) { i64::from(*days) } else { 0 }
}

fn span(args: &[Value], at: usize) -> Interval {
    if let Some(Value::Interval(interval)) = args.get(at) { *interval } else { Interval::default() }
}

fn fitting(interval: Option<Interval>) -> Result<Value> {
    interval.map(Value::Interval).ok_or_else(|| out_of_range("interval"))
}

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

fn out_of_range(what: &str) -> SqlError {
    SqlError::new(state::DATETIME_FIELD_OVERFLOW, format!("{what} out of range"))
}

fn add(moment: i64, interval: Interval) -> Result<Value> {
    if matches!(moment, i64::MAX | i64::MIN) {
        return Ok(Value::Timestamp(moment));
    }
    let parts = date_of(moment).add_months(interval.months);
    let days = i64::from(interval.days).checked_mul(DAY);
    timestamp(parts.timestamp().and_then(|at| at.checked_add(days?)?.checked_add(interval.micros)))
}

fn subtract(moment: i64, interval: Interval) -> Result<Value> {
    add(moment, interval.negate().ok_or_else(|| out_of_range("interval"))?)
}

fn between(later: i64, earlier: i64) -> Result<Value> {
    let micros = later.checked_sub(earlier).ok_or_else(|| out_of_range("interval"))?;
    Ok(Value::Interval(Interval { months: 0, days: (micros / DAY) as i32, micros: micros % DAY }))
}

/// Years, months and days between two moments, as people count them.
fn age(later: i64, earlier: i64) -> Value {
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
        // As many days as the earlier month has.
        let next = DateParts { day: 1, micros: 0, ..from }.add_months(1);
        days += days_from_civil(next.year, next.month, 1) - days_from_civil(from.year, from.month, 1);
    }
    let span = Interval { months: months as i32, days: days as i32, micros };
    Value::Interval(if is_backwards { span.negate().unwrap_or_default() } else { span })
}

fn unknown_field(field: &str, ty: Type) -> SqlError {
    invalid(format!("unit \"{field}\" not recognized for type {ty}"))
}

fn decimal(micros: i64, scale: u32) -> Decimal {
    Decimal::new(micros, scale)
}

/// A field of a moment; `ty` is the type that it has.
fn field(name: &str, at: i64, ty: Type) -> Result<Decimal> {
    if matches!(at, i64::MAX | i64::MIN) {
        return Err(SqlError::unsupported(format!("a field of an infinite {ty}")));
    }
    let parts = date_of(at);
    let (year, month) = (parts.year, i64::from(parts.month));
    let day_number = at.div_euclid(DAY);
    // 2000-01-01 was a Saturday.
    let weekday = (day_number + 6).rem_euclid(7);
    let name = name.to_lowercase();
    let has_date = ty != Time;
    let has_time = ty != Date;
    Ok(match name.as_str() {
        "epoch" if ty == Time => decimal(at, 6),
        "epoch" if ty == Date => (at / 1_000_000 + TO_2000 / 1_000_000).into(),
        "epoch" => decimal(at, 6).add(&decimal(TO_2000, 6)),
        "year" | "years" if has_date => (if year <= 0 { year - 1 } else { year }).into(),
        "month" | "months" if has_date => month.into(),
        "day" | "days" if has_date => i64::from(parts.day).into(),
        "quarter" if has_date => ((month + 2) / 3).into(),
        "dow" if has_date => weekday.into(),
        "isodow" if has_date => (if weekday == 0 { 7 } else { weekday }).into(),
        "doy" if has_date => (day_number - days_from_civil(year, 1, 1) + 1).into(),
        "week" if has_date => iso_week(day_number).1.into(),
        "isoyear" if has_date => iso_week(day_number).0.into(),
        "decade" | "decades" if has_date => year.div_euclid(10).into(),
        "century" | "centuries" if has_date => {
            (if year > 0 { (year + 99) / 100 } else { -((99 - (year - 1)) / 100) }).into()
        }
        "millennium" | "millennia" if has_date => {
            (if year > 0 { (year + 999) / 1000 } else { -((999 - (year - 1)) / 1000) }).into()
        }
        "julian" if has_date => (day_number + 2_451_545).into(),
        "hour" | "hours" if has_time => (parts.micros / 3_600_000_000).into(),
        "minute" | "minutes" if has_time => (parts.micros / 60_000_000 % 60).into(),
        "second" | "seconds" if has_time => decimal(parts.micros % 60_000_000, 6),
        "millisecond" | "milliseconds" if has_time => decimal(parts.micros % 60_000_000, 3),
        "microsecond" | "microseconds" if has_time => (parts.micros % 60_000_000).into(),
        _ => return Err(unknown_field(&name, ty)),
    })
}

/// A field of a moment as local time.
fn field_in_zone(name: &str, at: i64) -> Result<Decimal> {
    let ahead = || i64::from(present().ahead(at));
    Ok(match name.to_lowercase().as_str() {
        "epoch" => decimal(at, 6).add(&decimal(TO_2000, 6)),
        "timezone" => ahead().into(),
        "timezone_hour" => (ahead() / 3600).into(),
        "timezone_minute" => (ahead() / 60 % 60).into(),
        _ => field(name, present().to_local(at), Timestamptz)?,
    })
}

/// The year and number of a day's week: weeks begin on Monday, and the first one has the year's first Thursday.
pub(super) fn iso_week(day: i64) -> (i64, i64) {
    let monday = day - (day + 5).rem_euclid(7);
    let thursday = date_of((monday + 3) * DAY);
    let first = days_from_civil(thursday.year, 1, 1);
    (thursday.year, (monday + 3 - first) / 7 + 1)
}

fn span_field(name: &str, span: Interval) -> Result<Decimal> {
    let (months, micros) = (i64::from(span.months), span.micros);
    Ok(match name.to_lowercase().as_str() {
        // A year has 365.25 days here, and a month 30.
        "epoch" => {
            let seconds = months / 12 * 31_557_600 + (months % 12 * 30 + i64::from(span.days)) * 86_400;
            Decimal::from(seconds).add(&decimal(micros, 6))
        }
        "year" | "years" => (months / 12).into(),
        "month" | "months" => (months % 12).into(),
        "day" | "days" => i64::from(span.days).into(),
        "quarter" => (months % 12 / 3 + 1).into(),
        "decade" => (months / 120).into(),
        "century" => (months / 1200).into(),
        "hour" | "hours" => (micros / 3_600_000_000).into(),
        "minute" | "minutes" => (micros / 60_000_000 % 60).into(),
        "second" | "seconds" => decimal(micros % 60_000_000, 6),
        "millisecond" | "milliseconds" => decimal(micros % 60_000_000, 3),
        "microsecond" | "microseconds" => (micros % 60_000_000).into(),
        other => return Err(unknown_field(other, Span)),
    })
}

/// The beginning of the hour, day, month … that a moment is in.
fn truncate(unit: &str, at: i64) -> Result<Value> {
    if matches!(at, i64::MAX | i64::MIN) {
        return Ok(Value::Timestamp(at));
    }
    let parts = date_of(at);
    let day = |year, month, day| DateParts { year, month, day, micros: 0 };
    let clock = |micros: i64| DateParts { micros: parts.micros / micros * micros, ..parts };
    let start = match unit.to_lowercase().as_str() {
        "microseconds" | "microsecond" => parts,
        "milliseconds" | "millisecond" => clock(1000),
        "second" | "seconds" => clock(1_000_000),
        "minute" | "minutes" => clock(60_000_000),
        "hour" | "hours" => clock(3_600_000_000),
        "day" | "days" => clock(DAY),
        "week" | "weeks" => {
            let day = at.div_euclid(DAY);
            return Ok(Value::Timestamp((day - (day + 5).rem_euclid(7)) * DAY));
        }
        "month" | "months" => day(parts.year, parts.month, 1),
        "quarter" => day(parts.year, (parts.month - 1) / 3 * 3 + 1, 1),
        "year" | "years" => day(parts.year, 1, 1),
        "decade" => day(parts.year.div_euclid(10) * 10, 1, 1),
        "century" => day((parts.year - 1).div_euclid(100) * 100 + 1, 1, 1),
        "millennium" => day((parts.year - 1).div_euclid(1000) * 1000 + 1, 1, 1),
        other => return Err(unknown_field(other, Timestamp)),
    };
    start.timestamp().map(Value::Timestamp).ok_or_else(|| out_of_range("timestamp"))
}

/// The same in a time zone. A unit shorter than a day keeps the offset, which matters in an hour that comes twice.
fn truncate_in_zone(unit: &str, at: i64, zone: &Zone) -> Result<Value> {
    let local = zone.to_local(at);
    let Value::Timestamp(start) = truncate(unit, local)? else { return Ok(Value::Null) };
    let keeps_offset = ["second", "minute", "hour"].iter().any(|short| unit.to_lowercase().contains(short));
    Ok(Value::Timestamp(if keeps_offset { at - (local - start) } else { zone.to_utc(start) }))
}

/// `date_bin`: the start of the interval that a timestamp is in, where such intervals follow each other from an origin.
fn bin(args: &[Value]) -> Result<Value> {
    let (stride, at, origin) = (span(args, 0), moment(args, 1), moment(args, 2));
    if matches!(at, i64::MAX | i64::MIN) {
        return Ok(Value::Timestamp(at));
    }
    if matches!(origin, i64::MAX | i64::MIN) {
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

fn zone(name: &str) -> Result<Zone> {
    abbreviated_zone(name)
        .or_else(|| Zone::named(name))
        .ok_or_else(|| invalid(format!("time zone \"{name}\" not recognized")))
}

fn real(number: Decimal) -> Result<Value> {
    Ok(Value::Float(number.to_f64()))
}

fn times(interval: Interval, factor: f64) -> Result<Value> {
    interval.multiply(factor).map(Value::Interval).ok_or_else(|| out_of_range("interval"))
}

fn day(days: i64) -> Result<Value> {
    i32::try_from(days).map(Value::Date).map_err(|_| out_of_range("date"))
}

fn make(args: &[Value]) -> Result<DateParts> {
    let [year, month, day] = [0, 1, 2].map(|at| int_at(args, at));
    // There is no year 0: -1 is 1 BC.
    let parts =
        DateParts { year: year + i64::from(year < 0), month: month as u32, day: day as u32, micros: 0 };
    let exists =
        year != 0 && (1..=12).contains(&month) && parts.timestamp().is_some_and(|at| date_of(at) == parts);
    exists.then_some(parts).ok_or_else(|| {
        SqlError::new(
            state::DATETIME_FIELD_OVERFLOW,
            format!("date field value out of range: {year}-{month:02}-{day:02}"),
        )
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
    f("+", &[Date, Int4], Date, |args, _| day(days(args, 0) + int_at(args, 1))),
    f("+", &[Int4, Date], Date, |args, _| day(days(args, 1) + int_at(args, 0))),
    f("-", &[Date, Int4], Date, |args, _| day(days(args, 0) - int_at(args, 1))),
    f("-", &[Date, Date], Int4, |args, _| Ok(Value::Int(days(args, 0) - days(args, 1)))),
    f("+", &[Date, Time], Timestamp, |args, _| {
        add(midnight(args, 0)?, Interval { micros: moment(args, 1), ..Interval::default() })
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
    stable(f("now", &[], Timestamptz, |_, environment| Ok(Value::Timestamp(environment.now)))),
    stable(f("transaction_timestamp", &[], Timestamptz, |_, environment| {
        Ok(Value::Timestamp(environment.now))
    })),
    stable(f("statement_timestamp", &[], Timestamptz, |_, environment| {
        Ok(Value::Timestamp(environment.statement_time))
    })),
    stable(f("clock_timestamp", &[], Timestamptz, |_, environment| {
        Ok(Value::Timestamp(environment.statement_time))
    })),
    stable(f("localtimestamp", &[], Timestamp, |_, environment| {
        Ok(Value::Timestamp(present().to_local(environment.now)))
    })),
    stable(f("current_date", &[], Date, |_, environment| {
        day(present().to_local(environment.now).div_euclid(DAY))
    })),
    stable(f("current_time", &[], Time, |_, environment| {
        Ok(Value::Time(present().to_local(environment.now).rem_euclid(DAY)))
    })),
    stable(f("extract", &[Text, Timestamptz], Numeric, |args, _| {
        field_in_zone(text_at(args, 0), moment(args, 1)).map(Value::numeric)
    })),
    f("extract", &[Text, Timestamp], Numeric, |args, _| {
        field(text_at(args, 0), moment(args, 1), Timestamp).map(Value::numeric)
    }),
    f("extract", &[Text, Date], Numeric, |args, _| {
        field(text_at(args, 0), midnight(args, 1)?, Date).map(Value::numeric)
    }),
    f("extract", &[Text, Time], Numeric, |args, _| {
        field(text_at(args, 0), moment(args, 1), Time).map(Value::numeric)
    }),
    f("extract", &[Text, Span], Numeric, |args, _| {
        span_field(text_at(args, 0), span(args, 1)).map(Value::numeric)
    }),
    stable(f("date_part", &[Text, Timestamptz], Float8, |args, _| {
        real(field_in_zone(text_at(args, 0), moment(args, 1))?)
    })),
    f("date_part", &[Text, Timestamp], Float8, |args, _| {
        real(field(text_at(args, 0), moment(args, 1), Timestamp)?)
    }),
    f("date_part", &[Text, Date], Float8, |args, _| real(field(text_at(args, 0), midnight(args, 1)?, Date)?)),
    f("date_part", &[Text, Span], Float8, |args, _| real(span_field(text_at(args, 0), span(args, 1))?)),
    stable(f("date_trunc", &[Text, Timestamptz], Timestamptz, |args, _| {
        truncate_in_zone(text_at(args, 0), moment(args, 1), &present())
    })),
    f("date_trunc", &[Text, Timestamptz, Text], Timestamptz, |args, _| {
        truncate_in_zone(text_at(args, 0), moment(args, 1), &zone(text_at(args, 2))?)
    }),
    f("date_trunc", &[Text, Timestamp], Timestamp, |args, _| truncate(text_at(args, 0), moment(args, 1))),
    stable(f("age", &[Timestamptz, Timestamptz], Span, |args, _| {
        Ok(age(local_time(args, 0), local_time(args, 1)))
    })),
    f("age", &[Timestamp, Timestamp], Span, |args, _| Ok(age(moment(args, 0), moment(args, 1)))),
    stable(f("age", &[Timestamptz], Span, |args, environment| {
        Ok(age(present().to_local(environment.now).div_euclid(DAY) * DAY, local_time(args, 0)))
    })),
    f("timezone", &[Text, Timestamptz], Timestamp, |args, _| {
        Ok(Value::Timestamp(zone(text_at(args, 0))?.to_local(moment(args, 1))))
    }),
    f("timezone", &[Text, Timestamp], Timestamptz, |args, _| {
        Ok(Value::Timestamp(zone(text_at(args, 0))?.to_utc(moment(args, 1))))
    }),
    f("make_date", &[Int4, Int4, Int4], Date, |args, _| {
        day(make(args)?.timestamp().unwrap_or_default().div_euclid(DAY))
    }),
    f("make_timestamp", &[Int4, Int4, Int4, Int4, Int4, Float8], Timestamp, |args, _| {
        if !(0..=24).contains(&int_at(args, 3))
            || !(0..60).contains(&int_at(args, 4))
            || !(0.0..=60.0).contains(&float_at(args, 5))
        {
            return Err(out_of_range("time field value"));
        }
        let clock = int_at(args, 3) * 3_600_000_000
            + int_at(args, 4) * 60_000_000
            + (float_at(args, 5) * 1e6).round() as i64;
        Ok(Value::Timestamp(make(args)?.timestamp().unwrap_or_default() + clock))
    }),
    f("to_timestamp", &[Float8], Timestamptz, |args, _| match float_at(args, 0) {
        seconds if seconds.is_infinite() => Ok(Value::Timestamp(seconds as i64)),
        seconds if seconds.is_nan() => timestamp(None),
        seconds => {
            timestamp(((seconds * 1e6).round() as i128).saturating_sub(TO_2000.into()).try_into().ok())
        }
    }),
    stable(f("to_char", &[Timestamptz, Text], Text, |args, _| {
        to_char(moment(args, 0), Some(&present()), text_at(args, 1))
    })),
    f("to_char", &[Timestamp, Text], Text, |args, _| to_char(moment(args, 0), None, text_at(args, 1))),
    f("to_char", &[Span, Text], Text, |args, _| span_to_char(span(args, 0), text_at(args, 1))),
    f("justify_interval", &[Span], Span, |args, _| fitting(span(args, 0).justify())),
    f("justify_hours", &[Span], Span, |args, _| fitting(span(args, 0).justify_hours())),
    f("justify_days", &[Span], Span, |args, _| fitting(span(args, 0).justify_days())),
    f("make_interval", &[Int4, Int4, Int4, Int4, Int4, Int4, Float8], Span, |args, _| {
        fitting(make_interval(args))
    }),
    f("date_bin", &[Span, Timestamptz, Timestamptz], Timestamptz, |args, _| bin(args)),
    local(f("date_bin", &[Span, Timestamp, Timestamp], Timestamp, |args, _| bin(args))),
];
