//! Values, and the operations that need no catalog: input, output and comparison.

mod array;
mod array_assign;
mod array_text;
mod binary;
mod bytes;
pub mod collation;
mod compare;
mod date_order;
pub mod datetime;
mod decimal;
mod digits;
mod float_text;
pub mod interval;
pub(crate) mod json;
pub mod jsonpath;
pub mod ltree;
mod packed;
pub mod range;
mod record;
mod scalar;
pub mod scalars;
mod settings;
pub mod size;
pub mod spatial;
mod style;
mod text;
pub mod text_search;
mod wire;
pub mod zone;

pub use array::Array;
pub use binary::{from_binary, to_binary};
pub use collation::Collator;
pub use compare::{Comparison, as_in_column, compare, equal, hash_into, without_blanks};
pub use date_order::DateOrder;
pub use datetime::{DateParts, date_of, days_from_civil, timestamp_text};
pub use decimal::Decimal;
pub use interval::Interval;
pub use json::{Json, JsonParts, write_text as write_json_string};
pub use packed::{pack, unpack};
pub use range::{Cut, Range};
pub use record::typed_fields;
pub use scalar::{AnyScalar, Scalar};
pub use settings::SettingValues;
pub use style::OutputStyle;
pub use text::{bounds, from_text, natural_type, to_text};

use std::sync::Arc;

/// Microseconds of a day.
pub const DAY: i64 = 86_400_000_000;

/// A value. The exact type of an integer or a text is known from its context.
///
/// Its tag takes a whole word, so that a value is moved as three words rather than in unaligned pieces.
#[derive(Debug, Clone, PartialEq)]
#[repr(u64)]
pub enum Value {
    /// NULL.
    Null,
    /// Of `boolean`.
    Bool(bool),
    /// Of the integer and OID types.
    Int(i64),
    /// Of `real` and `double precision`.
    Float(f64),
    /// Of `numeric`.
    Numeric(Decimal),
    /// Of the text types other than `character`.
    Text(Arc<str>),
    /// Of `character(n)`, with its trailing spaces, which comparisons ignore.
    Character(Arc<str>),
    /// A string that compares by a collation.
    Collated(Arc<collation::Collated>),
    /// Of `bytea`.
    Bytes(Arc<[u8]>),
    /// Days since 2000-01-01.
    Date(i32),
    /// Microseconds since midnight.
    Time(i64),
    /// Microseconds since 2000-01-01, in UTC where the type has a time zone.
    Timestamp(i64),
    /// Of `interval`.
    Interval(Interval),
    /// Of `uuid`.
    Uuid(Arc<[u8; 16]>),
    /// Of `jsonb`. Values of `json` are texts.
    Json(Arc<Json>),
    /// Of arrays.
    Array(Arc<Array>),
    /// Of records.
    Record(Arc<[Value]>),
    /// Of a type that implements [`Scalar`].
    Scalar(Arc<dyn AnyScalar>),
    /// Of a range type: one range, or none if it is empty.
    Range(Arc<[Range]>),
    /// Of a multirange type.
    Multirange(Arc<[Range]>),
}

const _: () = assert!(size_of::<Option<Value>>() == 24);

/// A row.
pub type Row = Vec<Value>;

impl Value {
    /// Replaces it. Unlike an assignment, this makes no call to drop a NULL or an integer.
    #[inline]
    pub fn set(&mut self, new: Self) {
        match self {
            Self::Null | Self::Int(_) => std::mem::forget(std::mem::replace(self, new)),
            _ => *self = new,
        }
    }

    /// Whether it is NULL.
    #[inline]
    pub fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    /// A text.
    #[inline]
    pub fn text(text: impl Into<Arc<str>>) -> Self {
        Self::Text(text.into())
    }

    /// A number of `numeric`.
    #[inline]
    pub fn numeric(number: Decimal) -> Self {
        Self::Numeric(number)
    }

    /// The text in it.
    #[inline]
    pub fn as_text(&self) -> Option<&str> {
        match self {
            Self::Text(text) | Self::Character(text) => Some(text),
            other => other.as_scalar::<scalars::Citext>().map(|text| &*text.0),
        }
    }

    /// The integer in it.
    #[inline]
    pub fn as_int(&self) -> Option<i64> {
        if let Self::Int(number) = self { Some(*number) } else { None }
    }

    /// Whether it is true: NULL is not.
    #[inline]
    pub fn is_true(&self) -> bool {
        matches!(self, Self::Bool(true))
    }

    /// The bytes of a text or a `bytea`; zero for other values.
    #[inline]
    pub fn text_bytes(&self) -> usize {
        match self {
            Self::Text(text) | Self::Character(text) => text.len(),
            Self::Bytes(bytes) => bytes.len(),
            _ => 0,
        }
    }

    /// Its approximate size in memory.
    #[inline]
    pub fn weight(&self) -> usize {
        match self {
            Self::Null | Self::Bool(_) | Self::Int(_) | Self::Float(_) => size_of::<Self>(),
            _ => size_of::<Self>() + self.heap_bytes(),
        }
    }

    fn heap_bytes(&self) -> usize {
        match self {
            Self::Text(text) | Self::Character(text) => text.len() + 16,
            Self::Bytes(bytes) => bytes.len() + 16,
            Self::Numeric(number) => number.weight(),
            Self::Uuid(_) => 32,
            Self::Collated(collated) => 64 + collated.key.capacity() + collated.original.weight(),
            Self::Scalar(scalar) => 16 + scalar.memory_bytes(),
            Self::Range(ranges) | Self::Multirange(ranges) => {
                16 + range::cuts(ranges)
                    .map(|cut| 8 + cut.value().unwrap_or(&Self::Null).weight())
                    .sum::<usize>()
            }
            Self::Json(json) => json.weight(),
            Self::Array(array) => 32 + array.elements.iter().map(Self::weight).sum::<usize>(),
            Self::Record(fields) => 16 + fields.iter().map(Self::weight).sum::<usize>(),
            _ => 0,
        }
    }
}

impl From<bool> for Value {
    #[inline]
    fn from(value: bool) -> Self {
        Self::Bool(value)
    }
}

impl From<i64> for Value {
    #[inline]
    fn from(value: i64) -> Self {
        Self::Int(value)
    }
}

impl From<&str> for Value {
    #[inline]
    fn from(value: &str) -> Self {
        Self::text(value)
    }
}

impl From<String> for Value {
    fn from(value: String) -> Self {
        Self::text(value)
    }
}

/// The approximate size of rows in memory.
#[inline]
pub fn weight(rows: &[Row]) -> usize {
    rows.iter().map(|row| size_of::<Row>() + 16 + row.iter().map(Value::weight).sum::<usize>()).sum()
}
