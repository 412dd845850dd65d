//! The functions of `json` and `jsonb`. This file has those that read a document. A `json` value is a text, and is parsed by each call.

mod build;
mod expand;
mod modify;
mod populate;
mod standard;

pub(super) use expand::ROWS;
pub(crate) use modify::subscript;
pub use populate::{POPULATE_RECORD, POPULATE_RECORDS};

use super::{Environment, Function, Run, f, int_at, invalid, text_at, variadic};
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_types::data_types::Type::{self, Bool, Int4, Json as Plain, Jsonb, Text};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Json, JsonParts, Value};

pub(super) const TABLES: &[&[Function]] = &[build::FUNCTIONS, modify::FUNCTIONS, standard::FUNCTIONS];

pub fn json(args: &[Value], at: usize) -> Result<Arc<Json>> {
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
fn plain_as_text(found: Option<&str>) -> Result<Value> {
    Ok(found.map(Json::unquoted).transpose()?.flatten().map_or(Value::Null, Value::text))
}

fn parts(args: &[Value]) -> Result<JsonParts<'_>> {
    JsonParts::of(text_at(args, 0))
}

fn plain_at_path(args: &[Value]) -> Result<Option<&str>> {
    let Some(mut text) = args[0].as_text().map(str::trim) else { return Ok(None) };
    for step in path(args) {
        let parts = JsonParts::of(text)?;
        let Some(part) =
            step.as_text().and_then(|step| parts.member(step).or_else(|| parts.element(step.parse().ok()?)))
        else {
            return Ok(None);
        };
        text = part;
    }
    Ok(Some(text))
}

fn as_text(found: Option<&Json>) -> Value {
    found.and_then(Json::to_plain_text).map_or(Value::Null, Value::text)
}

/// The elements of the second argument, or all arguments after the first.
fn path(args: &[Value]) -> &[Value] {
    if let Some(Value::Array(array)) = args.get(1) { &array.elements } else { &args[1..] }
}

/// The same as a set, without NULL.
fn strings(args: &[Value]) -> BTreeSet<&str> {
    path(args).iter().filter_map(Value::as_text).collect()
}

fn at_path(args: &[Value], show: fn(Option<&Json>) -> Value) -> Result<Value> {
    if args[0].is_null() || path(args).iter().any(Value::is_null) {
        return Ok(Value::Null);
    }
    Ok(show(json(args, 0)?.at_path(path(args).iter().filter_map(Value::as_text))))
}

fn has_any_key(args: &[Value], _: &Environment) -> Result<Value> {
    Ok(Value::Bool(match (&*json(args, 0)?, args[1].as_text()) {
        (object @ Json::Object(_), Some(key)) => object.member(key).is_some(),
        (json, _) => !strings(args).is_disjoint(&json.top_level_keys().into_iter().collect()),
    }))
}

fn has_all_keys(args: &[Value], _: &Environment) -> Result<Value> {
    let json = json(args, 0)?;
    if let Json::Object(_) = &*json {
        return Ok(Value::Bool(
            path(args).iter().filter_map(Value::as_text).all(|key| json.member(key).is_some()),
        ));
    }
    let keys: BTreeSet<&str> = json.top_level_keys().into_iter().collect();
    Ok(Value::Bool(path(args).iter().filter_map(Value::as_text).all(|key| keys.contains(key))))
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

fn jsonb(json: Json) -> Result<Value> {
    Ok(Value::Json(Arc::new(json)))
}

const CONTAINS: Run = |args, _| Ok(Value::Bool(json(args, 0)?.contains(&*json(args, 1)?)));
const IS_CONTAINED: Run = |args, _| Ok(Value::Bool(json(args, 1)?.contains(&*json(args, 0)?)));

fn length(args: &[Value], _: &Environment) -> Result<Value> {
    match &*json(args, 0)? {
        Json::Array(elements) => Ok(Value::Int(elements.len() as i64)),
        Json::Object(_) => Err(invalid("cannot get array length of a non-array")),
        _ => Err(invalid("cannot get array length of a scalar")),
    }
}

pub const TEXTS: Type = Type::Array(&Text);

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
    f("@>", &[Jsonb, Jsonb], Bool, CONTAINS),
    f("jsonb_contains", &[Jsonb, Jsonb], Bool, CONTAINS),
    f("<@", &[Jsonb, Jsonb], Bool, IS_CONTAINED),
    f("jsonb_contained", &[Jsonb, Jsonb], Bool, IS_CONTAINED),
    f("?", &[Jsonb, Text], Bool, has_any_key),
    f("jsonb_exists", &[Jsonb, Text], Bool, has_any_key),
    f("?|", &[Jsonb, TEXTS], Bool, has_any_key),
    f("jsonb_exists_any", &[Jsonb, TEXTS], Bool, has_any_key),
    f("?&", &[Jsonb, TEXTS], Bool, has_all_keys),
    f("jsonb_exists_all", &[Jsonb, TEXTS], Bool, has_all_keys),
    f("jsonb_typeof", &[Jsonb], Text, |args, _| Ok(Value::text(json(args, 0)?.kind()))),
    f("json_typeof", &[Plain], Text, |args, _| Ok(Value::text(json(args, 0)?.kind()))),
    f("jsonb_array_length", &[Jsonb], Int4, length),
    f("json_array_length", &[Plain], Int4, length),
    variadic("jsonb_extract_path", &[Jsonb, Text], Jsonb, |args, _| at_path(args, shown)),
    variadic("jsonb_extract_path_text", &[Jsonb, Text], Text, |args, _| at_path(args, as_text)),
    variadic("json_extract_path", &[Plain, Text], Plain, |args, _| shown_plain(plain_at_path(args)?)),
    variadic("json_extract_path_text", &[Plain, Text], Text, |args, _| plain_as_text(plain_at_path(args)?)),
];
