//! Constructors of the values in system tables.

use std::sync::Arc;
use trandb_sql_types::value::{Array, Value};

/// The OID of the only table access method.
pub(super) const HEAP: u32 = 2;

pub(super) fn flag(value: bool) -> Value {
    Value::Bool(value)
}

pub(super) fn int(number: i64) -> Value {
    Value::Int(number)
}

/// The catalog's vectors begin with number zero.
pub(super) fn vector(entries: impl IntoIterator<Item = i64>) -> Value {
    let elements: Vec<Value> = entries.into_iter().map(Value::Int).collect();
    Value::Array(Arc::new(Array { dimensions: vec![(elements.len(), 0)], elements }))
}
