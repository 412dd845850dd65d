//! The order of values.

use super::range::{Cut, compare_ranges, cuts};
use super::{Json, Value};
use crate::data_types::Type;
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::hash::Hasher;

/// Compares two non-NULL values. A NULL within an array or a record sorts last.
pub fn compare(left: &Value, right: &Value) -> Ordering {
    match (left, right) {
        (Value::Null, Value::Null) => Ordering::Equal,
        (Value::Null, _) => Ordering::Greater,
        (_, Value::Null) => Ordering::Less,
        (Value::Bool(left), Value::Bool(right)) => left.cmp(right),
        (Value::Int(left), Value::Int(right)) => left.cmp(right),
        (Value::Float(left), Value::Float(right)) => compare_floats(*left, *right),
        (Value::Numeric(left), Value::Numeric(right)) => left.cmp(right),
        (Value::Text(left), Value::Text(right)) => left.cmp(right),
        // A row from another source may have `text` where this one has `character`.
        (Value::Character(left) | Value::Text(left), Value::Character(right) | Value::Text(right)) => {
            without_blanks(left).cmp(without_blanks(right))
        }
        (Value::Collated(left), Value::Collated(right)) => left.key.cmp(&right.key),
        (Value::Bytes(left), Value::Bytes(right)) => left.cmp(right),
        (Value::Date(left), Value::Date(right)) => left.cmp(right),
        (Value::Time(left), Value::Time(right)) | (Value::Timestamp(left), Value::Timestamp(right)) => {
            left.cmp(right)
        }
        (Value::Interval(left), Value::Interval(right)) => left.length().cmp(&right.length()),
        (Value::Uuid(left), Value::Uuid(right)) => left.cmp(right),
        (Value::Json(left), Value::Json(right)) => left.compare(right),
        (Value::Array(left), Value::Array(right)) => {
            compare_all(&left.elements, &right.elements).then_with(|| {
                (left.dimensions.len(), &left.dimensions).cmp(&(right.dimensions.len(), &right.dimensions))
            })
        }
        (Value::Record(left), Value::Record(right)) => compare_all(left, right),
        (Value::Scalar(left), Value::Scalar(right)) => left.to_key().cmp(&right.to_key()),
        (Value::Range(left), Value::Range(right)) | (Value::Multirange(left), Value::Multirange(right)) => {
            compare_ranges(left, right)
        }
        // Only the fields of records can differ in type. Operators refuse that, and sorting needs a total order.
        (left, right) => left.rank().cmp(&right.rank()),
    }
}

impl Value {
    /// Whether two values that are not NULL have the same kind of type.
    #[inline]
    pub fn is_comparable_with(&self, other: &Self) -> bool {
        self.rank() == other.rank()
    }

    fn rank(&self) -> u8 {
        match self {
            Self::Bool(_) => 0,
            Self::Int(_) => 1,
            Self::Float(_) => 2,
            Self::Numeric(_) => 3,
            Self::Text(_) | Self::Character(_) => 4,
            Self::Bytes(_) => 5,
            Self::Date(_) => 6,
            Self::Time(_) => 7,
            Self::Timestamp(_) => 8,
            Self::Interval(_) => 9,
            Self::Uuid(_) => 10,
            Self::Json(_) => 11,
            Self::Array(_) => 12,
            Self::Record(_) => 13,
            Self::Scalar(_) => 14,
            Self::Range(_) => 15,
            Self::Multirange(_) => 16,
            Self::Collated(_) => 17,
            Self::Null => 18,
        }
    }
}

/// A `character(n)` value without its insignificant trailing spaces.
#[inline]
pub fn without_blanks(text: &str) -> &str {
    text.trim_end_matches(' ')
}

/// Converts a text for comparison with a column of this type. A foreign key may link different text types.
#[inline]
pub fn as_in_column(value: &Value, ty: Type) -> Value {
    match value {
        Value::Text(text) if ty == Type::Char => Value::Character(text.clone()),
        Value::Character(text) if ty != Type::Char => without_blanks(text).into(),
        value => value.clone(),
    }
}

/// NaN is above all others and equal to itself, as in PostgreSQL.
fn compare_floats(left: f64, right: f64) -> Ordering {
    left.partial_cmp(&right).unwrap_or_else(|| left.is_nan().cmp(&right.is_nan()))
}

fn compare_all(left: &[Value], right: &[Value]) -> Ordering {
    let pairs = left.iter().zip(right).map(|(left, right)| compare(left, right));
    pairs.into_iter().find(|order| order.is_ne()).unwrap_or_else(|| left.len().cmp(&right.len()))
}

/// Whether two rows are equal, with NULL equal to NULL, as for grouping and set operations.
#[inline]
pub fn equal(left: &[Value], right: &[Value]) -> bool {
    left.len() == right.len() && compare_all(left, right).is_eq()
}

/// Hashes a value such that equal ones have the same hash.
pub fn hash_into(value: &Value, hasher: &mut impl Hasher) {
    match value {
        Value::Null => hasher.write_u8(0),
        Value::Bool(value) => hasher.write_u8(1 + u8::from(*value)),
        Value::Int(number) | Value::Time(number) | Value::Timestamp(number) => hasher.write_i64(*number),
        Value::Float(number) => {
            // Both zeros are equal, and so are all NaNs.
            let number = if *number == 0.0 {
                0.0
            } else if number.is_nan() {
                f64::NAN
            } else {
                *number
            };
            hasher.write_u64(number.to_bits());
        }
        Value::Numeric(number) => number.hash_into(hasher),
        Value::Text(text) => {
            hasher.write(text.as_bytes());
            hasher.write_u8(0xff);
        }
        Value::Character(text) => {
            hasher.write(without_blanks(text).as_bytes());
            hasher.write_u8(0xff);
        }
        Value::Collated(collated) => hasher.write(&collated.key),
        Value::Bytes(bytes) => hasher.write(bytes),
        Value::Date(days) => hasher.write_i32(*days),
        Value::Interval(interval) => hasher.write_i128(interval.length()),
        Value::Uuid(bytes) => hasher.write(&bytes[..]),
        Value::Json(json) => hash_json(json, hasher),
        Value::Array(array) => array.elements.iter().for_each(|element| hash_into(element, hasher)),
        Value::Record(fields) => fields.iter().for_each(|field| hash_into(field, hasher)),
        Value::Scalar(scalar) => hasher.write(&scalar.to_key()),
        Value::Range(ranges) | Value::Multirange(ranges) => {
            cuts(ranges).filter_map(Cut::value).for_each(|bound| hash_into(bound, hasher))
        }
    }
}

fn hash_json(json: &Json, hasher: &mut impl Hasher) {
    hasher.write(json.kind().as_bytes());
    match json {
        Json::Null => {}
        Json::Bool(value) => hasher.write_u8(u8::from(*value)),
        Json::Number(number) => number.hash_into(hasher),
        Json::Text(text) => hasher.write(text.as_bytes()),
        Json::Array(elements) => elements.iter().for_each(|element| hash_json(element, hasher)),
        Json::Object(members) => members.iter().for_each(|(name, value)| {
            hasher.write(name.as_bytes());
            hash_json(value, hasher);
        }),
    }
}

/// The kinds of comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Comparison {
    /// `=`
    Equal,
    /// `<>`
    NotEqual,
    /// `<`
    Less,
    /// `<=`
    LessOrEqual,
    /// `>`
    Greater,
    /// `>=`
    GreaterOrEqual,
}

impl Comparison {
    /// Whether it holds for this ordering of the left and the right value.
    #[inline]
    pub fn holds(self, order: Ordering) -> bool {
        match self {
            Self::Equal => order.is_eq(),
            Self::NotEqual => order.is_ne(),
            Self::Less => order.is_lt(),
            Self::LessOrEqual => order.is_le(),
            Self::Greater => order.is_gt(),
            Self::GreaterOrEqual => order.is_ge(),
        }
    }

    /// The same with its sides exchanged.
    #[inline]
    pub fn turned(self) -> Self {
        match self {
            Self::Less => Self::Greater,
            Self::LessOrEqual => Self::GreaterOrEqual,
            Self::Greater => Self::Less,
            Self::GreaterOrEqual => Self::LessOrEqual,
            other => other,
        }
    }

    /// Its operator symbol.
    #[inline]
    pub fn sign(self) -> &'static str {
        match self {
            Self::Equal => "=",
            Self::NotEqual => "<>",
            Self::Less => "<",
            Self::LessOrEqual => "<=",
            Self::Greater => ">",
            Self::GreaterOrEqual => ">=",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::from_text;
    use std::hash::DefaultHasher;

    #[test]
    fn equal_values_have_one_hash() {
        let hash = |value: &Value| {
            let mut hasher = DefaultHasher::new();
            hash_into(value, &mut hasher);
            hasher.finish()
        };
        for (ty, left, right) in [
            (Type::Numeric, "1.0", "1.00"),
            (Type::Numeric, "0.00", "0"),
            (Type::Float8, "0", "-0"),
            (Type::Float8, "NaN", "nan"),
            (Type::Interval, "1 day", "24 hours"),
            (Type::Jsonb, "1.0", "1.00"),
            (Type::Jsonb, r#"{"a": [1.0, "b"], "c": null}"#, r#"{"c": null, "a": [1, "b"]}"#),
            (Type::Char, "ab", "ab  "),
        ] {
            let (left, right) = (from_text(left, ty).expect("is one"), from_text(right, ty).expect("is one"));
            assert_eq!(compare(&left, &right), Ordering::Equal, "{left:?} {right:?}");
            assert_eq!(hash(&left), hash(&right), "{left:?} {right:?}");
        }
    }
}
