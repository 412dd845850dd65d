//! The text format of values, which clients use unless they request binary.

use super::float_text::float_text;
use super::{
    Array, Decimal, Interval, Json, Value, bytes, datetime, range, record, scalars, text_search, zone,
};
use crate::data_types::Type;
use crate::error::{Result, SqlError, state};
use std::sync::Arc;

pub(super) fn invalid(text: &str, ty: Type) -> SqlError {
    let message = format!("invalid input syntax for type {ty}: \"{text}\"");
    SqlError::new(state::INVALID_TEXT_REPRESENTATION, message)
}

fn out_of_range(text: &str, ty: Type) -> SqlError {
    let message = format!("value \"{text}\" is out of range for type {ty}");
    SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, message)
}

/// The minimum and the maximum of an integer type.
#[inline]
pub fn bounds(ty: Type) -> (i64, i64) {
    match ty {
        Type::Int2 => (i16::MIN.into(), i16::MAX.into()),
        Type::Int4 => (i32::MIN.into(), i32::MAX.into()),
        Type::Int8 => (i64::MIN, i64::MAX),
        Type::Xid8 => (0, i64::MAX),
        _ => (0, u32::MAX.into()),
    }
}

/// Reads a value.
///
/// # Errors
/// `22P02`, `22003`, `22007` and `22008`.
pub fn from_text(text: &str, ty: Type) -> Result<Value> {
    let trimmed = text.trim_ascii();
    Ok(match ty {
        Type::Unsupported(_) => return Err(SqlError::unsupported(format!("type {ty}"))),
        Type::Unknown
        | Type::Text
        | Type::Varchar
        | Type::Refcursor
        | Type::Cstring
        | Type::Aclitem
        | Type::NodeTree
        | Type::Ndistinct
        | Type::Dependencies
        | Type::McvList => Value::text(text),
        Type::Char => Value::Character(text.into()),
        Type::Name => Value::text(cut(text, 63)),
        Type::OneChar => shown_byte(first_byte(text)).into(),
        Type::Bool => Value::Bool(boolean(trimmed).ok_or_else(|| invalid(text, ty))?),
        Type::Oid | Type::Xid if let Ok(number) = trimmed.parse::<i32>() => {
            Value::Int(number.cast_unsigned().into())
        }
        Type::Int2 | Type::Int4 | Type::Int8 | Type::Oid | Type::Xid | Type::Xid8 => {
            let error = || {
                let digits = trimmed.strip_prefix(['-', '+']).unwrap_or(trimmed);
                let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
                if is_number { out_of_range(text, ty) } else { invalid(text, ty) }
            };
            let (least, greatest) = bounds(ty);
            let number = trimmed.parse::<i64>().ok().filter(|number| (least..=greatest).contains(number));
            Value::Int(number.ok_or_else(error)?)
        }
        Type::Regclass
        | Type::Regtype
        | Type::Regproc
        | Type::Regprocedure
        | Type::Regoper
        | Type::Regoperator
        | Type::Regcollation
        | Type::Regnamespace
        | Type::Regrole => {
            // Names are resolved by a layer that has the catalog.
            Value::Int(trimmed.parse::<u32>().map_err(|_| invalid(text, ty))?.into())
        }
        Type::Float4 | Type::Float8 => Value::Float(float(trimmed, ty).ok_or_else(|| invalid(text, ty))??),
        Type::Numeric => Value::numeric(Decimal::input(text)?),
        Type::Bytea => Value::Bytes(bytes::read(text)?.into()),
        Type::Date => Value::Date(datetime::parse_date(text)?),
        Type::Time => Value::Time(datetime::parse_time(text)?),
        Type::Timestamp => Value::Timestamp(datetime::parse_timestamp(text, None)?),
        Type::Timestamptz => Value::Timestamp(datetime::parse_timestamp(text, Some(&zone::present()))?),
        Type::Interval => Value::Interval(Interval::parse_restricted(text, -1)?),
        Type::Uuid => Value::Uuid(Arc::new(uuid(text).ok_or_else(|| invalid(text, ty))?)),
        Type::Json => {
            Json::validate(text)?;
            Value::text(text)
        }
        Type::Jsonb => Value::Json(Arc::new(Json::parse(text)?)),
        Type::Int2Vector | Type::OidVector => {
            let element = ty.element().unwrap_or(Type::Int2);
            let elements: Result<Vec<Value>> =
                trimmed.split_whitespace().map(|word| from_text(word, element)).collect();
            let mut vector = Array::of(elements?);
            vector.dimensions.iter_mut().for_each(|(_, first)| *first = 0);
            vector.into()
        }
        Type::Array(element) => Value::Array(Arc::new(Array::from_text(text, *element)?)),
        Type::Enum(own) => Value::Int(own.enumeration()?.number(text)?),
        Type::Composite(own) => record::parse(text, &own.composite()?.attributes)?,
        Type::Range(own) => range::text::parse_range(text, own)?,
        Type::Multirange(own) => range::text::parse_multirange(text, own)?,
        Type::Regconfig => Value::Int(text_search::configuration_oid(text)?.into()),
        Type::Regdictionary => Value::Int(text_search::dictionary_oid(text)?.into()),
        Type::Void => Value::text(""),
        _ => {
            let input = scalars::input(ty)
                .ok_or_else(|| SqlError::unsupported(format!("input of a value of type {ty}")))?;
            (input.text)(text)?
        }
    })
}

/// The first byte, which may be an octal escape.
pub(super) fn first_byte(text: &str) -> Option<u8> {
    let escaped = text
        .strip_prefix('\\')
        .filter(|digits| digits.len() == 3)
        .and_then(|digits| u8::from_str_radix(digits, 8).ok());
    escaped.or(text.bytes().next())
}

/// The value of a `"char"`. A byte beyond ASCII is kept as an octal escape.
pub(super) fn shown_byte(byte: Option<u8>) -> String {
    match byte {
        None | Some(0) => String::new(),
        Some(byte @ ..128) => char::from(byte).into(),
        Some(byte) => format!("\\{byte:o}"),
    }
}

fn cut(text: &str, bytes_max: usize) -> &str {
    let mut end = text.len().min(bytes_max);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    &text[..end]
}

fn boolean(text: &str) -> Option<bool> {
    let lower = text.to_lowercase();
    let is_start = |word: &str, least: usize| lower.len() >= least && word.starts_with(&lower);
    if lower.is_empty() {
        None
    } else if is_start("true", 1) || is_start("yes", 1) || is_start("on", 2) || lower == "1" {
        Some(true)
    } else if is_start("false", 1) || is_start("no", 1) || is_start("off", 2) || lower == "0" {
        Some(false)
    } else {
        None
    }
}

pub(super) fn float(text: &str, ty: Type) -> Option<Result<f64>> {
    let special = match text.to_lowercase().as_str() {
        "nan" => Some(f64::NAN),
        "infinity" | "inf" | "+infinity" | "+inf" => Some(f64::INFINITY),
        "-infinity" | "-inf" => Some(f64::NEG_INFINITY),
        word if word.contains(|character: char| character.is_alphabetic() && character != 'e') => {
            return None;
        }
        _ => None,
    };
    if let Some(special) = special {
        return Some(Ok(special));
    }
    let number = if ty == Type::Float4 { f64::from(text.parse::<f32>().ok()?) } else { text.parse().ok()? };
    let is_lost =
        number == 0.0 && text.split(['e', 'E']).next()?.bytes().any(|byte| (b'1'..=b'9').contains(&byte));
    if number.is_infinite() || is_lost {
        let message = format!("\"{text}\" is out of range for type {ty}");
        return Some(Err(SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, message)));
    }
    Some(Ok(number))
}

fn uuid(text: &str) -> Option<[u8; 16]> {
    let text = text.strip_prefix('{').map_or(Some(text), |text| text.strip_suffix('}'))?;
    if text.split('-').any(|group| group.is_empty() || group.len() % 4 != 0) {
        return None;
    }
    let digits = text.chars().filter(|character| *character != '-').map(|character| character.to_digit(16));
    let digits = digits.collect::<Option<Vec<u32>>>().filter(|digits| digits.len() == 32)?;
    let mut bytes = [0; 16];
    for (byte, pair) in bytes.iter_mut().zip(digits.chunks(2)) {
        *byte = (pair[0] << 4 | pair[1]) as u8;
    }
    Some(bytes)
}

/// Writes a value that is not NULL. Timestamps with a time zone are shown in UTC.
pub fn to_text(value: &Value, ty: Type) -> String {
    match value {
        Value::Null => String::new(),
        Value::Bool(true) => "t".to_owned(),
        Value::Bool(false) => "f".to_owned(),
        Value::Int(number) => match ty {
            Type::Enum(own) if let Ok(definition) = own.enumeration() => definition.label(*number),
            Type::Regconfig if let Some(name) = text_search::configuration_name(*number as u32) => name,
            Type::Regdictionary if let Some(name) = text_search::dictionary_name(*number as u32) => name,
            _ => number.to_string(),
        },
        Value::Float(number) => float_text(*number, ty),
        Value::Numeric(number) => number.to_string(),
        Value::Text(text) | Value::Character(text) => text.to_string(),
        Value::Bytes(bytes) => bytes::write(bytes),
        Value::Date(days) => datetime::date_text(*days),
        Value::Time(micros) => datetime::time_text(*micros),
        Value::Timestamp(timestamp) => {
            datetime::timestamp_text(*timestamp, (ty == Type::Timestamptz).then(zone::present).as_ref())
        }
        Value::Interval(interval) => interval.to_string(),
        Value::Uuid(bytes) => {
            let digits: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
            [&digits[..8], &digits[8..12], &digits[12..16], &digits[16..20], &digits[20..]].join("-")
        }
        Value::Json(json) => json.to_string(),
        Value::Array(array) if matches!(ty, Type::Int2Vector | Type::OidVector) => {
            let elements: Vec<String> =
                array.elements.iter().map(|element| to_text(element, Type::Int8)).collect();
            elements.join(" ")
        }
        Value::Array(array) => array.to_text(ty.element().unwrap_or(Type::Text)),
        Value::Record(fields) => record::text(fields, ty),
        Value::Scalar(scalar) => scalar.to_text(),
        Value::Range(ranges) => range::text::range_text(ranges.first(), ty),
        Value::Collated(collated) => to_text(&collated.original, ty),
        Value::Multirange(ranges) => range::text::multirange_text(ranges, ty),
    }
}

/// The default type of a value without context.
pub fn natural_type(value: &Value) -> Type {
    match value {
        Value::Null | Value::Text(_) => Type::Text,
        Value::Character(_) => Type::Char,
        Value::Bool(_) => Type::Bool,
        Value::Int(_) => Type::Int8,
        Value::Float(_) => Type::Float8,
        Value::Numeric(_) => Type::Numeric,
        Value::Bytes(_) => Type::Bytea,
        Value::Date(_) => Type::Date,
        Value::Time(_) => Type::Time,
        Value::Timestamp(_) => Type::Timestamp,
        Value::Interval(_) => Type::Interval,
        Value::Uuid(_) => Type::Uuid,
        Value::Json(_) => Type::Jsonb,
        Value::Array(array) => {
            let element =
                array.elements.iter().find(|element| !element.is_null()).map_or(Type::Text, natural_type);
            element.array().unwrap_or(Type::Record)
        }
        Value::Record(_) => Type::Record,
        Value::Scalar(scalar) => scalar.sql_type(),
        Value::Range(_) => Type::AnyRange,
        Value::Collated(collated) => natural_type(&collated.original),
        Value::Multirange(_) => Type::AnyMultirange,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_format_round_trips() {
        for (ty, text) in [
            (Type::Bool, "t"),
            (Type::Int2, "-32768"),
            (Type::Float8, "0.1"),
            (Type::Float8, "1e+20"),
            (Type::Float8, "1.5e-07"),
            (Type::Float8, "100000000000000"),
            (Type::Float4, "3.4e+38"),
            (Type::Numeric, "0.10"),
            (Type::Bytea, "\\x00ff"),
            (Type::Date, "2024-02-29"),
            (Type::Time, "23:59:59.5"),
            (Type::Timestamp, "1999-12-31 23:59:59.999999"),
            (Type::Uuid, "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"),
            (Type::Jsonb, r#"{"a": [1, null]}"#),
            (Type::Int2Vector, "1 2"),
            (Type::Array(&Type::Text), r#"{a,NULL,"b c"}"#),
        ] {
            assert_eq!(to_text(&from_text(text, ty).expect(text), ty), text);
        }
    }

    #[test]
    fn errors_are_those_of_postgresql() {
        for (ty, text, state, message) in [
            (Type::Int4, "x", "22P02", "invalid input syntax for type integer: \"x\""),
            (Type::Int2, "40000", "22003", "value \"40000\" is out of range for type smallint"),
            (Type::Bool, "maybe", "22P02", "invalid input syntax for type boolean: \"maybe\""),
            (Type::Float8, "1e999", "22003", "\"1e999\" is out of range for type double precision"),
        ] {
            let error = from_text(text, ty).expect_err(text);
            assert_eq!((error.state(), error.fields().message.as_str()), (state, message));
        }
    }
}
