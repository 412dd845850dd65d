//! Operators and casts of `money`.

use super::{Cast, CastKind, Environment, Function, f};
use trandb_sql_types::data_types::Type::{Float4, Float8, Int2, Int4, Int8, Money, Numeric};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Decimal, Value, scalars};

fn cents(value: &Value) -> i64 {
    value.as_scalar::<scalars::Money>().map_or(0, |money| money.0)
}

/// None stands for an overflow.
fn checked(cents: Option<i64>) -> Result<Value> {
    let cents =
        cents.ok_or_else(|| SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, "money out of range"))?;
    Ok(Value::scalar(scalars::Money(cents)))
}

fn rounded(cents: f64) -> Result<Value> {
    checked(i64::try_from(cents.round_ties_even() as i128).ok().filter(|_| !cents.is_nan()))
}

pub(crate) fn add(left: &Value, right: &Value) -> Result<Value> {
    checked(cents(left).checked_add(cents(right)))
}

fn multiply(args: &[Value], _: &Environment) -> Result<Value> {
    match args {
        [Value::Int(factor), money] | [money, Value::Int(factor)] => {
            checked(cents(money).checked_mul(*factor))
        }
        [Value::Float(factor), money] | [money, Value::Float(factor)] => {
            rounded(cents(money) as f64 * factor)
        }
        _ => Err(SqlError::internal("a factor of money is not a number")),
    }
}

fn divide(args: &[Value], _: &Environment) -> Result<Value> {
    let dividend = cents(&args[0]);
    match &args[1] {
        Value::Int(divisor) if *divisor != 0 => checked(dividend.checked_div(*divisor)),
        Value::Float(divisor) if *divisor != 0.0 => rounded(dividend as f64 / divisor),
        money if cents(money) != 0 => Ok(Value::Float(dividend as f64 / cents(money) as f64)),
        _ => Err(SqlError::new(state::DIVISION_BY_ZERO, "division by zero")),
    }
}

fn from_number(number: &Value) -> Result<Value> {
    match number {
        Value::Numeric(number) if !number.is_finite() => {
            Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, format!("cannot convert {number} to money")))
        }
        Value::Numeric(number) => checked(number.multiply(&Decimal::from(100)).to_i64()),
        other => checked(other.as_int().and_then(|dollars| dollars.checked_mul(100))),
    }
}

pub(super) const CASTS: &[Cast] = &[
    Cast { from: Int4, to: Money, kind: CastKind::Assignment, run: from_number },
    Cast { from: Int8, to: Money, kind: CastKind::Assignment, run: from_number },
    Cast { from: Numeric, to: Money, kind: CastKind::Assignment, run: from_number },
    Cast {
        from: Money,
        to: Numeric,
        kind: CastKind::Assignment,
        run: |money| Ok(Value::numeric(Decimal::new(cents(money), 2))),
    },
];

pub(super) const FUNCTIONS: &[Function] = &[
    f("+", &[Money, Money], Money, |args, _| add(&args[0], &args[1])),
    f("-", &[Money, Money], Money, |args, _| checked(cents(&args[0]).checked_sub(cents(&args[1])))),
    f("/", &[Money, Money], Float8, divide),
    f("*", &[Money, Int2], Money, multiply),
    f("*", &[Int2, Money], Money, multiply),
    f("/", &[Money, Int2], Money, divide),
    f("*", &[Money, Int4], Money, multiply),
    f("*", &[Int4, Money], Money, multiply),
    f("/", &[Money, Int4], Money, divide),
    f("*", &[Money, Int8], Money, multiply),
    f("*", &[Int8, Money], Money, multiply),
    f("/", &[Money, Int8], Money, divide),
    f("*", &[Money, Float4], Money, multiply),
    f("*", &[Float4, Money], Money, multiply),
    f("/", &[Money, Float4], Money, divide),
    f("*", &[Money, Float8], Money, multiply),
    f("*", &[Float8, Money], Money, multiply),
    f("/", &[Money, Float8], Money, divide),
];
