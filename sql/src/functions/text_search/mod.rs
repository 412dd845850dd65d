//! The SQL functions and operators of [full-text search](crate::value::text_search).

mod documents;
mod inspection;
mod operators;
mod trigger;

pub(super) use inspection::ROWS;
pub(crate) use trigger::update_trigger;

use super::{Environment, Function};
use crate::error::{Result, SqlError};
use crate::types::Type;
use crate::value::text_search::{Configuration, configuration_oid};
use crate::value::{Array, Scalar, Value};
use std::sync::Arc;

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
    match args {
        [Value::Int(oid), rest @ ..] => Ok((Configuration::of(*oid as u32)?, rest)),
        _ => Ok((Configuration::of(default_configuration(environment)?)?, args)),
    }
}
