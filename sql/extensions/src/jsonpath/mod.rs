//! The functions and operators that evaluate a JSON path.
//!
//! Evaluation is depth-first: each step hands its items to a sink, so `exists` stops at the first one and nothing is copied.

mod datetime;
mod evaluator;
mod predicates;
mod steps;

use super::text_search::scalar_at;
use evaluator::{Evaluator, Flow, Item, Stop};
use std::cell::RefCell;
use std::sync::Arc;
use trandb_sql_expr::functions::rows::{self, Rows};
use trandb_sql_expr::functions::{Environment, Function, RowsFunction, f, invalid, stable};
use trandb_sql_types::data_types::Type::{self, Bool, Jsonb, Jsonpath};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::jsonpath::{JsonPath, Node};
use trandb_sql_types::value::{Json, Value, size};

/// Whether the errors of the path are suppressed. The operators always do that.
fn is_silent(args: &[Value]) -> bool {
    args.get(3).is_none_or(Value::is_true)
}

/// Evaluates a call with a document, a path and perhaps variables. None after a suppressed error.
fn evaluate<T>(
    args: &[Value],
    may_use_zone: bool,
    environment: &Environment,
    run: impl FnOnce(Evaluator<'_>, &Node) -> Flow<T>,
) -> Result<Option<T>> {
    let path: &JsonPath = scalar_at(args, 1)?;
    let json_at = |at| if let Some(Value::Json(json)) = args.get(at) { Some(&**json) } else { None };
    let (Some(root), variables) = (json_at(0), json_at(2)) else { return Ok(None) };
    if !matches!(variables, None | Some(Json::Object(_))) {
        return Err(invalid("\"vars\" argument is not an object"));
    }
    let object_ids = RefCell::default();
    let evaluator = Evaluator {
        root,
        variables,
        current: Item::Json(root),
        last: 0,
        is_strict: path.is_strict,
        reports_mismatches: path.is_strict,
        may_use_zone,
        regex_ctype: environment.semantics().regex_ctype,
        object_ids: &object_ids,
    };
    match run(evaluator, &path.root) {
        Ok(result) => Ok(Some(result)),
        Err(Stop::Fatal(error)) => Err(error),
        Err(Stop::Error(error)) if !is_silent(args) => Err(error),
        Err(_) => Ok(None),
    }
}

/// All items, or those before a suppressed error.
fn items(args: &[Value], may_use_zone: bool, environment: &Environment) -> Result<Vec<Json>> {
    let (mut items, mut bytes) = (Vec::new(), 0);
    evaluate(args, may_use_zone, environment, |evaluator, path| {
        evaluator.each(path, &mut |item| {
            let json = item.to_json()?;
            bytes += json.weight();
            items.push(json);
            Ok(size::check(bytes)?)
        })
    })?;
    Ok(items)
}

fn jsonb(json: Json) -> Value {
    Value::Json(Arc::new(json))
}

fn exists<const ZONE: bool>(args: &[Value], environment: &Environment) -> Result<Value> {
    Ok(evaluate(args, ZONE, environment, |evaluator, path| evaluator.exists(path))?
        .map_or(Value::Null, Value::Bool))
}

fn matches<const ZONE: bool>(args: &[Value], environment: &Environment) -> Result<Value> {
    match items(args, ZONE, environment)?[..] {
        [Json::Bool(value)] => Ok(Value::Bool(value)),
        [Json::Null] => Ok(Value::Null),
        _ if is_silent(args) => Ok(Value::Null),
        _ => Err(SqlError::new(evaluator::state::SINGLETON_REQUIRED, "single boolean result is expected")),
    }
}

fn array<const ZONE: bool>(args: &[Value], environment: &Environment) -> Result<Value> {
    items(args, ZONE, environment).map(Json::Array).map(jsonb)
}

fn first<const ZONE: bool>(args: &[Value], environment: &Environment) -> Result<Value> {
    Ok(items(args, ZONE, environment)?.into_iter().next().map_or(Value::Null, jsonb))
}

fn query<const ZONE: bool>(args: &[Value], environment: &Environment) -> Result<Rows> {
    let items = if args.iter().any(Value::is_null) { Vec::new() } else { items(args, ZONE, environment)? };
    items.iter().try_for_each(Json::check_depth)?;
    rows::one(items.into_iter().map(jsonb))
}

/// The binder supplies the defaults of the last two.
const ARGUMENTS: &[Type] = &[Jsonb, Jsonpath, Jsonb, Bool];

pub(super) const FUNCTIONS: &[Function] = &[
    f("@?", &[Jsonb, Jsonpath], Bool, exists::<false>),
    f("@@", &[Jsonb, Jsonpath], Bool, matches::<false>),
    f("jsonb_path_exists", ARGUMENTS, Bool, exists::<false>),
    f("jsonb_path_match", ARGUMENTS, Bool, matches::<false>),
    f("jsonb_path_query_array", ARGUMENTS, Jsonb, array::<false>),
    f("jsonb_path_query_first", ARGUMENTS, Jsonb, first::<false>),
    stable(f("jsonb_path_exists_tz", ARGUMENTS, Bool, exists::<true>)),
    stable(f("jsonb_path_match_tz", ARGUMENTS, Bool, matches::<true>)),
    stable(f("jsonb_path_query_array_tz", ARGUMENTS, Jsonb, array::<true>)),
    stable(f("jsonb_path_query_first_tz", ARGUMENTS, Jsonb, first::<true>)),
];

pub(super) const ROWS: &[RowsFunction] = &[
    rows::f("jsonb_path_query", ARGUMENTS, 0, &[("jsonb_path_query", Jsonb)], query::<false>),
    rows::f("jsonb_path_query_tz", ARGUMENTS, 0, &[("jsonb_path_query_tz", Jsonb)], query::<true>),
];
