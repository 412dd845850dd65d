//! Functions of `bytea`.

use super::{Function, f, int_at, invalid, text_at};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use trandb_sql_types::data_types::Type::{Bytea, Int4, Int8, Text};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Value, from_text, to_text};

/// The line length of PostgreSQL's encoded output.
const LINE: usize = 76;

pub(super) fn bytes_at(args: &[Value], at: usize) -> &[u8] {
    if let Some(Value::Bytes(bytes)) = args.get(at) { bytes } else { &[] }
}

fn bytes(bytes: &[u8]) -> Result<Value> {
    Ok(Value::Bytes(bytes.into()))
}

fn encode(bytes: &[u8], format: &str) -> Result<Value> {
    match format.to_lowercase().as_str() {
        "escape" => {
            let escaped = |byte: &u8| match *byte {
                b'\\' => r"\\".to_owned(),
                1..128 => char::from(*byte).to_string(),
                _ => format!("\\{byte:03o}"),
            };
            Ok(Value::text(bytes.iter().map(escaped).collect::<String>()))
        }
        "hex" => Ok(Value::text(to_text(&Value::Bytes(bytes.into()), Bytea)[2..].to_owned())),
        "base64" => {
            let text = STANDARD.encode(bytes);
            let lines = text.as_bytes().chunks(LINE).map(String::from_utf8_lossy);
            Ok(Value::text(lines.collect::<Vec<_>>().join("\n")))
        }
        _ => Err(invalid(format!("unrecognized encoding: \"{format}\""))),
    }
}

fn decode(text: &str, format: &str) -> Result<Value> {
    match format.to_lowercase().as_str() {
        "escape" if text.starts_with(r"\x") => {
            Err(SqlError::new(state::INVALID_TEXT_REPRESENTATION, "invalid input syntax for type bytea"))
        }
        "escape" => from_text(text, Bytea),
        "hex" => from_text(&format!("\\x{text}"), Bytea).map_err(|error| invalid(error.to_string())),
        "base64" => {
            let text: String = text.chars().filter(|character| !character.is_whitespace()).collect();
            let decoded = STANDARD.decode(text);
            bytes(&decoded.map_err(|error| invalid(format!("invalid base64: {error}")))?)
        }
        _ => Err(invalid(format!("unrecognized encoding: \"{format}\""))),
    }
}

/// The substring from a 1-based position, with an optional length.
fn part(args: &[Value]) -> Result<Value> {
    let (all, from) = (bytes_at(args, 0), int_at(args, 1));
    let end = match args.get(2) {
        None => i64::MAX,
        Some(_) if int_at(args, 2) < 0 => {
            return Err(SqlError::new("22011", "negative substring length not allowed"));
        }
        Some(_) => from.saturating_add(int_at(args, 2)),
    };
    let place = |at: i64| usize::try_from(at - 1).unwrap_or(0).min(all.len());
    bytes(all.get(place(from)..place(end)).unwrap_or_default())
}

fn latin1(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}

/// Replaces each `bytea` by a text with one character per byte, so that a string function applies to it.
pub(super) fn as_texts(args: &[Value]) -> Vec<Value> {
    args.iter()
        .map(|arg| if let Value::Bytes(bytes) = arg { Value::text(latin1(bytes)) } else { arg.clone() })
        .collect()
}

/// Undoes [`as_texts`] for a result.
pub(super) fn as_bytes(text: Value) -> Value {
    Value::Bytes(text.as_text().unwrap_or_default().chars().map(|character| character as u8).collect())
}

/// The byte and the mask of the field of `width` bits whose index is the second argument.
fn locate(args: &[Value], width: i64) -> Result<(usize, u8)> {
    let (count, index) = (bytes_at(args, 0).len() as i64 * 8 / width, int_at(args, 1));
    if !(0..count).contains(&index) {
        return Err(SqlError::new(
            state::ARRAY_SUBSCRIPT_ERROR,
            format!("index {index} out of valid range, 0..{}", count - 1),
        ));
    }
    Ok(((index * width / 8) as usize, (u8::MAX >> (8 - width)) << (index * width % 8)))
}

fn get_bits(args: &[Value], width: i64) -> Result<Value> {
    let (at, mask) = locate(args, width)?;
    Ok(Value::Int(((bytes_at(args, 0)[at] & mask) >> mask.trailing_zeros()).into()))
}

fn set_bits(args: &[Value], width: i64) -> Result<Value> {
    let ((at, mask), mut all, new) = (locate(args, width)?, bytes_at(args, 0).to_vec(), int_at(args, 2));
    if width == 1 && !matches!(new, 0 | 1) {
        return Err(invalid("new bit must be 0 or 1"));
    }
    all[at] = all[at] & !mask | (new as u8) << mask.trailing_zeros();
    bytes(&all)
}

/// Whether an encoding is `LATIN1` rather than `UTF8`. Others are accepted for ASCII data, which all of them share.
fn is_latin1(encoding: &str, data: &[u8]) -> Result<bool> {
    match encoding.to_lowercase().replace(['-', '_'], "").as_str() {
        "utf8" | "unicode" | "sqlascii" => Ok(false),
        "latin1" | "iso88591" => Ok(true),
        _ if data.is_ascii() => Ok(false),
        _ => Err(SqlError::unsupported(format!("the encoding \"{encoding}\""))),
    }
}

fn convert_from(args: &[Value]) -> Result<String> {
    let data = bytes_at(args, 0);
    let text = if is_latin1(text_at(args, 1), data)? {
        Some(latin1(data))
    } else {
        String::from_utf8(data.to_vec()).ok()
    };
    text.filter(|text| !text.contains('\0')).ok_or_else(|| {
        SqlError::new(state::CHARACTER_NOT_IN_REPERTOIRE, "invalid byte sequence for encoding \"UTF8\"")
    })
}

fn convert_to(text: &str, encoding: &str) -> Result<Value> {
    if !is_latin1(encoding, text.as_bytes())? {
        return bytes(text.as_bytes());
    }
    let byte = |character| {
        u8::try_from(character).map_err(|_| {
            SqlError::new(
                state::UNTRANSLATABLE_CHARACTER,
                format!("character \"{character}\" has no equivalent in LATIN1"),
            )
        })
    };
    text.chars().map(byte).collect::<Result<_>>().map(Value::Bytes)
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("encode", &[Bytea, Text], Text, |args, _| encode(bytes_at(args, 0), text_at(args, 1))),
    f("decode", &[Text, Text], Bytea, |args, _| decode(text_at(args, 0), text_at(args, 1))),
    f("bit_length", &[Bytea], Int4, |args, _| Ok(Value::Int(bytes_at(args, 0).len() as i64 * 8))),
    f("bit_count", &[Bytea], Int8, |args, _| {
        Ok(Value::Int(bytes_at(args, 0).iter().map(|byte| i64::from(byte.count_ones())).sum()))
    }),
    f("get_byte", &[Bytea, Int4], Int4, |args, _| get_bits(args, 8)),
    f("get_bit", &[Bytea, Int8], Int4, |args, _| get_bits(args, 1)),
    f("set_byte", &[Bytea, Int4, Int4], Bytea, |args, _| set_bits(args, 8)),
    f("set_bit", &[Bytea, Int8, Int4], Bytea, |args, _| set_bits(args, 1)),
    f("convert_from", &[Bytea, Text], Text, |args, _| convert_from(args).map(Value::text)),
    f("convert_to", &[Text, Text], Bytea, |args, _| convert_to(text_at(args, 0), text_at(args, 1))),
    f("convert", &[Bytea, Text, Text], Bytea, |args, _| convert_to(&convert_from(args)?, text_at(args, 2))),
    f("length", &[Bytea, Text], Int4, |args, _| Ok(Value::Int(convert_from(args)?.chars().count() as i64))),
    f("substring", &[Bytea, Int4], Bytea, |args, _| part(args)),
    f("substring", &[Bytea, Int4, Int4], Bytea, |args, _| part(args)),
    f("substr", &[Bytea, Int4], Bytea, |args, _| part(args)),
    f("substr", &[Bytea, Int4, Int4], Bytea, |args, _| part(args)),
];
