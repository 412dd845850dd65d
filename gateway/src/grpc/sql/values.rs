//! Conversions between the protocol's values and SQL's. Only results in text format depend on a session's settings.

use bytes::Bytes;
use trandb_proto::value::Kind;
use trandb_proto::{self as proto, Row};
use trandb_sql::types::Type;
use trandb_sql::value::{DAY, Value, from_binary, to_binary, to_text};
use trandb_sql::{Result, SqlError, state};
use trandb_sql_service::session::RowFormat;

/// From 1970, the protocol's epoch, to 2000, PostgreSQL's.
const EPOCH_DAYS: i32 = 10_957;
const EPOCH_MICROS: i64 = EPOCH_DAYS as i64 * DAY;

/// A value as an SQL literal without quotes; none for NULL.
pub(super) fn literal(value: proto::Value) -> Result<Option<String>> {
    // The smallest numbers would mean -infinity.
    let out_of_range = || SqlError::new(state::DATETIME_FIELD_OVERFLOW, "date or timestamp out of range");
    let timestamp = |micros: i64| {
        micros
            .checked_sub(EPOCH_MICROS)
            .filter(|micros| *micros > i64::MIN / 2)
            .map(Value::Timestamp)
            .ok_or_else(out_of_range)
    };

    let Some(kind) = value.kind else { return Ok(None) };
    Ok(Some(match kind {
        Kind::BoolValue(value) => value.to_string(),
        Kind::IntValue(value) => value.to_string(),
        Kind::FloatValue(value) => to_text(&Value::Float(value), Type::Float8),
        Kind::TextValue(text) | Kind::DecimalValue(text) => text,
        Kind::BytesValue(bytes) => to_text(&Value::Bytes(bytes[..].into()), Type::Bytea),
        Kind::TimestampValue(micros) => to_text(&timestamp(micros)?, Type::Timestamptz),
        Kind::LocalTimestampValue(micros) => to_text(&timestamp(micros)?, Type::Timestamp),
        Kind::DateValue(days) if days < i32::MIN / 2 => return Err(out_of_range()),
        Kind::DateValue(days) => to_text(&Value::Date(days - EPOCH_DAYS), Type::Date),
        Kind::ArrayValue(array) => {
            let elements: Vec<String> = array.values.into_iter().map(array_element).collect::<Result<_>>()?;
            format!("{{{}}}", elements.join(","))
        }
    }))
}

fn array_element(value: proto::Value) -> Result<String> {
    let is_array = matches!(value.kind, Some(Kind::ArrayValue(_)));
    Ok(match literal(value)? {
        None => "NULL".to_owned(),
        Some(text) if is_array => text,
        Some(text) => format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")),
    })
}

/// The type of a value by itself. Text and NULL have none.
pub(super) fn type_of(value: &proto::Value) -> Option<Type> {
    Some(match value.kind.as_ref()? {
        Kind::TextValue(_) => return None,
        Kind::BoolValue(_) => Type::Bool,
        Kind::IntValue(_) => Type::Int8,
        Kind::FloatValue(_) => Type::Float8,
        Kind::BytesValue(_) => Type::Bytea,
        Kind::DecimalValue(_) => Type::Numeric,
        Kind::TimestampValue(_) => Type::Timestamptz,
        Kind::LocalTimestampValue(_) => Type::Timestamp,
        Kind::DateValue(_) => Type::Date,
        Kind::ArrayValue(array) => {
            let element = array.values.iter().find_map(type_of).unwrap_or(Type::Text);
            element.element().unwrap_or(element).array()?
        }
    })
}

/// The type of a column that is read in binary format. Other columns are returned as text.
pub(super) fn binary_type(oid: u32) -> Option<Type> {
    Type::of_oid(oid).filter(|ty| {
        let element = if let Type::Array(element) = ty { **element } else { *ty };
        let is_time = matches!(element, Type::Date | Type::Timestamp | Type::Timestamptz);
        let is_other = matches!(element, Type::Bool | Type::Bytea) || element != *ty && element.is_text();
        element.is_number() || is_time || is_other
    })
}

/// Converts a value of a result, given its column's type and [`binary_type`]. Also returns its size in bytes.
pub(super) fn result_value(
    value: &Value,
    ty: Type,
    binary: Option<Type>,
    format: RowFormat<'_>,
) -> Result<(proto::Value, usize)> {
    if value.is_null() {
        return Ok((proto::Value::default(), 0));
    }
    let Some(binary) = binary else {
        let text = format.text(value, ty).into_owned();
        let size = text.len();
        return Ok((proto::Value { kind: Some(Kind::TextValue(text)) }, size));
    };

    // The binary format narrows a value to its column's type, such as `real`, and defines its size.
    let mut bytes = Vec::new();
    to_binary(value, ty, &mut bytes)?;
    let size = bytes.len();
    Ok((convert(&from_binary(bytes.into(), binary)?, binary), size))
}

fn convert(value: &Value, ty: Type) -> proto::Value {
    let kind = match *value {
        Value::Null => return proto::Value::default(),
        Value::Bool(value) => Some(Kind::BoolValue(value)),
        Value::Int(value) => Some(Kind::IntValue(value)),
        Value::Float(value) => Some(Kind::FloatValue(value)),
        Value::Numeric(ref value) => Some(Kind::DecimalValue(value.to_string())),
        Value::Bytes(ref bytes) => Some(Kind::BytesValue(Bytes::from_owner(bytes.clone()))),
        Value::Date(i32::MIN) | Value::Timestamp(i64::MIN) => None,
        Value::Date(days) => days.checked_add(EPOCH_DAYS).map(Kind::DateValue),
        Value::Timestamp(micros) if ty == Type::Timestamptz => {
            micros.checked_add(EPOCH_MICROS).map(Kind::TimestampValue)
        }
        Value::Timestamp(micros) => micros.checked_add(EPOCH_MICROS).map(Kind::LocalTimestampValue),
        Value::Array(ref array) => {
            return nest(&array.elements, &array.dimensions, ty.element().unwrap_or(ty));
        }
        _ => None,
    };
    proto::Value { kind: kind.or_else(|| Some(Kind::TextValue(to_text(value, ty)))) }
}

fn nest(elements: &[Value], dimensions: &[(usize, i32)], ty: Type) -> proto::Value {
    let values = match dimensions {
        [(length, _), inner @ ..] if !inner.is_empty() && !elements.is_empty() => {
            elements.chunks(elements.len() / length).map(|part| nest(part, inner, ty)).collect()
        }
        _ => elements.iter().map(|element| convert(element, ty)).collect(),
    };
    proto::Value { kind: Some(Kind::ArrayValue(Row { values })) }
}
