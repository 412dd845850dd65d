//! `bit` and `bit varying`.

use crate::data_types::Type;
use crate::error::{Result, SqlError, state};
use crate::value::binary::invalid;
use crate::value::{Scalar, size};

/// A bit string, the leftmost bit first.
#[derive(Debug, Clone)]
pub struct Bits(pub Vec<bool>);

/// Packs bits into the high end of a byte.
fn packed(bits: &[bool]) -> u8 {
    bits.iter().enumerate().fold(0, |byte, (at, bit)| byte | u8::from(*bit) << (7 - at))
}

impl Scalar for Bits {
    const TYPE: Type = Type::Varbit;

    fn parse(text: &str) -> Result<Self> {
        let (digits, width, kind) = match text.strip_prefix(['x', 'X']) {
            Some(digits) => (digits, 4, "hexadecimal"),
            None => (text.strip_prefix(['b', 'B']).unwrap_or(text), 1, "binary"),
        };
        size::announce(digits.len() * width)?;

        let mut bits = Vec::with_capacity(digits.len() * width);
        for digit in digits.chars() {
            let number = digit.to_digit(1 << width).ok_or_else(|| {
                SqlError::new(
                    state::INVALID_TEXT_REPRESENTATION,
                    format!("\"{digit}\" is not a valid {kind} digit"),
                )
            })?;
            bits.extend((0..width).rev().map(|shift| number >> shift & 1 == 1));
        }
        Ok(Self(bits))
    }

    fn text(&self) -> String {
        self.0.iter().map(|bit| if *bit { '1' } else { '0' }).collect()
    }

    fn read_binary(bytes: &[u8]) -> Result<Self> {
        let (length, bytes) = bytes.split_first_chunk().ok_or_else(|| invalid(Self::TYPE))?;
        let length = u32::from_be_bytes(*length) as usize;
        if length.div_ceil(8) != bytes.len() {
            return Err(invalid(Self::TYPE));
        }
        size::announce(length)?;
        Ok(Self((0..length).map(|at| bytes[at / 8] >> (7 - at % 8) & 1 == 1).collect()))
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        out.extend((self.0.len() as u32).to_be_bytes());
        out.extend(self.0.chunks(8).map(packed));
    }

    /// Seven bits per byte, so that zero can end them. The length orders strings that differ only in trailing zeros.
    fn write_key(&self, out: &mut Vec<u8>) {
        out.extend(self.0.chunks(7).map(|bits| packed(bits) | 1));
        out.extend([0, ((self.0.len() + 6) % 7) as u8]);
    }

    fn weight(&self) -> usize {
        size_of::<Self>() + self.0.len()
    }
}
