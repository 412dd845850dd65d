//! A self-describing encoding of values, for rows that are temporarily moved out of memory.

use super::collation::{Collated, Collator};
use super::scalar::Input;
use super::scalars::{CallTypes, Unloaded, input};
use super::{Array, Cut, Decimal, Interval, Json, Range, Value};
use crate::data_types::Type;
use crate::error::{Result, SqlError, state};
use std::sync::Arc;

fn corrupt() -> SqlError {
    SqlError::new(state::DATA_CORRUPTED, "a row that was spilled to disk cannot be read")
}

fn put_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    out.extend((bytes.len() as u32).to_le_bytes());
    out.extend(bytes);
}

fn take<'a>(from: &mut &'a [u8], count: usize) -> Result<&'a [u8]> {
    let (taken, rest) = from.split_at_checked(count).ok_or_else(corrupt)?;
    *from = rest;
    Ok(taken)
}

fn take_array<const N: usize>(from: &mut &[u8]) -> Result<[u8; N]> {
    take(from, N)?.try_into().map_err(|_| corrupt())
}

fn take_int(from: &mut &[u8]) -> Result<i64> {
    take_array(from).map(i64::from_le_bytes)
}

fn take_count(from: &mut &[u8]) -> Result<usize> {
    take_array(from).map(|bytes| u32::from_le_bytes(bytes) as usize)
}

fn take_bytes<'a>(from: &mut &'a [u8]) -> Result<&'a [u8]> {
    let count = take_count(from)?;
    take(from, count)
}

fn take_text<'a>(from: &mut &'a [u8]) -> Result<&'a str> {
    std::str::from_utf8(take_bytes(from)?).map_err(|_| corrupt())
}

/// Appends the number of values, and then each value.
#[inline]
pub fn pack(values: &[Value], out: &mut Vec<u8>) {
    out.extend((values.len() as u32).to_le_bytes());
    values.iter().for_each(|value| pack_one(value, out));
}

fn pack_one(value: &Value, out: &mut Vec<u8>) {
    let tagged = |tag: u8, number: i64, out: &mut Vec<u8>| {
        out.push(tag);
        out.extend(number.to_le_bytes());
    };
    match value {
        Value::Null => out.push(0),
        Value::Bool(is_true) => out.push(1 + u8::from(*is_true)),
        Value::Int(number) => tagged(3, *number, out),
        Value::Float(number) => tagged(4, number.to_bits() as i64, out),
        Value::Date(days) => tagged(5, (*days).into(), out),
        Value::Time(micros) => tagged(6, *micros, out),
        Value::Timestamp(micros) => tagged(7, *micros, out),
        Value::Numeric(number) => match number.digits() {
            Some(digits) => {
                tagged(8, digits, out);
                out.extend(number.scale().to_le_bytes());
            }
            None => {
                out.push(9);
                out.extend(number.scale().to_le_bytes());
                put_bytes(&number.to_bytes(), out);
            }
        },
        Value::Text(text) => {
            out.push(10);
            put_bytes(text.as_bytes(), out);
        }
        Value::Character(text) => {
            out.push(17);
            put_bytes(text.as_bytes(), out);
        }
        Value::Bytes(bytes) => {
            out.push(11);
            put_bytes(bytes, out);
        }
        Value::Interval(Interval { months, days, micros }) => {
            tagged(12, *micros, out);
            out.extend(months.to_le_bytes());
            out.extend(days.to_le_bytes());
        }
        Value::Uuid(uuid) => {
            out.push(13);
            out.extend(**uuid);
        }
        Value::Json(json) => {
            out.push(14);
            put_bytes(json.to_string().as_bytes(), out);
        }
        Value::Array(array) => {
            out.push(15);
            out.push(array.dimensions.len() as u8);
            for (length, first) in &array.dimensions {
                out.extend((*length as u32).to_le_bytes());
                out.extend(first.to_le_bytes());
            }
            pack(&array.elements, out);
        }
        Value::Record(fields) => {
            out.push(16);
            pack(fields, out);
        }
        Value::Scalar(scalar) => {
            tagged(18, scalar.sql_type().oid().into(), out);
            put_bytes(&scalar.to_binary(), out);
        }
        Value::Collated(collated) => {
            out.push(21);
            put_bytes(&collated.key, out);
            pack_one(&collated.original, out);
            put_bytes(&collated.collator.to_bytes(), out);
        }
        Value::Range(ranges) => pack_ranges(19, ranges, out),
        Value::Multirange(ranges) => pack_ranges(20, ranges, out),
    }
}

fn pack_ranges(tag: u8, ranges: &[Range], out: &mut Vec<u8>) {
    out.push(tag);
    out.extend((ranges.len() as u32).to_le_bytes());
    for range in ranges {
        out.extend([range.includes_lower(), range.includes_upper()].map(u8::from));
        pack_one(range.lower.value().unwrap_or(&Value::Null), out);
        pack_one(range.upper.value().unwrap_or(&Value::Null), out);
    }
}

fn unpack_ranges(from: &mut &[u8]) -> Result<Arc<[Range]>> {
    let count = take_count(from)?;
    let range = |_| {
        let [lower, upper] = take_array(from)?;
        Ok(Range {
            lower: Cut::lower(unpack_one(from)?, lower == 1),
            upper: Cut::upper(unpack_one(from)?, upper == 1),
        })
    };
    (0..count).map(range).collect()
}

fn unpack_scalar(from: &mut &[u8]) -> Result<Value> {
    let input = match Type::of_oid(take_int(from)? as u32) {
        Some(Type::Internal) => Input::of::<CallTypes>(),
        Some(Type::Void) => Input::of::<Unloaded>(),
        ty => ty.and_then(input).ok_or_else(corrupt)?,
    };
    (input.binary)(take_bytes(from)?)
}

/// Decodes the output of [`pack`], and advances past it.
///
/// # Errors
/// `XX001` for malformed input.
#[inline]
pub fn unpack(from: &mut &[u8]) -> Result<Vec<Value>> {
    let count = take_count(from)?;
    // Each value takes at least one byte.
    let mut values = Vec::with_capacity(count.min(from.len()));
    for _ in 0..count {
        values.push(unpack_one(from)?);
    }
    Ok(values)
}

fn unpack_one(from: &mut &[u8]) -> Result<Value> {
    let scale = |from: &mut &[u8]| take_array(from).map(u32::from_le_bytes);
    let small = |from: &mut &[u8]| take_array(from).map(i32::from_le_bytes);
    Ok(match take(from, 1)?[0] {
        0 => Value::Null,
        tag @ (1 | 2) => Value::Bool(tag == 2),
        3 => Value::Int(take_int(from)?),
        4 => Value::Float(f64::from_bits(take_int(from)? as u64)),
        5 => Value::Date(take_int(from)? as i32),
        6 => Value::Time(take_int(from)?),
        7 => Value::Timestamp(take_int(from)?),
        8 => {
            let digits = take_int(from)?;
            Value::Numeric(Decimal::new(digits, scale(from)?))
        }
        9 => {
            let scale = scale(from)?;
            Value::Numeric(Decimal::from_bytes(take_bytes(from)?, scale))
        }
        10 => Value::text(take_text(from)?),
        11 => Value::Bytes(take_bytes(from)?.into()),
        12 => {
            let micros = take_int(from)?;
            Value::Interval(Interval { months: small(from)?, days: small(from)?, micros })
        }
        13 => Value::Uuid(Arc::new(take_array(from)?)),
        14 => Value::Json(Arc::new(Json::parse(take_text(from)?)?)),
        15 => {
            let count = take(from, 1)?[0];
            let mut dimensions = Vec::new();
            for _ in 0..count {
                let length = take_count(from)?;
                dimensions.push((length, small(from)?));
            }
            Value::Array(Arc::new(Array { dimensions, elements: unpack(from)? }))
        }
        16 => Value::Record(unpack(from)?.into()),
        17 => Value::Character(take_text(from)?.into()),
        18 => unpack_scalar(from)?,
        19 => Value::Range(unpack_ranges(from)?),
        20 => Value::Multirange(unpack_ranges(from)?),
        21 => Value::Collated(Arc::new(Collated {
            key: take_bytes(from)?.to_vec(),
            original: unpack_one(from)?,
            collator: Collator::from_bytes(take_bytes(from)?)?,
        })),
        _ => return Err(corrupt()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::from_text;

    #[test]
    fn all_kinds_of_values_round_trip() {
        let mut values = vec![Value::Null];
        for (ty, text) in [
            (Type::Bool, "t"),
            (Type::Bool, "f"),
            (Type::Int8, "-5"),
            (Type::Float8, "-0"),
            (Type::Numeric, "1.50"),
            (Type::Numeric, "-123456789012345678901234567890.0"),
            (Type::Text, "ä"),
            (Type::Char, "ab  "),
            (Type::Bytea, "\\x00ff"),
            (Type::Date, "1999-12-31"),
            (Type::Time, "12:34:56.7"),
            (Type::Timestamptz, "infinity"),
            (Type::Interval, "-1 mon 2 days 03:04:05"),
            (Type::Uuid, "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"),
            (Type::Jsonb, r#"{"a": [1.50, null, "x"]}"#),
            (Type::Array(&Type::Text), "[0:1][1:1]={{a},{NULL}}"),
        ] {
            values.push(from_text(text, ty).expect(text));
        }
        values.push(Value::Record(values.clone().into()));
        let mut bytes = Vec::new();
        pack(&values, &mut bytes);
        let mut rest = &bytes[..];
        assert_eq!(unpack(&mut rest).expect("is read"), values);
        assert!(rest.is_empty());
        for end in 0..bytes.len() {
            assert!(unpack(&mut &bytes[..end]).is_err(), "{end} bytes are too few");
        }
    }
}
