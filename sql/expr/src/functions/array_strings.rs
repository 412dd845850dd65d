//! `array_to_string` and `string_to_array`.

use super::{ANY_ARRAY, Environment, Function, call_types, lax, names, typed};
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::data_types::Type::{self, Text};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Array, Value, size, to_text};

fn join(args: &[Value], environment: &Environment) -> Result<Value> {
    let (args, types) = call_types(args);
    let (Value::Array(array), Some(separator)) = (&args[0], args[1].as_text()) else {
        return Ok(Value::Null);
    };
    let ty = types.args[0].element().unwrap_or(Text);
    let texts = array.elements.iter().filter_map(|element| match element {
        Value::Null => args.get(2).and_then(Value::as_text).map(str::to_owned),
        Value::Int(oid) if ty.is_catalog_name() => Some(names::name_of(*oid, ty, Some(environment))),
        other => Some(to_text(other, ty)),
    });

    let mut joined = String::new();
    for (at, text) in texts.enumerate() {
        joined.extend([if at > 0 { separator } else { "" }, &text]);
        spend(STEP + separator.len() + text.len()).and(size::check(joined.len()))?;
    }
    Ok(joined.into())
}

/// The arguments are the text, the delimiter, and optionally the text that stands for NULL.
pub(super) fn split(args: &[Value]) -> Result<Value> {
    let Some(text) = args[0].as_text() else { return Ok(Value::Null) };
    let element = |part: &str| {
        Ok(if args.get(2).and_then(Value::as_text) == Some(part) { Value::Null } else { part.into() })
    };
    let elements = match args[1].as_text() {
        _ if text.is_empty() => Vec::new(),
        None => size::collect(text.split_inclusive(|_| true).map(element))?,
        Some("") => vec![element(text)?],
        Some(delimiter) => size::collect(text.split(delimiter).map(element))?,
    };
    Ok(Array::of(elements).into())
}

pub(super) const FUNCTIONS: &[Function] = &[
    typed(lax("array_to_string", &[ANY_ARRAY, Text], Text, join)),
    typed(lax("array_to_string", &[ANY_ARRAY, Text, Text], Text, join)),
    lax("string_to_array", &[Text, Text], Type::Array(&Text), |args, _| split(args)),
    lax("string_to_array", &[Text, Text, Text], Type::Array(&Text), |args, _| split(args)),
];
