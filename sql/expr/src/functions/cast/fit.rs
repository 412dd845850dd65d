//! Applies type modifiers: lengths and precisions.

use crate::functions::{bits, geometry};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::datetime::TimeTz;
use trandb_sql_types::value::{Value, from_text};

fn padded(text: &str, blanks: usize) -> String {
    const BLANKS: &str = "                                                                ";
    let mut padded = String::with_capacity(text.len() + blanks);
    padded.push_str(text);
    (0..blanks / BLANKS.len()).for_each(|_| padded.push_str(BLANKS));
    padded + &BLANKS[..blanks % BLANKS.len()]
}

/// Applies a type modifier to a value. An overlong value is an error, unless the excess is only spaces or the cast is explicit.
///
/// # Errors
/// `22001` and `22003`.
pub fn fit(value: Value, ty: Type, modifier: Modifier, is_explicit: bool) -> Result<Value> {
    if modifier.0 < 0 || value.is_null() {
        return Ok(value);
    }
    Ok(match (value, ty) {
        (Value::Text(text) | Value::Character(text), Type::Varchar | Type::Char) => {
            let length = text.chars().count();
            let max = modifier.characters().unwrap_or(length);
            if length < max && ty == Type::Char {
                return Ok(Value::Character(padded(&text, max - length).into()));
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
        (Value::Interval(interval), _) => Value::Interval(interval.restricted(modifier.0)?),
        (value, Type::Timetz) if let Some(time) = value.as_scalar::<TimeTz>().copied() => {
            Value::scalar(time.rounded(modifier.0 as u32))
        }
        (value, Type::Bit | Type::Varbit) => bits::fit(value, ty, modifier, is_explicit)?,
        (value, Type::Geometry | Type::Geography) => geometry::fit(value, ty, modifier)?,
        (Value::Array(array), Type::Array(element)) => {
            array.map(|value| fit(value.clone(), *element, modifier, is_explicit))?.into()
        }
        (other, _) => other,
    })
}

fn round_micros(micros: i64, digits: Modifier) -> i64 {
    let unit = 10_i64.pow(6 - digits.0.clamp(0, 6) as u32);
    let half = if micros < 0 { -unit / 2 } else { unit / 2 };
    micros.saturating_add(half) / unit * unit
}
