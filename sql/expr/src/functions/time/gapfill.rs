//! The functions that the binder's rewrite of `time_bucket_gapfill` uses. Statements cannot name them.

use super::arguments::is_infinite;
use super::bucket::{bucket_value, grid_of, time_of};
use super::bucket_grid::Buckets;
use crate::functions::rows::{self, Rows};
use crate::functions::{Environment, Function, RowsFunction, int_at, invalid, lax, local};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::{DAY, Decimal, Value};

/// A call that the rewrite replaces.
const fn marker(name: &'static str) -> Function {
    local(lax(name, &[], Type::Unknown, |_, _| Err(misplaced())))
}

/// Its arguments are a call of `time_bucket`, the start and the finish.
pub static GAPFILL: Function = marker("time_bucket_gapfill");
/// Its arguments are the value, `prev` and `treat_null_as_missing`.
pub static LOCF: Function = marker("locf");
/// Its arguments are the value, `prev` and `next`.
pub static INTERPOLATE: Function = marker("interpolate");

/// The value at a time on the line through two records of a time and a value.
pub static LINEAR: Function = local(lax("interpolate", &[], Type::Unknown, |args, _| linear(args)));

/// All buckets between two bounds. Its arguments are their type's OID, the width, an optional zone, and two records of lower and upper bounds.
pub static SERIES: RowsFunction =
    rows::f("time_bucket_gapfill", &[], 0, &[("bucket", Type::Unknown)], series);

pub fn misplaced() -> SqlError {
    SqlError::unsupported("gap filling without a top-level time_bucket_gapfill in GROUP BY")
        .hint("Use locf and interpolate in the select list of such a query, outside of aggregates.")
}

fn pair(record: &Value) -> Option<(i64, &Value)> {
    let Value::Record(fields) = record else { return None };
    Some((time_of(fields.first()?)?, fields.get(1)?))
}

/// Each bound is a record of a time and whether the boundary lies just after it.
fn boundaries(bounds: &Value, ty: Type, name: &str) -> Result<Vec<i64>> {
    let Value::Record(bounds) = bounds else { return Ok(Vec::new()) };
    let boundary = |bound| {
        let (time, is_after) = pair(bound)
            .ok_or_else(|| invalid(format!("invalid time_bucket_gapfill argument: {name} cannot be NULL")))?;
        Ok(match time.saturating_add(is_after.is_true().into()) {
            _ if is_infinite(time) => time,
            time if ty == Type::Date => time.saturating_add((-time).rem_euclid(DAY)),
            time => time,
        })
    };
    bounds.iter().map(boundary).collect()
}

fn series(args: &[Value], _: &Environment) -> Result<Rows> {
    let ([_, width, zone @ .., lower, upper], Some(ty)) = (args, Type::of_oid(int_at(args, 0) as u32)) else {
        return Err(SqlError::internal("invalid arguments for gap filling"));
    };
    if zone.iter().any(Value::is_null) {
        return Err(invalid("invalid time_bucket_gapfill argument: timezone cannot be NULL"));
    }
    let buckets = Buckets::new(&grid_of(width, zone, ty)?)?;
    let mut next = boundaries(lower, ty, "start")?.into_iter().fold(i64::MIN, i64::max);
    let finish = boundaries(upper, ty, "finish")?.into_iter().fold(i64::MAX, i64::min);
    if !ty.is_integer() && (is_infinite(next) || is_infinite(finish)) {
        return Err(invalid("invalid time_bucket_gapfill argument: start and finish must be finite"));
    }
    Ok(Box::new(std::iter::from_fn(move || {
        let time = (next < finish).then_some(next)?;
        next = buckets.last(time).saturating_add(1);
        Some(bucket_value(&buckets, time, ty).map(|bucket| vec![bucket]))
    })))
}

/// Integers are interpolated as `numeric`, which the caller rounds.
fn linear(args: &[Value]) -> Result<Value> {
    let (Some(time), Some((start, before)), Some((end, after))) =
        (time_of(&args[0]), pair(&args[1]), pair(&args[2]))
    else {
        return Ok(Value::Null);
    };
    let exact = |value: &Value| match value {
        Value::Numeric(number) => Some(number.clone()),
        other => other.as_int().map(Decimal::from),
    };
    if let (Value::Float(before), Value::Float(after)) = (before, after) {
        let since_start = |time| (i128::from(time) - i128::from(start)) as f64;
        let is_level = start == end || before == after;
        return Ok(Value::Float(if is_level {
            *before
        } else {
            before + (after - before) * since_start(time) / since_start(end)
        }));
    }

    let Some((before, after)) = exact(before).zip(exact(after)) else { return Ok(Value::Null) };
    let since_start = |time: i64| Decimal::from(time).subtract(&start.into());
    Ok(Value::numeric(match start == end {
        true => before,
        false => before.add(&after.subtract(&before).multiply(&since_start(time)).divide(&since_start(end))?),
    }))
}
