//! The order-preserving encoding of row keys and index keys.
//!
//! ```text
//! first column, without any '/' in it │ '/' │ second column │ … │ for an entry that may have equals: the row's key
//! ```
//!
//! A keyspace places each key by its prefix before the first `/`. So rows with the same first column are co-located, and so are the index
//! entries that begin with that value.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::borrow::{Borrow, Cow};
use std::sync::Arc;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::range::cuts;
use trandb_sql_types::value::{Array, Collator, Range, Value, without_blanks};

/// The separator by which the keyspaces of tables place their keys.
pub const SEPARATOR: u8 = b'/';

/// Escapes a separator, and itself, in the first column.
const ESCAPE: u8 = SEPARATOR - 1;

/// The first byte of an encoded column. NULL sorts last.
mod tag {
    /// One below it, a negative number follows in one byte; one above it, a positive one.
    pub(super) const INT: u8 = 0x20;
    pub(super) const FLOAT: u8 = 0x30;
    pub(super) const BOOL: u8 = 0x31;
    pub(super) const BYTES: u8 = 0x32;
    pub(super) const NUMERIC_BELOW_ZERO: u8 = 0x33;
    pub(super) const NUMERIC_ZERO: u8 = 0x34;
    pub(super) const NUMERIC_ABOVE_ZERO: u8 = 0x35;
    pub(super) const INTERVAL: u8 = 0x36;
    pub(super) const UUID: u8 = 0x37;
    pub(super) const ARRAY: u8 = 0x38;
    /// Bytes that only give the order of a value.
    pub(super) const OPAQUE: u8 = 0x39;
    /// The sort key of a collated string.
    pub(super) const COLLATED: u8 = 0x3a;
    pub(super) const NULL: u8 = 0xf0;
}

/// A column of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// Its type.
    pub ty: Type,
    /// Greater values come first.
    pub descending: bool,
    /// The order of its strings. None: by bytes. Fragments only decode keys, which does not need it.
    #[serde(skip)]
    pub collator: Option<Collator>,
}

impl Part {
    /// An ascending column whose strings are ordered by their bytes.
    pub const fn bytewise(ty: Type) -> Self {
        Self { ty, descending: false, collator: None }
    }

    /// Whether a key holds the exact value of the column.
    #[inline]
    pub fn is_exact(&self) -> bool {
        is_exact(self.ty) && self.collator.is_none_or(|collator| collator.is_deterministic)
    }

    /// Returns a value that equals another one exactly if their keys are equal.
    pub fn comparable(&self, value: &Value) -> Value {
        value.collated(self.collator.and_then(Collator::for_equality))
    }
}

/// Whether the exact value of such a column can be decoded from a key, so that the row need not store it again.
pub fn is_exact(ty: Type) -> bool {
    !matches!(
        ty,
        Type::Numeric
            | Type::Float4
            | Type::Float8
            | Type::Interval
            | Type::Char
            | Type::Array(_)
            | Type::Jsonb
            | Type::Int2Vector
            | Type::OidVector
    ) && !ty.is_extended()
        && !ty.is_record()
}

/// Checks that a type can be part of a key.
///
/// # Errors
/// `42704` for types without an order.
pub fn check_type(ty: Type) -> Result<()> {
    match ty {
        _ if ty.is_pseudo() || ty.check_ordering().is_err() => Err(SqlError::new(
            state::UNDEFINED_OBJECT,
            format!("data type {ty} has no default operator class for access method \"btree\""),
        )
        .hint("Such columns cannot be in a key or an index.")),
        _ => Ok(()),
    }
}

/// The bytes that [`KeyBuilder::push_local_row`] adds after the row's key.
pub const LOCAL_SUFFIX_BYTES: usize = size_of::<u16>();

/// Most keys fit in this, beside the text of their first column, and need no second allocation.
const USUAL_BYTES: usize = 32;

/// Builds a key, column by column.
#[derive(Debug, Clone, Default)]
pub struct KeyBuilder {
    bytes: Vec<u8>,
    columns: usize,
}

impl KeyBuilder {
    /// Adds a column.
    pub fn push(&mut self, value: &Value, part: Part) {
        let start = self.bytes.len();
        if start == 0 {
            self.bytes.reserve(USUAL_BYTES + value.as_text().map_or(0, str::len));
        }
        match part.collator {
            Some(collator) => encode(&collator.collate(value), &mut self.bytes),
            None if let Value::Int(number) = value => encode_int(*number, &mut self.bytes),
            None => encode(value, &mut self.bytes),
        }
        if part.descending {
            self.bytes[start..].iter_mut().for_each(|byte| *byte = !*byte);
        }
        if self.columns == 0 {
            if self.bytes.iter().copied().any(is_special) {
                escape(&mut self.bytes);
            }
            self.bytes.push(SEPARATOR);
        }
        self.columns += 1;
    }

    /// A copy with further columns.
    #[must_use]
    pub fn extended(&self, values: &[Value], parts: impl IntoIterator<Item = Part>) -> Self {
        let text_bytes: usize = values.iter().filter_map(Value::as_text).map(str::len).sum();
        let mut key =
            Self { bytes: Vec::with_capacity(self.bytes.len() + text_bytes + USUAL_BYTES), ..*self };
        key.bytes.extend_from_slice(&self.bytes);
        values.iter().zip(parts).for_each(|(value, part)| key.push(value, part));
        key
    }

    /// How many columns it has.
    #[inline]
    pub fn columns(&self) -> usize {
        self.columns
    }

    /// Adds the key of the row that an index entry is for.
    #[inline]
    pub fn push_row(&mut self, row: &[u8]) {
        self.bytes.extend_from_slice(row);
    }

    /// The same for a local index, whose keyspace finds the row's key by the length that follows it.
    #[inline]
    pub fn push_local_row(&mut self, row: &[u8]) {
        self.bytes.extend_from_slice(row);
        // A longer key is refused when it is written.
        self.bytes.extend_from_slice(&(row.len() as u16).to_be_bytes());
    }

    /// Begins another key in the same allocation.
    #[inline]
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.columns = 0;
    }

    /// The key so far.
    #[inline]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The key.
    #[inline]
    pub fn finish(self) -> Bytes {
        self.bytes.into()
    }

    /// See [`after`].
    pub fn finish_after(mut self) -> Option<Bytes> {
        let last = self.bytes.iter().rposition(|byte| *byte < 0xff)?;
        self.bytes.truncate(last + 1);
        self.bytes[last] += 1;
        Some(self.finish())
    }
}

/// The first column of a key, with its separator. It determines the key's token.
#[inline]
pub fn token_prefix(key: &[u8]) -> &[u8] {
    key.split_inclusive(|byte| *byte == SEPARATOR).next().unwrap_or_default()
}

/// The least key that is greater than all keys with this prefix.
pub fn after(prefix: &[u8]) -> Option<Bytes> {
    KeyBuilder { bytes: prefix.to_vec(), columns: 0 }.finish_after()
}

/// Whether a byte of the first column must be escaped.
#[inline]
fn is_special(byte: u8) -> bool {
    matches!(byte, ESCAPE | SEPARATOR)
}

fn escape(bytes: &mut Vec<u8>) {
    let (length, added) = (bytes.len(), bytes.iter().filter(|byte| is_special(**byte)).count());
    bytes.resize(length + added, 0);

    // From the end, so that no byte is overwritten before it has moved.
    let (mut from, mut to) = (length, length + added);
    while from < to {
        (from, to) = (from - 1, to - 1);
        let byte = bytes[from];
        if is_special(byte) {
            bytes[to] = if byte == ESCAPE { 1 } else { 2 };
            to -= 1;
            bytes[to] = ESCAPE;
        } else {
            bytes[to] = byte;
        }
    }
}

/// Splits off the first column, and unescapes it.
#[inline]
fn unescape(key: &[u8]) -> Option<(Cow<'_, [u8]>, &[u8])> {
    let end = key.iter().position(|byte| is_special(*byte))?;
    if key[end] == SEPARATOR { Some((key[..end].into(), &key[end + 1..])) } else { unescape_copy(key) }
}

fn unescape_copy(key: &[u8]) -> Option<(Cow<'_, [u8]>, &[u8])> {
    let end = key.iter().position(|byte| *byte == SEPARATOR)?;
    let mut out = Vec::with_capacity(end);
    let mut bytes = key[..end].iter();
    while let Some(&byte) = bytes.next() {
        out.push(match byte {
            ESCAPE if *bytes.next()? == 1 => ESCAPE,
            ESCAPE => SEPARATOR,
            other => other,
        });
    }
    Some((out.into(), &key[end + 1..]))
}

fn encode(value: &Value, out: &mut Vec<u8>) {
    match value {
        Value::Null => out.push(tag::NULL),
        Value::Int(number) | Value::Time(number) | Value::Timestamp(number) => encode_int(*number, out),
        Value::Date(days) => encode_int((*days).into(), out),
        Value::Bool(value) => out.extend([tag::BOOL, u8::from(*value)]),
        Value::Float(number) => {
            out.push(tag::FLOAT);
            let number = if *number == 0.0 {
                0.0
            } else if number.is_nan() {
                f64::NAN
            } else {
                *number
            };
            let bits = number.to_bits();
            let ordered = if bits >> 63 == 0 { bits | 1 << 63 } else { !bits };
            out.extend(ordered.to_be_bytes());
        }
        Value::Text(text) => encode_bytes(text.as_bytes(), out),
        Value::Character(text) => encode_bytes(without_blanks(text).as_bytes(), out),
        Value::Collated(collated) => {
            let start = out.len();
            encode_bytes(&collated.key, out);
            out[start] = tag::COLLATED;
        }
        Value::Bytes(bytes) => encode_bytes(bytes, out),
        Value::Numeric(number) => {
            let (weight, groups) = number.groups();
            let is_below = number.signum() < 0;
            out.push(match number.signum() {
                0 => return out.push(tag::NUMERIC_ZERO),
                -1 => tag::NUMERIC_BELOW_ZERO,
                _ => tag::NUMERIC_ABOVE_ZERO,
            });
            let start = out.len();
            out.extend((weight as u16 ^ 0x8000).to_be_bytes());
            groups.iter().for_each(|group| out.extend((group + 1).to_be_bytes()));
            out.extend([0, 0]);
            if is_below {
                out[start..].iter_mut().for_each(|byte| *byte = !*byte);
            }
        }
        Value::Interval(interval) => {
            out.push(tag::INTERVAL);
            out.extend((interval.length() as u128 ^ 1 << 127).to_be_bytes());
        }
        Value::Uuid(bytes) => {
            out.push(tag::UUID);
            out.extend(&bytes[..]);
        }
        Value::Array(array) => {
            out.push(tag::ARRAY);
            array.elements.iter().for_each(|element| encode_member(element, out));
            out.push(0);
        }
        Value::Scalar(scalar) => encode_opaque(out, |key| *key = scalar.to_key()),
        Value::Json(json) => encode_opaque(out, |key| json.write_key(key)),
        Value::Record(fields) => {
            out.push(tag::ARRAY);
            fields.iter().for_each(|field| encode_member(field, out));
            out.push(0);
        }
        Value::Range(ranges) | Value::Multirange(ranges) => {
            encode_opaque(out, |key| encode_ranges(ranges, key))
        }
    }
}

fn encode_member(value: &Value, out: &mut Vec<u8>) {
    out.push(1);
    encode(value, out);
}

fn encode_opaque(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let (start, mut key) = (out.len(), Vec::new());
    write(&mut key);
    encode_bytes(&key, out);
    out[start] = tag::OPAQUE;
}

fn encode_ranges(ranges: &[Range], out: &mut Vec<u8>) {
    for cut in cuts(ranges) {
        if let Some(value) = cut.value() {
            encode_member(value, out);
        }
        out.push(cut.rank());
    }
}

/// A variable-length encoding. The tag gives the number of bytes that follow, and increases with the value.
#[inline]
fn encode_int(number: i64, out: &mut Vec<u8>) {
    let unsigned = if number < 0 { !number } else { number } as u64;
    let length = 8 - unsigned.leading_zeros() as usize / 8;
    out.push(if number < 0 { tag::INT - length.max(1) as u8 } else { tag::INT + length as u8 });
    let length = if number < 0 { length.max(1) } else { length };
    // A copy of a fixed size needs no call.
    let end = out.len() + length;
    out.extend_from_slice(&number.unbounded_shl(8 * (8 - length as u32)).to_be_bytes());
    out.truncate(end);
}

fn encode_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    out.push(tag::BYTES);
    out.reserve(bytes.len() + 3);
    let mut rest = bytes;
    while let Some(zero) = memchr::memchr(0, rest) {
        out.extend_from_slice(&rest[..=zero]);
        out.push(0xff);
        rest = &rest[zero + 1..];
    }
    out.extend_from_slice(rest);
    out.extend([0, 1]);
}

/// Decodes a key's columns, and also returns the bytes after them. Values of types that are not [exact](is_exact) may differ from the
/// original, and are decoded only to find their length.
///
/// # Errors
/// `XX001` for a malformed key.
pub fn decode_key<'a>(key: &'a [u8], parts: &[Part]) -> Result<(Vec<Value>, &'a [u8])> {
    let mut values = Vec::with_capacity(parts.len());
    let rest = each_key_column(key, parts, |_, value| values.push(value))?;
    Ok((values, rest))
}

/// The same without a list: calls `visit` with each column's number and value.
pub(crate) fn each_key_column(
    key: &[u8],
    parts: impl IntoIterator<Item = impl Borrow<Part>>,
    mut visit: impl FnMut(usize, Value),
) -> Result<&[u8]> {
    let corrupt = || SqlError::new(state::DATA_CORRUPTED, "a stored key cannot be read");
    let (first, mut rest) = unescape(key).ok_or_else(corrupt)?;
    for (number, part) in parts.into_iter().enumerate() {
        let part: &Part = part.borrow();
        let source = if number == 0 { &first[..] } else { rest };
        let mut reader = Reader { rest: source, mask: if part.descending { 0xff } else { 0 } };
        visit(number, reader.value(part.ty).ok_or_else(corrupt)?);
        if number > 0 {
            rest = &rest[source.len() - reader.rest.len()..];
        }
    }
    Ok(rest)
}

struct Reader<'a> {
    rest: &'a [u8],
    /// The XOR mask of a column, which inverts a descending one.
    mask: u8,
}

impl<'a> Reader<'a> {
    #[inline]
    fn byte(&mut self) -> Option<u8> {
        let (&byte, rest) = self.rest.split_first()?;
        self.rest = rest;
        Some(byte ^ self.mask)
    }

    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        let mut out = [0; N];
        for byte in &mut out {
            *byte = self.byte()?;
        }
        Some(out)
    }

    fn bytes(&mut self) -> Option<Cow<'a, [u8]>> {
        let (mut out, mask) = (Vec::new(), self.mask);
        loop {
            let (piece, rest) = self.rest.split_at(memchr::memchr(mask, self.rest)?);
            self.rest = &rest[1..];
            let is_last = self.byte()? == 1;
            if is_last && mask == 0 && out.is_empty() {
                return Some(piece.into());
            }
            out.extend(piece.iter().map(|byte| byte ^ mask));
            if is_last {
                return Some(out.into());
            }
            out.push(0);
        }
    }

    #[inline]
    fn value(&mut self, ty: Type) -> Option<Value> {
        let (length, fill) = match self.byte()? {
            tag @ tag::INT..=0x28 => (tag - tag::INT, 0),
            tag @ 0x18..tag::INT => (tag::INT - tag, -1),
            tag => return self.other_value(tag, ty),
        };
        let digits = self.rest.split_off(..usize::from(length))?;
        let number = digits.iter().fold(fill, |number: i64, byte| number << 8 | i64::from(byte ^ self.mask));
        Some(match ty {
            Type::Date => Value::Date(i32::try_from(number).ok()?),
            Type::Time => Value::Time(number),
            Type::Timestamp | Type::Timestamptz => Value::Timestamp(number),
            _ => Value::Int(number),
        })
    }

    fn other_value(&mut self, tag: u8, ty: Type) -> Option<Value> {
        Some(match tag {
            tag::NULL => Value::Null,
            tag::BOOL => Value::Bool(self.byte()? != 0),
            tag::FLOAT => {
                let ordered = u64::from_be_bytes(self.take()?);
                let bits = if ordered >> 63 == 1 { ordered & !(1 << 63) } else { !ordered };
                Value::Float(f64::from_bits(bits))
            }
            tag::BYTES => {
                let bytes = self.bytes()?;
                if ty == Type::Bytea {
                    Value::Bytes(bytes.into_owned().into())
                } else {
                    Value::text(std::str::from_utf8(&bytes).ok()?)
                }
            }
            tag::COLLATED => {
                let key = self.bytes()?;
                match memchr::memchr(0, &key) {
                    Some(end) => Value::text(std::str::from_utf8(&key[end + 1..]).ok()?),
                    None => Value::Null,
                }
            }
            tag::OPAQUE => self.bytes().map(|_| Value::Null)?,
            tag::NUMERIC_ZERO => Value::Null,
            sign @ (tag::NUMERIC_BELOW_ZERO | tag::NUMERIC_ABOVE_ZERO) => {
                let end = if sign == tag::NUMERIC_BELOW_ZERO { [0xff; 2] } else { [0; 2] };
                self.take::<2>()?;
                while self.take::<2>()? != end {}
                Value::Null
            }
            tag::INTERVAL => self.take::<16>().map(|_| Value::Null)?,
            tag::UUID => Value::Uuid(Arc::new(self.take()?)),
            tag::ARRAY => {
                while self.byte()? == 1 {
                    self.value(Type::Bytea)?;
                }
                Value::Array(Arc::new(Array::default()))
            }
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests;
