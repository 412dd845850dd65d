//! Functions on text and byte strings.

use super::bytes::{as_bytes, as_texts, bytes_at};
use super::{ANY, Function, f, int_at, invalid, lax, text_at, variadic};
use std::collections::{BTreeMap, BTreeSet};
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::data_types::Type::{Bool, Bytea, Int4, Int8, Text};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::collation::CaseMapping;
use trandb_sql_types::value::{Value, natural_type, size, to_text};
use unicode_normalization::UnicodeNormalization;

/// Up to `taken` characters that follow the first `skipped`.
fn characters(text: &str, skipped: usize, taken: usize) -> Value {
    fn after(text: &str, count: usize) -> &str {
        let mut rest = text.chars();
        if count > 0 {
            rest.nth(count - 1);
        }
        rest.as_str()
    }
    let text = after(text, skipped);
    Value::text(&text[..text.len() - after(text, taken).len()])
}

/// The characters from the 1-based position `start`. Positions before the first character select nothing.
fn substring(text: &str, start: i64, length: Option<i64>) -> Result<Value> {
    if length.is_some_and(|length| length < 0) {
        return Err(SqlError::new(state::SUBSTRING_ERROR, "negative substring length not allowed"));
    }
    let end = length.map_or(i64::MAX, |length| start.saturating_add(length));
    let skipped = start.max(1) - 1;
    let taken = end.saturating_sub(start.max(1)).max(0);
    Ok(characters(text, skipped as usize, taken as usize))
}

fn pad(args: &[Value], is_left: bool) -> Result<Value> {
    let text = text_at(args, 0);
    let length = int_at(args, 1).max(0) as usize;
    size::announce(length)?;
    let fill = args.get(2).and_then(Value::as_text).unwrap_or(" ");
    let missing = length.saturating_sub(text.chars().count());
    let padding: String = fill.chars().cycle().take(if fill.is_empty() { 0 } else { missing }).collect();
    let cut: String = text.chars().take(length).collect();
    Ok(Value::text(if is_left { padding + &cut } else { cut + &padding }))
}

fn trim(args: &[Value], left: bool, right: bool) -> Result<Value> {
    let set: BTreeSet<char> = args.get(1).and_then(Value::as_text).unwrap_or(" ").chars().collect();
    let mut text = text_at(args, 0);
    if left {
        text = text.trim_start_matches(|character| set.contains(&character));
    }
    if right {
        text = text.trim_end_matches(|character| set.contains(&character));
    }
    Ok(Value::text(text))
}

/// Formats a value of any type as `||` does.
pub(super) fn shown(value: &Value) -> String {
    match value {
        Value::Bool(value) => if *value { "t" } else { "f" }.to_owned(),
        value => to_text(value, natural_type(value)),
    }
}

fn ends(args: &[Value], is_left: bool) -> Result<Value> {
    let (text, count) = (text_at(args, 0), int_at(args, 1));
    let length = text.chars().count() as i64;
    let taken = if count < 0 { (length + count).max(0) } else { count.min(length) };
    let skipped = if is_left { 0 } else { length - taken };
    Ok(characters(text, skipped as usize, taken as usize))
}

/// Replaces a substring by another text.
fn overlay(args: &[Value]) -> Result<Value> {
    let (text, with, start) = (text_at(args, 0), text_at(args, 1), int_at(args, 2));
    let length = args.get(3).and_then(Value::as_int).unwrap_or(with.chars().count() as i64);
    if start <= 0 {
        return Err(SqlError::new(state::SUBSTRING_ERROR, "negative substring length not allowed"));
    }
    let before: String = text.chars().take(start as usize - 1).collect();
    let after: String = text.chars().skip((start - 1 + length).max(0) as usize).collect();
    Ok(Value::text(before + with + &after))
}

fn split_part(args: &[Value]) -> Result<Value> {
    let (text, delimiter, number) = (text_at(args, 0), text_at(args, 1), int_at(args, 2));
    if number == 0 {
        return Err(invalid("field position must not be zero"));
    }
    let parts = || text.splitn(if delimiter.is_empty() { 1 } else { usize::MAX }, delimiter);
    let at = if number > 0 { number - 1 } else { parts().count() as i64 + number };
    Ok(Value::text(usize::try_from(at).ok().and_then(|at| parts().nth(at)).unwrap_or_default()))
}

/// Quotes an identifier for use in a statement.
pub fn quote_name(name: &str) -> String {
    let is_plain = name.starts_with(|first: char| first.is_ascii_lowercase() || first == '_')
        && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_')
        && !super::keywords::needs_quotes(name);
    if is_plain { name.to_owned() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}

/// Quotes a string literal for use in a statement.
pub fn quote_text(text: &str) -> String {
    let quoted = text.replace('\'', "''");
    if text.contains('\\') { format!("E'{}'", quoted.replace('\\', "\\\\")) } else { format!("'{quoted}'") }
}

fn joined(parts: impl Iterator<Item = impl AsRef<str>>, between: &str) -> Result<Value> {
    let mut out = String::new();
    for (number, part) in parts.enumerate() {
        let (before, part) = (if number == 0 { "" } else { between }, part.as_ref());
        size::check(out.len() + before.len() + part.len())?;
        spend(STEP + before.len() + part.len())?;
        out.extend([before, part]);
    }
    Ok(Value::text(out))
}

fn strpos(args: &[Value]) -> Value {
    let text = text_at(args, 0);
    Value::Int(text.find(text_at(args, 1)).map_or(0, |at| text[..at].chars().count() as i64 + 1))
}

fn normalize(args: &[Value]) -> Result<String> {
    let text = text_at(args, 0);
    Ok(match args.get(1).and_then(Value::as_text).unwrap_or("NFC").to_uppercase().as_str() {
        "NFC" => text.nfc().collect(),
        "NFD" => text.nfd().collect(),
        "NFKC" => text.nfkc().collect(),
        "NFKD" => text.nfkd().collect(),
        form => return Err(invalid(format!("invalid normalization form: {form}"))),
    })
}

/// Expands Unicode escapes. They may be halves of surrogate pairs.
fn unistr(mut rest: &str) -> Result<Value> {
    let mut units = Vec::new();
    while let Some((before, after)) = rest.split_once('\\') {
        units.extend(before.encode_utf16());
        let digits = match after.bytes().next() {
            Some(b'\\') => {
                units.push(b'\\'.into());
                rest = &after[1..];
                continue;
            }
            Some(b'u') => 1..5,
            Some(b'+') => 1..7,
            Some(b'U') => 1..9,
            _ => 0..4,
        };
        let code = after.get(digits.clone()).and_then(|digits| {
            digits.chars().try_fold(0, |code, digit| Some(code << 4 | digit.to_digit(16)?))
        });
        match code.ok_or_else(|| SqlError::new(state::SYNTAX_ERROR, "invalid Unicode escape"))? {
            code @ 1..=0xffff => units.push(code as u16),
            code @ 1.. if let Some(character) = char::from_u32(code) => {
                units.extend_from_slice(character.encode_utf16(&mut [0; 2]))
            }
            code => return Err(invalid(format!("invalid Unicode code point: {code:04X}"))),
        }
        rest = &after[digits.end..];
    }
    let text = String::from_utf16(&units)
        .map_err(|_| SqlError::new(state::SYNTAX_ERROR, "invalid Unicode surrogate pair"))?;
    Ok(Value::text(text + rest))
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("||", &[Text, Text], Text, |args, _| Ok(Value::text([text_at(args, 0), text_at(args, 1)].concat()))),
    f("||", &[Bytea, Bytea], Bytea, |args, _| {
        Ok(Value::Bytes([bytes_at(args, 0), bytes_at(args, 1)].concat().into()))
    }),
    f("length", &[Text], Int4, |args, _| Ok(Value::Int(text_at(args, 0).chars().count() as i64))),
    f("length", &[Bytea], Int4, |args, _| Ok(Value::Int(bytes_at(args, 0).len() as i64))),
    f("char_length", &[Text], Int4, |args, _| Ok(Value::Int(text_at(args, 0).chars().count() as i64))),
    f("character_length", &[Text], Int4, |args, _| Ok(Value::Int(text_at(args, 0).chars().count() as i64))),
    f("octet_length", &[Text], Int4, |args, _| Ok(Value::Int(text_at(args, 0).len() as i64))),
    f("octet_length", &[Bytea], Int4, |args, _| Ok(Value::Int(bytes_at(args, 0).len() as i64))),
    f("bit_length", &[Text], Int4, |args, _| Ok(Value::Int(text_at(args, 0).len() as i64 * 8))),
    f("lower", &[Text], Text, |args, _| Ok(Value::text(text_at(args, 0).to_lowercase()))),
    f("upper", &[Text], Text, |args, _| Ok(Value::text(text_at(args, 0).to_uppercase()))),
    f("initcap", &[Text], Text, |args, _| Ok(Value::text(CaseMapping::Full.initcap(text_at(args, 0))))),
    f("substring", &[Text, Int4], Text, |args, _| substring(text_at(args, 0), int_at(args, 1), None)),
    f("substring", &[Text, Int4, Int4], Text, |args, _| {
        substring(text_at(args, 0), int_at(args, 1), Some(int_at(args, 2)))
    }),
    f("substr", &[Text, Int4], Text, |args, _| substring(text_at(args, 0), int_at(args, 1), None)),
    f("substr", &[Text, Int4, Int4], Text, |args, _| {
        substring(text_at(args, 0), int_at(args, 1), Some(int_at(args, 2)))
    }),
    f("left", &[Text, Int4], Text, |args, _| ends(args, true)),
    f("right", &[Text, Int4], Text, |args, _| ends(args, false)),
    f("lpad", &[Text, Int4], Text, |args, _| pad(args, true)),
    f("lpad", &[Text, Int4, Text], Text, |args, _| pad(args, true)),
    f("rpad", &[Text, Int4], Text, |args, _| pad(args, false)),
    f("rpad", &[Text, Int4, Text], Text, |args, _| pad(args, false)),
    f("ltrim", &[Text], Text, |args, _| trim(args, true, false)),
    f("ltrim", &[Text, Text], Text, |args, _| trim(args, true, false)),
    f("rtrim", &[Text], Text, |args, _| trim(args, false, true)),
    f("rtrim", &[Text, Text], Text, |args, _| trim(args, false, true)),
    f("btrim", &[Text], Text, |args, _| trim(args, true, true)),
    f("btrim", &[Text, Text], Text, |args, _| trim(args, true, true)),
    f("replace", &[Text, Text, Text], Text, |args, _| {
        let from = text_at(args, 1);
        if from.is_empty() {
            Ok(args[0].clone())
        } else {
            joined(text_at(args, 0).split(from), text_at(args, 2))
        }
    }),
    f("translate", &[Text, Text, Text], Text, |args, _| {
        let (mut changes, mut to) = (BTreeMap::new(), text_at(args, 2).chars());
        for from in text_at(args, 1).chars() {
            changes.entry(from).or_insert(to.next());
        }
        let change = |character| changes.get(&character).copied().unwrap_or(Some(character));
        Ok(Value::text(text_at(args, 0).chars().filter_map(change).collect::<String>()))
    }),
    f("reverse", &[Text], Text, |args, _| {
        Ok(Value::text(text_at(args, 0).chars().rev().collect::<String>()))
    }),
    f("repeat", &[Text, Int4], Text, |args, _| {
        let (text, times) = (text_at(args, 0), int_at(args, 1).max(0) as usize);
        size::announce(text.len().saturating_mul(times))?;
        Ok(Value::text(text.repeat(times)))
    }),
    f("strpos", &[Text, Text], Int4, |args, _| Ok(strpos(args))),
    f("strpos", &[Bytea, Bytea], Int4, |args, _| Ok(strpos(&as_texts(args)))),
    f("unistr", &[Text], Text, |args, _| unistr(text_at(args, 0))),
    f("normalize", &[Text], Text, |args, _| normalize(args).map(Value::text)),
    f("normalize", &[Text, Text], Text, |args, _| normalize(args).map(Value::text)),
    f("is_normalized", &[Text], Bool, |args, _| Ok(Value::Bool(normalize(args)? == text_at(args, 0)))),
    f("is_normalized", &[Text, Text], Bool, |args, _| Ok(Value::Bool(normalize(args)? == text_at(args, 0)))),
    f("ltrim", &[Bytea, Bytea], Bytea, |args, _| trim(&as_texts(args), true, false).map(as_bytes)),
    f("rtrim", &[Bytea, Bytea], Bytea, |args, _| trim(&as_texts(args), false, true).map(as_bytes)),
    f("btrim", &[Bytea, Bytea], Bytea, |args, _| trim(&as_texts(args), true, true).map(as_bytes)),
    f("overlay", &[Text, Text, Int4], Text, |args, _| overlay(args)),
    f("overlay", &[Text, Text, Int4, Int4], Text, |args, _| overlay(args)),
    f("overlay", &[Bytea, Bytea, Int4], Bytea, |args, _| overlay(&as_texts(args)).map(as_bytes)),
    f("overlay", &[Bytea, Bytea, Int4, Int4], Bytea, |args, _| overlay(&as_texts(args)).map(as_bytes)),
    f("split_part", &[Text, Text, Int4], Text, |args, _| split_part(args)),
    f("starts_with", &[Text, Text], Bool, |args, _| {
        Ok(Value::Bool(text_at(args, 0).starts_with(text_at(args, 1))))
    }),
    f("^@", &[Text, Text], Bool, |args, _| Ok(Value::Bool(text_at(args, 0).starts_with(text_at(args, 1))))),
    f("ascii", &[Text], Int4, |args, _| {
        Ok(Value::Int(text_at(args, 0).chars().next().map_or(0, |first| u32::from(first).into())))
    }),
    f("chr", &[Int4], Text, |args, _| {
        let character = u32::try_from(int_at(args, 0))
            .ok()
            .and_then(char::from_u32)
            .filter(|character| *character != '\0');
        character.map(|character| Value::text(character.to_string())).ok_or_else(|| {
            SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, "requested character not valid for encoding")
        })
    }),
    f("to_hex", &[Int4], Text, |args, _| Ok(Value::text(format!("{:x}", int_at(args, 0) as i32)))),
    f("to_hex", &[Int8], Text, |args, _| Ok(Value::text(format!("{:x}", int_at(args, 0))))),
    f("quote_ident", &[Text], Text, |args, _| Ok(Value::text(quote_name(text_at(args, 0))))),
    f("quote_literal", &[Text], Text, |args, _| Ok(Value::text(quote_text(text_at(args, 0))))),
    lax("quote_nullable", &[Text], Text, |args, _| {
        Ok(Value::text(args[0].as_text().map_or_else(|| "NULL".to_owned(), quote_text)))
    }),
    variadic("concat", &[ANY], Text, |args, _| {
        joined(args.iter().filter(|arg| !arg.is_null()).map(shown), "")
    }),
    variadic("concat_ws", &[Text, ANY], Text, |args, _| {
        let Some(between) = args[0].as_text() else { return Ok(Value::Null) };
        joined(args[1..].iter().filter(|arg| !arg.is_null()).map(shown), between)
    }),
];
