//! The functions that turn a document into rows.

use super::{as_text, plain_as_text, shown};
use crate::functions::rows::{Rows, f, one, rows};
use crate::functions::{RowsFunction, invalid};
use trandb_sql_types::budget::reserve;
use trandb_sql_types::data_types::Type::{Json as Plain, Jsonb, Text};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Json, JsonParts, Value};

/// Whether the parts of a document keep its type.
#[derive(Clone, Copy)]
enum Output {
    Document,
    Text,
}

impl Output {
    fn of_jsonb(self, part: &Json) -> Result<Value> {
        reserve(part.weight())?;
        Ok(if matches!(self, Self::Text) { as_text(Some(part)) } else { shown(Some(part)) })
    }

    fn of_json(self, part: &str) -> Result<Value> {
        if matches!(self, Self::Text) { plain_as_text(Some(part)) } else { Ok(part.into()) }
    }
}

fn elements(args: &[Value], output: Output) -> Result<Rows> {
    let values: Result<Vec<Value>> = match &args[0] {
        Value::Null => Ok(Vec::new()),
        Value::Json(json) if let Json::Array(parts) = &**json => {
            parts.iter().map(|part| output.of_jsonb(part)).collect()
        }
        Value::Text(text) if let JsonParts::Array(parts) = JsonParts::of(text)? => {
            parts.iter().map(|part| output.of_json(part)).collect()
        }
        _ => Err(invalid("cannot extract elements from a non-array")),
    };
    one(values?)
}

/// The keys of an object, each with its value if there is an output for that.
fn members(args: &[Value], output: Option<Output>) -> Result<Rows> {
    let row = |key: &str, value: Option<Result<Value>>| {
        [Ok(Value::text(key))].into_iter().chain(value).collect::<Result<Vec<Value>>>()
    };
    let all: Result<Vec<_>> = match &args[0] {
        Value::Null => Ok(Vec::new()),
        Value::Json(json) if let Json::Object(parts) = &**json => {
            parts.iter().map(|(key, part)| row(key, output.map(|output| output.of_jsonb(part)))).collect()
        }
        Value::Text(text) if let JsonParts::Object(parts) = JsonParts::of(text)? => {
            parts.iter().map(|(key, part)| row(key, output.map(|output| output.of_json(part)))).collect()
        }
        _ => Err(invalid("cannot extract members from a non-object")),
    };
    rows(all?.into_iter())
}

pub(in crate::functions) const ROWS: &[RowsFunction] = &[
    f("jsonb_array_elements", &[Jsonb], 0, &[("value", Jsonb)], |args, _| elements(args, Output::Document)),
    f("jsonb_array_elements_text", &[Jsonb], 0, &[("value", Text)], |args, _| elements(args, Output::Text)),
    f("jsonb_each", &[Jsonb], 0, &[("key", Text), ("value", Jsonb)], |args, _| {
        members(args, Some(Output::Document))
    }),
    f("jsonb_each_text", &[Jsonb], 0, &[("key", Text), ("value", Text)], |args, _| {
        members(args, Some(Output::Text))
    }),
    f("jsonb_object_keys", &[Jsonb], 0, &[("jsonb_object_keys", Text)], |args, _| members(args, None)),
    f("json_array_elements", &[Plain], 0, &[("value", Plain)], |args, _| elements(args, Output::Document)),
    f("json_array_elements_text", &[Plain], 0, &[("value", Text)], |args, _| elements(args, Output::Text)),
    f("json_each", &[Plain], 0, &[("key", Text), ("value", Plain)], |args, _| {
        members(args, Some(Output::Document))
    }),
    f("json_each_text", &[Plain], 0, &[("key", Text), ("value", Text)], |args, _| {
        members(args, Some(Output::Text))
    }),
    f("json_object_keys", &[Plain], 0, &[("json_object_keys", Text)], |args, _| members(args, None)),
];
