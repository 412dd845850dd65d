//! Trigonometry, number theory and histograms.

use super::arithmetic::{decimal, numeric, out_of_range, quotient};
use super::{Environment, Function, f, float_at, int_at};
use trandb_sql_types::budget::spend;
use trandb_sql_types::data_types::Type::{self, Float8, Int4, Int8, Numeric};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Decimal, Value, bounds};

/// The largest number whose factorial is a `numeric`.
const FACTORIAL_MAX: i64 = 32_177;

/// A function that yields NaN outside of its domain.
macro_rules! partial {
    ($name:literal, $compute:expr) => {
        f($name, &[Float8], Float8, |args, _| within_domain(float_at(args, 0), $compute))
    };
}

fn within_domain(number: f64, compute: fn(f64) -> f64) -> Result<Value> {
    let result = compute(number);
    if result.is_nan() && !number.is_nan() {
        return Err(SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, "input is out of range"));
    }
    Ok(Value::Float(result))
}

/// The sine of an angle in degrees, exact wherever it is rational.
fn sine(degrees: f64) -> f64 {
    let turn = degrees.abs() % 360.0;
    let half = if turn > 180.0 { 360.0 - turn } else { turn };
    let acute = if half > 90.0 { 180.0 - half } else { half };
    let size = if acute == 30.0 { 0.5 } else { acute.to_radians().sin() };
    if (turn > 180.0) == (degrees < 0.0) { size } else { -size }
}

fn cosine(degrees: f64) -> f64 {
    sine(90.0 - degrees.abs() % 360.0) + 0.0
}

fn arcsine(number: f64) -> f64 {
    if number.abs() == 0.5 { number * 60.0 } else { number.asin().to_degrees() }
}

fn gcd(mut left: Decimal, mut right: Decimal) -> Result<Decimal> {
    if !left.both_finite(&right) {
        return Ok(Decimal::NAN);
    }
    let scale = left.scale().max(right.scale());
    while !right.is_zero() {
        spend(left.weight())?;
        (right, left) = (left.remainder(&right)?, right);
    }
    Ok(left.abs().with_scale(scale))
}

fn lcm(left: Decimal, right: Decimal) -> Result<Decimal> {
    let divisor = gcd(left.clone(), right.clone())?;
    if divisor.is_zero() {
        return Ok(divisor);
    }
    Ok(quotient(&left, &divisor)?.multiply(&right).abs().with_scale(divisor.scale()))
}

fn of_integers(args: &[Value], ty: Type, compute: fn(Decimal, Decimal) -> Result<Decimal>) -> Result<Value> {
    integer(compute(int_at(args, 0).into(), int_at(args, 1).into())?.to_i64(), ty)
}

fn integer(number: Option<i64>, ty: Type) -> Result<Value> {
    number.filter(|number| *number <= bounds(ty).1).map(Value::Int).ok_or_else(|| out_of_range(ty))
}

fn factorial(args: &[Value], _: &Environment) -> Result<Value> {
    let message = match int_at(args, 0) {
        ..0 => "factorial of a negative number is undefined",
        number @ 0..=FACTORIAL_MAX => {
            let step = |product: Decimal, next: i64| {
                spend(product.weight()).map(|()| product.multiply(&next.into()))
            };
            return (2..=number).try_fold(1.into(), step).map(Value::numeric);
        }
        _ => "value overflows numeric format",
    };
    Err(SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, message))
}

fn width_bucket([number, low, high]: [Decimal; 3], count: i64) -> Result<Value> {
    let problems = [
        (count <= 0, "count must be greater than zero"),
        (
            number.is_nan() || low.is_nan() || high.is_nan(),
            "operand, lower bound, and upper bound cannot be NaN",
        ),
        (!low.both_finite(&high), "lower and upper bounds must be finite"),
        (low.cmp(&high).is_eq(), "lower bound cannot equal upper bound"),
    ];
    if let Some((_, message)) = problems.into_iter().find(|(applies, _)| *applies) {
        return Err(SqlError::new("2201G", message));
    }

    let (distance, width) = (number.subtract(&low), high.subtract(&low));
    if distance.signum() == -width.signum() {
        return Ok(Value::Int(0));
    }
    let before = quotient(&distance.multiply(&count.into()), &width)?.min(count.into());
    integer(before.to_i64().map(|before| before + 1), Int4)
}

/// The scale without trailing zeros.
fn min_scale(number: &Decimal) -> u32 {
    number.to_string().split_once('.').map_or(0, |(_, fraction)| fraction.trim_end_matches('0').len() as u32)
}

pub(super) const FUNCTIONS: &[Function] = &[
    partial!("sin", f64::sin),
    partial!("cos", f64::cos),
    partial!("tan", f64::tan),
    partial!("asin", f64::asin),
    partial!("acos", f64::acos),
    partial!("atan", f64::atan),
    partial!("sinh", f64::sinh),
    partial!("cosh", f64::cosh),
    partial!("tanh", f64::tanh),
    partial!("asinh", f64::asinh),
    partial!("acosh", f64::acosh),
    partial!("atanh", f64::atanh),
    partial!("cot", |angle| 1.0 / angle.tan()),
    partial!("sind", sine),
    partial!("cosd", cosine),
    // Adding zero turns a negative zero into a positive one.
    partial!("tand", |angle| sine(angle) / cosine(angle) + 0.0),
    partial!("cotd", |angle| cosine(angle) / sine(angle) + 0.0),
    partial!("asind", arcsine),
    partial!("acosd", |number| if number > 0.5 {
        number.acos().to_degrees()
    } else {
        90.0 - arcsine(number)
    }),
    partial!("atand", |number| number.atan().to_degrees()),
    f("atan2d", &[Float8, Float8], Float8, |args, _| {
        Ok(Value::Float(float_at(args, 0).atan2(float_at(args, 1)).to_degrees()))
    }),
    f("gcd", &[Int4, Int4], Int4, |args, _| of_integers(args, Int4, gcd)),
    f("gcd", &[Int8, Int8], Int8, |args, _| of_integers(args, Int8, gcd)),
    f("gcd", &[Numeric, Numeric], Numeric, |args, _| numeric(gcd(decimal(args, 0), decimal(args, 1))?)),
    f("lcm", &[Int4, Int4], Int4, |args, _| of_integers(args, Int4, lcm)),
    f("lcm", &[Int8, Int8], Int8, |args, _| of_integers(args, Int8, lcm)),
    f("lcm", &[Numeric, Numeric], Numeric, |args, _| numeric(lcm(decimal(args, 0), decimal(args, 1))?)),
    f("factorial", &[Int8], Numeric, factorial),
    f("width_bucket", &[Numeric, Numeric, Numeric, Int4], Int4, |args, _| {
        width_bucket([0, 1, 2].map(|at| decimal(args, at)), int_at(args, 3))
    }),
    f("width_bucket", &[Float8, Float8, Float8, Int4], Int4, |args, _| {
        let exact = |at| Decimal::input(&format!("{:e}", float_at(args, at)));
        width_bucket([exact(0)?, exact(1)?, exact(2)?], int_at(args, 3))
    }),
    f("min_scale", &[Numeric], Int4, |args, _| {
        let number = decimal(args, 0);
        Ok(if number.is_finite() { Value::Int(min_scale(&number).into()) } else { Value::Null })
    }),
    f("trim_scale", &[Numeric], Numeric, |args, _| {
        let number = decimal(args, 0);
        numeric(number.with_scale(min_scale(&number)))
    }),
];
