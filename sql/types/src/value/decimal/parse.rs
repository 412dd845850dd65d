//! The text input of `numeric`.

use super::long::{Long, overflow};
use super::{Decimal, POWERS};
use crate::error::{Result, SqlError, state};

impl Decimal {
    /// Reads a number, NaN or an infinity.
    ///
    /// # Errors
    /// `22P02` for other text, `22003` for too many digits.
    pub fn input(text: &str) -> Result<Self> {
        let trimmed = text.trim_ascii();
        if let Some(number) = Self::parse(trimmed) {
            return Ok(number);
        }
        match trimmed.to_ascii_lowercase().as_str() {
            "nan" => Ok(Self::NAN),
            "inf" | "+inf" | "infinity" | "+infinity" => Ok(Self::INFINITY),
            "-inf" | "-infinity" => Ok(Self::NEG_INFINITY),
            other if other.parse::<f64>().is_ok_and(|number| !number.is_nan()) => Err(overflow()),
            _ => Err(SqlError::new(
                state::INVALID_TEXT_REPRESENTATION,
                format!("invalid input syntax for type numeric: \"{text}\""),
            )),
        }
    }

    /// Reads a finite number.
    pub fn parse(text: &str) -> Option<Self> {
        Self::parse_short(text).or_else(|| Long::parse(text).map(Self::from))
    }

    /// Reads up to 18 digits with or without a point, and nothing else.
    fn parse_short(text: &str) -> Option<Self> {
        let number = text.strip_prefix('-').unwrap_or(text);
        let length = number.len() - usize::from(number.contains('.'));
        if !(1..POWERS.len()).contains(&length) {
            return None;
        }
        let (mut digits, mut scale) = (0, None);
        for byte in number.bytes() {
            match byte {
                b'0'..=b'9' => digits = digits * 10 + i64::from(byte - b'0'),
                b'.' if scale.is_none() => scale = Some(0),
                _ => return None,
            }
            if byte != b'.' {
                scale = scale.map(|scale: u32| scale + 1);
            }
        }
        Some(Self::new(if number.len() < text.len() { -digits } else { digits }, scale.unwrap_or(0)))
    }
}
