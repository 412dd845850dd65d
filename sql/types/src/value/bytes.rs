//! Bytes as text.

use crate::error::{Result, SqlError, state};

/// Writes bytes as PostgreSQL does: `\x` and two digits each.
pub(super) fn write(bytes: &[u8]) -> String {
    let mut out = String::with_capacity(2 + 2 * bytes.len());
    out.push_str("\\x");
    for byte in bytes {
        out.push(char::from_digit(u32::from(byte >> 4), 16).unwrap_or('0'));
        out.push(char::from_digit(u32::from(byte & 15), 16).unwrap_or('0'));
    }
    out
}

/// Reads the hex format `\x6162` or the escape format `ab\000`.
pub(super) fn read(text: &str) -> Result<Vec<u8>> {
    let (bytes, state) = match text.strip_prefix("\\x") {
        Some(digits) => (read_hex(digits), state::INVALID_PARAMETER_VALUE),
        None => (read_escaped(text), state::INVALID_TEXT_REPRESENTATION),
    };
    bytes.ok_or_else(|| SqlError::new(state, "invalid input syntax for type bytea"))
}

pub(super) fn read_hex(digits: &str) -> Option<Vec<u8>> {
    let digits: Vec<u8> = digits.bytes().filter(|byte| !byte.is_ascii_whitespace()).collect();
    digits.chunks(2).map(|pair| Some((digit(pair[0], 16)? << 4 | digit(*pair.get(1)?, 16)?) as u8)).collect()
}

fn read_escaped(text: &str) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(text.len());
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => match bytes.next()? {
                b'\\' => out.push(b'\\'),
                first => {
                    let [second, third] = [bytes.next()?, bytes.next()?];
                    let value = digit(first, 8)? << 6 | digit(second, 8)? << 3 | digit(third, 8)?;
                    out.push(u8::try_from(value).ok()?);
                }
            },
            plain => out.push(plain),
        }
    }
    Some(out)
}

fn digit(byte: u8, radix: u32) -> Option<u32> {
    char::from(byte).to_digit(radix)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hex_and_escape_formats_are_parsed() {
        assert_eq!(read("\\x61 62"), Ok(b"ab".to_vec()));
        assert_eq!(read("a\\142\\\\"), Ok(b"ab\\".to_vec()));
        assert_eq!(write(b"ab\xff"), "\\x6162ff");
        for text in ["\\x6", "\\xzz", "\\1", "\\999"] {
            assert_eq!(read(text).ok(), None, "{text}");
        }
    }
}
