//! The functions that build and format documents.

use super::{TEXTS, as_text, json, jsonb};
use crate::functions::to_json::to_json;
use crate::functions::{ANY, Environment, Function, f, invalid, local, variadic};
use trandb_sql_types::data_types::Type::{self, Json as Plain, Jsonb, Text};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Json, Value, natural_type, size};

fn of_value(value: &Value) -> Json {
    to_json(value, natural_type(value))
}

/// The members of an object, from alternating keys and values.
fn members<T>(args: &[Value], member: impl Fn(&Value, &Value) -> Result<T>) -> Result<Vec<T>> {
    if !args.len().is_multiple_of(2) {
        return Err(invalid("argument list must have even number of elements"));
    }
    if args.iter().step_by(2).any(Value::is_null) {
        return Err(invalid("key must not be null"));
    }
    args.chunks(2).map(|pair| member(&pair[0], &pair[1])).collect()
}

fn key_is_not_scalar() -> SqlError {
    invalid("key value must be scalar, not array, composite, or json")
}

fn build_object(args: &[Value]) -> Result<Vec<(String, Json)>> {
    members(args, |key, value| match of_value(key) {
        Json::Array(_) | Json::Object(_) => Err(key_is_not_scalar()),
        key => Ok((key.to_plain_text().ok_or_else(key_is_not_scalar)?, of_value(value))),
    })
}

/// `json_build_object` of arguments that are `json` already.
fn join_members(args: &[Value], _: &Environment) -> Result<Value> {
    let members = members(args, |key, value| {
        let (key, value) = (key.as_text().unwrap_or_default().trim(), value.as_text().unwrap_or("null"));
        match key.as_bytes().first() {
            Some(b'[' | b'{') => Err(key_is_not_scalar()),
            Some(b'"') => Ok(format!("{key} : {value}")),
            _ => Ok(format!("\"{key}\" : {value}")),
        }
    })?;
    Ok(Value::text(format!("{{{}}}", members.join(", "))))
}

/// The same for `json_build_array`.
fn join_elements(args: &[Value], _: &Environment) -> Result<Value> {
    let elements: Vec<&str> = args.iter().map(|element| element.as_text().unwrap_or("null")).collect();
    Ok(Value::text(format!("[{}]", elements.join(", "))))
}

fn plain(json: Json) -> Result<Value> {
    Ok(Value::text(json.to_string()))
}

/// The members of `json_object`: from an array of pairs, or from arrays of keys and of values.
fn text_members(args: &[Value]) -> Result<Vec<(String, Json)>> {
    let member = |(key, value): (&Value, &Value)| {
        let key = key.as_text().ok_or_else(|| {
            SqlError::new(state::NULL_VALUE_NOT_ALLOWED, "null value not allowed for object key")
        })?;
        Ok((key.to_owned(), of_value(value)))
    };
    match args {
        [Value::Array(pairs)]
            if matches!(pairs.dimensions[..], [] | [_] | [_, (2, _)])
                && pairs.elements.len().is_multiple_of(2) =>
        {
            pairs.elements.chunks(2).map(|pair| member((&pair[0], &pair[1]))).collect()
        }
        [Value::Array(keys), Value::Array(values)]
            if keys.dimensions.len().max(values.dimensions.len()) < 2
                && keys.elements.len() == values.elements.len() =>
        {
            keys.elements.iter().zip(&values.elements).map(member).collect()
        }
        _ => Err(SqlError::new(
            state::ARRAY_SUBSCRIPT_ERROR,
            "array dimensions do not form pairs of keys and values",
        )),
    }
}

fn plain_object(args: &[Value], _: &Environment) -> Result<Value> {
    let members: Vec<String> = text_members(args)?
        .into_iter()
        .map(|(key, value)| format!("{} : {value}", Json::Text(key)))
        .collect();
    Ok(format!("{{{}}}", members.join(", ")).into())
}

fn pretty(args: &[Value], _: &Environment) -> Result<Value> {
    let (mut out, mut depth) = (String::new(), 0);
    for token in Json::tokens(&json(args, 0)?.to_string()) {
        let closes = matches!(token, "]" | "}");
        depth -= usize::from(closes);
        if closes || out.ends_with(['[', '{', ',']) {
            trandb_sql_types::budget::reserve(4 * depth)?;
            size::check(out.len())?;
            out.push('\n');
            out.extend(std::iter::repeat_n("    ", depth));
        }
        out += if token == ":" { ": " } else { token };
        depth += usize::from(matches!(token, "[" | "{"));
    }
    Ok(out.into())
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("jsonb_pretty", &[Jsonb], Text, pretty),
    f("json_object", &[TEXTS], Plain, plain_object),
    f("json_object", &[TEXTS, TEXTS], Plain, plain_object),
    f("jsonb_object", &[TEXTS], Jsonb, |args, _| jsonb(Json::object(text_members(args)?))),
    f("jsonb_object", &[TEXTS, TEXTS], Jsonb, |args, _| jsonb(Json::object(text_members(args)?))),
    f("to_jsonb", &[ANY], Jsonb, |args, _| jsonb(of_value(&args[0]))),
    variadic("jsonb_build_object", &[ANY], Jsonb, |args, _| jsonb(Json::object(build_object(args)?))),
    variadic("jsonb_build_array", &[ANY], Jsonb, |args, _| {
        jsonb(Json::Array(args.iter().map(of_value).collect()))
    }),
    local(variadic("json_build_object", &[Plain], Plain, join_members)),
    local(variadic("json_build_array", &[Plain], Plain, join_elements)),
    // The binder does not choose the next five. Plan fragments may call them below cluster version 13.
    f("json_time", &[Type::Timestamptz], Text, |args, _| {
        Ok(as_text(Some(&to_json(&args[0], Type::Timestamptz))))
    }),
    f("to_json", &[ANY], Plain, |args, _| plain(of_value(&args[0]))),
    f("row_to_json", &[Type::Record], Plain, |args, _| plain(of_value(&args[0]))),
    variadic("json_build_object", &[ANY], Plain, |args, _| plain(Json::Object(build_object(args)?))),
    variadic("json_build_array", &[ANY], Plain, |args, _| {
        plain(Json::Array(args.iter().map(of_value).collect()))
    }),
];
