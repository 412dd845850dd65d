//! The text and binary formats of records.

use super::binary::{invalid, read_sized, write_sized};
use super::{Value, from_text, natural_type, size, to_text};
use crate::data_types::{Attribute, Type};
use crate::error::{Result, SqlError, state};
use bytes::{Buf, BufMut, Bytes};

/// Pairs the fields of a record with their types.
pub fn typed_fields(fields: &[Value], ty: Type) -> impl Iterator<Item = (&Value, Type)> {
    let attributes = ty.attributes().unwrap_or_default();
    fields.iter().enumerate().map(move |(at, field)| {
        (field, attributes.get(at).map_or_else(|| natural_type(field), |known| known.ty))
    })
}

/// Quotes a field of a record or a bound of a range, if necessary.
pub(super) fn quoted(text: String, delimiters: &str) -> String {
    let is_special =
        |next: char| delimiters.contains(next) || matches!(next, '"' | '\\') || next.is_ascii_whitespace();
    if text.is_empty() || text.contains(is_special) {
        format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\"\""))
    } else {
        text
    }
}

/// Consumes a field, which is absent for NULL, and the delimiter after it. None if the text ends first.
pub(super) fn take_field(rest: &mut &str, delimiters: &str) -> Option<(Option<String>, char)> {
    let (mut field, mut is_quoted, mut characters) = (None::<String>, false, rest.chars());
    loop {
        let next = characters.next()?;
        if !is_quoted && delimiters.contains(next) {
            *rest = characters.as_str();
            return Some((field, next));
        }

        let text = field.get_or_insert_default();
        match next {
            '"' if !is_quoted || !characters.as_str().starts_with('"') => is_quoted = !is_quoted,
            '"' | '\\' => text.push(characters.next()?),
            other => text.push(other),
        }
    }
}

pub(super) fn text(fields: &[Value], ty: Type) -> String {
    let field = |(value, ty): (&Value, Type)| {
        if value.is_null() { String::new() } else { quoted(to_text(value, ty), "(),") }
    };
    format!("({})", typed_fields(fields, ty).map(field).collect::<Vec<_>>().join(","))
}

pub(super) fn parse(text: &str, attributes: &[Attribute]) -> Result<Value> {
    let malformed = |detail: &str| {
        SqlError::new(state::INVALID_TEXT_REPRESENTATION, format!("malformed record literal: \"{text}\""))
            .detail(detail)
    };
    let mut rest =
        text.trim_ascii_start().strip_prefix('(').ok_or_else(|| malformed("Missing left parenthesis."))?;
    if attributes.is_empty() {
        rest = rest.strip_prefix(')').ok_or_else(|| malformed("Too many columns."))?;
    }

    let mut fields = Vec::with_capacity(attributes.len());
    for attribute in attributes {
        let (field, end) =
            take_field(&mut rest, ",)").ok_or_else(|| malformed("Unexpected end of input."))?;
        fields.push(field.map_or(Ok(Value::Null), |field| from_text(&field, attribute.ty))?);
        match (end, fields.len() == attributes.len()) {
            (',', true) => return Err(malformed("Too many columns.")),
            (')', false) => return Err(malformed("Too few columns.")),
            _ => {}
        }
    }

    if !rest.trim_ascii().is_empty() {
        return Err(malformed("Junk after right parenthesis."));
    }
    let record = Value::Record(fields.into());
    size::made(&record).map(|()| record)
}

pub(super) fn read_binary(mut bytes: Bytes, ty: Type) -> Result<Value> {
    ty.check_defined()?;
    let attributes = ty.attributes().unwrap_or_default();
    let count = bytes.try_get_u32().map_err(|_| invalid(ty))?;
    if count as usize != attributes.len() {
        return Err(SqlError::new(
            state::DATATYPE_MISMATCH,
            format!("wrong number of columns: {count}, expected {}", attributes.len()),
        ));
    }

    let fields = size::collect(attributes.iter().map(|attribute| {
        // The OIDs of user-defined types differ between databases.
        let sent = Type::of_oid(bytes.try_get_u32().map_err(|_| invalid(ty))?);
        if let Some(sent) = sent.filter(|sent| *sent != attribute.ty) {
            return Err(SqlError::new(
                state::DATATYPE_MISMATCH,
                format!("binary data has type {sent} instead of expected {}", attribute.ty),
            ));
        }
        read_sized(&mut bytes, attribute.ty)
    }))?;
    if bytes.is_empty() { Ok(Value::Record(fields.into())) } else { Err(invalid(ty)) }
}

pub(super) fn write_binary(fields: &[Value], ty: Type, out: &mut Vec<u8>) -> Result<()> {
    ty.check_defined()?;
    let attributes = ty.attributes().unwrap_or_default();
    out.put_u32(fields.len() as u32);
    for (at, (field, ty)) in typed_fields(fields, ty).enumerate() {
        out.put_u32(attributes.get(at).map_or(ty.oid(), |known| known.modifier.type_oid(ty)));
        write_sized(field, ty, out)?;
    }
    Ok(())
}
