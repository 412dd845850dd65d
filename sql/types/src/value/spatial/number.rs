//! Coordinates as text: the shortest digits that identify a number, rounded half to even.

use super::Position;

/// The most digits after the decimal point in WKT, unless a call asks for another number.
pub const DEFAULT_DIGITS: usize = 15;

/// About the length of a position with all its digits.
pub(super) const POSITION_TEXT_BYTES: usize = 64;

/// Rounds the text of a number that has no sign and no exponent.
fn rounded(text: &str, digits: usize) -> String {
    let Some(point) = text.find('.').filter(|point| text.len() - point - 1 > digits) else {
        return text.to_owned();
    };
    let (kept, dropped) = text.split_at(point + 1 + digits);
    let is_odd = kept.trim_end_matches('.').ends_with(['1', '3', '5', '7', '9']);

    let mut carry = dropped > "5" || dropped == "5" && is_odd;
    let mut kept = kept.as_bytes().to_vec();
    for digit in kept.iter_mut().rev().filter(|digit| digit.is_ascii_digit()) {
        (*digit, carry) =
            if carry && *digit == b'9' { (b'0', true) } else { (*digit + u8::from(carry), false) };
    }
    let text: String = carry.then_some(b'1').into_iter().chain(kept).map(char::from).collect();
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

fn write_number(number: f64, digits: usize, out: &mut String) {
    let magnitude = number.abs();
    let is_plain = magnitude == 0.0 || magnitude > 1e-8 && magnitude < 1e15;
    let shortest = if is_plain { magnitude.to_string() } else { format!("{magnitude:e}") };
    let (mantissa, exponent) = shortest.split_once('e').unwrap_or((&shortest, ""));
    let mantissa = rounded(mantissa, digits);

    out.extend((number < 0.0 && mantissa != "0").then_some('-'));
    out.push_str(&mantissa);
    if !is_plain {
        out.extend([if magnitude > 1.0 { "e+" } else { "e" }, exponent]);
    }
}

pub(super) fn write_position(
    position: Position,
    has_z: bool,
    digits: usize,
    separator: char,
    out: &mut String,
) {
    for (at, number) in position.ordinates(has_z).enumerate() {
        out.extend((at > 0).then_some(separator));
        write_number(number, digits, out);
    }
}
