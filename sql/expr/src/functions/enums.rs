//! Functions of enum types.

use super::{Function, call_types, lax, stable, typed};
use trandb_sql_types::data_types::Type::{self, AnyArray, AnyEnum};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Array, Value};

/// All values of the first argument's type.
fn numbers(args: &[Value]) -> Result<Vec<i64>> {
    match call_types(args).1.args[0] {
        Type::Enum(own) => Ok(own.enumeration()?.labels.keys().copied().collect()),
        _ => Ok(Vec::new()),
    }
}

fn edge(number: Option<&i64>, args: &[Value]) -> Result<Value> {
    number.copied().map(Value::Int).ok_or_else(|| {
        SqlError::new(
            state::OBJECT_NOT_IN_PREREQUISITE_STATE,
            format!("enum {} contains no values", call_types(args).1.returns),
        )
    })
}

fn between(args: &[Value], first: Option<i64>, last: Option<i64>) -> Result<Value> {
    let range = first.unwrap_or(i64::MIN)..=last.unwrap_or(i64::MAX);
    Ok(Array::of(
        numbers(args)?.into_iter().filter(|number| range.contains(number)).map(Value::Int).collect(),
    )
    .into())
}

pub(super) const FUNCTIONS: &[Function] = &[
    stable(typed(lax("enum_first", &[AnyEnum], AnyEnum, |args, _| edge(numbers(args)?.first(), args)))),
    stable(typed(lax("enum_last", &[AnyEnum], AnyEnum, |args, _| edge(numbers(args)?.last(), args)))),
    stable(typed(lax("enum_range", &[AnyEnum], AnyArray, |args, _| between(args, None, None)))),
    stable(typed(lax("enum_range", &[AnyEnum, AnyEnum], AnyArray, |args, _| {
        between(args, args[0].as_int(), args[1].as_int())
    }))),
];
