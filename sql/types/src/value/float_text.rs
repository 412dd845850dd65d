//! The text of floating-point numbers.

use crate::data_types::Type;

/// The significant digits up to which the shortest text of a number is unique, and the power of two from which all numbers are even integers.
fn limits(ty: Type) -> (usize, f64) {
    if ty == Type::Float4 { (6, 2_f64.powi(24)) } else { (15, 2_f64.powi(53)) }
}

/// The digits of a number in Rust's scientific notation, and the exponent of the first.
fn split(scientific: &str) -> (String, i32) {
    let (digits, exponent) = scientific.split_once('e').unwrap_or((scientific, "0"));
    (digits.replace('.', ""), exponent.parse().unwrap_or_default())
}

/// Rust's shortest text of a positive number.
fn shortest(number: f64, ty: Type) -> String {
    if ty == Type::Float4 { format!("{:e}", number as f32) } else { format!("{number:e}") }
}

/// Whether a text is nearer to a positive number than to its neighbors.
fn is_nearest(scientific: &str, number: f64, ty: Type) -> bool {
    let (parsed, neighbors) = match (ty, number as f32) {
        (Type::Float4, single) => {
            (scientific.parse::<f32>().map(f64::from), [single.next_down(), single.next_up()].map(f64::from))
        }
        _ => (scientific.parse(), [number.next_down(), number.next_up()]),
    };
    // Only an integer below this can be halfway with at most 17 digits.
    let is_halfway = (limits(ty).1..u128::MAX as f64).contains(&number) && {
        let (digits, exponent) = split(scientific);
        let scale = u32::try_from(exponent + 1 - digits.len() as i32)
            .ok()
            .and_then(|zeros| 10_u128.checked_pow(zeros));
        let exact =
            digits.parse::<u128>().ok().zip(scale).and_then(|(digits, scale)| digits.checked_mul(scale));
        neighbors.iter().any(|other| exact == Some((number as u128).midpoint(*other as u128)))
    };
    parsed == Ok(number) && !is_halfway
}

/// Unlike Rust, PostgreSQL rounds a tie to an even digit, and never writes a text that is halfway to a neighbor.
fn shortest_in_postgres(number: f64, ty: Type) -> String {
    let (own, (unique_digits, even_integers)) = (shortest(number, ty), limits(ty));
    let count = own.bytes().take_while(|byte| *byte != b'e').filter(u8::is_ascii_digit).count();
    if count <= unique_digits && number < even_integers {
        return own;
    }
    let rounded = |count: usize| format!("{number:.*e}", count - 1);
    let mut candidates = [rounded(count), own.clone()].into_iter().chain((count + 1..=17).map(rounded));
    candidates.find(|text| is_nearest(text, number, ty)).unwrap_or(own)
}

fn text_with(shortest: fn(f64, Type) -> String, number: f64, ty: Type) -> String {
    if number.is_nan() {
        return "NaN".to_owned();
    }
    let sign = if number.is_sign_negative() { "-" } else { "" };
    let number = if ty == Type::Float4 { f64::from(number as f32) } else { number }.abs();
    if number.is_infinite() {
        return format!("{sign}Infinity");
    }
    let (digits, exponent) = split(&shortest(number, ty));
    let whole = (exponent + 1).max(0) as usize;
    match exponent {
        -4..0 => format!("{sign}0.{digits:0>width$}", width = digits.len() + (-1 - exponent) as usize),
        0.. if whole <= limits(ty).0 && whole >= digits.len() => format!("{sign}{digits:0<whole$}"),
        0.. if whole <= limits(ty).0 => format!("{sign}{}.{}", &digits[..whole], &digits[whole..]),
        _ => {
            let ((first, rest), exponent_sign) = (digits.split_at(1), if exponent < 0 { '-' } else { '+' });
            let point = if rest.is_empty() { "" } else { "." };
            format!("{sign}{first}{point}{rest}e{exponent_sign}{:02}", exponent.abs())
        }
    }
}

/// The shortest text that round-trips, as PostgreSQL writes it.
pub(super) fn float_text(number: f64, ty: Type) -> String {
    text_with(shortest_in_postgres, number, ty)
}

/// The shortest text that round-trips, with the digits of cluster version 11.
pub(super) fn legacy_float_text(number: f64, ty: Type) -> String {
    text_with(shortest, number, ty)
}
