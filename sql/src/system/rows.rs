//! Constructors of the values in system tables.

use crate::value::{Array, Value};
use std::sync::Arc;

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
