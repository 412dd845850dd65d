//! The functions that change a part of a `jsonb` document.

use super::{TEXTS, json, jsonb, strings};
use crate::functions::{ANY, Environment, Function, Run, f, int_at, invalid, lax, variadic};
use trandb_sql_types::budget::reserve;
use trandb_sql_types::data_types::Type::{Bool, Int4, Json as Plain, Jsonb, Text};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Json, Value, size};

/// What happens at the end of a path.
#[derive(Clone, Copy)]
enum Edit<'a> {
    Delete,
    Replace(&'a Json),
    ReplaceOrCreate(&'a Json),
    Insert { value: &'a Json, is_after: bool },
}

/// A copy of the first argument, which must have parts.
fn container(args: &[Value], action: &str) -> Result<Json> {
    let json = json(args, 0)?;
    if json.is_scalar() {
        return Err(invalid(format!("cannot {action} scalar")));
    }
    reserve(json.weight()).map(|()| (*json).clone())
}

/// The index that a step of a path names in an array. It may lie outside.
fn index_of(step: &str, depth: usize, length: usize) -> Result<i64> {
    let number = step.trim_start().parse::<i32>().map_err(|_| {
        let message = format!("path element at position {} is not an integer: \"{step}\"", depth + 1);
        SqlError::new(state::INVALID_TEXT_REPRESENTATION, message)
    })?;
    Ok(i64::from(number) + if number < 0 { length as i64 } else { 0 })
}

/// The position of a key among the members of an object, or the one to insert it at.
fn find(members: &[(String, Json)], key: &str) -> std::result::Result<usize, usize> {
    members.binary_search_by_key(&(key.len(), key), |(name, _)| (name.len(), name))
}

fn edit_at(json: &mut Json, path: &[Value], depth: usize, edit: Edit<'_>) -> Result<()> {
    let null = || {
        SqlError::new(
            state::NULL_VALUE_NOT_ALLOWED,
            format!("path element at position {} is null", depth + 1),
        )
    };
    let (step, is_last) = (path[depth].as_text().ok_or_else(null)?, depth + 1 == path.len());
    match json {
        Json::Object(members) => match (find(members, step), edit) {
            (Ok(at), _) if !is_last => edit_at(&mut members[at].1, path, depth + 1, edit)?,
            (Ok(at), Edit::Delete) => drop(members.remove(at)),
            (Ok(at), Edit::Replace(value) | Edit::ReplaceOrCreate(value)) => members[at].1 = value.clone(),
            (Ok(_), Edit::Insert { .. }) => return Err(invalid("cannot replace existing key")),
            (Err(at), Edit::ReplaceOrCreate(value) | Edit::Insert { value, .. }) if is_last => {
                members.insert(at, (step.to_owned(), value.clone()))
            }
            (Err(_), _) => {}
        },
        Json::Array(elements) => {
            let index = index_of(step, depth, elements.len())?;
            match (usize::try_from(index).ok().filter(|at| *at < elements.len()), edit) {
                (Some(at), _) if !is_last => edit_at(&mut elements[at], path, depth + 1, edit)?,
                (Some(at), Edit::Delete) => drop(elements.remove(at)),
                (Some(at), Edit::Replace(value) | Edit::ReplaceOrCreate(value)) => {
                    elements[at] = value.clone()
                }
                (Some(at), Edit::Insert { value, is_after }) => {
                    elements.insert(at + usize::from(is_after), value.clone())
                }
                (None, Edit::ReplaceOrCreate(value) | Edit::Insert { value, .. }) if is_last => {
                    elements.insert(if index < 0 { 0 } else { elements.len() }, value.clone());
                }
                (None, _) => {}
            }
        }
        _ => {}
    }
    Ok(())
}

/// Edits the first argument at the path in the second.
fn edited(args: &[Value], edit: Edit<'_>) -> Result<Value> {
    let mut json =
        container(args, if matches!(edit, Edit::Delete) { "delete path in" } else { "set path in" })?;
    let is_empty = json == Json::Array(Vec::new()) || json == Json::Object(Vec::new());
    let is_pointless = is_empty && matches!(edit, Edit::Delete | Edit::Replace(_));
    if let (path @ [_, ..], false) = (super::path(args), is_pointless) {
        edit_at(&mut json, path, 0, edit)?;
    }
    jsonb(json)
}

fn set(args: &[Value], _: &Environment) -> Result<Value> {
    let value = json(args, 2)?;
    edited(
        args,
        if args.get(3).is_none_or(Value::is_true) {
            Edit::ReplaceOrCreate(&value)
        } else {
            Edit::Replace(&value)
        },
    )
}

fn set_lax(args: &[Value], environment: &Environment) -> Result<Value> {
    match (args[2].is_null(), args[4].as_text()) {
        _ if [0, 1, 3].iter().any(|at| args[*at].is_null()) => Ok(Value::Null),
        (false, Some(_)) | (true, Some("use_json_null")) => set(args, environment),
        (true, Some("delete_key")) => edited(args, Edit::Delete),
        (true, Some("return_target")) => Ok(args[0].clone()),
        (true, Some("raise_exception")) => {
            Err(SqlError::new(state::NULL_VALUE_NOT_ALLOWED, "JSON value must not be null"))
        }
        _ => Err(invalid(
            "null_value_treatment must be delete_key, return_target, use_json_null, or raise_exception",
        )),
    }
}

/// A subscript as a step of a path. None for NULL.
fn step_of(subscript: &Value) -> Option<String> {
    subscript.as_int().map(|number| number.to_string()).or_else(|| subscript.as_text().map(str::to_owned))
}

/// `document[subscript]…`
pub(crate) fn subscript(json: &Json, subscripts: &[Value]) -> Result<Value> {
    let steps: Option<Vec<String>> = subscripts.iter().map(step_of).collect();
    let found = steps.and_then(|steps| json.at_path(steps.iter().map(String::as_str)));
    reserve(found.map_or(0, Json::weight)).map(|()| super::shown(found))
}

/// `SET document[subscript]… = value`. Missing objects and arrays are created, and arrays are padded with nulls.
fn assign(args: &[Value], _: &Environment) -> Result<Value> {
    let null =
        || SqlError::new(state::NULL_VALUE_NOT_ALLOWED, "jsonb subscript in assignment must not be null");
    let steps: Vec<String> = args[2..].iter().map(step_of).collect::<Option<_>>().ok_or_else(null)?;
    let empty = |is_array| if is_array { Json::Array(Vec::new()) } else { Json::Object(Vec::new()) };
    let mut document = if args[0].is_null() {
        empty(matches!(args.get(2), Some(Value::Int(_))))
    } else {
        container(args, "set path in")?
    };

    let (mut target, mut padding) = (&mut document, 0);
    for (depth, step) in steps.iter().enumerate() {
        let created = empty(steps.get(depth + 1).is_some_and(|next| next.parse::<i32>().is_ok()));
        target = match target {
            Json::Object(members) => {
                let found =
                    find(members, step).inspect_err(|at| members.insert(*at, (step.clone(), created)));
                &mut members[found.unwrap_or_else(|at| at)].1
            }
            Json::Array(elements) => {
                let outside =
                    |_| invalid(format!("path element at position {} is out of range: {step}", depth + 1));
                let at = usize::try_from(index_of(step, depth, elements.len())?).map_err(outside)?;
                if at >= elements.len() {
                    padding += at * size_of::<Json>();
                    size::announce(padding)?;
                    elements.resize(at, Json::Null);
                    elements.push(created);
                }
                &mut elements[at]
            }
            _ => {
                return Err(
                    invalid("cannot replace existing key").detail("The path leads through a scalar value.")
                );
            }
        };
    }
    *target = (*json(args, 1)?).clone();
    jsonb(document)
}

fn concat(args: &[Value], _: &Environment) -> Result<Value> {
    let elements =
        |json: &Json| if let Json::Array(elements) = json { elements.clone() } else { vec![json.clone()] };
    jsonb(match (&*json(args, 0)?, &*json(args, 1)?) {
        (Json::Object(left), Json::Object(right)) => {
            Json::object(left.iter().chain(right).cloned().collect())
        }
        (left, right) => Json::Array(elements(left).into_iter().chain(elements(right)).collect()),
    })
}

fn delete_keys(args: &[Value], _: &Environment) -> Result<Value> {
    let (mut json, keys) = (container(args, "delete from")?, strings(args));
    match &mut json {
        Json::Object(members) => members.retain(|(name, _)| !keys.contains(name.as_str())),
        Json::Array(elements) => {
            elements.retain(|element| element.as_str().is_none_or(|text| !keys.contains(text)))
        }
        _ => {}
    }
    jsonb(json)
}

fn delete_element(args: &[Value], _: &Environment) -> Result<Value> {
    let mut json @ Json::Array(_) = container(args, "delete from")? else {
        return Err(invalid("cannot delete from object using integer index"));
    };
    edit_at(&mut json, &[int_at(args, 1).to_string().into()], 0, Edit::Delete)?;
    jsonb(json)
}

fn without_nulls(json: &Json) -> Json {
    match json {
        Json::Object(members) => {
            let kept = members.iter().filter(|(_, value)| *value != Json::Null);
            Json::Object(kept.map(|(name, value)| (name.clone(), without_nulls(value))).collect())
        }
        Json::Array(elements) => Json::Array(elements.iter().map(without_nulls).collect()),
        other => other.clone(),
    }
}

/// `json_strip_nulls`, which also removes white space.
fn plain_without_nulls(args: &[Value], _: &Environment) -> Result<Value> {
    let (mut out, mut member_start) = (String::new(), 0);
    for token in Json::tokens(args[0].as_text().unwrap_or_default()) {
        match token {
            "null" if out.ends_with(':') => out.truncate(member_start),
            "," if out.ends_with('{') => {}
            "," | "{" => {
                member_start = out.len() + usize::from(token == "{");
                out += token;
            }
            _ => out += token,
        }
    }
    Ok(out.into())
}

const DELETE_PATH: Run = |args, _| edited(args, Edit::Delete);

pub(super) const FUNCTIONS: &[Function] = &[
    f("||", &[Jsonb, Jsonb], Jsonb, concat),
    f("-", &[Jsonb, Text], Jsonb, delete_keys),
    f("-", &[Jsonb, TEXTS], Jsonb, delete_keys),
    f("-", &[Jsonb, Int4], Jsonb, delete_element),
    f("#-", &[Jsonb, TEXTS], Jsonb, DELETE_PATH),
    f("jsonb_concat", &[Jsonb, Jsonb], Jsonb, concat),
    f("jsonb_delete", &[Jsonb, Text], Jsonb, delete_keys),
    f("jsonb_delete", &[Jsonb, Int4], Jsonb, delete_element),
    f("jsonb_delete_path", &[Jsonb, TEXTS], Jsonb, DELETE_PATH),
    f("jsonb_set", &[Jsonb, TEXTS, Jsonb], Jsonb, set),
    f("jsonb_set", &[Jsonb, TEXTS, Jsonb, Bool], Jsonb, set),
    lax("jsonb_set_lax", &[Jsonb, TEXTS, Jsonb, Bool, Text], Jsonb, set_lax),
    f("jsonb_insert", &[Jsonb, TEXTS, Jsonb, Bool], Jsonb, |args, _| {
        edited(args, Edit::Insert { value: &*json(args, 2)?, is_after: args[3].is_true() })
    }),
    variadic("jsonb_assign", &[Jsonb, Jsonb, ANY], Jsonb, assign),
    f("jsonb_strip_nulls", &[Jsonb], Jsonb, |args, _| jsonb(without_nulls(&*json(args, 0)?))),
    f("json_strip_nulls", &[Plain], Plain, plain_without_nulls),
];
