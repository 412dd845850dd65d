//! The SQL/JSON constructors and `IS JSON`. The binder converts their values to `json`.

use crate::functions::{Environment, Function, f, invalid, local, text_at};
use std::collections::BTreeSet;
use trandb_sql_types::data_types::Type::{Array, Bool, Json as Plain, Text};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Json, Value, size};

const DUPLICATE_JSON_OBJECT_KEY_VALUE: &str = "22030";

fn elements(array: &Value) -> &[Value] {
    if let Value::Array(array) = array { &array.elements } else { &[] }
}

fn enclosed(items: &[String], (open, close): (&str, &str)) -> Result<Value> {
    size::check(items.iter().map(|item| item.len() + 2).sum())?;
    Ok(Value::text(format!("{open}{}{close}", items.join(", "))))
}

/// The arguments are the elements, and whether to omit NULL.
fn array(args: &[Value], _: &Environment) -> Result<Value> {
    let kept = elements(&args[0]).iter().filter(|element| !(element.is_null() && args[1].is_true()));
    enclosed(&Vec::from_iter(kept.map(|element| element.as_text().unwrap_or("null").to_owned())), ("[", "]"))
}

/// The arguments are the alternating keys and values, whether to omit NULL, whether keys must be unique, and whether it is an aggregate.
fn object(args: &[Value], _: &Environment) -> Result<Value> {
    let (mut seen, mut members) = (BTreeSet::new(), Vec::new());
    for [key, value] in elements(&args[0]).as_chunks().0 {
        let key = key.as_text().map(str::trim).ok_or_else(|| {
            SqlError::new(state::NULL_VALUE_NOT_ALLOWED, "null value not allowed for object key")
        })?;
        let key = match key.as_bytes().first() {
            Some(b'[' | b'{') => {
                return Err(invalid("key value must be scalar, not array, composite, or json"));
            }
            Some(b'"') => key.to_owned(),
            _ => format!("\"{key}\""),
        };
        if args[2].is_true() && !seen.insert(key.clone()) {
            let message = format!("duplicate JSON object key value: {key}");
            return Err(SqlError::new(DUPLICATE_JSON_OBJECT_KEY_VALUE, message));
        }
        if !(value.is_null() && args[1].is_true()) {
            members.push(format!("{key} : {}", value.as_text().unwrap_or("null")));
        }
    }
    enclosed(&members, if args[3].is_true() { ("{ ", " }") } else { ("{", "}") })
}

/// Whether no object in a valid text repeats a key.
fn has_unique_keys(text: &str) -> Result<bool> {
    let (mut objects, mut previous) = (Vec::new(), "");
    for token in Json::tokens(text) {
        match (token, objects.last_mut()) {
            ("{", _) => objects.push(BTreeSet::new()),
            ("}", _) => drop(objects.pop()),
            (":", Some(keys)) => {
                if !keys.insert(Json::unquoted(previous)?) {
                    return Ok(false);
                }
            }
            _ => previous = token,
        }
    }
    Ok(true)
}

/// The arguments are the text, the kind of item, and whether keys must be unique.
fn is_json(args: &[Value], _: &Environment) -> Result<Value> {
    let text = text_at(args, 0);
    match Json::validate(text) {
        Err(error) if error.state().starts_with("22") => return Ok(false.into()),
        checked => checked?,
    }
    let item = match Json::tokens(text).next() {
        Some("{") => "OBJECT",
        Some("[") => "ARRAY",
        _ => "SCALAR",
    };
    Ok((["VALUE", item].contains(&text_at(args, 1)) && (!args[2].is_true() || has_unique_keys(text)?)).into())
}

pub(super) const FUNCTIONS: &[Function] = &[
    local(f("::json_array", &[Array(&Plain), Bool], Plain, array)),
    local(f("::json_object", &[Array(&Plain), Bool, Bool, Bool], Plain, object)),
    local(f("::is_json", &[Text, Text, Bool], Bool, is_json)),
];
