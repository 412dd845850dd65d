//! One column of a batch: its NULL flags, the number of its codec, and the other values.

use super::stream::{corrupt, not_compressed, put_block, put_numbers, take_block, take_numbers, take_varint};
use crate::encoding::put_varint;
use crate::encoding::{Cell, decode_row, encode_row};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_types::budget::reserve;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Decimal, Value};

/// More than the distinct values of any batch take. A larger size is corrupt.
const DICTIONARY_BYTES_MAX: usize = 64 << 20;

mod codec {
    pub(super) const DICTIONARY: u64 = 0;
    pub(super) const INT: u64 = 1;
    pub(super) const TIMESTAMP: u64 = 2;
    pub(super) const DATE: u64 = 3;
    pub(super) const FLOAT: u64 = 4;
    /// For columns with NaN or infinity. pco's float modes multiply, which may change a NaN differently on another processor.
    pub(super) const FLOAT_BITS: u64 = 5;
    pub(super) const DECIMAL: u64 = 6;
    pub(super) const UUID: u64 = 7;
}

/// The codec of a value, and the one or two numbers that represent it there.
fn numbers_of(value: &Value) -> (u64, i64, i64) {
    match value {
        Value::Int(number) => (codec::INT, *number, 0),
        Value::Timestamp(time) => (codec::TIMESTAMP, *time, 0),
        Value::Date(days) => (codec::DATE, (*days).into(), 0),
        Value::Float(number) => (codec::FLOAT_BITS, number.to_bits().cast_signed(), 0),
        Value::Numeric(number)
            if number.is_finite()
                && let Some(digits) = number.digits() =>
        {
            (codec::DECIMAL, digits, number.scale().into())
        }
        Value::Uuid(bytes) => {
            let number = u128::from_be_bytes(**bytes);
            (codec::UUID, (number >> 64) as i64, number as i64)
        }
        _ => (codec::DICTIONARY, 0, 0),
    }
}

fn float_of(bits: i64) -> f64 {
    f64::from_bits(bits.cast_unsigned())
}

pub(super) fn encode(mut values: Vec<&Value>, ty: Type) -> Result<Vec<u8>> {
    let mut out = Vec::new();
    put_numbers(&values.iter().map(|value| i64::from(value.is_null())).collect::<Vec<_>>(), &mut out)?;
    values.retain(|value| !value.is_null());

    let (mut codecs, first, mut second): (Vec<_>, Vec<_>, Vec<_>) =
        values.iter().map(|value| numbers_of(value)).collect();
    codecs.dedup();
    let codec = match codecs[..] {
        [] => codec::INT,
        [codec::FLOAT_BITS] if first.iter().all(|bits| float_of(*bits).is_finite()) => codec::FLOAT,
        [codec] => codec,
        _ => codec::DICTIONARY,
    };
    put_varint(codec, &mut out);
    match codec {
        codec::DICTIONARY => put_dictionary(&values, ty, &mut out)?,
        codec::FLOAT => put_numbers(&first.iter().copied().map(float_of).collect::<Vec<_>>(), &mut out)?,
        _ => put_numbers(&first, &mut out)?,
    }

    // Row IDs with the same upper half come from one node's counter.
    if codec == codec::UUID {
        let mut previous = BTreeMap::new();
        for (upper, lower) in first.iter().zip(&mut second) {
            *lower = lower.wrapping_sub(previous.insert(upper, *lower).unwrap_or(0));
        }
    }
    if matches!(codec, codec::DECIMAL | codec::UUID) {
        put_numbers(&second, &mut out)?;
    }
    Ok(out)
}

pub(super) fn decode(mut input: &[u8], rows: usize, ty: Type) -> Result<Vec<Value>> {
    let nulls = take_numbers::<i64>(&mut input, rows)?;
    let count = nulls.iter().filter(|flag| **flag == 0).count();
    let values = take_values(&mut input, count, ty)?;
    if count == rows {
        return Ok(values);
    }
    let mut values = values.into_iter();
    nulls
        .iter()
        .map(|flag| if *flag == 0 { values.next().ok_or_else(corrupt) } else { Ok(Value::Null) })
        .collect()
}

fn take_values(input: &mut &[u8], count: usize, ty: Type) -> Result<Vec<Value>> {
    let codec = take_varint(input)?;
    let mut integers = || take_numbers::<i64>(input, count).map(Vec::into_iter);
    Ok(match codec {
        codec::INT => integers()?.map(Value::Int).collect(),
        codec::TIMESTAMP => integers()?.map(Value::Timestamp).collect(),
        codec::DATE => integers()?.map(|days| Value::Date(days as i32)).collect(),
        codec::FLOAT_BITS => integers()?.map(float_of).map(Value::Float).collect(),
        codec::DECIMAL => {
            let pairs = integers()?.zip(integers()?);
            pairs.map(|(digits, scale)| Value::Numeric(Decimal::new(digits, scale as u32))).collect()
        }
        codec::UUID => {
            let mut previous = BTreeMap::new();
            let uuid = |(upper, step): (i64, i64)| {
                let lower: &mut u64 = previous.entry(upper).or_default();
                *lower = lower.wrapping_add_signed(step);
                Value::Uuid(Arc::new((i128::from(upper) << 64 | i128::from(*lower)).to_be_bytes()))
            };
            integers()?.zip(integers()?).map(uuid).collect()
        }
        codec::FLOAT => take_numbers(input, count)?.into_iter().map(Value::Float).collect(),
        codec::DICTIONARY => take_dictionary(input, count, ty)?,
        _ => return Err(corrupt()),
    })
}

/// Writes the distinct values as rows of one column, compressed with Zstandard, and then each value's position among them.
fn put_dictionary(values: &[&Value], ty: Type, out: &mut Vec<u8>) -> Result<()> {
    let (mut known, mut entries, mut positions) = (BTreeMap::new(), Vec::new(), Vec::new());
    for value in values {
        let (cell, next) =
            (encode_row([Cell { id: 0, ty, value, writes_null: false }], &[])?, known.len() as i64);
        positions.push(*known.entry(cell).or_insert_with_key(|cell| {
            put_block(cell, &mut entries);
            next
        }));
    }
    put_varint(entries.len() as u64, out);
    put_block(&zstd::bulk::compress(&entries, zstd::DEFAULT_COMPRESSION_LEVEL).map_err(not_compressed)?, out);
    put_numbers(&positions, out)
}

fn take_dictionary(input: &mut &[u8], count: usize, ty: Type) -> Result<Vec<Value>> {
    let size = Some(take_varint(input)? as usize)
        .filter(|size| *size <= DICTIONARY_BYTES_MAX)
        .ok_or_else(corrupt)?;
    reserve(size)?;
    let entries = Bytes::from(zstd::bulk::decompress(take_block(input)?, size).map_err(|_| corrupt())?);
    let (mut rest, mut distinct) = (&entries[..], Vec::new());
    while !rest.is_empty() && distinct.len() < count {
        let mut value = [Value::Null];
        decode_row(entries.slice_ref(take_block(&mut rest)?), &mut value, |_| Some((0, ty)))?;
        distinct.extend(value);
    }
    let positions = take_numbers::<i64>(input, count)?;
    positions
        .into_iter()
        .map(|position| distinct.get(position as usize).cloned().ok_or_else(corrupt))
        .collect()
}
