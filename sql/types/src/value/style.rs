//! The output formats that a session can choose: `DateStyle`, `IntervalStyle`, `bytea_output` and `extra_float_digits`.
//!
//! They apply to results and to casts in statements. Stored text and index entries always use the defaults.

use super::date_order::{DateFormat, DateOrder};
use super::datetime::{styled_date, styled_timestamp, write_timestamp};
use super::digits::write_integer;
use super::float_text::legacy_float_text;
use super::zone::present;
use super::{Array, Cut, Range, SettingValues, Value, natural_type, to_text};
use crate::data_types::Type;
use std::cell::Cell;
use std::fmt::Write;
use std::sync::Arc;

/// The values of `IntervalStyle`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum IntervalStyle {
    #[default]
    Postgres,
    Verbose,
    SqlStandard,
    Iso8601,
}

/// A session's output formats.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OutputStyle {
    dates: DateFormat,
    pub(super) intervals: IntervalStyle,
    escaped_bytes: bool,
    /// `extra_float_digits` unless it is positive, which selects the shortest exact text.
    float_digits: Option<i8>,
    has_legacy_floats: bool,
}

thread_local! {
    static CURRENT: Cell<OutputStyle> = Cell::default();
}

impl OutputStyle {
    /// The style of validated settings, by their lower-case names.
    pub fn of_settings(settings: &SettingValues) -> Self {
        let text = |name: &str| settings.get(name).unwrap_or_default();
        Self {
            dates: DateFormat::Iso.of_style(DateOrder::Mdy, text("datestyle")).unwrap_or_default().0,
            intervals: match text("intervalstyle") {
                "postgres_verbose" => IntervalStyle::Verbose,
                "sql_standard" => IntervalStyle::SqlStandard,
                "iso_8601" => IntervalStyle::Iso8601,
                _ => IntervalStyle::Postgres,
            },
            escaped_bytes: text("bytea_output") == "escape",
            float_digits: text("extra_float_digits").parse().ok().filter(|digits| *digits <= 0),
            has_legacy_floats: false,
        }
    }

    /// The default style with the float digits of cluster version 11, on which stored values may depend.
    pub fn with_legacy_floats() -> Self {
        Self { has_legacy_floats: true, ..Self::default() }
    }

    /// Completes a new value of `DateStyle` from this style and `order`. None if it is invalid.
    pub fn date_style(self, order: DateOrder, value: &str) -> Option<String> {
        self.dates.of_style(order, value).map(|(format, order)| format.style(order))
    }

    /// Runs `inner` with the default style and date order.
    pub fn with_defaults<T>(inner: impl FnOnce() -> T) -> T {
        let before = Self::default().make_current();
        let result = DateOrder::Mdy.within(inner);
        before.make_current();
        result
    }

    /// That of the running statement.
    pub fn current() -> Self {
        CURRENT.get()
    }

    /// Makes it the current style, and returns the previous one.
    pub(super) fn make_current(self) -> Self {
        CURRENT.replace(self)
    }

    /// Whether values of a type may have another text than by default.
    pub fn affects(self, ty: Type) -> bool {
        match ty.element().unwrap_or(ty) {
            Type::Interval => self.intervals != IntervalStyle::Postgres,
            Type::Date | Type::Timestamp | Type::Timestamptz => self.dates != DateFormat::Iso,
            Type::Bytea => self.escaped_bytes,
            Type::Float4 | Type::Float8 => self.float_digits.is_some() || self.has_legacy_floats,
            Type::Range(range) | Type::Multirange(range) => self.affects(range.subtype),
            ty if ty.is_record() => self != Self::default(),
            _ => false,
        }
    }

    /// Whether it changes how text is read as a type. With `sql_standard`, the leading sign of an interval applies to all its fields.
    pub fn affects_input(self, ty: Type) -> bool {
        self.intervals == IntervalStyle::SqlStandard && ty.contains(&|ty| ty == Type::Interval)
    }

    /// Formats a value that is not NULL.
    pub fn text(self, value: &Value, ty: Type) -> String {
        if self.affects(ty) { to_text(&self.formatted(value, ty), ty) } else { to_text(value, ty) }
    }

    /// Appends [`Self::text`]. The most common types need no allocation.
    pub fn write(self, value: &Value, ty: Type, out: &mut String) {
        let written = match value {
            Value::Int(number) if ty.is_integer() => write_integer(*number, out),
            Value::Numeric(number) => number.write(out),
            Value::Timestamp(at) if self.dates == DateFormat::Iso => {
                write_timestamp(*at, (ty == Type::Timestamptz).then(present).as_ref(), out)
            }
            Value::Json(json) => json.write_to(out),
            _ => out.write_str(&self.text(value, ty)),
        };
        written.unwrap_or_default();
    }

    /// Replaces each affected value, also in arrays, ranges and records, by its text.
    fn formatted(self, value: &Value, ty: Type) -> Value {
        match (value, self.float_digits) {
            (Value::Interval(interval), _) => Value::text(interval.styled(self.intervals)),
            (Value::Date(days), _) => Value::text(styled_date(*days, self.dates)),
            (Value::Timestamp(at), _) => Value::text(styled_timestamp(
                *at,
                (ty == Type::Timestamptz).then(present).as_ref(),
                self.dates,
            )),
            (Value::Bytes(bytes), _) if self.escaped_bytes => Value::text(escaped(bytes)),
            (Value::Float(number), Some(extra)) if number.is_finite() => {
                let digits = if ty == Type::Float4 { 6 } else { 15 } + i32::from(extra);
                Value::text(rounded(*number, digits.max(1)))
            }
            (Value::Float(number), None) if self.has_legacy_floats => {
                Value::text(legacy_float_text(*number, ty))
            }
            (Value::Array(array), _) => {
                let ty = ty.element().unwrap_or(ty);
                let elements = array.elements.iter().map(|element| self.formatted(element, ty)).collect();
                Value::Array(Arc::new(Array { dimensions: array.dimensions.clone(), elements }))
            }
            (Value::Range(ranges), _) => Value::Range(self.formatted_ranges(ranges, ty)),
            (Value::Multirange(ranges), _) => Value::Multirange(self.formatted_ranges(ranges, ty)),
            (Value::Record(fields), _) => {
                let attributes = ty.attributes().unwrap_or_default();
                let formatted = fields.iter().enumerate().map(|(at, field)| {
                    let declared = attributes.get(at);
                    self.formatted(
                        field,
                        declared.map_or_else(|| natural_type(field), |attribute| attribute.ty),
                    )
                });
                Value::Record(formatted.collect())
            }
            _ => value.clone(),
        }
    }

    fn formatted_ranges(self, ranges: &[Range], ty: Type) -> Arc<[Range]> {
        let bound =
            |value: &Value| self.formatted(value, ty.subtype().unwrap_or_else(|| natural_type(value)));
        let cut = |cut: &Cut| match cut {
            Cut::Below(value) => Cut::Below(bound(value)),
            Cut::Above(value) => Cut::Above(bound(value)),
            Cut::Start | Cut::End => cut.clone(),
        };
        ranges.iter().map(|range| Range { lower: cut(&range.lower), upper: cut(&range.upper) }).collect()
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
