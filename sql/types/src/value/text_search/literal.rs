//! The syntax of lexemes, which `tsvector` and `tsquery` share.

use crate::error::{Result, SqlError, state};

/// The longest lexeme, as in PostgreSQL. A longer word of a document is ignored.
pub(super) const LEXEME_BYTES_MAX: usize = 2046;

pub(super) fn check_lexeme(lexeme: &[u8]) -> Result<()> {
    if lexeme.contains(&0) {
        return Err(SqlError::new(state::UNTRANSLATABLE_CHARACTER, "a lexeme cannot contain a zero byte"));
    }
    if lexeme.len() <= LEXEME_BYTES_MAX {
        return Ok(());
    }
    let message = format!("word is too long ({} bytes, max {LEXEME_BYTES_MAX} bytes)", lexeme.len());
    Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message))
}

/// Consumes a prefix if it is there.
pub(super) fn eat(rest: &mut &str, prefix: char) -> bool {
    rest.strip_prefix(prefix).map(|after| *rest = after).is_some()
}

/// Consumes decimal digits. A large number saturates.
pub(super) fn take_number(rest: &mut &str) -> Option<usize> {
    let digits;
    (digits, *rest) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
    (!digits.is_empty()).then(|| digits.parse().unwrap_or(usize::MAX))
}

/// Consumes a quoted lexeme, or one that ends at a space, a colon or a delimiter. None if it is empty or unterminated.
pub(super) fn take_lexeme(rest: &mut &str, delimiters: &str) -> Option<String> {
    let (is_quoted, mut lexeme) = (eat(rest, '\''), String::new());
    loop {
        let mut characters = rest.chars();
        let ends = |next: char| {
            next.is_whitespace() || delimiters.contains(next) || next == ':' && !lexeme.is_empty()
        };
        match characters.next() {
            next if !is_quoted && next.is_none_or(ends) => break,
            Some('\'') if is_quoted => {
                *rest = characters.as_str();
                if characters.next() != Some('\'') {
                    break;
                }
                lexeme.push('\'');
            }
            Some('\\') => lexeme.push(characters.next()?),
            next => lexeme.push(next?),
        }
        *rest = characters.as_str();
    }
    Some(lexeme).filter(|lexeme| !lexeme.is_empty())
}

pub(super) fn write_lexeme(lexeme: &str, out: &mut String) {
    out.push('\'');
    for character in lexeme.chars() {
        out.extend(matches!(character, '\'' | '\\').then_some(character));
        out.push(character);
    }
    out.push('\'');
}

/// Consumes a lexeme of the binary formats, which a zero byte ends.
pub(super) fn take_terminated<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (lexeme, after) = rest.split_at(rest.iter().position(|byte| *byte == 0)?);
    *rest = &after[1..];
    Some(lexeme)
}

pub(super) fn take_bytes<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let (bytes, after) = rest.split_first_chunk()?;
    *rest = after;
    Some(*bytes)
}
