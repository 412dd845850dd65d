//! Converts the values of results. Only those in text format depend on a session's settings.

use bytes::Bytes;
use trandb_proto::value::Kind;
use trandb_proto::{self as proto, Row};
use trandb_sql::Result;
use trandb_sql::types::Type;
use trandb_sql::value::{DAY, Value, from_binary, to_binary, to_text};
use trandb_sql_service::session::RowFormat;

/// From 1970, the protocol's epoch, to 2000, PostgreSQL's.
pub(super) const EPOCH_DAYS: i32 = 10_957;
pub(super) const EPOCH_MICROS: i64 = EPOCH_DAYS as i64 * DAY;

/// Counted for each element of an array, as in its binary format.
const ELEMENT_OVERHEAD_BYTES: usize = 4;

/// The type of a column that is read in binary format. The values or elements of other columns are returned as text.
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
        let mut size = 0;
        return Ok((as_text(value, ty, format, &mut size), size));
    };

    // The binary format narrows a value to its column's type, such as `real`, and defines its size.
    let mut bytes = Vec::new();
    to_binary(value, ty, &mut bytes)?;
    let size = bytes.len();
    Ok((convert(&from_binary(bytes.into(), binary)?, binary), size))
}

fn of_kind(kind: Kind) -> proto::Value {
    proto::Value { kind: Some(kind), ..proto::Value::default() }
}

fn as_text(value: &Value, ty: Type, format: RowFormat<'_>, size: &mut usize) -> proto::Value {
    match (value, ty) {
        (Value::Null, _) => proto::Value::default(),
        (Value::Array(array), Type::Array(element_type)) => {
            *size += array.elements.len() * ELEMENT_OVERHEAD_BYTES;
            nest(&array.elements, &array.dimensions, &mut |element| {
                as_text(element, *element_type, format, size)
            })
        }
        _ => {
            let text = format.text(value, ty).into_owned();
            *size += text.len();
            of_kind(Kind::TextValue(text))
        }
    }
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
            let ty = ty.element().unwrap_or(ty);
            return nest(&array.elements, &array.dimensions, &mut |element| convert(element, ty));
        }
        _ => None,
    };
    of_kind(kind.unwrap_or_else(|| Kind::TextValue(to_text(value, ty))))
}

fn nest(
    elements: &[Value],
    dimensions: &[(usize, i32)],
    convert: &mut dyn FnMut(&Value) -> proto::Value,
) -> proto::Value {
    let values = match dimensions {
        [(length, _), inner @ ..] if !inner.is_empty() && !elements.is_empty() => {
            elements.chunks(elements.len() / length).map(|part| nest(part, inner, convert)).collect()
        }
        _ => elements.iter().map(convert).collect(),
    };
    of_kind(Kind::ArrayValue(Row { values }))
}
