//! The definitions of user-defined functions, for `psql` and `pg_dump`.

use super::names::type_name;
use super::text::quote_name;
use super::{Environment, int_at};
use crate::catalog::{Routine, Volatility};
use crate::error::Result;
use crate::types::{Modifier, Type};
use crate::value::Value;

fn describe(
    args: &[Value],
    environment: &Environment,
    text: fn(&Routine, &Environment) -> String,
) -> Result<Value> {
    let routine = u32::try_from(int_at(args, 0)).ok().and_then(|id| environment.catalog.routine(id));
    Ok(routine.map_or(Value::Null, |routine| Value::text(text(routine, environment))))
}

fn name_of_type(ty: Type, environment: &Environment) -> String {
    type_name(ty, Modifier::NONE, &environment.catalog, &environment.path)
}

fn parameter_list(routine: &Routine, environment: &Environment) -> String {
    let parameter = |((name, _), ty): (&(String, u32), Type)| match name.is_empty() {
        true => name_of_type(ty, environment),
        false => format!("{} {}", quote_name(name), name_of_type(ty, environment)),
    };
    let parameters = routine.parameters.iter().zip(routine.parameter_types(&environment.catalog));
    parameters.map(parameter).collect::<Vec<_>>().join(", ")
}

fn result_name(routine: &Routine, environment: &Environment) -> String {
    name_of_type(routine.result_type(&environment.catalog), environment)
}

fn create_statement(routine: &Routine, environment: &Environment) -> String {
    let mut options = String::from(match routine.volatility {
        Volatility::Immutable => " IMMUTABLE",
        Volatility::Stable => " STABLE",
        Volatility::Volatile => "",
    });
    if routine.parallel != "unsafe" {
        options = format!("{options} PARALLEL {}", routine.parallel.to_uppercase());
    }
    if routine.is_strict {
        options += " STRICT";
    }
    if !options.is_empty() {
        options.push('\n');
    }
    let mut tag = String::from("$function");
    while routine.body.contains(&tag) {
        tag.push('x');
    }
    format!(
        "CREATE OR REPLACE FUNCTION {}.{}({})\n RETURNS {}\n LANGUAGE sql\n{options}AS {tag}${}{tag}$\n",
        quote_name(&environment.catalog.schema_name(routine.schema)),
        quote_name(&routine.name),
        parameter_list(routine, environment),
        result_name(routine, environment),
        routine.body,
    )
}

pub(super) fn arguments(args: &[Value], environment: &Environment) -> Result<Value> {
    describe(args, environment, parameter_list)
}

pub(super) fn result(args: &[Value], environment: &Environment) -> Result<Value> {
    describe(args, environment, result_name)
}

pub(super) fn definition(args: &[Value], environment: &Environment) -> Result<Value> {
    describe(args, environment, create_statement)
}

pub(super) fn is_visible(args: &[Value], environment: &Environment) -> Result<Value> {
    let Environment { catalog, path, .. } = environment;
    let routine = u32::try_from(int_at(args, 0)).ok().and_then(|id| catalog.routine(id));
    Ok(Value::Bool(routine.is_none_or(|routine| {
        let name = crate::catalog::Name { schema: None, name: routine.name.clone() };
        catalog.routines(&name, path).iter().any(|visible| visible.id == routine.id)
    })))
}
