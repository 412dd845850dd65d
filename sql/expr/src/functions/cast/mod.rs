//! Casts between types.

mod constraints;
mod fit;
mod rules;

pub use constraints::has_constrained_members;
pub use fit::fit;
pub use rules::common_type;
pub(crate) use rules::{Cast, is_implicit};
pub use rules::{CastKind, can_cast};

use super::arithmetic::out_of_range;
use super::{Environment, bits, names};
use trandb_sql_types::budget::{STEP, reserve, spend};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::OutputStyle;
use trandb_sql_types::value::zone::present;
use trandb_sql_types::value::{
    Array, DAY, Decimal, Interval, Json, Value, bounds, from_text, size, to_text, typed_fields,
    without_blanks,
};

/// Performs a cast to `to` that [`can_cast`] has permitted, and applies the modifier.
///
/// # Errors
/// `22003`, `22001`, and the errors of invalid input text.
pub fn cast(
    value: Value,
    from: Type,
    to: Type,
    modifier: Modifier,
    is_explicit: bool,
    environment: Option<&Environment>,
) -> Result<Value> {
    if value.is_null() && modifier.domain().is_none() {
        return Ok(value);
    }
    // Most casts are between numbers, and these need no checks of size or domains.
    if matches!(value, Value::Int(_) | Value::Float(_))
        && from.is_number()
        && to.is_number()
        && modifier == Modifier::NONE
    {
        spend(STEP)?;
        return if from == to { Ok(value) } else { convert_number(value, from, to) };
    }
    reserve(value.weight())?;

    let length = || environment.map_or(modifier, |environment| environment.catalog.base_modifier(modifier));
    let converted = match (value, to) {
        // The modifier changes the meaning of these.
        (Value::Int(number), Type::Bit) => bits::of_integer(number, length())?,
        (Value::Text(text), Type::Interval) if length() != Modifier::NONE => {
            Value::Interval(Interval::parse_restricted(&text, length().0)?)
        }
        (value, _) => convert(value, from, to, environment)?,
    };
    let fitted = match environment {
        Some(environment) => constraints::enforce(converted, to, modifier, is_explicit, environment)?,
        None => fit(converted, to, modifier, is_explicit)?,
    };
    size::made(&fitted).map(|()| fitted)
}

fn convert(value: Value, from: Type, to: Type, environment: Option<&Environment>) -> Result<Value> {
    if from == to || value.is_null() {
        return Ok(value);
    }
    if let Some(cast) = rules::registered(from, to) {
        return (cast.run)(&value);
    }
    Ok(match (value, to) {
        (Value::Character(text), Type::Bytea | Type::Json) => from_text(&text, to)?,
        (Value::Character(text), to) => convert(without_blanks(&text).into(), Type::Text, to, environment)?,
        (value, Type::Citext) => {
            from_text(&to_text(&convert(value, from, Type::Text, environment)?, Type::Text), to)?
        }
        (Value::Scalar(text), to) if from == Type::Citext => {
            convert(text.to_text().into(), Type::Text, to, environment)?
        }
        (Value::Record(fields), to) if to.is_record() => convert_record(&fields, from, to, environment)?,
        (Value::Int(number), Type::Oid) if matches!(from, Type::Int2 | Type::Int4) => {
            Value::Int((number as u32).into())
        }
        (Value::Text(text), Type::Int4) if from == Type::OneChar => {
            let escaped = text.strip_prefix('\\').and_then(|digits| u8::from_str_radix(digits, 8).ok());
            Value::Int(escaped.or(text.bytes().next()).unwrap_or(0).cast_signed().into())
        }
        (Value::Int(number), Type::OneChar) if from == Type::Int4 => match number {
            0 => "".into(),
            1..128 => char::from(number as u8).to_string().into(),
            _ => return Err(out_of_range(to)),
        },
        (Value::Int(number), Type::Int4) if from.is_object_number() => Value::Int((number as i32).into()),
        (Value::Range(ranges), Type::Multirange(_)) => Value::Multirange(ranges),
        (Value::Int(number), Type::Xid) => Value::Int((number as u32).into()),
        (value, to) if to.is_text() || to == Type::Unknown => match (&value, from) {
            (Value::Text(_), _) if !matches!(to, Type::Name | Type::OneChar | Type::Char) => value,
            (Value::Bool(value), _) => Value::text(if *value { "true" } else { "false" }),
            _ => {
                let is_legacy =
                    environment.is_some_and(|environment| !environment.semantics().has_corrected_casts);
                let style =
                    if is_legacy { OutputStyle::with_legacy_floats() } else { OutputStyle::default() };
                from_text(&style.text(&with_object_names(&value, from, environment), from), to)?
            }
        },
        (Value::Text(text), to) if to.is_catalog_name() => {
            Value::Int(names::number_of(&text, to, environment)?)
        }
        (Value::Text(text), Type::Array(element)) if element.is_object_number() => {
            let names = Type::Array(&Type::Text);
            convert(from_text(&text, names)?, names, to, environment)?
        }
        (Value::Text(text), to) => from_text(&text, to)?,
        (number @ (Value::Int(_) | Value::Float(_) | Value::Numeric(_)), to) => {
            convert_number(number, from, to)?
        }
        (Value::Bool(value), Type::Int4) => Value::Int(value.into()),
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
        (Value::Timestamp(i64::MAX | i64::MIN), Type::Time)
            if environment.is_some_and(|environment| environment.semantics().has_corrected_casts) =>
        {
            Value::Null
        }
        (Value::Timestamp(at), Type::Time) => Value::Time(at.rem_euclid(DAY)),
        (value @ Value::Timestamp(_), _) => value,
        (Value::Time(micros), Type::Interval) => Value::Interval(Interval { micros, ..Default::default() }),
        (Value::Interval(interval), Type::Time) => Value::Time(interval.micros.rem_euclid(DAY)),
        (Value::Json(json), Type::Json) => Value::text(json.to_string()),
        (Value::Json(json), to) => match &*json {
            Json::Number(number) if to.is_number() => {
                convert(Value::numeric(number.clone()), Type::Numeric, to, environment)?
            }
            Json::Bool(value) if to == Type::Bool => Value::Bool(*value),
            other => {
                let message = format!("cannot cast jsonb {} to type {to}", other.kind());
                return Err(SqlError::new(state::INVALID_PARAMETER_VALUE, message));
            }
        },
        (Value::Array(array), to) => {
            let (from, to) = (from.element().unwrap_or(Type::Text), to.element().unwrap_or(Type::Text));
            array.map(|element| convert(element.clone(), from, to, environment))?.into()
        }
        (_, to) => return Err(cannot_cast(from, to)),
    })
}

#[inline]
fn convert_number(value: Value, from: Type, to: Type) -> Result<Value> {
    Ok(match (value, to) {
        (Value::Int(number), to) if to.is_integer() || to.is_object_number() => {
            let (least, greatest) = bounds(to);
            if !(least..=greatest).contains(&number) {
                return Err(out_of_range(to));
            }
            Value::Int(number)
        }
        (Value::Int(number), Type::Numeric) => Value::numeric(number.into()),
        (Value::Int(number), Type::Float8) => Value::Float(number as f64),
        (Value::Int(number), Type::Float4) => Value::Float(f64::from(number as f32)),
        (Value::Int(number), Type::Bool) => Value::Bool(number != 0),
        (Value::Numeric(number), to) if to.is_integer() && !number.is_finite() => {
            let what = if number.is_nan() { "NaN" } else { "infinity" };
            return Err(SqlError::new(
                state::FEATURE_NOT_SUPPORTED,
                format!("cannot convert {what} to {to}"),
            ));
        }
        (Value::Numeric(number), to) if to.is_integer() => whole(number.to_i64(), to)?,
        (Value::Numeric(number), Type::Float4 | Type::Float8) => match number.to_f64() {
            float if float.is_infinite() && number.is_finite() => return Err(out_of_range(to)),
            float if to == Type::Float4 => single(float)?,
            float => Value::Float(float),
        },
        // Unlike `numeric`, floats round half to even.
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
        (_, to) => return Err(cannot_cast(from, to)),
    })
}

fn cannot_cast(from: Type, to: Type) -> SqlError {
    SqlError::new(state::CANNOT_COERCE, format!("cannot cast type {from} to {to}"))
}

/// Prepares a value for output: replaces each `regclass` and the like, also in arrays and records, by the object's name.
pub fn with_object_names(value: &Value, ty: Type, environment: Option<&Environment>) -> Value {
    with_names_in_path(
        value,
        ty,
        environment,
        environment.map_or(&[][..], |environment| &environment.path[..]),
    )
}

/// The same for another search path.
pub fn with_names_in_path(
    value: &Value,
    ty: Type,
    environment: Option<&Environment>,
    path: &[String],
) -> Value {
    let named = |value: &Value, ty: Type| with_names_in_path(value, ty, environment, path);
    match (value, ty) {
        _ if !ty.contains(&Type::is_catalog_name) => value.clone(),
        (Value::Int(oid), _) => names::name_in_path(*oid, ty, environment, path).into(),
        (Value::Array(array), Type::Array(element)) => {
            let elements = array.elements.iter().map(|value| named(value, *element)).collect();
            Array { dimensions: array.dimensions.clone(), elements }.into()
        }
        (Value::Record(fields), _) => {
            Value::Record(typed_fields(fields, ty).map(|(value, ty)| named(value, ty)).collect())
        }
        _ => value.clone(),
    }
}

fn convert_record(
    fields: &[Value],
    from: Type,
    to: Type,
    environment: Option<&Environment>,
) -> Result<Value> {
    let Some(targets) = to.attributes() else {
        return to.check_defined().map(|()| Value::Record(fields.into()));
    };
    if fields.len() != targets.len() {
        let detail =
            format!("Input has too {} columns.", if fields.len() < targets.len() { "few" } else { "many" });
        return Err(cannot_cast(from, to).detail(detail));
    }

    let converted = typed_fields(fields, from).zip(targets.iter()).map(|((value, from), target)| {
        match can_cast(from, target.ty) {
            _ if value.is_null() => Ok(Value::Null),
            Some(_) => convert(value.clone(), from, target.ty, environment),
            None => from_text(&to_text(value, from), target.ty),
        }
    });
    converted.collect::<Result<_>>().map(Value::Record)
}

fn whole(number: Option<i64>, ty: Type) -> Result<Value> {
    let (least, greatest) = bounds(ty);
    let fits = number.filter(|number| (least..=greatest).contains(number));
    fits.map(Value::Int).ok_or_else(|| out_of_range(ty))
}

fn single(number: f64) -> Result<Value> {
    let rounded = f64::from(number as f32);
    if rounded.is_infinite() && number.is_finite() {
        return Err(SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, "value out of range: overflow"));
    }
    if rounded == 0.0 && number != 0.0 {
        return Err(SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, "value out of range: underflow"));
    }
    Ok(Value::Float(rounded))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn convert(text: &str, from: Type, to: Type, modifier: Modifier) -> Result<String> {
        let value = cast(from_text(text, from)?, from, to, modifier, false, None)?;
        Ok(to_text(&value, to))
    }

    #[test]
    fn casts_convert_values() {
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
    fn invalid_values_are_rejected() {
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
