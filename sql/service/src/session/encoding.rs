//! Conversion between the client's encoding and UTF-8, in which all text is stored.

use bytes::Bytes;
use std::borrow::Cow;
use trandb_sql::session::Prepared;
use trandb_sql::types::Type;
use trandb_sql::value::{Value, from_binary, to_binary, to_text};
use trandb_sql::{Result, SqlError, state};

/// The encoding of the text that a client sends and receives.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Encoding {
    /// `UTF8`, and `SQL_ASCII`, which asks for no conversion.
    #[default]
    Utf8,
    /// `LATIN1`.
    Latin1,
}

/// Text from the client.
pub fn decode(bytes: &[u8], encoding: Encoding) -> Result<Cow<'_, str>> {
    if bytes.contains(&0) {
        return Err(invalid_byte(0));
    }
    match encoding {
        Encoding::Latin1 if !bytes.is_ascii() => Ok(bytes.iter().copied().map(char::from).collect()),
        _ => std::str::from_utf8(bytes)
            .map(Cow::Borrowed)
            .map_err(|error| invalid_byte(bytes[error.valid_up_to()])),
    }
}

fn invalid_byte(byte: u8) -> SqlError {
    let message = format!("invalid byte sequence for encoding \"UTF8\": 0x{byte:02x}");
    SqlError::new(state::CHARACTER_NOT_IN_REPERTOIRE, message)
}

/// Data for the client, from bytes that are UTF-8.
#[inline]
pub fn encode(text: &[u8], encoding: Encoding) -> Result<Cow<'_, [u8]>> {
    if encoding == Encoding::Utf8 || text.is_ascii() {
        return Ok(Cow::Borrowed(text));
    }
    let byte = |character: char| {
        u8::try_from(character).map_err(|_| {
            let message =
                format!("character U+{:04X} has no equivalent in encoding \"LATIN1\"", character as u32);
            SqlError::new(state::UNTRANSLATABLE_CHARACTER, message)
        })
    };
    String::from_utf8_lossy(text).chars().map(byte).collect::<Result<Vec<u8>>>().map(Cow::Owned)
}

/// A name or message for the client, with `?` for characters that its encoding lacks.
pub fn encode_lossy(text: &str, encoding: Encoding) -> Cow<'_, [u8]> {
    match encoding {
        Encoding::Utf8 => Cow::Borrowed(text.as_bytes()),
        Encoding::Latin1 => text.chars().map(|character| u8::try_from(character).unwrap_or(b'?')).collect(),
    }
}

/// A piece of `COPY` data in text format, as UTF-8. It may end within a character.
pub(super) fn decode_copy_data(data: Bytes, encoding: Encoding) -> Result<Bytes> {
    match encoding {
        Encoding::Utf8 if data.contains(&0) => Err(invalid_byte(0)),
        Encoding::Utf8 => Ok(data),
        Encoding::Latin1 => Ok(decode(&data, encoding)?.into_owned().into()),
    }
}

/// A parameter in binary format.
pub(super) fn decode_binary(bytes: Bytes, ty: Type, encoding: Encoding) -> Result<Value> {
    if encoding == Encoding::Latin1 && is_plain_text(ty) {
        return from_binary(decode(&bytes, encoding)?.into_owned().into(), ty);
    }
    let value = from_binary(bytes, ty)?;
    check_nested_text(&value, ty, encoding)?;
    Ok(value)
}

/// Replaces `out` with a column in binary format.
pub fn encode_binary(value: &Value, ty: Type, encoding: Encoding, out: &mut Vec<u8>) -> Result<()> {
    out.clear();
    to_binary(value, ty, out)?;
    if encoding == Encoding::Latin1 && is_plain_text(ty) {
        *out = encode(out, encoding)?.into_owned();
        return Ok(());
    }
    check_nested_text(value, ty, encoding)
}

/// Whether the type's binary format is its text, apart from a version byte.
fn is_plain_text(ty: Type) -> bool {
    use Type::{Char, Enum, Json, Jsonb, Name, OneChar, Text, Unknown, Varchar};
    matches!(ty, Unknown | Text | Varchar | Char | OneChar | Name | Json | Jsonb | Enum(_))
        || matches!(ty, Type::Ltree | Type::Lquery | Type::Ltxtquery)
}

/// Text within binary arrays and records is not converted, so it must need no conversion.
fn check_nested_text(value: &Value, ty: Type, encoding: Encoding) -> Result<()> {
    let is_nested = matches!(value, Value::Array(_) | Value::Record(_)) || ty == Type::Hstore;
    if encoding == Encoding::Latin1 && is_nested && !to_text(value, ty).is_ascii() {
        return Err(unconverted("non-ASCII text within a binary array, record or hstore"));
    }
    Ok(())
}

/// Refuses a `COPY` whose data could not be converted.
pub(super) fn check_statement(prepared: &Prepared, encoding: Encoding) -> Result<()> {
    if encoding == Encoding::Latin1 && prepared.is_raw_copy() {
        return Err(unconverted("COPY with FORMAT binary or ENCODING"));
    }
    Ok(())
}

fn unconverted(what: &str) -> SqlError {
    SqlError::unsupported(format!("{what} in client encoding LATIN1")).hint("Set client_encoding to UTF8.")
}
