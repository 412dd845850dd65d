//! Decodes identifiers, string constants and numbers.

/// A decoded value, or the message of a syntax error.
type Decoded = Result<String, &'static str>;

const INVALID_UNICODE: &str = "invalid Unicode escape value";
const INVALID_PAIR: &str = "invalid Unicode surrogate pair";
const UNTERMINATED: &str = "unterminated quoted string";

fn between<'a>(text: &'a str, quote: &str) -> Result<&'a str, &'static str> {
    text.strip_prefix(quote).and_then(|rest| rest.strip_suffix(quote)).ok_or(UNTERMINATED)
}

fn without_unicode_prefix(text: &str) -> Option<&str> {
    text.strip_prefix(['u', 'U'])?.strip_prefix('&')
}

/// Decodes an identifier. `escape` is the character of a `UESCAPE` clause.
pub(crate) fn name(text: &str, escape: Option<char>) -> Decoded {
    if !text.ends_with('"') {
        return Ok(text.to_lowercase());
    }
    let unicode = without_unicode_prefix(text);
    let name = between(unicode.unwrap_or(text), "\"")?.replace("\"\"", "\"");
    if unicode.is_some() { unicode_escapes(&name, escape.unwrap_or('\\')) } else { Ok(name) }
}

/// Decodes a string constant, whose later parts continue the first on other lines.
pub(crate) fn string(parts: &[&str], escape: Option<char>) -> Decoded {
    let first = parts.first().copied().unwrap_or_default();
    if let Some(rest) = first.strip_prefix('$') {
        let tag = &first[..rest.find('$').ok_or(UNTERMINATED)? + 2];
        return between(first, tag).map(str::to_owned);
    }
    let has_backslashes = first.starts_with(['e', 'E']);
    let mut value = String::new();
    for part in parts {
        let inner = between(&part[part.find('\'').ok_or(UNTERMINATED)?..], "'")?;
        match has_backslashes {
            true => value.push_str(&backslash_escapes(inner)?),
            false if value.is_empty() => value = inner.replace("''", "'"),
            false => value.push_str(&inner.replace("''", "'")),
        }
    }
    match without_unicode_prefix(first) {
        Some(_) => unicode_escapes(&value, escape.unwrap_or('\\')),
        None => Ok(value),
    }
}

/// Reads between `least` and `most` digits.
fn digits(rest: &mut &str, radix: u32, least: usize, most: usize) -> Option<u32> {
    let count = rest.bytes().take(most).take_while(|&byte| char::from(byte).is_digit(radix)).count();
    let (digits, tail) = rest.split_at(count);
    let number = u32::from_str_radix(digits, radix).ok().filter(|_| count >= least)?;
    *rest = tail;
    Some(number)
}

/// Returns the character of a code point. `low` reads the second half of a surrogate pair.
fn character(code: Option<u32>, low: impl FnOnce() -> Option<u32>) -> Result<char, &'static str> {
    let code = match code.ok_or("invalid Unicode escape")? {
        high @ 0xD800..0xDC00 => {
            let low = low().filter(|low| (0xDC00..0xE000).contains(low)).ok_or(INVALID_PAIR)?;
            0x10000 + ((high - 0xD800) << 10) + (low - 0xDC00)
        }
        0xDC00..0xE000 => return Err(INVALID_PAIR),
        code => code,
    };
    char::from_u32(code).filter(|&character| character != '\0').ok_or(INVALID_UNICODE)
}

fn unicode_escapes(mut rest: &str, escape: char) -> Decoded {
    fn code(rest: &mut &str) -> Option<u32> {
        let count = if rest.starts_with('+') { 6 } else { 4 };
        *rest = rest.strip_prefix('+').unwrap_or(rest);
        digits(rest, 16, count, count)
    }

    let mut value = String::with_capacity(rest.len());
    while let Some((before, after)) = rest.split_once(escape) {
        value.push_str(before);
        rest = after;
        if let Some(after) = rest.strip_prefix(escape) {
            rest = after;
            value.push(escape);
            continue;
        }
        value.push(character(code(&mut rest), || {
            rest = rest.strip_prefix(escape)?;
            code(&mut rest)
        })?);
    }
    Ok(value + rest)
}

/// The message for escapes that do not form valid text. Its SQLSTATE is not that of a syntax error.
pub(crate) const INVALID_BYTES: &str = "invalid byte sequence for encoding \"UTF8\"";

fn backslash_escapes(mut rest: &str) -> Decoded {
    fn code(rest: &mut &str) -> Option<u32> {
        let count = if rest.starts_with('u') { 4 } else { 8 };
        *rest = rest.strip_prefix(['u', 'U'])?;
        digits(rest, 16, count, count)
    }

    let mut bytes = Vec::with_capacity(rest.len());
    while let Some(at) = rest.find(['\\', '\'']) {
        bytes.extend(&rest.as_bytes()[..at]);
        rest = &rest[at + 1..];
        let next = rest.chars().next().ok_or(UNTERMINATED)?;
        let mut hexadecimal = &rest[next.len_utf8()..];
        if let Some(byte) = digits(&mut rest, 8, 1, 3) {
            bytes.push(byte as u8);
        } else if let Some(byte) = digits(&mut hexadecimal, 16, 1, 2).filter(|_| next == 'x') {
            bytes.push(byte as u8);
            rest = hexadecimal;
        } else {
            let decoded = if matches!(next, 'u' | 'U') {
                character(code(&mut rest), || {
                    rest = rest.strip_prefix('\\')?;
                    code(&mut rest)
                })?
            } else {
                rest = &rest[next.len_utf8()..];
                match next {
                    'b' => '\u{8}',
                    'f' => '\u{c}',
                    'n' => '\n',
                    'r' => '\r',
                    't' => '\t',
                    other => other,
                }
            };
            bytes.extend(decoded.encode_utf8(&mut [0; 4]).as_bytes());
        }
    }
    bytes.extend(rest.as_bytes());
    String::from_utf8(bytes).ok().filter(|value| !value.contains('\0')).ok_or(INVALID_BYTES)
}

/// Returns a numeric constant in decimal digits, without underscores.
pub(crate) fn number(text: &str) -> Decoded {
    let digits = text.replace('_', "");
    let radix = match digits.as_bytes() {
        [b'0', b'x' | b'X', ..] => 16,
        [b'0', b'o' | b'O', ..] => 8,
        [b'0', b'b' | b'B', ..] => 2,
        _ => return Ok(digits),
    };
    let number = u128::from_str_radix(&digits[2..], radix).map_err(|_| "integer constant is too large")?;
    Ok(number.to_string())
}

/// Whether a word is a unit of intervals that cannot follow an interval constant in PostgreSQL.
pub(crate) fn is_interval_unit(word: &str) -> bool {
    const UNITS: &str = "years months week weeks days hours minutes seconds millisecond milliseconds microsecond microseconds decade \
        century millennium";
    UNITS.split(' ').any(|unit| word.eq_ignore_ascii_case(unit))
}

/// Whether the text of an interval constant is a number without a unit.
pub(crate) fn is_plain_number(text: &str) -> bool {
    text.trim().parse::<f64>().is_ok() && text.bytes().all(|byte| b"0123456789+-. ".contains(&byte))
}
