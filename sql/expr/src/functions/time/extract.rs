//! `extract`, `date_part` and `isfinite`.

use super::arguments::{midnight, time_tz};
use crate::functions::{Function, f, invalid, stable, text_at};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::data_types::Type::{
    Bool, Date, Float8, Interval as Span, Numeric, Text, Time, Timestamp, Timestamptz, Timetz,
};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::datetime::{
    DAYS_TO_2000, HOUR, JULIAN_2000, MINUTE, SECOND, Unit, civil_from_days, iso_week, weekday,
};
use trandb_sql_types::value::zone::present;
use trandb_sql_types::value::{DAY, Decimal, Interval, Value, days_from_civil};

/// Returns the unit that the first argument names.
pub(super) fn unit(args: &[Value], ty: Type) -> Result<Unit> {
    let name = text_at(args, 0);
    Unit::named(name)
        .or_else(|| Unit::named(&name.to_lowercase()))
        .ok_or_else(|| invalid(format!("unit \"{name}\" not recognized for type {ty}")))
}

pub(super) fn unsupported_unit(args: &[Value], ty: Type) -> SqlError {
    SqlError::new(
        state::FEATURE_NOT_SUPPORTED,
        format!("unit \"{}\" not supported for type {ty}", text_at(args, 0)),
    )
}

fn of_clock(unit: Unit, micros: i64) -> Option<Decimal> {
    Some(match unit {
        Unit::Hour => (micros / HOUR).into(),
        Unit::Minute => (micros / MINUTE % 60).into(),
        Unit::Second => Decimal::new(micros % MINUTE, 6),
        Unit::Millisecond => Decimal::new(micros % MINUTE, 3),
        Unit::Microsecond => (micros % MINUTE).into(),
        Unit::Epoch => Decimal::new(micros, 6),
        _ => return None,
    })
}

fn of_offset(unit: Unit, seconds: i32) -> Option<Decimal> {
    let field = match unit {
        Unit::Zone => seconds,
        Unit::ZoneHour => seconds / 3600,
        Unit::ZoneMinute => seconds / 60 % 60,
        _ => return None,
    };
    Some(i64::from(field).into())
}

fn of_date(unit: Unit, days: i64) -> Option<Decimal> {
    let (year, month, day) = civil_from_days(days);
    // There is no year, century or millennium 0.
    let ordinal = |year: i64, length: i64| (year - 1).div_euclid(length) + i64::from(year > 0);
    let field: i64 = match unit {
        Unit::Day => day.into(),
        Unit::Week => iso_week(days).1,
        Unit::Month => month.into(),
        Unit::Quarter => month.div_ceil(3).into(),
        Unit::Year => ordinal(year, 1),
        Unit::IsoYear => ordinal(iso_week(days).0, 1),
        Unit::Decade => year.div_euclid(10),
        Unit::Century => ordinal(year, 100),
        Unit::Millennium => ordinal(year, 1000),
        Unit::DayOfWeek => weekday(days),
        Unit::IsoDayOfWeek => weekday(days - 1) + 1,
        Unit::DayOfYear => days - days_from_civil(year, 1, 1) + 1,
        Unit::Julian => days + JULIAN_2000,
        Unit::Epoch => (days + DAYS_TO_2000) * 86_400,
        _ => return None,
    };
    Some(field.into())
}

fn of_timestamp(unit: Unit, at: i64, offset: Option<i32>) -> Option<Decimal> {
    let local = at.saturating_add(i64::from(offset.unwrap_or(0)) * SECOND);
    let (days, micros) = (local.div_euclid(DAY), local.rem_euclid(DAY));
    match unit {
        Unit::Epoch => Some(Decimal::new(at, 6).add(&Decimal::new(DAYS_TO_2000 * DAY, 6))),
        Unit::Julian => Some(of_date(unit, days)?.add(&Decimal::from(micros).divide(&DAY.into()).ok()?)),
        _ => of_clock(unit, micros).or_else(|| of_date(unit, days)).or_else(|| of_offset(unit, offset?)),
    }
}

fn of_interval(unit: Unit, span: Interval) -> Option<Decimal> {
    let (months, days) = (i64::from(span.months), i64::from(span.days));
    Some(match (unit, unit.months()) {
        // A year has 365.25 days here, and a month 30.
        (Unit::Epoch, _) => Decimal::from(months / 12 * 31_557_600 + (months % 12 * 30 + days) * 86_400)
            .add(&Decimal::new(span.micros, 6)),
        (Unit::Day, _) => days.into(),
        (Unit::Month, _) => (months % 12).into(),
        (Unit::Quarter, _) => (months % 12 / 3 + 1).into(),
        (_, Some(length)) => (months / i64::from(length)).into(),
        _ => of_clock(unit, span.micros)?,
    })
}

fn infinity(value: &Value) -> Option<Decimal> {
    match value {
        Value::Date(i32::MAX) | Value::Timestamp(i64::MAX) => Some(Decimal::INFINITY),
        Value::Date(i32::MIN) | Value::Timestamp(i64::MIN) => Some(Decimal::NEG_INFINITY),
        _ => None,
    }
}

/// Returns none for a cyclic field of an infinite value.
fn field(args: &[Value], ty: Type) -> Result<Option<Decimal>> {
    let unit = unit(args, ty)?;
    let finite = match args[1] {
        Value::Date(days) => of_date(unit, days.into()),
        Value::Time(micros) => of_clock(unit, micros),
        Value::Timestamp(at) => of_timestamp(unit, at, (ty == Timestamptz).then(|| present().ahead(at))),
        Value::Interval(span) => of_interval(unit, span),
        _ if unit == Unit::Epoch => of_clock(unit, time_tz(args, 1).utc()),
        _ => of_clock(unit, time_tz(args, 1).micros).or_else(|| of_offset(unit, time_tz(args, 1).offset)),
    };
    let finite = finite.ok_or_else(|| unsupported_unit(args, ty))?;
    let is_monotonic =
        unit.months() >= Some(12) || matches!(unit, Unit::Epoch | Unit::IsoYear | Unit::Julian);
    Ok(infinity(&args[1]).map_or(Some(finite), |infinite| is_monotonic.then_some(infinite)))
}

fn extract(args: &[Value], ty: Type) -> Result<Value> {
    Ok(field(args, ty)?.map_or(Value::Null, Value::numeric))
}

fn date_part(args: &[Value], ty: Type) -> Result<Value> {
    if ty == Date {
        return date_part(&[args[0].clone(), Value::Timestamp(midnight(args, 1)?)], Timestamp);
    }
    Ok(field(args, ty)?.map_or(Value::Null, |number| Value::Float(number.to_f64())))
}

pub(super) const FUNCTIONS: &[Function] = &[
    stable(f("extract", &[Text, Timestamptz], Numeric, |args, _| extract(args, Timestamptz))),
    f("extract", &[Text, Timestamp], Numeric, |args, _| extract(args, Timestamp)),
    f("extract", &[Text, Date], Numeric, |args, _| extract(args, Date)),
    f("extract", &[Text, Time], Numeric, |args, _| extract(args, Time)),
    f("extract", &[Text, Timetz], Numeric, |args, _| extract(args, Timetz)),
    f("extract", &[Text, Span], Numeric, |args, _| extract(args, Span)),
    stable(f("date_part", &[Text, Timestamptz], Float8, |args, _| date_part(args, Timestamptz))),
    f("date_part", &[Text, Timestamp], Float8, |args, _| date_part(args, Timestamp)),
    f("date_part", &[Text, Date], Float8, |args, _| date_part(args, Date)),
    f("date_part", &[Text, Time], Float8, |args, _| date_part(args, Time)),
    f("date_part", &[Text, Timetz], Float8, |args, _| date_part(args, Timetz)),
    f("date_part", &[Text, Span], Float8, |args, _| date_part(args, Span)),
    f("isfinite", &[Timestamptz], Bool, |args, _| Ok(Value::Bool(infinity(&args[0]).is_none()))),
    f("isfinite", &[Timestamp], Bool, |args, _| Ok(Value::Bool(infinity(&args[0]).is_none()))),
    f("isfinite", &[Date], Bool, |args, _| Ok(Value::Bool(infinity(&args[0]).is_none()))),
    f("isfinite", &[Span], Bool, |args, _| Ok(Value::Bool(infinity(&args[0]).is_none()))),
];
