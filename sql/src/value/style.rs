//! The output formats that a session can choose: `IntervalStyle`, `bytea_output` and `extra_float_digits`.
//!
//! They apply to results and to casts in statements. Stored text and index entries always use the defaults.

use super::{Array, Interval, Value, natural_type, to_text};
use crate::types::Type;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;

/// A session's output formats.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OutputStyle {
    iso_intervals: bool,
    escaped_bytes: bool,
    /// `extra_float_digits` unless it is positive, which selects the shortest exact text.
    float_digits: Option<i8>,
}

thread_local! {
    static CURRENT: Cell<OutputStyle> = Cell::default();
}

impl OutputStyle {
    /// The style of validated settings, by their lower-case names.
    pub(crate) fn of_settings(settings: &BTreeMap<String, String>) -> Self {
        let text = |name: &str| settings.get(name).map_or("", String::as_str);
        Self {
            iso_intervals: text("intervalstyle") == "iso_8601",
            escaped_bytes: text("bytea_output") == "escape",
            float_digits: text("extra_float_digits").parse().ok().filter(|digits| *digits <= 0),
        }
    }

    /// That of the running statement.
    pub(crate) fn current() -> Self {
        CURRENT.get()
    }

    /// Makes it the current style, and returns the previous one.
    pub(super) fn make_current(self) -> Self {
        CURRENT.replace(self)
    }

    /// Whether values of a type may have another text than by default.
    pub(crate) fn affects(self, ty: Type) -> bool {
        match ty.element().unwrap_or(ty) {
            Type::Interval => self.iso_intervals,
            Type::Bytea => self.escaped_bytes,
            Type::Float4 | Type::Float8 => self.float_digits.is_some(),
            Type::Record => self != Self::default(),
            _ => false,
        }
    }

    /// Formats a value that is not NULL.
    pub(crate) fn text(self, value: &Value, ty: Type) -> String {
        if self.affects(ty) { to_text(&self.formatted(value, ty), ty) } else { to_text(value, ty) }
    }

    /// Replaces each affected value, also in arrays and records, by its text.
    fn formatted(self, value: &Value, ty: Type) -> Value {
        match (value, self.float_digits) {
            (Value::Interval(interval), _) if self.iso_intervals => Value::text(iso_8601(*interval)),
            (Value::Bytes(bytes), _) if self.escaped_bytes => Value::text(escaped(bytes)),
            (Value::Float(number), Some(extra)) if number.is_finite() => {
                let digits = if ty == Type::Float4 { 6 } else { 15 } + i32::from(extra);
                Value::text(rounded(*number, digits.max(1)))
            }
            (Value::Array(array), _) => {
                let ty = ty.element().unwrap_or(ty);
                let elements = array.elements.iter().map(|element| self.formatted(element, ty)).collect();
                Value::Array(Arc::new(Array { dimensions: array.dimensions.clone(), elements }))
            }
            (Value::Record(fields), _) => {
                Value::Record(fields.iter().map(|field| self.formatted(field, natural_type(field))).collect())
            }
            _ => value.clone(),
        }
    }
}

fn without_trailing_zeros(number: &str) -> &str {
    if number.contains('.') { number.trim_end_matches('0').trim_end_matches('.') } else { number }
}

/// As `%g` of C formats a number.
fn rounded(number: f64, digits: i32) -> String {
    let scientific = format!("{number:.*e}", digits as usize - 1);
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let exponent: i32 = exponent.parse().unwrap_or_default();
    if (-4..digits).contains(&exponent) {
        return without_trailing_zeros(&format!("{number:.*}", (digits - 1 - exponent) as usize)).to_owned();
    }
    format!("{}e{exponent:+03}", without_trailing_zeros(mantissa))
}

fn escaped(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for &byte in bytes {
        match byte {
            b'\\' => text.push_str("\\\\"),
            b' '..=b'~' => text.push(byte.into()),
            _ => write!(text, "\\{byte:03o}").unwrap_or_default(),
        }
    }
    text
}

fn iso_8601(Interval { months, days, micros }: Interval) -> String {
    let part = |number: i64, unit: char| if number == 0 { String::new() } else { format!("{number}{unit}") };
    let date = part((months / 12).into(), 'Y') + &part((months % 12).into(), 'M') + &part(days.into(), 'D');
    if micros == 0 {
        return if date.is_empty() { "PT0S".to_owned() } else { format!("P{date}") };
    }

    let mut time = part(micros / 3_600_000_000, 'H') + &part(micros / 60_000_000 % 60, 'M');
    let fraction = (micros % 60_000_000).unsigned_abs();
    if fraction != 0 {
        let seconds = format!("{}.{:06}", fraction / 1_000_000, fraction % 1_000_000);
        time += &format!("{}{}S", if micros < 0 { "-" } else { "" }, without_trailing_zeros(&seconds));
    }
    format!("P{date}T{time}")
}
