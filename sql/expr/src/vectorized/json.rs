//! Reads fields from the stored text of `jsonb` columns, without building the documents.

use super::{Batch, Layout, Vector};
use crate::plan::{Expr, Kind};
use std::rc::Rc;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::{Json, Value};

/// The texts of a `jsonb` column, or of its parts at a constant path.
pub(super) fn documents<'a>(expr: &'a Expr, batch: &mut Batch<'a>) -> Option<Rc<Vector<'a>>> {
    match &expr.kind {
        Kind::Column { level: 0, index } => {
            batch.column(*index, expr.ty).filter(|column| column.layout == Layout::Json)
        }
        Kind::Call { function, args } if matches!(function.name, "->" | "#>") => {
            parts(args, batch).map(Rc::new)
        }
        _ => None,
    }
}

/// The operators `->>` and `#>>`.
pub(super) fn texts<'a>(args: &'a [Expr], batch: &mut Batch<'a>) -> Option<Vector<'a>> {
    let mut parts = parts(args, batch)?;
    for (part, is_null) in parts.strings.iter_mut().zip(&mut parts.nulls).filter(|(_, is_null)| !**is_null) {
        match *part {
            b"null" => *is_null = true,
            b"true" | b"false" => {}
            [b'"', content @ .., b'"'] if !content.contains(&b'\\') => *part = content,
            number if is_plain_number(number) => {}
            _ => return None,
        }
    }
    Some(Vector { layout: Layout::Text, ..parts })
}

/// Whether `numeric` prints a JSON number as it is written.
fn is_plain_number(number: &[u8]) -> bool {
    let digits =
        number.strip_prefix(b"-").filter(|rest| rest.iter().any(|digit| *digit > b'0')).unwrap_or(number);
    digits.iter().all(|byte| byte.is_ascii_digit() || *byte == b'.')
}

fn parts<'a>(args: &'a [Expr], batch: &mut Batch<'a>) -> Option<Vector<'a>> {
    let [document, path] = args else { return None };
    let (path, may_index): (Vec<&str>, bool) = match path.as_const().filter(|_| document.ty == Type::Jsonb)? {
        Value::Text(key) => (vec![key], false),
        Value::Array(path) => (path.elements.iter().map(Value::as_text).collect::<Option<_>>()?, true),
        _ => return None,
    };
    let documents = documents(document, batch)?;
    let mut parts = Vector::with_capacity(Layout::Json, documents.len());
    for (document, is_null) in documents.strings.iter().zip(&documents.nulls) {
        let mut part = if *is_null { None } else { Some(std::str::from_utf8(document).ok()?) };
        for key in &path {
            part = match part {
                Some(array) if may_index && array.starts_with('[') => return None,
                Some(text) => Json::stored_member(text, key).ok()?,
                None => break,
            };
        }
        match part {
            Some(text) => parts.push_string(text.as_bytes()),
            None => parts.push_null(),
        }
    }
    Some(parts)
}
