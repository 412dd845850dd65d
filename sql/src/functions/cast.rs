//! Making a value of one type out of one of another type.

use super::{Environment, names};
use crate::effort::reserve;
use crate::error::{Result, SqlError, state};
use crate::types::{Modifier, Type};
use crate::value::zone::present;
use crate::value::{Array, DAY, Decimal, Json, Value, bounds, from_text, size, to_text, without_blanks};
use std::sync::Arc;

/// Where a cast happens without being asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CastKind {
    /// Everywhere.
    Implicit,
    /// When a column gets a value.
    Assignment,
    /// Nowhere: it has to be written.
    Explicit,
}

/// Numbers can hold the values of those that stand before them.
const NUMBERS: [Type; 6] = [Type::Int2, Type::Int4, Type::Int8, Type::Numeric, Type::Float4, Type::Float8];

/// Whether there is a cast, and where it happens by itself.
pub fn can_cast(from: Type, to: Type) -> Option<CastKind> {
    use CastKind::{Assignment, Explicit, Implicit};
    if from == to || from == Type::Unknown {
        return Some(Implicit);
    }
    let place = |ty| NUMBERS.iter().position(|number| *number == ty);
    if let (Some(from), Some(to)) = (place(from), place(to)) {
        return Some(if from < to { Implicit } else { Assignment });
    }
    Some(match (from, to) {
        (Type::Array(from), Type::Array(to)) => can_cast(*from, *to)?,
        (Type::Name | Type::Varchar | Type::Char | Type::Text, Type::Text | Type::Varchar | Type::Char) => {
            Implicit
        }
        (Type::Text | Type::Varchar | Type::Char, Type::Name) => Implicit,
        (Type::OneChar, Type::Text) => Implicit,
        (Type::Text | Type::Varchar | Type::Char, Type::Regclass) => Implicit,
        (Type::Text | Type::Varchar | Type::Char, Type::OneChar) => Assignment,
        (Type::Date, Type::Timestamp | Type::Timestamptz) | (Type::Timestamp, Type::Timestamptz) => Implicit,
        (Type::Time, Type::Interval) => Implicit,
        (Type::Timestamptz, Type::Timestamp | Type::Date | Type::Time)
        | (Type::Timestamp, Type::Date | Type::Time) => Assignment,
        (Type::Interval, Type::Time) => Assignment,
        (from, to) if from.is_object_number() && to.is_object_number() => Implicit,
        (from, to) if from.is_integer() && to.is_object_number() => Implicit,
        (from, Type::Int8 | Type::Int4) if from.is_object_number() => Assignment,
        (Type::Int2Vector, Type::Array(&Type::Int2)) | (Type::OidVector, Type::Array(&Type::Oid)) => Implicit,
        (Type::OidVector, Type::Array(to)) if to.is_object_number() => Explicit,
        (Type::Json, Type::Jsonb) | (Type::Jsonb, Type::Json) => Assignment,
        (Type::Bool, Type::Int4) | (Type::Int4, Type::Bool) => Explicit,
        (Type::Jsonb, Type::Bool) => Explicit,
        (Type::Jsonb, to) if to.is_number() => Explicit,
        (Type::Record | Type::Void, _) | (_, Type::Record | Type::Void) => return None,
        (_, to) if to.is_text() => Assignment,
        (from, _) if from.is_text() => Explicit,
        _ => return None,
    })
}

fn too_large(ty: Type) -> SqlError {
    SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, format!("{ty} out of range"))
}

/// Makes a value of type `to`, for which [`can_cast`] has said that it can be made, and fits it into the modifier.
///
/// # Errors
/// `22003`, `22001`, and those of texts that are no such value.
pub fn cast(
    value: Value,
    from: Type,
    to: Type,
    modifier: Modifier,
    is_explicit: bool,
    environment: Option<&Environment>,
) -> Result<Value> {
    if value.is_null() {
        return Ok(value);
    }
    reserve(value.weight())?;
    let converted = convert(value, from, to, environment)?;
    let fitted = fit(converted, to, modifier, is_explicit)?;
    size::made(&fitted).map(|()| fitted)
}

fn convert(value: Value, from: Type, to: Type, environment: Option<&Environment>) -> Result<Value> {
    if from == to {
        return Ok(value);
    }
    Ok(match (value, to) {
        (Value::Character(text), Type::Bytea | Type::Json) => from_text(&text, to)?,
        (Value::Character(text), to) => convert(without_blanks(&text).into(), Type::Text, to, environment)?,
        (value, to) if to.is_text() || to == Type::Unknown => match (&value, from) {
            (Value::Text(_), _) if !matches!(to, Type::Name | Type::OneChar | Type::Char) => value,
            (Value::Bool(value), _) => Value::text(if *value { "true" } else { "false" }),
            (Value::Int(number), from) if from.is_object_number() && from != Type::Oid => {
                Value::text(names::name_of(*number, from, environment))
            }
            _ => from_text(&to_text(&value, from), to)?,
        },
        (Value::Text(text), to) if to.is_object_number() && to != Type::Oid => {
            Value::Int(names::number_of(&text, to, environment)?)
        }
        (Value::Text(text), Type::Array(element)) if element.is_object_number() => {
            let names = Type::Array(&Type::Text);
            convert(from_text(&text, names)?, names, to, environment)?
        }
        (Value::Text(text), to) => from_text(&text, to)?,
        (Value::Int(number), to) if to.is_integer() || to.is_object_number() => {
            let (least, greatest) = bounds(to);
            if !(least..=greatest).contains(&number) {
                return Err(too_large(to));
            }
            Value::Int(number)
        }
        (Value::Int(number), Type::Numeric) => Value::numeric(number.into()),
        (Value::Int(number), Type::Float8) => Value::Float(number as f64),
        (Value::Int(number), Type::Float4) => Value::Float(f64::from(number as f32)),
        (Value::Int(number), Type::Bool) => Value::Bool(number != 0),
        (Value::Bool(value), Type::Int4) => Value::Int(value.into()),
        (Value::Numeric(number), to) if to.is_integer() => whole(number.to_i64(), to)?,
        (Value::Numeric(number), Type::Float8) => Value::Float(number.to_f64()),
        (Value::Numeric(number), Type::Float4) => single(number.to_f64())?,
        // Halves go to the even number here, unlike those of `numeric`.
        (Value::Float(number), to) if to.is_integer() => {
            let rounded = number.round_ties_even();
            let fits = (-9.223_372_036_854_776e18..9.223_372_036_854_776e18).contains(&rounded);
            whole(fits.then_some(rounded as i64), to)?
        }
        (Value::Float(number), Type::Numeric) => {
            let digits = if from == Type::Float4 { 6 } else { 15 };
            let exact = Decimal::from_f64(number, digits);
            Value::numeric(exact.ok_or_else(|| SqlError::unsupported("the numeric value NaN or infinity"))?)
        }
        (Value::Float(number), Type::Float4) => single(number)?,
        (value @ Value::Float(_), Type::Float8) => value,
        (Value::Date(days), Type::Timestamp | Type::Timestamptz) => match days {
            i32::MAX => Value::Timestamp(i64::MAX),
            i32::MIN => Value::Timestamp(i64::MIN),
            _ => {
                let local = i64::from(days).checked_mul(DAY).ok_or_else(|| {
                    SqlError::new(state::DATETIME_FIELD_OVERFLOW, "date out of range for timestamp")
                })?;
                Value::Timestamp(if to == Type::Timestamptz { present().to_utc(local) } else { local })
            }
        },
        (Value::Timestamp(at), Type::Timestamp | Type::Date | Type::Time) if from == Type::Timestamptz => {
            let local = Value::Timestamp(present().to_local(at));
            convert(local, Type::Timestamp, to, environment)?
        }
        (Value::Timestamp(at), Type::Timestamptz) if from != to => Value::Timestamp(present().to_utc(at)),
        (Value::Timestamp(at), Type::Date) => Value::Date(match at {
            i64::MAX => i32::MAX,
            i64::MIN => i32::MIN,
            _ => at.div_euclid(DAY) as i32,
        }),
        (Value::Timestamp(at), Type::Time) => Value::Time(at.rem_euclid(DAY)),
        (value @ Value::Timestamp(_), _) => value,
        (Value::Time(micros), Type::Interval) => {
            Value::Interval(crate::value::Interval { micros, ..Default::default() })
        }
        (Value::Interval(interval), Type::Time) => Value::Time(interval.micros.rem_euclid(DAY)),
        (Value::Json(json), Type::Json) => Value::text(json.to_string()),
        (Value::Json(json), to) => match &*json {
            Json::Number(number) => convert(Value::numeric(number.clone()), Type::Numeric, to, environment)?,
            Json::Bool(value) if to == Type::Bool => Value::Bool(*value),
            other => {
                let message = format!("cannot cast jsonb {} to type {to}", other.kind());
                return Err(SqlError::new(state::INVALID_PARAMETER_VALUE, message));
            }
        },
        (Value::Array(array), to) => {
            let (from, to) = (from.element().unwrap_or(Type::Text), to.element().unwrap_or(Type::Text));
            let elements = array.elements.iter().map(|element| {
                if element.is_null() {
                    Ok(Value::Null)
                } else {
                    convert(element.clone(), from, to, environment)
                }
            });
            let elements = size::collect(elements)?;
            Value::Array(Arc::new(Array { dimensions: array.dimensions.clone(), elements }))
        }
        (_, to) => {
            let message = format!("cannot cast type {from} to {to}");
            return Err(SqlError::new(state::CANNOT_COERCE, message));
        }
    })
}

fn whole(number: Option<i64>, ty: Type) -> Result<Value> {
    let (least, greatest) = bounds(ty);
    let fits = number.filter(|number| (least..=greatest).contains(number));
    fits.map(Value::Int).ok_or_else(|| too_large(ty))
}

fn single(number: f64) -> Result<Value> {
    let rounded = f64::from(number as f32);
    if rounded.is_infinite() && number.is_finite() {
        return Err(SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, "value out of range: overflow"));
    }
    Ok(Value::Float(rounded))
}

/// Fits a value into its type's modifier. What is too long is an error, unless it is only blanks or the cast was written out.
///
/// # Errors
/// `22001` and `22003`.
pub fn fit(value: Value, ty: Type, modifier: Modifier, is_explicit: bool) -> Result<Value> {
    if modifier == Modifier::NONE {
        return Ok(value);
    }
    Ok(match (value, ty) {
        (Value::Text(text) | Value::Character(text), Type::Varchar | Type::Char) => {
            let length = text.chars().count();
            let max = modifier.characters().unwrap_or(length);
            if length < max && ty == Type::Char {
                return from_text(&format!("{text}{}", " ".repeat(max - length)), ty);
            }
            if length <= max {
                return Ok(if ty == Type::Char { Value::Character(text) } else { Value::Text(text) });
            }
            let end = text.char_indices().nth(max).map_or(text.len(), |(at, _)| at);
            if !is_explicit && !text[end..].bytes().all(|byte| byte == b' ') {
                let message = format!("value too long for type {}", modifier.describe(ty));
                return Err(SqlError::new(state::STRING_DATA_RIGHT_TRUNCATION, message));
            }
            from_text(&text[..end], ty)?
        }
        (Value::Numeric(number), Type::Numeric) => match modifier.precision_and_scale() {
            Some((precision, scale)) => Value::numeric(number.fit(precision, scale)?),
            None => Value::Numeric(number),
        },
        (Value::Timestamp(at), _) if at != i64::MAX && at != i64::MIN => {
            Value::Timestamp(round_micros(at, modifier))
        }
        (Value::Time(at), _) => Value::Time(round_micros(at, modifier)),
        (Value::Interval(mut interval), _) => {
            interval.micros = round_micros(interval.micros, modifier);
            Value::Interval(interval)
        }
        (Value::Array(array), Type::Array(element)) => {
            let elements =
                array.elements.iter().map(|value| fit(value.clone(), *element, modifier, is_explicit));
            let elements = size::collect(elements)?;
            Value::Array(Arc::new(Array { dimensions: array.dimensions.clone(), elements }))
        }
        (other, _) => other,
    })
}

fn round_micros(micros: i64, digits: Modifier) -> i64 {
    let unit = 10_i64.pow(6 - digits.0.clamp(0, 6) as u32);
    let half = if micros < 0 { -unit / 2 } else { unit / 2 };
    micros.saturating_add(half) / unit * unit
}

#[cfg(test)]
mod tests {
    use super::*;

    fn convert(text: &str, from: Type, to: Type, modifier: Modifier) -> Result<String> {
        let value = cast(from_text(text, from)?, from, to, modifier, false, None)?;
        Ok(to_text(&value, to))
    }

    #[test]
    fn values_become_those_of_other_types() {
        for (text, from, to, modifier, result) in [
            ("2.5", Type::Numeric, Type::Int4, Modifier::NONE, "3"),
            ("2.5", Type::Float8, Type::Int4, Modifier::NONE, "2"),
            ("1.1", Type::Float8, Type::Numeric, Modifier::NONE, "1.1"),
            ("2024-01-02 03:04:05", Type::Timestamp, Type::Date, Modifier::NONE, "2024-01-02"),
            ("t", Type::Bool, Type::Text, Modifier::NONE, "true"),
            ("ab", Type::Text, Type::Char, Modifier::length(4), "ab  "),
            ("ab  ", Type::Text, Type::Varchar, Modifier::length(2), "ab"),
            ("1.239", Type::Text, Type::Numeric, Modifier::digits(3, 2), "1.24"),
            ("{1,2}", Type::Array(&Type::Int4), Type::Array(&Type::Text), Modifier::NONE, "{1,2}"),
            ("2024-01-01 00:00:00.6", Type::Text, Type::Timestamp, Modifier(0), "2024-01-01 00:00:01"),
        ] {
            assert_eq!(convert(text, from, to, modifier).expect(text), result, "{text} {from} {to}");
        }
    }

    #[test]
    fn what_does_not_fit_is_refused() {
        for (text, from, to, modifier, state) in [
            ("3000000000", Type::Int8, Type::Int4, Modifier::NONE, "22003"),
            ("1e10", Type::Float8, Type::Int4, Modifier::NONE, "22003"),
            ("abc", Type::Text, Type::Varchar, Modifier::length(2), "22001"),
            ("100", Type::Text, Type::Numeric, Modifier::digits(3, 2), "22003"),
            ("x", Type::Text, Type::Int4, Modifier::NONE, "22P02"),
        ] {
            assert_eq!(convert(text, from, to, modifier).expect_err(text).state(), state, "{text}");
        }
        assert_eq!(can_cast(Type::Int4, Type::Uuid), None);
        assert_eq!(can_cast(Type::Int8, Type::Int4), Some(CastKind::Assignment));
    }
}
