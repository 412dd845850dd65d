//! Numeric operators and functions.

use super::{Environment, Function, f, float_at, int_at, lax, local, volatile};
use trandb_sql_types::data_types::Type::{Float4, Float8, Int2, Int4, Int8, Numeric};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Decimal, Value, bounds};

pub(super) fn out_of_range(ty: trandb_sql_types::data_types::Type) -> SqlError {
    SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, format!("{ty} out of range"))
}

fn by_zero() -> SqlError {
    SqlError::new(state::DIVISION_BY_ZERO, "division by zero")
}

pub(super) fn decimal(args: &[Value], at: usize) -> Decimal {
    match args.get(at) {
        Some(Value::Numeric(number)) => number.clone(),
        _ => 0.into(),
    }
}

pub(super) fn numeric(number: Decimal) -> Result<Value> {
    number.checked().map(Value::numeric)
}

pub(super) fn float(number: f64, args: &[Value]) -> Result<Value> {
    let was_finite = args.iter().all(|arg| !matches!(arg, Value::Float(number) if !number.is_finite()));
    if !number.is_finite() && was_finite {
        let message = if number.is_nan() { "value out of range" } else { "value out of range: overflow" };
        return Err(SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, message));
    }
    Ok(Value::Float(number))
}

fn single(number: f64, args: &[Value]) -> Result<Value> {
    float(f64::from(number as f32), args)
}

/// Defines integer operators, whose result must fit the type.
macro_rules! whole {
    ($sign:literal, $ty:ident, $compute:expr) => {
        f($sign, &[$ty, $ty], $ty, |args, _| {
            let compute: fn(i64, i64) -> Option<i64> = $compute;
            let (least, greatest) = bounds($ty);
            let (left, right) = (int_at(args, 0), int_at(args, 1));
            if right == 0 && matches!($sign, "/" | "%" | "mod") {
                return Err(by_zero());
            }
            let result = compute(left, right).filter(|result| (least..=greatest).contains(result));
            result.map(Value::Int).ok_or_else(|| out_of_range($ty))
        })
    };
}

macro_rules! real {
    ($sign:literal, $ty:ident, $finish:ident, $compute:expr) => {
        f($sign, &[$ty, $ty], $ty, |args, _| {
            let compute: fn(f64, f64) -> f64 = $compute;
            let (left, right) = (float_at(args, 0), float_at(args, 1));
            if $sign == "/" && right == 0.0 && !left.is_nan() {
                return Err(by_zero());
            }
            let result = $finish(compute(left, right), args)?;
            let may_be_zero =
                !matches!($sign, "*" | "/") || left == 0.0 || right == 0.0 || right.is_infinite();
            check_underflow(result, may_be_zero)
        })
    };
}

macro_rules! exact {
    ($name:literal, $compute:expr) => {
        f($name, &[Numeric, Numeric], Numeric, |args, _| {
            let compute: fn(&Decimal, &Decimal) -> Result<Decimal> = $compute;
            numeric(compute(&decimal(args, 0), &decimal(args, 1))?)
        })
    };
}

/// A function of one floating-point number.
macro_rules! curve {
    ($name:literal, $compute:expr) => {
        f($name, &[Float8], Float8, |args, _| {
            let compute: fn(f64) -> f64 = $compute;
            float(compute(float_at(args, 0)), args)
        })
    };
}

fn root(number: f64) -> Result<f64> {
    if number < 0.0 {
        return Err(SqlError::new("2201F", "cannot take square root of a negative number"));
    }
    Ok(number.sqrt())
}

fn logarithm(number: f64) -> Result<f64> {
    if number <= 0.0 {
        let what = if number == 0.0 { "zero" } else { "a negative number" };
        return Err(SqlError::new("2201E", format!("cannot take logarithm of {what}")));
    }
    Ok(number.ln())
}

fn power(args: &[Value], _: &Environment) -> Result<Value> {
    numeric(decimal(args, 0).power(&decimal(args, 1))?)
}

fn log10(args: &[Value], _: &Environment) -> Result<Value> {
    numeric(decimal(args, 0).log(&10.into())?)
}

fn absolute(args: &[Value], ty: trandb_sql_types::data_types::Type) -> Result<Value> {
    let result = int_at(args, 0).checked_abs().filter(|result| *result <= bounds(ty).1);
    result.map(Value::Int).ok_or_else(|| out_of_range(ty))
}

fn check_underflow(result: Value, may_be_zero: bool) -> Result<Value> {
    if !may_be_zero && result == Value::Float(0.0) {
        return Err(SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, "value out of range: underflow"));
    }
    Ok(result)
}

fn float_power(args: &[Value], _: &Environment) -> Result<Value> {
    let (base, exponent) = (float_at(args, 0), float_at(args, 1));
    if base == 0.0 && exponent < 0.0 {
        return Err(SqlError::new("2201F", "zero raised to a negative power is undefined"));
    }
    if base < 0.0 && exponent.is_finite() && exponent.fract() != 0.0 {
        return Err(SqlError::new(
            "2201F",
            "a negative number raised to a non-integer power yields a complex result",
        ));
    }
    check_underflow(
        float(base.powf(exponent), args)?,
        base == 0.0 || base.is_infinite() || exponent.is_infinite(),
    )
}

/// Truncates to a number of digits after the point, or before it if that is negative.
fn truncate(number: &Decimal, scale: i64) -> Result<Decimal> {
    match u32::try_from(scale) {
        Ok(scale) => Ok(number.truncate(scale.min(number.scale())).round(scale.into())),
        Err(_) if !number.is_finite() => Ok(number.clone()),
        Err(_) if -scale > number.magnitude() => Ok(0.into()),
        Err(_) => {
            Ok(number.subtract(&number.remainder(&Decimal::input(&format!("1e{}", -scale))?)?).truncate(0))
        }
    }
}

/// The quotient, truncated towards zero.
pub(super) fn quotient(left: &Decimal, right: &Decimal) -> Result<Decimal> {
    if !left.both_finite(right) {
        return left.divide(right);
    }
    Ok(left.subtract(&left.remainder(right)?).divide(right)?.truncate(0))
}

pub(super) const FUNCTIONS: &[Function] = &[
    whole!("+", Int4, i64::checked_add),
    whole!("+", Int8, i64::checked_add),
    whole!("+", Int2, i64::checked_add),
    whole!("-", Int4, i64::checked_sub),
    whole!("-", Int8, i64::checked_sub),
    whole!("-", Int2, i64::checked_sub),
    whole!("*", Int4, i64::checked_mul),
    whole!("*", Int8, i64::checked_mul),
    whole!("*", Int2, i64::checked_mul),
    whole!("/", Int4, i64::checked_div),
    whole!("/", Int8, i64::checked_div),
    whole!("/", Int2, i64::checked_div),
    whole!("%", Int4, |left, right| Some(left.wrapping_rem(right))),
    whole!("%", Int8, |left, right| Some(left.wrapping_rem(right))),
    whole!("%", Int2, |left, right| Some(left.wrapping_rem(right))),
    whole!("&", Int4, |left, right| Some(left & right)),
    whole!("&", Int8, |left, right| Some(left & right)),
    whole!("|", Int4, |left, right| Some(left | right)),
    whole!("|", Int8, |left, right| Some(left | right)),
    whole!("#", Int4, |left, right| Some(left ^ right)),
    whole!("#", Int8, |left, right| Some(left ^ right)),
    f("<<", &[Int4, Int4], Int4, |args, _| {
        Ok(Value::Int(((int_at(args, 0) as i32) << (int_at(args, 1) & 31)).into()))
    }),
    f("<<", &[Int8, Int4], Int8, |args, _| Ok(Value::Int(int_at(args, 0) << (int_at(args, 1) & 63)))),
    f(">>", &[Int4, Int4], Int4, |args, _| Ok(Value::Int(int_at(args, 0) >> (int_at(args, 1) & 31)))),
    f(">>", &[Int8, Int4], Int8, |args, _| Ok(Value::Int(int_at(args, 0) >> (int_at(args, 1) & 63)))),
    f("~", &[Int4], Int4, |args, _| Ok(Value::Int(!int_at(args, 0)))),
    f("~", &[Int8], Int8, |args, _| Ok(Value::Int(!int_at(args, 0)))),
    real!("+", Float8, float, |left, right| left + right),
    real!("-", Float8, float, |left, right| left - right),
    real!("*", Float8, float, |left, right| left * right),
    real!("/", Float8, float, |left, right| left / right),
    real!("+", Float4, single, |left, right| left + right),
    real!("-", Float4, single, |left, right| left - right),
    real!("*", Float4, single, |left, right| left * right),
    real!("/", Float4, single, |left, right| left / right),
    f("^", &[Float8, Float8], Float8, float_power),
    f("power", &[Float8, Float8], Float8, float_power),
    f("pow", &[Float8, Float8], Float8, float_power),
    real!("atan2", Float8, float, f64::atan2),
    exact!("+", |left, right| Ok(left.add(right))),
    exact!("-", |left, right| Ok(left.subtract(right))),
    exact!("*", |left, right| Ok(left.multiply(right))),
    exact!("/", Decimal::divide),
    exact!("%", Decimal::remainder),
    exact!("mod", Decimal::remainder),
    exact!("div", quotient),
    f("^", &[Numeric, Numeric], Numeric, power),
    f("power", &[Numeric, Numeric], Numeric, power),
    f("pow", &[Numeric, Numeric], Numeric, power),
    local(whole!("mod", Int2, |left, right| Some(left.wrapping_rem(right)))),
    whole!("mod", Int4, |left, right| Some(left.wrapping_rem(right))),
    whole!("mod", Int8, |left, right| Some(left.wrapping_rem(right))),
    f("-", &[Int4], Int4, |args, _| {
        int_at(args, 0)
            .checked_neg()
            .filter(|result| *result <= i32::MAX.into())
            .map(Value::Int)
            .ok_or_else(|| out_of_range(Int4))
    }),
    f("-", &[Int8], Int8, |args, _| {
        int_at(args, 0).checked_neg().map(Value::Int).ok_or_else(|| out_of_range(Int8))
    }),
    f("-", &[Int2], Int2, |args, _| {
        int_at(args, 0)
            .checked_neg()
            .filter(|result| *result <= i16::MAX.into())
            .map(Value::Int)
            .ok_or_else(|| out_of_range(Int2))
    }),
    f("-", &[Numeric], Numeric, |args, _| Ok(Value::numeric(decimal(args, 0).negate()))),
    f("-", &[Float8], Float8, |args, _| Ok(Value::Float(-float_at(args, 0)))),
    f("-", &[Float4], Float4, |args, _| Ok(Value::Float(-float_at(args, 0)))),
    local(f("abs", &[Int2], Int2, |args, _| absolute(args, Int2))),
    f("abs", &[Int4], Int4, |args, _| absolute(args, Int4)),
    f("abs", &[Int8], Int8, |args, _| absolute(args, Int8)),
    local(f("abs", &[Float4], Float4, |args, _| Ok(Value::Float(float_at(args, 0).abs())))),
    f("abs", &[Numeric], Numeric, |args, _| Ok(Value::numeric(decimal(args, 0).abs()))),
    f("abs", &[Float8], Float8, |args, _| Ok(Value::Float(float_at(args, 0).abs()))),
    f("sign", &[Numeric], Numeric, |args, _| {
        let number = decimal(args, 0);
        Ok(Value::numeric(if number.is_nan() { number } else { number.signum().into() }))
    }),
    f("sign", &[Float8], Float8, |args, _| {
        let number = float_at(args, 0);
        Ok(Value::Float(if number == 0.0 || number.is_nan() { 0.0 } else { number.signum() }))
    }),
    f("ceil", &[Numeric], Numeric, |args, _| Ok(Value::numeric(decimal(args, 0).ceil()))),
    f("ceiling", &[Numeric], Numeric, |args, _| Ok(Value::numeric(decimal(args, 0).ceil()))),
    f("floor", &[Numeric], Numeric, |args, _| Ok(Value::numeric(decimal(args, 0).floor()))),
    f("round", &[Numeric], Numeric, |args, _| Ok(Value::numeric(decimal(args, 0).round(0)))),
    f("round", &[Numeric, Int4], Numeric, |args, _| numeric(decimal(args, 0).round(int_at(args, 1)))),
    f("trunc", &[Numeric], Numeric, |args, _| Ok(Value::numeric(decimal(args, 0).truncate(0)))),
    f("trunc", &[Numeric, Int4], Numeric, |args, _| numeric(truncate(&decimal(args, 0), int_at(args, 1))?)),
    f("scale", &[Numeric], Int4, |args, _| {
        let number = decimal(args, 0);
        Ok(if number.is_finite() { Value::Int(number.scale().into()) } else { Value::Null })
    }),
    f("sqrt", &[Numeric], Numeric, |args, _| {
        let root = decimal(args, 0).square_root();
        root.map(Value::numeric)
            .ok_or_else(|| SqlError::new("2201F", "cannot take square root of a negative number"))
    }),
    f("exp", &[Numeric], Numeric, |args, _| numeric(decimal(args, 0).exp()?)),
    f("ln", &[Numeric], Numeric, |args, _| numeric(decimal(args, 0).ln()?)),
    f("log", &[Numeric], Numeric, log10),
    local(f("log10", &[Numeric], Numeric, log10)),
    exact!("log", |base, number| number.log(base)),
    f("sqrt", &[Float8], Float8, |args, _| root(float_at(args, 0)).map(Value::Float)),
    f("ln", &[Float8], Float8, |args, _| logarithm(float_at(args, 0)).map(Value::Float)),
    f("log", &[Float8], Float8, |args, _| {
        logarithm(float_at(args, 0)).map(|_| Value::Float(float_at(args, 0).log10()))
    }),
    f("log10", &[Float8], Float8, |args, _| {
        logarithm(float_at(args, 0)).map(|_| Value::Float(float_at(args, 0).log10()))
    }),
    curve!("ceil", f64::ceil),
    curve!("ceiling", f64::ceil),
    curve!("floor", f64::floor),
    curve!("round", f64::round_ties_even),
    curve!("trunc", f64::trunc),
    curve!("cbrt", f64::cbrt),
    f("exp", &[Float8], Float8, |args, _| {
        check_underflow(float(float_at(args, 0).exp(), args)?, float_at(args, 0).is_infinite())
    }),
    curve!("degrees", f64::to_degrees),
    curve!("radians", f64::to_radians),
    f("pi", &[], Float8, |_, _| Ok(Value::Float(std::f64::consts::PI))),
    volatile(lax("random", &[], Float8, |_, environment| {
        let seeded = environment.seeded.as_ref().and_then(|generator| generator.draw());
        Ok(Value::Float(seeded.unwrap_or_else(|| (environment.random() >> 11) as f64 / (1_u64 << 53) as f64)))
    })),
];
