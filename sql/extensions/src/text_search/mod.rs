//! The SQL functions and operators of [full-text search](trandb_sql_types::value::text_search).

mod documents;
mod inspection;
mod operators;

pub(super) use inspection::ROWS;

use std::sync::Arc;
use trandb_sql_expr::functions::{Environment, Function};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::text_search::{Configuration, configuration_oid};
use trandb_sql_types::value::{Array, Scalar, Value};

pub(super) const TABLES: &[&[Function]] = &[documents::FUNCTIONS, operators::FUNCTIONS];

const TEXTS: Type = Type::Array(&Type::Text);

pub(super) fn scalar_at<T: Scalar>(args: &[Value], at: usize) -> Result<&T> {
    args.get(at)
        .and_then(Value::as_scalar)
        .ok_or_else(|| SqlError::internal(format!("an argument is not of type {}", T::TYPE)))
}

fn array_of<T: Into<Value>>(elements: impl IntoIterator<Item = T>) -> Value {
    Value::Array(Arc::new(Array::of(elements.into_iter().map(Into::into).collect())))
}

fn default_configuration(environment: &Environment) -> Result<u32> {
    configuration_oid(environment.setting("default_text_search_config").as_deref().unwrap_or("english"))
}

/// Splits off the optional first argument, which names a configuration.
fn configured<'a>(args: &'a [Value], environment: &Environment) -> Result<(Configuration, &'a [Value])> {
    let (oid, rest) = match args {
        [Value::Int(oid), rest @ ..] => (*oid as u32, rest),
        _ => (default_configuration(environment)?, args),
    };
    Ok((Configuration::of(oid, environment.semantics().has_corrected_stemmers)?, rest))
}
