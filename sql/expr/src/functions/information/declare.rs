//! Declares functions that read the session's catalog, and builds their results.

use crate::functions::{Function, Returns, Run, f, local, stable};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::{Array, Value};

pub(super) const TEXTS: Type = Type::Array(&Type::Text);

pub(super) type Outputs = &'static [(&'static str, Type)];

pub(super) const fn scalar(name: &'static str, args: &'static [Type], returns: Type, run: Run) -> Function {
    local(stable(f(name, args, returns, run)))
}

pub(super) const fn record(
    name: &'static str,
    args: &'static [Type],
    outputs: Outputs,
    run: Run,
) -> Function {
    Function { returns: Returns::Outputs(outputs), ..scalar(name, args, Type::Record, run) }
}

pub(super) fn text_array(texts: impl IntoIterator<Item = impl AsRef<str>>) -> Value {
    Value::Array(Array::of(texts.into_iter().map(|text| Value::text(text.as_ref())).collect()).into())
}

pub(super) fn elements(array: &Value) -> &[Value] {
    if let Value::Array(array) = array { &array.elements } else { &[] }
}
