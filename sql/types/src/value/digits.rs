//! Writes decimal digits. `write!` costs several times as much, and results consist mostly of numbers.

use std::fmt::{Result, Write};

/// Writes a number with at least `width` digits. The width is at most 20.
#[inline]
pub(super) fn write_digits(mut number: u64, width: usize, out: &mut impl Write) -> Result {
    let mut digits = [b'0'; 20];
    let mut start = digits.len();
    while number > 0 {
        start -= 1;
        digits[start] += (number % 10) as u8;
        number /= 10;
    }
    let start = start.min(digits.len() - width.max(1));
    digits[start..].iter().try_for_each(|digit| out.write_char(char::from(*digit)))
}

#[inline]
pub(super) fn write_integer(number: i64, out: &mut impl Write) -> Result {
    if number < 0 {
        out.write_char('-')?;
    }
    write_digits(number.unsigned_abs(), 1, out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digits_match_the_standard_formatter() {
        for number in [0, 1, -1, 9, 10, -100, 999_999, i64::MAX, i64::MIN] {
            let (mut text, magnitude) = (String::new(), number.unsigned_abs());
            write_integer(number, &mut text).expect("fits");
            write_digits(magnitude, 6, &mut text).expect("fits");
            assert_eq!(text, format!("{number}{magnitude:06}"));
        }
    }
}
