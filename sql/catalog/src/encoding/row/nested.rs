//! The stored format of composite values, of user-defined ranges, and of arrays of both.
//!
//! A composite value is stored like a row, by attribute numbers, so attributes can be added and dropped without a rewrite. Arrays and
//! ranges are sequences of cells. Unlike PostgreSQL's binary format, this one contains neither OIDs nor enum labels.

use super::{
    Cell, corrupt, decode_row, encode_row, owned_cell, put_varint, take_cell, take_number, take_value,
};
use bytes::Bytes;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Array, Cut, Range, Value};

pub(super) fn applies_to(ty: Type) -> bool {
    ty.is_user_defined() && ty.is_extended()
}

pub(super) fn put(value: &Value, ty: Type, out: &mut Vec<u8>) -> Result<()> {
    let cells: Vec<Cell<'_>> = match (value, ty) {
        (Value::Record(fields), _)
            if let Some(attributes) = ty.attributes().filter(|all| all.len() == fields.len()) =>
        {
            let pairs = attributes.iter().zip(fields.iter());
            pairs
                .map(|(field, value)| Cell { id: field.id, ty: field.ty, value, writes_null: false })
                .collect()
        }
        (Value::Array(array), Type::Array(&ty)) => {
            put_varint(array.dimensions.len() as u64, out);
            for (length, first) in &array.dimensions {
                put_varint(*length as u64, out);
                put_varint(first.cast_unsigned().into(), out);
            }
            array.elements.iter().map(|value| Cell { id: 0, ty, value, writes_null: true }).collect()
        }
        (_, Type::Range(own) | Type::Multirange(own)) => {
            let ranges = value.ranges().iter();
            let bounds = ranges.flat_map(|range| {
                [(&range.lower, range.includes_lower()), (&range.upper, range.includes_upper())]
            });
            bounds
                .map(|(cut, is_inclusive)| Cell {
                    id: is_inclusive.into(),
                    ty: own.subtype,
                    value: cut.value().unwrap_or(&Value::Null),
                    writes_null: true,
                })
                .collect()
        }
        _ => {
            return Err(SqlError::new(
                state::DATATYPE_MISMATCH,
                format!("value does not match the definition of type {ty}"),
            ));
        }
    };
    out.extend_from_slice(&encode_row(cells, &[])?);
    Ok(())
}

/// Decodes `bytes`, which are a part of `row`.
pub(super) fn take(row: &Bytes, mut bytes: &[u8], ty: Type) -> Result<Value> {
    match ty {
        Type::Composite(handle) => {
            let own = handle.composite()?;
            let mut fields = vec![Value::Null; own.attributes.len()];
            let place = |id| {
                own.attributes.iter().position(|field| field.id == id).map(|at| (at, own.attributes[at].ty))
            };
            let unknown = decode_row(owned_cell(row, bytes), &mut fields, place)?;
            // A node with an outdated catalog would lose the new attribute when it updates the row.
            if unknown.iter().any(|(marked, _)| marked >> 1 > u64::from(own.last_id)) {
                return Err(SqlError::new(
                    state::SERIALIZATION_FAILURE,
                    format!("type {ty} was changed concurrently"),
                ));
            }
            Ok(Value::Record(fields.into()))
        }
        Type::Array(element) => {
            let mut array = Array::default();
            for _ in 0..take_number(&mut bytes)? {
                array.dimensions.push((take_number(&mut bytes)? as usize, take_number(&mut bytes)? as i32));
            }
            for _ in 0..Array::check_dimensions(&array.dimensions)? {
                array.elements.push(take_member(row, &mut bytes, *element)?.0);
            }
            Ok(array.into())
        }
        Type::Range(own) => take_ranges(row, bytes, own.subtype).map(|ranges| Value::Range(ranges.into())),
        Type::Multirange(own) => {
            take_ranges(row, bytes, own.subtype).map(|ranges| Value::Multirange(ranges.into()))
        }
        _ => Err(corrupt()),
    }
}

/// The next cell's value, and whether its number marks an inclusive bound.
fn take_member(row: &Bytes, bytes: &mut &[u8], ty: Type) -> Result<(Value, bool)> {
    let (marked, cell) = take_cell(bytes)?;
    Ok((if marked & 1 == 1 { Value::Null } else { take_value(row, cell, ty)? }, marked >> 1 == 1))
}

fn take_ranges(row: &Bytes, mut bytes: &[u8], subtype: Type) -> Result<Vec<Range>> {
    let mut ranges = Vec::new();
    while !bytes.is_empty() {
        let (lower, upper) = (take_member(row, &mut bytes, subtype)?, take_member(row, &mut bytes, subtype)?);
        ranges.push(Range { lower: Cut::lower(lower.0, lower.1), upper: Cut::upper(upper.0, upper.1) });
    }
    Ok(ranges)
}
