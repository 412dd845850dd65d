//! Conversions between time zones, between types, and from and to text by a template.

use super::arguments::{day, is_infinite, moment, span, time_tz, timestamp};
use crate::functions::CastKind::{Assignment, Implicit};
use crate::functions::{Cast, Function, f, invalid, stable, text_at};
use trandb_sql_types::data_types::Type::{
    Date, Interval as Span, Text, Time, Timestamp, Timestamptz, Timetz,
};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::datetime::{
    SECOND, TimeTz, format_interval, format_timestamp, parse_template, zone_named,
};
use trandb_sql_types::value::zone::{Clock, Zone, present};
use trandb_sql_types::value::{DAY, Interval, Value};

fn fixed_zone(offset: Interval) -> Result<Zone> {
    let is_offset = offset.months == 0 && offset.days == 0 && (-7 * DAY..7 * DAY).contains(&offset.micros);
    is_offset
        .then_some(Zone::Fixed((offset.micros / SECOND) as i32))
        .ok_or_else(|| invalid(format!("interval time zone \"{offset}\" must not include months or days")))
}

/// Converts the second argument unless it is infinite.
fn shifted(args: &[Value], shift: impl FnOnce(i64) -> Result<i64>) -> Result<Value> {
    match moment(args, 1) {
        at if is_infinite(at) => Ok(Value::Timestamp(at)),
        at => timestamp(Some(shift(at)?)),
    }
}

fn to_char(args: &[Value], zone: Option<&Zone>) -> Result<Value> {
    match (&args[0], text_at(args, 1)) {
        (_, "") | (Value::Timestamp(i64::MAX | i64::MIN), _) => Ok(Value::Null),
        (Value::Interval(span), template) => {
            format_interval([span.months.into(), span.days.into(), span.micros], template).map(Value::text)
        }
        (_, template) => format_timestamp(moment(args, 0), zone, template).map(Value::text),
    }
}

fn to_timestamp(args: &[Value]) -> Result<Value> {
    let parsed = parse_template(text_at(args, 0), text_at(args, 1), false)?;
    let zone = parsed.offset.map_or_else(present, Zone::Fixed);
    timestamp(
        parsed.days.checked_mul(DAY).map(|midnight| zone.to_utc(midnight.saturating_add(parsed.micros))),
    )
}

fn to_time_tz(value: &Value) -> Result<Value> {
    let zone = present();
    Ok(match *value {
        Value::Timestamp(at) if !is_infinite(at) => Value::scalar(TimeTz::at(at, zone.ahead(at))),
        Value::Time(micros) => {
            let today = zone.to_local(Clock::now().unwrap_or_default()).div_euclid(DAY) * DAY;
            Value::scalar(TimeTz { micros, offset: zone.ahead(zone.to_utc(today + micros)) })
        }
        _ => Value::Null,
    })
}

pub(in crate::functions) const CASTS: &[Cast] = &[
    Cast { from: Time, to: Timetz, kind: Implicit, run: to_time_tz },
    Cast { from: Timestamptz, to: Timetz, kind: Assignment, run: to_time_tz },
    Cast {
        from: Timetz,
        to: Time,
        kind: Assignment,
        run: |value| Ok(Value::Time(time_tz(std::slice::from_ref(value), 0).micros)),
    },
];

pub(super) const FUNCTIONS: &[Function] = &[
    f("timezone", &[Text, Timestamptz], Timestamp, |args, _| {
        shifted(args, |at| Ok(zone_named(text_at(args, 0))?.at(at).to_local(at)))
    }),
    f("timezone", &[Text, Timestamp], Timestamptz, |args, _| {
        shifted(args, |at| Ok(zone_named(text_at(args, 0))?.to_utc(at)))
    }),
    f("timezone", &[Span, Timestamptz], Timestamp, |args, _| {
        shifted(args, |at| Ok(fixed_zone(span(args, 0))?.to_local(at)))
    }),
    f("timezone", &[Span, Timestamp], Timestamptz, |args, _| {
        shifted(args, |at| Ok(fixed_zone(span(args, 0))?.to_utc(at)))
    }),
    stable(f("timezone", &[Text, Timetz], Timetz, |args, environment| {
        let offset = zone_named(text_at(args, 0))?.at(environment.now).ahead(environment.now);
        Ok(Value::scalar(TimeTz::at(time_tz(args, 1).utc(), offset)))
    })),
    f("timezone", &[Span, Timetz], Timetz, |args, _| {
        Ok(Value::scalar(TimeTz::at(time_tz(args, 1).utc(), fixed_zone(span(args, 0))?.ahead(0))))
    }),
    stable(f("to_char", &[Timestamptz, Text], Text, |args, _| to_char(args, Some(&present())))),
    f("to_char", &[Timestamp, Text], Text, |args, _| to_char(args, None)),
    f("to_char", &[Span, Text], Text, |args, _| to_char(args, None)),
    stable(f("to_timestamp", &[Text, Text], Timestamptz, |args, _| to_timestamp(args))),
    stable(f("to_date", &[Text, Text], Date, |args, _| {
        day(parse_template(text_at(args, 0), text_at(args, 1), false)?.days)
    })),
];
