//! The stored row format: the number, length and value of each column. NULLs are omitted, except in a column that was added with a default
//! for older rows. So columns can be added and dropped without a rewrite, and a node that does not know a new column yet preserves it when
//! it updates a row.

#[cfg(test)]
mod codec_tests;
mod nested;
pub(super) mod pointers;

use bytes::{Buf, Bytes};
use simdutf8::basic::from_utf8;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::spatial::wkb;
use trandb_sql_types::value::{Decimal, Value, from_binary, to_binary};

/// The spare capacity after a text, so that its length and the row's version need no further allocation.
const TAIL_BYTES: usize = 24;

fn corrupt() -> SqlError {
    SqlError::new(state::DATA_CORRUPTED, "a stored row cannot be read")
}

pub(crate) fn put_varint(mut number: u64, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

#[inline]
fn take_number(bytes: &mut &[u8]) -> Result<u64> {
    if let [small @ 0..0x80, rest @ ..] = *bytes {
        *bytes = rest;
        return Ok(u64::from(*small));
    }
    take_long_number(bytes)
}

#[cold]
fn take_long_number(bytes: &mut &[u8]) -> Result<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        if !bytes.has_remaining() {
            return Err(corrupt());
        }
        let byte = bytes.get_u8();
        number |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Ok(number);
        }
    }
    Err(corrupt())
}

/// Encodes a non-NULL value. Integers take the minimum number of bytes.
fn put_value(value: &Value, ty: Type, out: &mut Vec<u8>) -> Result<()> {
    match value {
        Value::Int(number) | Value::Time(number) | Value::Timestamp(number) => put_int(*number, out),
        Value::Date(days) => put_int((*days).into(), out),
        Value::Numeric(number) => {
            put_varint(number.scale().into(), out);
            match number.digits() {
                Some(digits) => put_int(digits, out),
                None => out.extend(number.to_bytes()),
            }
        }
        Value::Scalar(_) if value.is_unloaded() => {
            return Err(SqlError::internal("a large value was not loaded"));
        }
        value if nested::applies_to(ty) => nested::put(value, ty, out)?,
        value => to_binary(value, stored(ty), out)?,
    }
    Ok(())
}

/// Labels can be renamed, but their numbers are stable.
fn stored(ty: Type) -> Type {
    if let Type::Array(Type::Enum(_)) = ty { Type::Array(&Type::Int8) } else { ty }
}

fn put_int(number: i64, out: &mut Vec<u8>) {
    // With the sign bit. A copy of a fixed size needs no call.
    let bits = 65 - (number ^ (number >> 63)).leading_zeros() as usize;
    let length = out.len() + bits.div_ceil(8);
    out.extend_from_slice(&number.to_le_bytes());
    out.truncate(length);
}

/// Decodes a cell that holds an integer of one to eight bytes.
#[inline]
pub fn decode_int(cell: &[u8]) -> Option<i64> {
    let last = *cell.last().filter(|_| cell.len() <= 8)?;
    let sign = i64::from(last.cast_signed() >> 7);
    Some(cell.iter().rfold(sign, |number, byte| number << 8 | i64::from(*byte)))
}

/// Decodes the digits and the scale of a `numeric` cell, if the digits fit in 64 bits.
#[inline]
pub fn decode_decimal(mut cell: &[u8]) -> Option<(i64, u32)> {
    let scale = take_number(&mut cell).ok()?.try_into().ok()?;
    Some((decode_int(cell)?, scale))
}

/// Shares the memory of a cell's row, or copies the cell if the row is borrowed from elsewhere.
fn owned_cell(memory: &Bytes, cell: &[u8]) -> Bytes {
    if memory.is_empty() { Bytes::copy_from_slice(cell) } else { memory.slice_ref(cell) }
}

/// Decodes a value. `bytes` is its slice of the row, unless that is empty.
#[inline]
fn take_value(row: &Bytes, bytes: &[u8], ty: Type) -> Result<Value> {
    match ty {
        Type::Int2 | Type::Int4 | Type::Int8 if let Some(number) = decode_int(bytes) => {
            Ok(Value::Int(number))
        }
        _ => take_other_value(row, bytes, ty),
    }
}

fn take_other_value(row: &Bytes, mut bytes: &[u8], ty: Type) -> Result<Value> {
    let int = |bytes: &[u8]| decode_int(bytes).ok_or_else(corrupt);
    Ok(match ty {
        Type::Date => Value::Date(int(bytes)? as i32),
        Type::Time => Value::Time(int(bytes)?),
        Type::Timestamp | Type::Timestamptz => Value::Timestamp(int(bytes)?),
        Type::Enum(_) | Type::Xid | Type::Xid8 => Value::Int(int(bytes)?),
        ty if ty.is_integer() || ty.is_object_number() => Value::Int(int(bytes)?),
        Type::Numeric => {
            let scale = take_number(&mut bytes)? as u32;
            Value::Numeric(match int(bytes) {
                Ok(digits) => Decimal::new(digits, scale),
                Err(_) => Decimal::from_bytes(bytes, scale),
            })
        }
        Type::Text | Type::Varchar => Value::text(from_utf8(bytes).map_err(|_| corrupt())?),
        Type::Char => Value::Character(from_utf8(bytes).map_err(|_| corrupt())?.into()),
        Type::Bool if let [byte] = bytes => Value::Bool(*byte != 0),
        Type::Float8 if let Ok(bytes) = bytes.try_into() => Value::Float(f64::from_be_bytes(bytes)),
        Type::Geometry => Value::scalar(wkb::read(bytes)?),
        ty if nested::applies_to(ty) => nested::take(row, bytes, ty)?,
        ty => from_binary(owned_cell(row, bytes), stored(ty))?,
    })
}

/// Decodes a value that is stored out of line.
///
/// # Errors
/// `XX001` if the bytes are not a valid value of the type.
pub fn decode_value(cell: &Bytes, ty: Type) -> Result<Value> {
    trandb_sql_types::budget::spend(cell.len())?;
    take_value(cell, cell, ty)
}

/// Reads a cell that is marked as NULL.
#[inline]
fn take_null(row: &[u8], cell: &[u8]) -> Result<Value> {
    if cell.is_empty() { Ok(Value::Null) } else { pointers::take_pointer(row, cell) }
}

/// A column to encode.
#[derive(Debug, Clone, Copy)]
pub struct Cell<'a> {
    /// Its number.
    pub id: u32,
    /// Its type.
    pub ty: Type,
    /// Its value.
    pub value: &'a Value,
    /// An absent cell would be read as a non-NULL default, so NULL must be written.
    pub writes_null: bool,
}

/// A cell's header: `id`, followed by a low bit that is set for NULL.
fn mark(id: u32, is_null: bool) -> u64 {
    u64::from(id) << 1 | u64::from(is_null)
}

/// Encodes a row. `others` are the cells of unknown columns, as they were read.
///
/// # Errors
/// `0A000` for values that cannot be stored.
pub fn encode_row<'a>(columns: impl IntoIterator<Item = Cell<'a>>, others: &[(u64, Bytes)]) -> Result<Bytes> {
    let mut out = Vec::with_capacity(128);
    append_row(columns, others, &mut out)?;
    Ok(out.into())
}

/// The same at the end of a buffer.
pub(crate) fn append_row<'a>(
    columns: impl IntoIterator<Item = Cell<'a>>,
    others: &[(u64, Bytes)],
    out: &mut Vec<u8>,
) -> Result<()> {
    columns.into_iter().try_for_each(|cell| append_cell(cell, out))?;
    for (id, bytes) in others {
        put_varint(*id, out);
        put_varint(bytes.len() as u64, out);
        out.extend(bytes);
    }
    Ok(())
}

fn append_cell(Cell { id, ty, value, writes_null }: Cell<'_>, out: &mut Vec<u8>) -> Result<()> {
    if value.is_null() && !writes_null {
        return Ok(());
    }
    put_varint(mark(id, value.is_null()), out);
    if let Value::Text(text) | Value::Character(text) = value
        && matches!(ty, Type::Text | Type::Varchar | Type::Char)
    {
        out.reserve(text.len() + TAIL_BYTES);
        put_varint(text.len() as u64, out);
        out.extend_from_slice(text.as_bytes());
        return Ok(());
    }
    // The length usually takes one byte.
    let length_at = out.len();
    out.push(0);
    if !value.is_null() {
        put_value(value, ty, out)?;
    }
    match out.len() - length_at - 1 {
        short @ 0..0x80 => out[length_at] = short as u8,
        long => {
            let mut length = Vec::new();
            put_varint(long as u64, &mut length);
            out.splice(length_at..=length_at, length);
        }
    }
    Ok(())
}

/// Copies the cells of a row, except those whose numbers `is_replaced` selects. The new ones, whose numbers ascend, go between them.
pub(crate) fn patch_row<'a>(
    mut row: &[u8],
    is_replaced: &[bool],
    (new, last): (impl Iterator<Item = Cell<'a>>, Cell<'a>),
    out: &mut Vec<u8>,
) -> Result<()> {
    // Adjacent cells are copied together.
    let mut kept = row;
    let copy_until = |kept: &[u8], rest: &[u8], out: &mut Vec<u8>| {
        if kept.len() > rest.len() {
            out.extend_from_slice(&kept[..kept.len() - rest.len()]);
        }
    };
    let mut copy_through = |id: u64, out: &mut Vec<u8>| {
        while !row.is_empty() {
            let (marked, _, rest) = split_cell(row).ok_or_else(corrupt)?;
            if is_replaced.get((marked >> 1) as usize) == Some(&true) {
                copy_until(kept, row, out);
                kept = rest;
            } else if marked >> 1 > id {
                break;
            }
            row = rest;
        }
        copy_until(std::mem::replace(&mut kept, row), row, out);
        Ok::<_, SqlError>(())
    };
    for cell in new {
        copy_through(cell.id.into(), out)?;
        append_cell(cell, out)?;
    }
    copy_through(u64::MAX, out)?;
    append_cell(last, out)
}

/// Decodes a row into `values`, which initially hold the values of absent columns. `place` maps a column to its position and type. Unknown
/// columns are returned undecoded.
///
/// # Errors
/// `XX001` for a malformed row.
pub fn decode_row(
    row: Bytes,
    values: &mut [Value],
    place: impl Fn(u32) -> Option<(usize, Type)>,
) -> Result<Vec<(u64, Bytes)>> {
    let mut others = Vec::new();
    let mut rest = &row[..];
    while !rest.is_empty() {
        let (marked, bytes) = take_cell(&mut rest)?;
        match place((marked >> 1) as u32) {
            Some((place, _)) if marked & 1 == 1 => values[place] = take_null(&row, bytes)?,
            Some((place, ty)) => values[place] = take_value(&row, bytes, ty)?,
            None => others.push((marked, row.slice_ref(bytes))),
        }
    }
    Ok(others)
}

/// The same for a subset: `columns` has the position and type of each column, at its number. It stops after `wanted` of them. The row is a
/// slice of `memory`, unless that is empty.
///
/// # Errors
/// `XX001` for a malformed row.
#[inline]
pub(crate) fn decode_columns(
    (row, memory): (&[u8], &Bytes),
    values: &mut [Value],
    (columns, mut wanted): (&[Option<(usize, Type)>], usize),
) -> Result<()> {
    let mut rest = if columns.is_empty() { &[] } else { row };
    while wanted > 0 && !rest.is_empty() {
        let (marked, bytes) = take_cell(&mut rest)?;
        if let Some(Some((place, ty))) = columns.get((marked >> 1) as usize) {
            let value =
                if marked & 1 == 1 { take_null(row, bytes)? } else { take_value(memory, bytes, *ty)? };
            values[*place].set(value);
            wanted -= 1;
        }
    }
    Ok(())
}

/// Finds the cells of some columns without decoding them.
pub struct Locator {
    /// The output position of each wanted column, at its number.
    positions: Vec<Option<u16>>,
    wanted: usize,
}

impl Locator {
    pub fn new(columns: &[Option<(usize, Type)>]) -> Self {
        let positions =
            columns.iter().map(|column| column.and_then(|(position, _)| position.try_into().ok())).collect();
        Self { positions, wanted: columns.iter().flatten().count() }
    }

    /// Absent and NULL columns keep their entry in `cells`. None for a damaged row, and for a pointer to a large value.
    #[inline]
    pub fn locate<'a>(&self, mut row: &'a [u8], cells: &mut [Option<&'a [u8]>]) -> Option<()> {
        let mut remaining = self.wanted;
        while remaining > 0 && !row.is_empty() {
            let (marked, bytes);
            (marked, bytes, row) = split_cell(row)?;
            if let Some(Some(position)) = self.positions.get((marked >> 1) as usize) {
                if marked & 1 == 1 && !bytes.is_empty() {
                    return None;
                }
                cells[usize::from(*position)] = (marked & 1 == 0).then_some(bytes);
                remaining -= 1;
            }
        }
        Some(())
    }
}

/// The next column's [`mark`] and bytes.
#[inline]
fn take_cell<'a>(row: &mut &'a [u8]) -> Result<(u64, &'a [u8])> {
    let (marked, bytes, rest) = split_cell(row).ok_or_else(corrupt)?;
    *row = rest;
    Ok((marked, bytes))
}

/// Returns the first cell's mark and bytes, and the rest of the row. None if the row is damaged.
#[inline]
fn split_cell(row: &[u8]) -> Option<(u64, &[u8], &[u8])> {
    let (marked, length, rest) = match *row {
        [marked @ 0..0x80, length @ 0..0x80, ref rest @ ..] => (marked.into(), length.into(), rest),
        _ => long_header(row)?,
    };
    let (bytes, rest) = rest.split_at_checked(length)?;
    Some((marked, bytes, rest))
}

/// Returns a cell's mark and length, and what follows them.
#[cold]
fn long_header(mut row: &[u8]) -> Option<(u64, usize, &[u8])> {
    Some((take_number(&mut row).ok()?, take_number(&mut row).ok()?.try_into().ok()?, row))
}

#[cfg(test)]
mod tests {
    use super::*;
    use trandb_sql_types::value::from_text;

    #[test]
    fn rows_round_trip_and_keep_unknown_columns() {
        let columns = [
            (1, Type::Int8, "-129"),
            (2, Type::Text, "ä"),
            (3, Type::Numeric, "-12.50"),
            (4, Type::Timestamptz, "2024-01-01"),
            (5, Type::Int4, "127"),
            (6, Type::Int8, "9223372036854775807"),
            (7, Type::Array(&Type::Int4), "{1,NULL}"),
            (200, Type::Bool, "t"),
        ];
        let values = columns.map(|(_, ty, text)| from_text(text, ty).expect(text));
        let all = columns.iter().zip(&values).map(|((id, ty, _), value)| Cell {
            id: *id,
            ty: *ty,
            value,
            writes_null: false,
        });
        let row = encode_row(all, &[]).expect("can be stored");
        let mut read = vec![Value::Null; columns.len()];
        let known = |id: u32| {
            columns.iter().position(|column| column.0 == id && id != 2).map(|at| (at, columns[at].1))
        };
        let others = decode_row(row.clone(), &mut read, known).expect("is one");
        assert_eq!(others, [(2 << 1, Bytes::from_static("ä".as_bytes()))]);
        assert_eq!(read[1], Value::Null);
        for (place, value) in values.iter().enumerate().filter(|(place, _)| *place != 1) {
            assert_eq!(read[place], *value);
        }
        let mut cut = vec![Value::Null; columns.len()];
        assert!(decode_row(row.slice(..row.len() - 1), &mut cut, known).is_err());
    }
}
