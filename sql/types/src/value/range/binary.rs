//! The binary formats of ranges and multiranges.

use super::{Cut, Range, union};
use crate::data_types::{RangeType, Type};
use crate::error::Result;
use crate::value::binary::{invalid, read_sized, write_sized};
use crate::value::{Value, size};
use bytes::{Buf, BufMut, Bytes};

const EMPTY: u8 = 1;
const LOWER_INCLUSIVE: u8 = 2;
const UPPER_INCLUSIVE: u8 = 4;
const LOWER_INFINITE: u8 = 8;
const UPPER_INFINITE: u8 = 16;

pub(crate) fn read_range(mut bytes: Bytes, ty: &'static RangeType) -> Result<Value> {
    let flags = bytes.try_get_u8().map_err(|_| invalid(Type::Range(ty)))?;
    let mut bound = |infinite: u8| match flags & (infinite | EMPTY) {
        0 => read_sized(&mut bytes, ty.subtype),
        _ => Ok(Value::Null),
    };
    let lower = Cut::lower(bound(LOWER_INFINITE)?, flags & LOWER_INCLUSIVE != 0);
    let upper = Cut::upper(bound(UPPER_INFINITE)?, flags & UPPER_INCLUSIVE != 0);

    if !bytes.is_empty() {
        return Err(invalid(Type::Range(ty)));
    }
    Ok(Value::range(Range::new(lower, upper, ty)?.filter(|_| flags & EMPTY == 0)))
}

pub(crate) fn read_multirange(mut bytes: Bytes, ty: &'static RangeType) -> Result<Value> {
    let count = bytes.try_get_u32().map_err(|_| invalid(Type::Multirange(ty)))?;
    let ranges = size::collect((0..count).map(|_| read_sized(&mut bytes, Type::Range(ty))))?;
    if !bytes.is_empty() {
        return Err(invalid(Type::Multirange(ty)));
    }
    Ok(Value::Multirange(union(ranges.iter().flat_map(Value::ranges).cloned().collect()).into()))
}

pub(crate) fn write_range(range: Option<&Range>, ty: &RangeType, out: &mut Vec<u8>) -> Result<()> {
    let Some(range) = range else {
        out.push(EMPTY);
        return Ok(());
    };
    let flags = [
        (range.includes_lower(), LOWER_INCLUSIVE),
        (range.includes_upper(), UPPER_INCLUSIVE),
        (range.lower == Cut::Start, LOWER_INFINITE),
        (range.upper == Cut::End, UPPER_INFINITE),
    ];
    out.push(flags.into_iter().filter_map(|(is_set, flag)| is_set.then_some(flag)).sum());
    [&range.lower, &range.upper]
        .into_iter()
        .filter_map(Cut::value)
        .try_for_each(|value| write_sized(value, ty.subtype, out))
}

pub(crate) fn write_multirange(ranges: &[Range], ty: &'static RangeType, out: &mut Vec<u8>) -> Result<()> {
    out.put_u32(ranges.len() as u32);
    ranges.iter().try_for_each(|range| write_sized(&Value::range(Some(range.clone())), Type::Range(ty), out))
}
