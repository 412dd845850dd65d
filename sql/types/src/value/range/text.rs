//! The text formats of ranges and multiranges.

use super::{Cut, Range, union};
use crate::budget::{STEP, spend};
use crate::data_types::{RangeType, Type};
use crate::error::{Result, SqlError, state};
use crate::value::record::{quoted, take_field};
use crate::value::{Value, from_text, natural_type, size, to_text};

const EMPTY: &str = "empty";

/// Each bound's text, if it has one, and whether it is inclusive.
type Bounds = [(Option<String>, bool); 2];

fn malformed(kind: &str, text: &str) -> SqlError {
    SqlError::new(state::INVALID_TEXT_REPRESENTATION, format!("malformed {kind} literal: \"{text}\""))
}

/// Splits off one range, which has no bounds if it is empty. None if it is malformed.
fn split_range(text: &str) -> Option<(Option<Bounds>, &str)> {
    let text = text.trim_ascii_start();
    if let Some((word, rest)) = text.split_at_checked(EMPTY.len())
        && word.eq_ignore_ascii_case(EMPTY)
    {
        return Some((None, rest.trim_ascii_start()));
    }

    let mut rest = text.strip_prefix(['[', '('])?;
    let (lower, ',') = take_field(&mut rest, ",)]")? else { return None };
    let (upper, end @ (')' | ']')) = take_field(&mut rest, ",)]")? else { return None };
    Some((Some([(lower, text.starts_with('[')), (upper, end == ']')]), rest.trim_ascii_start()))
}

fn range_of(bounds: Option<Bounds>, ty: &RangeType) -> Result<Option<Range>> {
    let Some([lower, upper]) = bounds else { return Ok(None) };
    let value = |text: Option<String>| text.map_or(Ok(Value::Null), |text| from_text(&text, ty.subtype));
    Range::new(Cut::lower(value(lower.0)?, lower.1), Cut::upper(value(upper.0)?, upper.1), ty)
}

pub(crate) fn parse_range(text: &str, ty: &RangeType) -> Result<Value> {
    let Some((bounds, "")) = split_range(text) else { return Err(malformed("range", text)) };
    range_of(bounds, ty).map(Value::range)
}

pub(crate) fn parse_multirange(text: &str, ty: &RangeType) -> Result<Value> {
    let malformed = || malformed("multirange", text);
    let inner =
        text.trim_ascii().strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).ok_or_else(malformed)?;

    let mut ranges = Vec::new();
    let mut next = Some(inner).filter(|inner| !inner.trim_ascii().is_empty());
    while let Some(rest) = next {
        spend(STEP).and(size::check(ranges.len() * size_of::<Range>()))?;
        let (bounds, rest) = split_range(rest).ok_or_else(malformed)?;
        ranges.extend(range_of(bounds, ty)?);
        next = if rest.is_empty() { None } else { Some(rest.strip_prefix(',').ok_or_else(malformed)?) };
    }
    Ok(Value::Multirange(union(ranges).into()))
}

pub(crate) fn range_text(range: Option<&Range>, ty: Type) -> String {
    let Some(range) = range else { return EMPTY.to_owned() };
    let bound = |cut: &Cut| {
        let text =
            cut.value().map(|value| to_text(value, ty.subtype().unwrap_or_else(|| natural_type(value))));
        text.map(|text| quoted(text, "()[],")).unwrap_or_default()
    };
    let start = if range.includes_lower() { '[' } else { '(' };
    let end = if range.includes_upper() { ']' } else { ')' };
    format!("{start}{},{}{end}", bound(&range.lower), bound(&range.upper))
}

pub(crate) fn multirange_text(ranges: &[Range], ty: Type) -> String {
    let ranges: Vec<String> = ranges.iter().map(|range| range_text(Some(range), ty)).collect();
    format!("{{{}}}", ranges.join(","))
}
