//! Values in PostgreSQL's binary formats.

use super::{Array, Decimal, Interval, Json, Value, range, record, scalars};
use crate::data_types::Type;
use crate::error::{Result, SqlError, state};
use ::bytes::{Buf, BufMut, Bytes};
use std::sync::Arc;

pub(super) fn invalid(ty: Type) -> SqlError {
    SqlError::new(state::INVALID_BINARY_REPRESENTATION, format!("incorrect binary data format for type {ty}"))
}

/// The sign words of the `numeric` format.
const NEGATIVE: u16 = 0x4000;

/// Reads a value.
///
/// # Errors
/// `22P03`, and `0A000` for types that have no binary format here.
pub fn from_binary(mut bytes: Bytes, ty: Type) -> Result<Value> {
    let length = bytes.len();
    let fixed = |expected: usize| if length == expected { Ok(()) } else { Err(invalid(ty)) };
    Ok(match ty {
        Type::Bool => {
            fixed(1)?;
            Value::Bool(bytes[0] != 0)
        }
        Type::Int2 => {
            fixed(2)?;
            Value::Int(bytes.get_i16().into())
        }
        Type::Int4 => {
            fixed(4)?;
            Value::Int(bytes.get_i32().into())
        }
        Type::Xid8 if bytes.first().is_some_and(|first| *first >= 0x80) => {
            return Err(SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, "xid8 out of range"));
        }
        Type::Int8 | Type::Xid8 => {
            fixed(8)?;
            Value::Int(bytes.get_i64())
        }
        ty if ty.is_object_number() || ty == Type::Xid => {
            fixed(4)?;
            Value::Int(bytes.get_u32().into())
        }
        Type::Float4 => {
            fixed(4)?;
            Value::Float(bytes.get_f32().into())
        }
        Type::Float8 => {
            fixed(8)?;
            Value::Float(bytes.get_f64())
        }
        Type::Numeric => Value::numeric(numeric(bytes)?),
        Type::Unknown
        | Type::Text
        | Type::Varchar
        | Type::Name
        | Type::Json
        | Type::Refcursor
        | Type::Cstring
        | Type::NodeTree
        | Type::Ndistinct
        | Type::Dependencies
        | Type::McvList
        | Type::Aclitem => Value::text(utf8(&bytes)?),
        Type::OneChar => super::text::shown_byte(bytes.first().copied()).into(),
        Type::Void => Value::text(""),
        Type::Char => Value::Character(utf8(&bytes)?.into()),
        Type::Bytea => Value::Bytes(bytes[..].into()),
        Type::Date => {
            fixed(4)?;
            Value::Date(bytes.get_i32())
        }
        Type::Time => {
            fixed(8)?;
            Value::Time(bytes.get_i64())
        }
        Type::Timestamp | Type::Timestamptz => {
            fixed(8)?;
            Value::Timestamp(bytes.get_i64())
        }
        Type::Interval => {
            fixed(16)?;
            let micros = bytes.get_i64();
            let days = bytes.get_i32();
            Value::Interval(Interval { months: bytes.get_i32(), days, micros })
        }
        Type::Uuid => Value::Uuid(Arc::new(bytes[..].try_into().map_err(|_| invalid(ty))?)),
        Type::Jsonb => {
            if length == 0 || bytes.get_u8() != 1 {
                return Err(invalid(ty));
            }
            Value::Json(Arc::new(Json::parse(utf8(&bytes)?)?))
        }
        Type::Array(element) => Value::Array(Arc::new(array(bytes, *element)?)),
        Type::Enum(own) => Value::Int(own.enumeration()?.number(utf8(&bytes)?)?),
        Type::Int2Vector => Value::Array(Arc::new(array(bytes, Type::Int2)?)),
        Type::OidVector => Value::Array(Arc::new(array(bytes, Type::Oid)?)),
        Type::Composite(_) => record::read_binary(bytes, ty)?,
        Type::Range(own) => range::binary::read_range(bytes, own)?,
        Type::Multirange(own) => range::binary::read_multirange(bytes, own)?,
        _ if let Some(input) = scalars::input(ty) => (input.binary)(&bytes)?,
        other => return Err(SqlError::unsupported(format!("binary input of type {other}"))),
    })
}

pub(super) fn utf8(bytes: &[u8]) -> Result<&str> {
    let text = std::str::from_utf8(bytes).map_err(|error| {
        let at = error.valid_up_to();
        let message = format!("invalid byte sequence for encoding \"UTF8\": 0x{:02x}", bytes[at]);
        SqlError::new(state::CHARACTER_NOT_IN_REPERTOIRE, message)
    })?;
    match text.contains('\0') {
        true => Err(SqlError::new(
            state::CHARACTER_NOT_IN_REPERTOIRE,
            "invalid byte sequence for encoding \"UTF8\": 0x00",
        )),
        false => Ok(text),
    }
}

fn numeric(mut bytes: Bytes) -> Result<Decimal> {
    if bytes.len() < 8 {
        return Err(invalid(Type::Numeric));
    }
    let count = bytes.get_u16() as usize;
    let weight = bytes.get_i16();
    let (sign, scale) = (bytes.get_u16(), bytes.get_u16());
    if bytes.len() != 2 * count || scale > 0x3fff {
        return Err(invalid(Type::Numeric));
    }
    if !matches!(sign, 0 | NEGATIVE) {
        return Decimal::of_special_sign(sign).ok_or_else(|| invalid(Type::Numeric));
    }
    let groups: Vec<u16> = std::iter::repeat_with(|| bytes.get_u16()).take(count).collect();
    if groups.iter().any(|group| *group > 9999) {
        return Err(invalid(Type::Numeric));
    }
    Ok(Decimal::of_groups(sign == NEGATIVE, weight, scale, &groups))
}

fn array(mut bytes: Bytes, element: Type) -> Result<Array> {
    let malformed = || invalid(Type::Array(&Type::Unknown));
    let number = |bytes: &mut Bytes| (bytes.len() >= 4).then(|| bytes.get_i32()).ok_or_else(malformed);
    let dimension_count = number(&mut bytes)?;
    let _has_null = number(&mut bytes)?;
    let sent = number(&mut bytes)? as u32;
    let fits = sent == element.oid() || Type::of_oid(sent).is_none_or(|sent| sent.size() == element.size());
    if !(0..=6).contains(&dimension_count) || !fits {
        return Err(malformed());
    }
    let mut dimensions = Vec::new();
    let mut count: usize = if dimension_count == 0 { 0 } else { 1 };
    for _ in 0..dimension_count {
        let length = usize::try_from(number(&mut bytes)?).map_err(|_| malformed())?;
        dimensions.push((length, number(&mut bytes)?));
        count = count.checked_mul(length).filter(|count| *count <= bytes.len()).ok_or_else(malformed)?;
    }
    super::size::announce(count * size_of::<Value>())?;
    let mut elements = Vec::with_capacity(count);
    for _ in 0..count {
        crate::budget::spend(elements.last().map_or(0, Value::weight))?;
        elements.push(read_sized(&mut bytes, element)?);
    }
    if elements.is_empty() {
        dimensions.clear();
    }
    Ok(Array { dimensions, elements })
}

/// Appends a non-NULL value to `out`.
///
/// # Errors
/// `0A000` for types that have no binary format here.
pub fn to_binary(value: &Value, ty: Type, out: &mut Vec<u8>) -> Result<()> {
    match (value, ty) {
        (Value::Bool(value), _) => out.put_u8((*value).into()),
        (Value::Int(number), Type::Int2) => out.put_i16(*number as i16),
        (Value::Int(number), Type::Int4) => out.put_i32(*number as i32),
        (Value::Int(number), Type::Int8 | Type::Xid8) => out.put_i64(*number),
        (Value::Int(number), Type::Enum(own)) => out.put_slice(own.enumeration()?.label(*number).as_bytes()),
        (Value::Int(number), _) => out.put_u32(*number as u32),
        (Value::Float(number), Type::Float4) => out.put_f32(*number as f32),
        (Value::Float(number), _) => out.put_f64(*number),
        (Value::Numeric(number), _) if let Some(sign) = number.special_sign() => {
            [0, 0, sign, 0].into_iter().for_each(|word| out.put_u16(word))
        }
        (Value::Numeric(number), _) => {
            let (weight, groups) = number.groups();
            out.put_u16(groups.len() as u16);
            out.put_i16(weight);
            out.put_u16(if number.signum() < 0 { NEGATIVE } else { 0 });
            out.put_u16(number.scale() as u16);
            groups.iter().for_each(|group| out.put_u16(*group));
        }
        (Value::Text(text), Type::OneChar) => out.put_u8(super::text::first_byte(text).unwrap_or(0)),
        (Value::Text(text) | Value::Character(text), _) => out.put_slice(text.as_bytes()),
        (Value::Bytes(bytes), _) => out.put_slice(bytes),
        (Value::Date(days), _) => out.put_i32(*days),
        (Value::Time(micros) | Value::Timestamp(micros), _) => out.put_i64(*micros),
        (Value::Interval(interval), _) => {
            out.put_i64(interval.micros);
            out.put_i32(interval.days);
            out.put_i32(interval.months);
        }
        (Value::Uuid(bytes), _) => out.put_slice(&bytes[..]),
        (Value::Json(json), _) => {
            out.put_u8(1);
            out.put_slice(json.to_string().as_bytes());
        }
        (Value::Array(array), ty) => {
            let element = ty.element().unwrap_or(Type::Text);
            out.put_i32(array.dimensions.len() as i32);
            out.put_i32(array.elements.iter().any(Value::is_null).into());
            out.put_u32(element.oid());
            for (length, first) in &array.dimensions {
                out.put_i32(*length as i32);
                out.put_i32(*first);
            }
            for value in &array.elements {
                write_sized(value, element, out)?;
            }
        }
        (Value::Record(fields), _) => record::write_binary(fields, ty, out)?,
        (Value::Scalar(scalar), _) => out.extend(scalar.to_binary()),
        (Value::Range(ranges), Type::Range(own)) => range::binary::write_range(ranges.first(), own, out)?,
        (Value::Multirange(ranges), Type::Multirange(own)) => {
            range::binary::write_multirange(ranges, own, out)?
        }
        (Value::Null | Value::Collated(_) | Value::Range(_) | Value::Multirange(_), _) => {
            return Err(SqlError::unsupported(format!("binary output of type {ty}")));
        }
    }
    Ok(())
}

/// The inverse of [`write_sized`].
pub(super) fn read_sized(bytes: &mut Bytes, ty: Type) -> Result<Value> {
    match usize::try_from(bytes.try_get_i32().map_err(|_| invalid(ty))?) {
        Err(_) => Ok(Value::Null),
        Ok(length) if length <= bytes.len() => from_binary(bytes.split_to(length), ty),
        Ok(_) => Err(invalid(ty)),
    }
}

/// Writes a length-prefixed value. NULL has the length -1.
pub(crate) fn write_sized(value: &Value, ty: Type, out: &mut Vec<u8>) -> Result<()> {
    if value.is_null() {
        out.put_i32(-1);
        return Ok(());
    }
    let start = out.len();
    out.put_i32(0);
    to_binary(value, ty, out)?;
    let length = (out.len() - start - 4) as i32;
    out[start..start + 4].copy_from_slice(&length.to_be_bytes());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::{from_text, to_text};

    #[test]
    fn binary_format_round_trips() {
        for (ty, text) in [
            (Type::Bool, "t"),
            (Type::Int2, "-7"),
            (Type::Int4, "2147483647"),
            (Type::Int8, "-9223372036854775808"),
            (Type::Oid, "4294967295"),
            (Type::Float4, "1.5"),
            (Type::Float8, "-0.1"),
            (Type::Numeric, "-12345.06780"),
            (Type::Numeric, "0.00"),
            (Type::Text, "ä"),
            (Type::Bytea, "\\x00"),
            (Type::Date, "2024-02-29"),
            (Type::Timestamptz, "2024-02-29 12:00:00+00"),
            (Type::Interval, "1 mon 2 days 00:00:03"),
            (Type::Uuid, "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"),
            (Type::Jsonb, "[1, 2]"),
            (Type::Array(&Type::Int4), "{{1,NULL},{3,4}}"),
        ] {
            let mut out = Vec::new();
            to_binary(&from_text(text, ty).expect(text), ty, &mut out).expect(text);
            assert_eq!(to_text(&from_binary(out.into(), ty).expect(text), ty), text);
        }
    }

    #[test]
    fn invalid_values_are_rejected() {
        for ty in [Type::Int4, Type::Uuid, Type::Numeric, Type::Jsonb, Type::Array(&Type::Int4)] {
            assert!(from_binary(Bytes::from_static(&[9, 9, 9]), ty).is_err(), "{ty}");
        }
        // An array that claims more elements than it has bytes.
        let mut bomb = vec![0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 23, 0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 1];
        bomb.extend([0; 8]);
        assert!(from_binary(bomb.into(), Type::Array(&Type::Int4)).is_err());
    }
}
