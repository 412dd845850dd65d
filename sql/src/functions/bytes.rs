//! Functions of `bytea`.

use super::{Function, f, int_at, invalid, text_at};
use crate::error::{Result, SqlError};
use crate::types::Type::{Bytea, Int4, Text};
use crate::value::{Value, from_text, to_text};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};

/// After so many characters PostgreSQL begins a new line in what it encodes.
const LINE: usize = 76;

fn bytes_at(args: &[Value], at: usize) -> &[u8] {
    if let Some(Value::Bytes(bytes)) = args.get(at) { bytes } else { &[] }
}

fn bytes(bytes: &[u8]) -> Result<Value> {
    Ok(Value::Bytes(bytes.into()))
}

fn encode(bytes: &[u8], format: &str) -> Result<Value> {
    match format {
        "hex" => Ok(Value::text(to_text(&Value::Bytes(bytes.into()), Bytea)[2..].to_owned())),
        "base64" => {
            let text = STANDARD.encode(bytes);
            let lines = text.as_bytes().chunks(LINE).map(String::from_utf8_lossy);
            Ok(Value::text(lines.collect::<Vec<_>>().join("\n")))
        }
        _ => Err(SqlError::unsupported(format!("encoding \"{format}\""))),
    }
}

fn decode(text: &str, format: &str) -> Result<Value> {
    match format {
        "hex" => from_text(&format!("\\x{text}"), Bytea).map_err(|error| invalid(error.to_string())),
        "base64" => {
            let text: String = text.chars().filter(|character| !character.is_whitespace()).collect();
            let decoded = STANDARD.decode(text);
            bytes(&decoded.map_err(|error| invalid(format!("invalid base64: {error}")))?)
        }
        _ => Err(SqlError::unsupported(format!("encoding \"{format}\""))),
    }
}

/// So many bytes, or all, from a place on, which counts from one.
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

pub(super) const FUNCTIONS: &[Function] = &[
    f("encode", &[Bytea, Text], Text, |args, _| encode(bytes_at(args, 0), text_at(args, 1))),
    f("decode", &[Text, Text], Bytea, |args, _| decode(text_at(args, 0), text_at(args, 1))),
    f("sha224", &[Bytea], Bytea, |args, _| bytes(&Sha224::digest(bytes_at(args, 0)))),
    f("sha256", &[Bytea], Bytea, |args, _| bytes(&Sha256::digest(bytes_at(args, 0)))),
    f("sha384", &[Bytea], Bytea, |args, _| bytes(&Sha384::digest(bytes_at(args, 0)))),
    f("sha512", &[Bytea], Bytea, |args, _| bytes(&Sha512::digest(bytes_at(args, 0)))),
    f("substring", &[Bytea, Int4], Bytea, |args, _| part(args)),
    f("substring", &[Bytea, Int4, Int4], Bytea, |args, _| part(args)),
    f("substr", &[Bytea, Int4], Bytea, |args, _| part(args)),
    f("substr", &[Bytea, Int4, Int4], Bytea, |args, _| part(args)),
];
