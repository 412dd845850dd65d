//! Vectorized evaluation: expressions over the columns of a batch of stored rows, without building a row for each.
//!
//! Nothing here reports an error. An unsupported type or expression, an overflow or damaged data yields `None`, and the caller evaluates
//! the same rows one by one, which gives the result or the error. So `eval` alone defines the semantics.

mod aggregate;
mod batch;
mod input;
mod json;
mod kernels;

pub(crate) use aggregate::aggregate;
pub(crate) use batch::Batch;
pub(crate) use input::{Input, NO_ROW};

use std::cmp::Ordering;
use std::sync::Arc;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::{Decimal, Value};

/// The representation of a vector's values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Layout {
    Bool,
    Int,
    Date,
    Time,
    Timestamp,
    /// All numbers are scaled to this many fractional digits.
    Decimal(u8),
    Text,
    /// Trailing spaces do not count in comparisons.
    Character,
    Uuid,
    /// The text of `jsonb` values. Only [`json`] uses it, because texts do not compare as documents do.
    Json,
}

impl Layout {
    fn of(ty: Type) -> Option<Self> {
        Some(match ty {
            Type::Bool => Self::Bool,
            Type::Int2 | Type::Int4 | Type::Int8 | Type::Enum(_) => Self::Int,
            Type::Date => Self::Date,
            Type::Time => Self::Time,
            Type::Timestamp | Type::Timestamptz => Self::Timestamp,
            Type::Numeric => Self::Decimal(0),
            Type::Text | Type::Varchar => Self::Text,
            Type::Char => Self::Character,
            Type::Uuid => Self::Uuid,
            _ => return None,
        })
    }

    fn of_column(ty: Type) -> Option<Self> {
        if ty == Type::Jsonb { Some(Self::Json) } else { Self::of(ty) }
    }

    fn is_string(self) -> bool {
        matches!(self, Self::Text | Self::Character | Self::Uuid | Self::Json)
    }
}

/// One value for each selected row of a batch. The slot of a NULL holds an arbitrary value.
#[derive(Debug, Clone)]
struct Vector<'a> {
    layout: Layout,
    nulls: Vec<bool>,
    /// Empty for strings.
    numbers: Vec<i64>,
    /// For decimals, the display scale of each: `1.5` and `1.50` are equal but print differently.
    scales: Vec<u8>,
    /// Empty for numbers. They borrow from the stored rows or the plan.
    strings: Vec<&'a [u8]>,
}

fn power_of_ten(exponent: u8) -> Option<i64> {
    10_i64.checked_pow(exponent.into())
}

impl<'a> Vector<'a> {
    fn new(layout: Layout) -> Self {
        Self { layout, nulls: Vec::new(), numbers: Vec::new(), scales: Vec::new(), strings: Vec::new() }
    }

    fn with_capacity(layout: Layout, rows: usize) -> Self {
        let mut vector = Self::new(layout);
        vector.nulls.reserve(rows);
        if layout.is_string() {
            vector.strings.reserve(rows)
        } else {
            vector.numbers.reserve(rows)
        }
        vector
    }

    fn of_numbers(layout: Layout, numbers: Vec<i64>, nulls: Vec<bool>) -> Self {
        Self { numbers, nulls, ..Self::new(layout) }
    }

    fn constant(value: &'a Value, ty: Type, length: usize) -> Option<Self> {
        let mut one = Self::new(Layout::of(ty)?);
        one.push_borrowed(value)?;
        Some(Self {
            layout: one.layout,
            nulls: one.nulls.repeat(length),
            numbers: one.numbers.repeat(length),
            scales: one.scales.repeat(length),
            strings: one.strings.repeat(length),
        })
    }

    fn len(&self) -> usize {
        self.nulls.len()
    }

    fn push_null(&mut self) {
        self.nulls.push(true);
        if self.layout.is_string() {
            self.strings.push(&[]);
        } else {
            self.numbers.push(0);
        }
        if let Layout::Decimal(_) = self.layout {
            self.scales.push(0);
        }
    }

    fn push_number(&mut self, number: i64) {
        self.nulls.push(false);
        self.numbers.push(number);
    }

    fn push_string(&mut self, string: &'a [u8]) {
        self.nulls.push(false);
        self.strings.push(string);
    }

    fn push_decimal(&mut self, digits: i64, scale: u32) -> Option<()> {
        let (Layout::Decimal(common), scale) = (self.layout, u8::try_from(scale).ok()?) else { return None };
        if scale > common {
            self.rescale(scale)?;
        }
        self.push_number(if scale < common {
            digits.checked_mul(power_of_ten(common - scale)?)?
        } else {
            digits
        });
        self.scales.push(scale);
        Some(())
    }

    fn push_borrowed(&mut self, value: &'a Value) -> Option<()> {
        match (value, self.layout) {
            (Value::Text(text), Layout::Text) | (Value::Character(text), Layout::Character) => {
                self.push_string(text.as_bytes());
            }
            (Value::Uuid(bytes), Layout::Uuid) => self.push_string(&bytes[..]),
            _ => self.push_value(value)?,
        }
        Some(())
    }

    /// Appends a NULL or a number. A string cannot be borrowed from a temporary value.
    fn push_value(&mut self, value: &Value) -> Option<()> {
        match (value, self.layout) {
            (Value::Null, _) => self.push_null(),
            (Value::Bool(value), Layout::Bool) => self.push_number((*value).into()),
            (Value::Date(days), Layout::Date) => self.push_number((*days).into()),
            (Value::Int(number), Layout::Int)
            | (Value::Time(number), Layout::Time)
            | (Value::Timestamp(number), Layout::Timestamp) => self.push_number(*number),
            (Value::Numeric(number), _) => self.push_decimal(number.digits()?, number.scale())?,
            _ => return None,
        }
        Some(())
    }

    /// Scales decimals up to more fractional digits.
    fn rescale(&mut self, scale: u8) -> Option<()> {
        let Layout::Decimal(current) = self.layout else { return None };
        power_of_ten(scale)?;
        let factor = power_of_ten(scale.checked_sub(current)?)?;
        for number in &mut self.numbers {
            *number = number.checked_mul(factor)?;
        }
        self.layout = Layout::Decimal(scale);
        Some(())
    }

    fn is_true(&self, row: usize) -> bool {
        !self.nulls[row] && self.numbers[row] != 0
    }

    /// The bytes of a string that count in comparisons.
    fn significant(&self, row: usize) -> &'a [u8] {
        let mut string = self.strings[row];
        while let (Layout::Character, [rest @ .., b' ']) = (self.layout, string) {
            string = rest;
        }
        string
    }

    /// Compares with a value of a vector of the same layout, ignoring NULL.
    fn compare(&self, row: usize, other: &Vector<'_>, other_row: usize) -> Ordering {
        if self.layout.is_string() {
            self.significant(row).cmp(other.significant(other_row))
        } else {
            self.numbers[row].cmp(&other.numbers[other_row])
        }
    }

    fn value(&self, row: usize) -> Option<Value> {
        if self.nulls[row] {
            return Some(Value::Null);
        }
        let text = || std::str::from_utf8(self.strings[row]).ok().map(Arc::from);
        Some(match self.layout {
            Layout::Bool => Value::Bool(self.is_true(row)),
            Layout::Int => Value::Int(self.numbers[row]),
            Layout::Date => Value::Date(self.numbers[row].try_into().ok()?),
            Layout::Time => Value::Time(self.numbers[row]),
            Layout::Timestamp => Value::Timestamp(self.numbers[row]),
            Layout::Decimal(common) => {
                let scale = self.scales[row];
                Value::Numeric(Decimal::new(self.numbers[row] / power_of_ten(common - scale)?, scale.into()))
            }
            Layout::Text => Value::Text(text()?),
            Layout::Character => Value::Character(text()?),
            Layout::Uuid => Value::Uuid(Arc::new(self.strings[row].try_into().ok()?)),
            Layout::Json => return None,
        })
    }
}
