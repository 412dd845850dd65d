//! Size limits of the values that a statement computes.

use super::Value;
use super::range::{Cut, cuts};
use crate::budget::{reserve, spend};
use crate::error::{Result, SqlError, state};

/// Bytes of memory that the result of a function or a cast may take. Beyond it: `54000`.
const VALUE_BYTES_MAX: usize = 64 << 20;

/// Refuses a value of so many bytes if that is too large.
pub fn check(bytes: usize) -> Result<()> {
    if bytes <= VALUE_BYTES_MAX {
        return Ok(());
    }
    let detail = format!("A value may take up to {} MiB of memory.", VALUE_BYTES_MAX >> 20);
    Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, "requested length too large").detail(detail))
}

/// Call this before making a value that can be much larger than its sources.
#[inline]
pub fn announce(bytes: usize) -> Result<()> {
    check(bytes).and_then(|()| reserve(bytes))
}

/// Counts and checks a value that was just made.
#[inline]
pub fn made(value: &Value) -> Result<()> {
    let bytes = value.weight();
    spend(bytes)?;
    match value {
        Value::Json(json) => json.check_depth().and(check(bytes)),
        // Each row within a row doubles the quotes in its text.
        Value::Record(_) | Value::Range(_) => {
            check(bytes.saturating_mul(2_usize.saturating_pow(nesting(value) - 1)))
        }
        _ => check(bytes),
    }
}

/// The nesting depth of records and arrays.
fn nesting(value: &Value) -> u32 {
    let inner: &[Value] = match value {
        Value::Record(fields) => fields,
        Value::Array(array) => &array.elements,
        Value::Range(ranges) | Value::Multirange(ranges) => {
            return 1 + cuts(ranges).filter_map(Cut::value).map(nesting).max().unwrap_or(0);
        }
        _ => return 0,
    };
    1 + inner.iter().map(nesting).max().unwrap_or(0)
}

/// Collects the elements of one value, and stops as soon as they are too many.
pub fn collect(elements: impl Iterator<Item = Result<Value>>) -> Result<Vec<Value>> {
    let mut bytes = 0;
    let counted = elements.map(|element| {
        let weight = element.as_ref().map_or(0, Value::weight);
        bytes += weight;
        spend(weight).and(check(bytes)).and(element)
    });
    counted.collect()
}
