//! The rows of `pg_proc` and `pg_language`.

use super::rows::{flag, int, vector};
use super::{id, text};
use crate::catalog::{Routine, Volatility};
use crate::functions::Environment;
use crate::functions::system::OWNER;
use crate::value::{Array, Row, Value};
use std::sync::Arc;

/// The OID of the language SQL.
const SQL: u32 = 14;

pub(super) fn languages(_: &Environment) -> Vec<Row> {
    vec![vec![id(SQL), text("sql"), id(OWNER), flag(false), flag(true), id(0), id(0), id(0), Value::Null]]
}

fn row(routine: &Routine) -> Row {
    let names: Vec<Value> = routine.parameters.iter().map(|(name, _)| text(name.clone())).collect();
    let has_names = routine.parameters.iter().any(|(name, _)| !name.is_empty());
    vec![
        id(routine.id),
        text(routine.name.clone()),
        id(routine.schema),
        id(OWNER),
        id(SQL),
        Value::Float(100.0),
        Value::Float(0.0),
        id(0),
        id(0),
        text("f"),
        flag(false),
        flag(false),
        flag(routine.is_strict),
        flag(false),
        text(match routine.volatility {
            Volatility::Immutable => "i",
            Volatility::Stable => "s",
            Volatility::Volatile => "v",
        }),
        text(String::from_iter(routine.parallel.chars().next())),
        int(routine.parameters.len() as i64),
        int(0),
        id(routine.returns),
        vector(routine.parameters.iter().map(|(_, ty)| i64::from(*ty))),
        Value::Null,
        Value::Null,
        if has_names { Value::Array(Arc::new(Array::of(names))) } else { Value::Null },
        Value::Null,
        Value::Null,
        text(routine.body.clone()),
        Value::Null,
        Value::Null,
        Value::Null,
        Value::Null,
    ]
}

pub(super) fn routines(environment: &Environment) -> Vec<Row> {
    let catalog = &environment.catalog;
    catalog.objects().filter_map(|object| catalog.routine(object.id())).map(|routine| row(routine)).collect()
}
