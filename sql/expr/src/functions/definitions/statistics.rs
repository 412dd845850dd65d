//! The definitions of statistics objects.

use super::indexes::{as_index_key, clause};
use crate::functions::names::{name_in, relation_name};
use crate::functions::system::optional;
use crate::functions::text::quote_name;
use crate::functions::{Environment, int_at};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{StatisticsKind, StatisticsObject, Table};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Array, Value};

fn find<'a>(args: &[Value], environment: &'a Environment) -> Option<(&'a Table, &'a StatisticsObject)> {
    environment.catalog.statistics_object(int_at(args, 0) as u32)
}

fn key_list(table: &Table, object: &StatisticsObject, environment: &Environment) -> String {
    let columns = object.columns.iter().filter_map(|id| Some(quote_name(&table.column(*id)?.name)));
    let expressions = object
        .expressions
        .iter()
        .map(|text| as_index_key(environment.shown_expression(text, Some(table), true)));
    columns.chain(expressions).collect::<Vec<_>>().join(", ")
}

pub(super) fn definition(args: &[Value], environment: &Environment) -> Result<Value> {
    optional(find(args, environment).map(|(table, object)| {
        let kinds = object.kinds.iter().filter(|_| object.kinds != StatisticsKind::ALL);
        format!(
            "CREATE STATISTICS {}{} ON {} FROM {}",
            name_in(object.schema, &object.name, &environment.catalog, &[]),
            clause(" ", kinds.map(|kind| kind.name().to_owned())),
            key_list(table, object, environment),
            relation_name(table.id, &environment.catalog, &environment.path).unwrap_or_default(),
        )
    }))
}

pub(super) fn keys(args: &[Value], environment: &Environment) -> Result<Value> {
    optional(find(args, environment).map(|(table, object)| key_list(table, object, environment)))
}

pub(super) fn expressions(args: &[Value], environment: &Environment) -> Result<Value> {
    let found = find(args, environment).filter(|(_, object)| !object.expressions.is_empty());
    Ok(found.map_or(Value::Null, |(table, object)| {
        let shown = object
            .expressions
            .iter()
            .map(|text| Value::text(environment.shown_expression(text, Some(table), false)));
        Value::Array(Arc::new(Array::of(shown.collect())))
    }))
}

pub(super) fn is_visible(args: &[Value], environment: &Environment) -> Result<Value> {
    let catalog = &environment.catalog;
    Ok(find(args, environment).map_or(Value::Null, |(_, object)| {
        let first = environment
            .path
            .iter()
            .find_map(|schema| catalog.statistics_object_named(catalog.schema(schema)?, &object.name));
        Value::Bool(first.is_some_and(|(_, first)| first.id == object.id))
    }))
}
