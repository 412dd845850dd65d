//! `to_char` of numbers.

use super::{Function, f, float_at, int_at, text_at};
use crate::error::{Result, SqlError};
use crate::types::Type::{Float8, Int8, Numeric, Text};
use crate::value::{Decimal, Value};

/// A part of a format.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Part<'a> {
    /// A digit; zeros are shown from the first one on that is `0` and not `9`.
    Digit {
        zero: bool,
    },
    Point,
    Comma,
    /// `S`: the sign, beside the number.
    Sign,
    /// `MI`: a minus, or a blank.
    Minus,
    /// `SG`: a plus or a minus.
    Either,
    /// `PR`: negative numbers stand in `<>`.
    Angles,
    /// Stands there as it is.
    Other(&'a str),
}

const PARTS: [(&str, Part<'static>); 11] = [
    ("MI", Part::Minus),
    ("SG", Part::Either),
    ("PR", Part::Angles),
    ("9", Part::Digit { zero: false }),
    ("0", Part::Digit { zero: true }),
    (".", Part::Point),
    ("D", Part::Point),
    (",", Part::Comma),
    ("G", Part::Comma),
    ("S", Part::Sign),
    ("s", Part::Sign),
];

/// Bytes of a format at the most.
const FORMAT_BYTES_MAX: usize = 1000;

/// What is not supported.
const OTHERS: [&str; 8] = ["EEEE", "RN", "rn", "TH", "th", "PL", "L", "V"];

fn parts(format: &str) -> Result<(Vec<Part<'_>>, bool)> {
    if format.len() > FORMAT_BYTES_MAX {
        return Err(SqlError::new("54000", format!("a format has at most {FORMAT_BYTES_MAX} bytes")));
    }
    let (mut parts, mut is_trimmed, mut rest) = (Vec::new(), false, format);
    while let Some(first) = rest.chars().next() {
        if let Some(after) = rest.strip_prefix("FM") {
            (is_trimmed, rest) = (true, after);
        } else if let Some(other) = OTHERS.iter().find(|other| rest.starts_with(**other)) {
            return Err(SqlError::unsupported(format!("the pattern \"{other}\" of to_char for numbers")));
        } else if let Some((pattern, part)) = PARTS.iter().find(|(pattern, _)| rest.starts_with(pattern)) {
            parts.push(*part);
            rest = &rest[pattern.len()..];
        } else if let Some(quoted) = rest.strip_prefix('"') {
            let (text, after) = quoted.split_once('"').unwrap_or((quoted, ""));
            parts.push(Part::Other(text));
            rest = after;
        } else {
            let (text, after) = rest.split_at(first.len_utf8());
            parts.push(Part::Other(text));
            rest = after;
        }
    }
    if parts.iter().filter(|part| **part == Part::Point).count() > 1 {
        return Err(SqlError::new("42601", "multiple decimal points"));
    }
    Ok((parts, is_trimmed))
}

/// `written` writes the number with so many digits behind the point.
fn to_char(format: &str, written: impl Fn(usize) -> String) -> Result<Value> {
    let (parts, is_trimmed) = parts(format)?;
    let point = parts.iter().position(|part| *part == Part::Point).unwrap_or(parts.len());
    // Of each digit, whether it is `0`.
    let zeros = |parts: &[Part<'_>]| -> Vec<bool> {
        parts
            .iter()
            .filter_map(|part| if let Part::Digit { zero } = part { Some(*zero) } else { None })
            .collect()
    };
    let (zeros_before, zeros_after) = (zeros(&parts[..point]), zeros(&parts[point..]));
    let (before, after) = (zeros_before.len(), zeros_after.len());
    let text = written(after);
    let is_negative = text.starts_with('-');
    let text = text.trim_start_matches('-');
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let last_zero = zeros_after.iter().rposition(|zero| *zero).map_or(0, |at| at + 1);
    let last = if is_trimmed { fraction.trim_end_matches('0').len().max(last_zero) } else { after };
    // Something must be left of a zero.
    let whole = if whole == "0" && after > 0 && last > 0 { "" } else { whole };
    let is_too_long = whole.len() > before;
    let last = if is_too_long { after } else { last };
    let filler = "#".repeat(before);
    let whole = if is_too_long { filler.as_str() } else { whole };
    // What is a blank, and where zeros that stand for nothing are left out behind the point.
    let first = before - whole.len();
    let first = first.min(zeros_before.iter().position(|zero| *zero).unwrap_or(before));
    let has_sign_of_its_own =
        parts.iter().any(|part| matches!(part, Part::Sign | Part::Minus | Part::Either | Part::Angles));
    let sign_comes_last = parts
        .iter()
        .rposition(|part| *part == Part::Sign)
        .is_some_and(|sign| !zeros(&parts[..sign]).is_empty());
    let in_angles = parts.contains(&Part::Angles);
    let sign = match (is_negative, is_trimmed) {
        _ if sign_comes_last => "",
        (true, _) if in_angles => "<",
        (_, false) if in_angles => " ",
        _ if parts.contains(&Part::Sign) => {
            if is_negative {
                "-"
            } else {
                "+"
            }
        }
        _ if has_sign_of_its_own => "",
        (true, _) => "-",
        (false, false) => " ",
        (false, true) => "",
    };
    let (mut out, mut at, mut has_begun, mut is_behind) = (String::new(), 0, false, false);
    let mut begin = |out: &mut String| {
        if !std::mem::replace(&mut has_begun, true) {
            out.push_str(sign);
        }
    };
    for part in &parts {
        match part {
            Part::Digit { .. } if is_behind => {
                if at < last {
                    let digit = if is_too_long { "#" } else { &fraction[at..=at] };
                    out.push_str(digit);
                }
                at += 1;
            }
            Part::Digit { .. } => {
                if at < first {
                    if !is_trimmed {
                        out.push(' ');
                    }
                } else {
                    begin(&mut out);
                    let digit = at.checked_sub(before - whole.len()).map_or("0", |at| &whole[at..=at]);
                    out.push_str(digit);
                }
                at += 1;
            }
            Part::Point => {
                begin(&mut out);
                out.push('.');
                (is_behind, at) = (true, 0);
            }
            Part::Comma if at > first => out.push(','),
            Part::Comma if is_trimmed => {}
            Part::Comma => out.push(' '),
            Part::Sign if sign_comes_last => out.push(if is_negative { '-' } else { '+' }),
            Part::Sign => {}
            Part::Either => out.push(if is_negative { '-' } else { '+' }),
            Part::Minus if is_negative => out.push('-'),
            Part::Minus if is_trimmed => {}
            Part::Minus => out.push(' '),
            Part::Angles if is_negative => out.push('>'),
            Part::Angles if is_trimmed => {}
            Part::Angles => out.push(' '),
            Part::Other(text) => out.push_str(text),
        }
    }
    Ok(Value::text(out))
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("to_char", &[Numeric, Text], Text, |args, _| match args.first() {
        Some(Value::Numeric(number)) => to_char(text_at(args, 1), |digits| {
            number.round(digits as i64).with_scale(digits as u32).to_string()
        }),
        _ => Ok(Value::Null),
    }),
    f("to_char", &[Int8, Text], Text, |args, _| {
        let number = Decimal::from(int_at(args, 0));
        to_char(text_at(args, 1), |digits| number.with_scale(digits as u32).to_string())
    }),
    f("to_char", &[Float8, Text], Text, |args, _| {
        let number = float_at(args, 0);
        if !number.is_finite() {
            return Err(SqlError::unsupported(format!("to_char of {number}")));
        }
        to_char(text_at(args, 1), |digits| format!("{number:.digits$}"))
    }),
];
