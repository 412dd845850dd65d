//! `json` and `jsonb`. A value of `json` is a text, and is read again each time.

use super::to_json::to_json;
use super::{ANY, Environment, Function, f, int_at, invalid, lax, local, text_at, variadic};
use crate::error::{Result, SqlError, state};
use crate::types::Type::{self, Bool, Int4, Json as Plain, Jsonb, Text};
use crate::value::{Json, JsonParts, Value, natural_type};
use std::collections::BTreeSet;
use std::sync::Arc;

fn json(args: &[Value], at: usize) -> Result<Arc<Json>> {
    match args.get(at) {
        Some(Value::Json(json)) => Ok(json.clone()),
        Some(Value::Text(text)) => Json::parse(text).map(Arc::new),
        _ => Ok(Arc::new(Json::Null)),
    }
}

fn shown(found: Option<&Json>) -> Value {
    found.map_or(Value::Null, |json| Value::Json(Arc::new(json.clone())))
}

/// A part of a `json` value, as it was written.
fn shown_plain(found: Option<&str>) -> Result<Value> {
    Ok(found.map_or(Value::Null, Value::text))
}

/// The same as text.
pub(super) fn plain_as_text(found: Option<&str>) -> Result<Value> {
    Ok(found.map(JsonParts::unquoted).transpose()?.flatten().map_or(Value::Null, Value::text))
}

fn parts(args: &[Value]) -> Result<JsonParts<'_>> {
    JsonParts::of(text_at(args, 0))
}

fn plain_at_path(args: &[Value]) -> Result<Option<&str>> {
    let mut text = text_at(args, 0).trim();
    for step in path(args) {
        let parts = JsonParts::of(text)?;
        let Some(part) = parts.member(&step).or_else(|| parts.element(step.parse().ok()?)) else {
            return Ok(None);
        };
        text = part;
    }
    Ok(Some(text))
}

fn as_text(found: Option<&Json>) -> Value {
    found.and_then(Json::to_plain_text).map_or(Value::Null, Value::text)
}

fn path(args: &[Value]) -> Vec<String> {
    let Some(Value::Array(array)) = args.get(1) else { return Vec::new() };
    array.elements.iter().map(|step| step.as_text().unwrap_or_default().to_owned()).collect()
}

fn at_path(args: &[Value], show: fn(Option<&Json>) -> Value) -> Result<Value> {
    let path = path(args);
    Ok(show(json(args, 0)?.at_path(path.iter().map(String::as_str))))
}

fn has_key(json: &Json, key: &str) -> bool {
    match json {
        Json::Array(elements) => {
            elements.iter().any(|element| matches!(element, Json::Text(text) if text == key))
        }
        Json::Text(text) => text == key,
        _ => json.member(key).is_some(),
    }
}

/// How many of these keys a document has.
fn count_keys(json: &Json, keys: &BTreeSet<String>) -> usize {
    let Json::Array(elements) = json else { return keys.iter().filter(|key| has_key(json, key)).count() };
    let found = elements
        .iter()
        .filter_map(|element| if let Json::Text(text) = element { keys.get(text) } else { None });
    found.collect::<BTreeSet<_>>().len()
}

fn keys(args: &[Value]) -> BTreeSet<String> {
    let Some(Value::Array(array)) = args.get(1) else { return BTreeSet::new() };
    array.elements.iter().filter_map(Value::as_text).map(str::to_owned).collect()
}

fn join(left: &Json, right: &Json) -> Json {
    match (left, right) {
        (Json::Object(left), Json::Object(right)) => {
            Json::object(left.iter().chain(right).cloned().collect())
        }
        (left, right) => {
            let elements = |json: &Json| {
                if let Json::Array(elements) = json { elements.clone() } else { vec![json.clone()] }
            };
            Json::Array([elements(left), elements(right)].concat())
        }
    }
}

/// Refuses to take or change parts of what has none.
fn whole(json: Arc<Json>, what: &str) -> Result<Arc<Json>> {
    match &*json {
        Json::Object(_) | Json::Array(_) => Ok(json),
        _ => Err(invalid(format!("cannot {what} scalar"))),
    }
}

fn without(args: &[Value], keys: &BTreeSet<String>) -> Result<Value> {
    jsonb(match &*whole(json(args, 0)?, "delete from")? {
        Json::Object(members) => {
            Json::Object(members.iter().filter(|(name, _)| !keys.contains(name)).cloned().collect())
        }
        Json::Array(elements) => {
            let stays = |element: &&Json| !matches!(element, Json::Text(text) if keys.contains(text));
            Json::Array(elements.iter().filter(stays).cloned().collect())
        }
        other => other.clone(),
    })
}

/// The same with another value, or none, at the end of a path; `depth` steps lead here.
fn set(json: &Json, path: &[String], depth: usize, value: Option<&Json>, may_create: bool) -> Result<Json> {
    let Some((step, rest)) = path.get(depth..).and_then(<[String]>::split_first) else {
        return Ok(value.cloned().unwrap_or(Json::Null));
    };
    Ok(match json {
        Json::Object(members) => {
            let mut members = members.clone();
            match members.iter().position(|(name, _)| name == step) {
                Some(at) if rest.is_empty() && value.is_none() => drop(members.remove(at)),
                Some(at) => members[at].1 = set(&members[at].1, path, depth + 1, value, may_create)?,
                None if rest.is_empty() && may_create => {
                    members.extend(value.map(|value| (step.clone(), value.clone())))
                }
                None => {}
            }
            Json::object(members)
        }
        Json::Array(elements) => {
            let mut elements = elements.clone();
            let number: i64 = step.parse().map_err(|_| {
                let message = format!("path element at position {} is not an integer: \"{step}\"", depth + 1);
                SqlError::new(state::INVALID_TEXT_REPRESENTATION, message)
            })?;
            let at = if number < 0 { number + elements.len() as i64 } else { number };
            match usize::try_from(at).ok().filter(|at| *at < elements.len()) {
                Some(at) if rest.is_empty() && value.is_none() => drop(elements.remove(at)),
                Some(at) => elements[at] = set(&elements[at], path, depth + 1, value, may_create)?,
                None if rest.is_empty() && may_create => match value {
                    Some(value) if at < 0 => elements.insert(0, value.clone()),
                    value => elements.extend(value.cloned()),
                },
                None => {}
            }
            Json::Array(elements)
        }
        other => other.clone(),
    })
}

/// With a value to be put there, or without one: what is there goes.
fn set_path(args: &[Value], value: Option<&Json>, may_create: bool) -> Result<Value> {
    let what = if value.is_some() { "set path in" } else { "delete path in" };
    let (json, path) = (whole(json(args, 0)?, what)?, path(args));
    let is_empty = match &*json {
        Json::Array(elements) => elements.is_empty(),
        Json::Object(members) => members.is_empty(),
        _ => false,
    };
    if path.is_empty() || is_empty && !may_create {
        return Ok(Value::Json(json));
    }
    jsonb(set(&json, &path, 0, value, may_create)?)
}

/// An element, for which PostgreSQL takes a scalar as an array of one.
fn element(args: &[Value], show: fn(Option<&Json>) -> Value) -> Result<Value> {
    let json = json(args, 0)?;
    Ok(match (&*json, int_at(args, 1)) {
        (Json::Array(_) | Json::Object(_), at) => show(json.element(at)),
        (scalar, 0 | -1) => show(Some(scalar)),
        _ => Value::Null,
    })
}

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

fn jsonb(json: Json) -> Result<Value> {
    Ok(Value::Json(Arc::new(json)))
}

fn plain(json: Json) -> Result<Value> {
    Ok(Value::text(json.to_string()))
}

fn length(args: &[Value], _: &Environment) -> Result<Value> {
    match &*json(args, 0)? {
        Json::Array(elements) => Ok(Value::Int(elements.len() as i64)),
        Json::Object(_) => Err(invalid("cannot get array length of a non-array")),
        _ => Err(invalid("cannot get array length of a scalar")),
    }
}

const TEXTS: Type = Type::Array(&Text);

pub(super) const FUNCTIONS: &[Function] = &[
    f("->", &[Jsonb, Text], Jsonb, |args, _| Ok(shown(json(args, 0)?.member(text_at(args, 1))))),
    f("->", &[Jsonb, Int4], Jsonb, |args, _| element(args, shown)),
    f("->", &[Plain, Text], Plain, |args, _| shown_plain(parts(args)?.member(text_at(args, 1)))),
    f("->", &[Plain, Int4], Plain, |args, _| shown_plain(parts(args)?.element(int_at(args, 1)))),
    f("->>", &[Jsonb, Text], Text, |args, _| Ok(as_text(json(args, 0)?.member(text_at(args, 1))))),
    f("->>", &[Jsonb, Int4], Text, |args, _| element(args, as_text)),
    f("->>", &[Plain, Text], Text, |args, _| plain_as_text(parts(args)?.member(text_at(args, 1)))),
    f("->>", &[Plain, Int4], Text, |args, _| plain_as_text(parts(args)?.element(int_at(args, 1)))),
    f("#>", &[Jsonb, TEXTS], Jsonb, |args, _| at_path(args, shown)),
    f("#>", &[Plain, TEXTS], Plain, |args, _| shown_plain(plain_at_path(args)?)),
    f("#>>", &[Jsonb, TEXTS], Text, |args, _| at_path(args, as_text)),
    f("#>>", &[Plain, TEXTS], Text, |args, _| plain_as_text(plain_at_path(args)?)),
    f("@>", &[Jsonb, Jsonb], Bool, |args, _| Ok(Value::Bool(json(args, 0)?.contains(&*json(args, 1)?)))),
    f("<@", &[Jsonb, Jsonb], Bool, |args, _| Ok(Value::Bool(json(args, 1)?.contains(&*json(args, 0)?)))),
    f("?", &[Jsonb, Text], Bool, |args, _| Ok(Value::Bool(has_key(&*json(args, 0)?, text_at(args, 1))))),
    f("?|", &[Jsonb, TEXTS], Bool, |args, _| Ok(Value::Bool(count_keys(&*json(args, 0)?, &keys(args)) > 0))),
    f("?&", &[Jsonb, TEXTS], Bool, |args, _| {
        let keys = keys(args);
        Ok(Value::Bool(count_keys(&*json(args, 0)?, &keys) == keys.len()))
    }),
    f("||", &[Jsonb, Jsonb], Jsonb, |args, _| jsonb(join(&*json(args, 0)?, &*json(args, 1)?))),
    f("-", &[Jsonb, Text], Jsonb, |args, _| without(args, &[text_at(args, 1).to_owned()].into())),
    f("-", &[Jsonb, TEXTS], Jsonb, |args, _| without(args, &keys(args))),
    f("-", &[Jsonb, Int4], Jsonb, |args, _| match &*whole(json(args, 0)?, "delete from")? {
        Json::Object(_) => Err(invalid("cannot delete from object using integer index")),
        json => jsonb(set(json, &[int_at(args, 1).to_string()], 0, None, false)?),
    }),
    f("#-", &[Jsonb, TEXTS], Jsonb, |args, _| set_path(args, None, false)),
    f("jsonb_set", &[Jsonb, TEXTS, Jsonb], Jsonb, |args, _| set_path(args, Some(&*json(args, 2)?), true)),
    f("jsonb_set", &[Jsonb, TEXTS, Jsonb, Bool], Jsonb, |args, _| {
        set_path(args, Some(&*json(args, 2)?), args[3].is_true())
    }),
    f("jsonb_typeof", &[Jsonb], Text, |args, _| Ok(Value::text(json(args, 0)?.kind()))),
    f("json_typeof", &[Plain], Text, |args, _| Ok(Value::text(json(args, 0)?.kind()))),
    f("jsonb_array_length", &[Jsonb], Int4, length),
    f("json_array_length", &[Plain], Int4, length),
    f("jsonb_pretty", &[Jsonb], Text, |args, _| {
        let json = json(args, 0)?;
        let text = json.to_string();
        // Each line is indented by its depth.
        crate::effort::reserve(json.weight() + text.len() * json.depth())?;
        let value: serde_json::Value =
            serde_json::from_str(&text).map_err(|error| invalid(error.to_string()))?;
        Ok(Value::text(serde_json::to_string_pretty(&value).map_err(|error| invalid(error.to_string()))?))
    }),
    f("to_jsonb", &[ANY], Jsonb, |args, _| jsonb(of_value(&args[0]))),
    variadic("jsonb_build_object", &[ANY], Jsonb, |args, _| jsonb(Json::object(build_object(args)?))),
    variadic("jsonb_build_array", &[ANY], Jsonb, |args, _| {
        jsonb(Json::Array(args.iter().map(of_value).collect()))
    }),
    local(variadic("json_build_object", &[Plain], Plain, join_members)),
    local(variadic("json_build_array", &[Plain], Plain, join_elements)),
    // The binder does not choose the next five. Nodes of the previous release push them down.
    f("json_time", &[Type::Timestamptz], Text, |args, _| {
        Ok(as_text(Some(&to_json(&args[0], Type::Timestamptz))))
    }),
    f("to_json", &[ANY], Plain, |args, _| plain(of_value(&args[0]))),
    f("row_to_json", &[Type::Record], Plain, |args, _| plain(of_value(&args[0]))),
    variadic("json_build_object", &[ANY], Plain, |args, _| plain(Json::Object(build_object(args)?))),
    variadic("json_build_array", &[ANY], Plain, |args, _| {
        plain(Json::Array(args.iter().map(of_value).collect()))
    }),
    variadic("jsonb_extract_path_text", &[Jsonb, Text], Text, |args, _| {
        Ok(as_text(json(args, 0)?.at_path(args[1..].iter().map(|step| step.as_text().unwrap_or_default()))))
    }),
    lax("jsonb_strip_nulls", &[Jsonb], Jsonb, |args, _| {
        fn strip(json: &Json) -> Json {
            match json {
                Json::Object(members) => Json::Object(
                    members
                        .iter()
                        .filter(|(_, value)| *value != Json::Null)
                        .map(|(name, value)| (name.clone(), strip(value)))
                        .collect(),
                ),
                Json::Array(elements) => Json::Array(elements.iter().map(strip).collect()),
                other => other.clone(),
            }
        }
        if args[0].is_null() { Ok(Value::Null) } else { jsonb(strip(&*json(args, 0)?)) }
    }),
];
