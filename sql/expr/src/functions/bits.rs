//! Functions, operators and casts of bit strings.

use super::{Cast, CastKind, Function, f, int_at, invalid};
use trandb_sql_types::data_types::Modifier;
use trandb_sql_types::data_types::Type::{self, Bit, Int4, Int8, Varbit};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::scalars::Bits;
use trandb_sql_types::value::{Value, size};

/// The SQLSTATE `string_data_length_mismatch`.
const LENGTH_MISMATCH: &str = "22026";

fn bits(value: &Value) -> &[bool] {
    value.as_scalar::<Bits>().map_or(&[], |own| &own.0)
}

fn string(bits: impl IntoIterator<Item = bool>) -> Result<Value> {
    Ok(Value::scalar(Bits(bits.into_iter().collect())))
}

fn count(number: usize) -> Result<Value> {
    Ok(Value::Int(number as i64))
}

/// Applies a length. Only an explicit cast pads or truncates.
pub(super) fn fit(value: Value, ty: Type, modifier: Modifier, is_explicit: bool) -> Result<Value> {
    let (length, wanted) = (bits(&value).len(), modifier.0 as usize);
    match ty {
        _ if length == wanted || ty == Varbit && length < wanted => Ok(value),
        _ if is_explicit => size::announce(wanted)
            .and_then(|()| string(bits(&value).iter().copied().chain(std::iter::repeat(false)).take(wanted))),
        Bit => Err(SqlError::new(
            LENGTH_MISMATCH,
            format!("bit string length {length} does not match type bit({wanted})"),
        )),
        _ => Err(SqlError::new(
            state::STRING_DATA_RIGHT_TRUNCATION,
            format!("bit string too long for type bit varying({wanted})"),
        )),
    }
}

/// The rightmost bits of an integer, with its sign extended.
pub(super) fn of_integer(number: i64, length: Modifier) -> Result<Value> {
    let length = length.0.max(1) as usize;
    size::announce(length)?;
    string((0..length).rev().map(|shift| number >> shift.min(63) & 1 == 1))
}

fn to_integer(value: &Value, ty: Type) -> Result<Value> {
    if bits(value).len() > ty.size() as usize * 8 {
        return Err(SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, format!("{ty} out of range")));
    }
    let number = bits(value).iter().fold(0, |number, bit| number << 1 | i64::from(*bit));
    Ok(Value::Int(if ty == Int4 { (number as i32).into() } else { number }))
}

fn bitwise(args: &[Value], verb: &str, combine: fn(bool, bool) -> bool) -> Result<Value> {
    let (left, right) = (bits(&args[0]), bits(&args[1]));
    if left.len() != right.len() {
        return Err(SqlError::new(LENGTH_MISMATCH, format!("cannot {verb} bit strings of different sizes")));
    }
    string(left.iter().zip(right).map(|(left, right)| combine(*left, *right)))
}

fn shift_left(bits: &[bool], by: i64) -> Result<Value> {
    string((by..).take(bits.len()).map(|at| usize::try_from(at).is_ok_and(|at| bits.get(at) == Some(&true))))
}

/// Positions count from one.
fn part(bits: &[bool], start: i64, length: Option<i64>) -> Result<&[bool]> {
    if length.is_some_and(i64::is_negative) {
        return Err(SqlError::new(state::SUBSTRING_ERROR, "negative substring length not allowed"));
    }
    let offset = |position: i64| (position - 1).clamp(0, bits.len() as i64) as usize;
    Ok(&bits[offset(start)..length.map_or(bits.len(), |length| offset(start + length))])
}

fn substring(args: &[Value]) -> Result<Value> {
    string(part(bits(&args[0]), int_at(args, 1), args.get(2).and_then(Value::as_int))?.to_vec())
}

fn overlay(args: &[Value]) -> Result<Value> {
    let (old, new, start) = (bits(&args[0]), bits(&args[1]), int_at(args, 2));
    let length = args.get(3).and_then(Value::as_int).unwrap_or(new.len() as i64);
    string([part(old, 1, Some(start - 1))?, new, part(old, start + length, None)?].concat())
}

fn position(args: &[Value]) -> Result<Value> {
    let [whole, wanted] = [0, 1].map(|at| bits(&args[at]).iter().copied().map(u8::from).collect::<Vec<_>>());
    count(memchr::memmem::find(&whole, &wanted).filter(|_| !whole.is_empty()).map_or(0, |at| at + 1))
}

fn index(args: &[Value]) -> Result<usize> {
    let (last, at) = (bits(&args[0]).len() as i64 - 1, int_at(args, 1));
    if !(0..=last).contains(&at) {
        return Err(SqlError::new(
            state::ARRAY_SUBSCRIPT_ERROR,
            format!("bit index {at} out of valid range (0..{last})"),
        ));
    }
    Ok(at as usize)
}

fn set_bit(args: &[Value]) -> Result<Value> {
    let (mut changed, at) = (bits(&args[0]).to_vec(), index(args)?);
    let bit @ (0 | 1) = int_at(args, 2) else { return Err(invalid("new bit must be 0 or 1")) };
    changed[at] = bit == 1;
    string(changed)
}

pub(super) const CASTS: &[Cast] = &[
    Cast { from: Bit, to: Varbit, kind: CastKind::Implicit, run: |value| Ok(value.clone()) },
    Cast { from: Varbit, to: Bit, kind: CastKind::Implicit, run: |value| Ok(value.clone()) },
    Cast { from: Bit, to: Int4, kind: CastKind::Explicit, run: |value| to_integer(value, Int4) },
    Cast { from: Bit, to: Int8, kind: CastKind::Explicit, run: |value| to_integer(value, Int8) },
];

pub(super) const FUNCTIONS: &[Function] = &[
    f("||", &[Varbit, Varbit], Varbit, |args, _| string([bits(&args[0]), bits(&args[1])].concat())),
    f("&", &[Bit, Bit], Bit, |args, _| bitwise(args, "AND", |left, right| left & right)),
    f("|", &[Bit, Bit], Bit, |args, _| bitwise(args, "OR", |left, right| left | right)),
    f("#", &[Bit, Bit], Bit, |args, _| bitwise(args, "XOR", |left, right| left ^ right)),
    f("~", &[Bit], Bit, |args, _| string(bits(&args[0]).iter().map(|bit| !bit))),
    f("<<", &[Bit, Int4], Bit, |args, _| shift_left(bits(&args[0]), int_at(args, 1))),
    f(">>", &[Bit, Int4], Bit, |args, _| shift_left(bits(&args[0]), -int_at(args, 1))),
    f("length", &[Bit], Int4, |args, _| count(bits(&args[0]).len())),
    f("bit_length", &[Bit], Int4, |args, _| count(bits(&args[0]).len())),
    f("octet_length", &[Bit], Int4, |args, _| count(bits(&args[0]).len().div_ceil(8))),
    f("bit_count", &[Bit], Int8, |args, _| count(bits(&args[0]).iter().filter(|bit| **bit).count())),
    f("substring", &[Bit, Int4], Bit, |args, _| substring(args)),
    f("substring", &[Bit, Int4, Int4], Bit, |args, _| substring(args)),
    f("overlay", &[Bit, Bit, Int4], Bit, |args, _| overlay(args)),
    f("overlay", &[Bit, Bit, Int4, Int4], Bit, |args, _| overlay(args)),
    f("strpos", &[Bit, Bit], Int4, |args, _| position(args)),
    f("get_bit", &[Bit, Int4], Int4, |args, _| count(bits(&args[0])[index(args)?].into())),
    f("set_bit", &[Bit, Int4, Int4], Bit, |args, _| set_bit(args)),
];
