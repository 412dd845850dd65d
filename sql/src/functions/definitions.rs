//! Objects of the catalog as the statements that make them, for `psql` and `pg_dump`.

use super::names::{name_of, number_of, object};
use super::system::{constraint_of, nothing, optional};
use super::text::quote_name;
use super::{Environment, Function, f, int_at, routines, text_at};
use crate::catalog::{Catalog, Deferral, ForeignKey, Index, Object, OnChange, Table};
use crate::error::Result;
use crate::types::Type::{Bool, Int4, Oid, Regclass, Text};
use crate::value::Value;

use std::sync::Arc;

fn columns(table: &Table, ids: impl IntoIterator<Item = u32>) -> String {
    let names = ids.into_iter().filter_map(|id| table.column(id)).map(|column| quote_name(&column.name));
    names.collect::<Vec<_>>().join(", ")
}

/// A column of an index, or its expression, as a statement names it.
fn part_text(table: &Table, id: u32, environment: &Environment) -> Option<String> {
    let column = table.column(id)?;
    let generated = column.generated.as_ref().map(|text| environment.shown_expression(text, Some(table)));
    Some(match generated {
        Some(expression) if column.is_computed() && expression.ends_with(')') => expression,
        Some(expression) if column.is_computed() => format!("({expression})"),
        _ => quote_name(&column.name),
    })
}

fn index_definition(table: &Table, index: &Index, environment: &Environment) -> String {
    let unique = if index.is_unique { "UNIQUE " } else { "" };
    let keys = index.columns.iter().filter_map(|part| {
        let name = part_text(table, part.column, environment)?;
        let order = match (part.descending, part.moves_nulls) {
            (false, false) => "",
            (false, true) => " NULLS FIRST",
            (true, false) => " DESC",
            (true, true) => " DESC NULLS LAST",
        };
        Some(name + order)
    });
    let keys = keys.collect::<Vec<_>>().join(", ");
    let schema = quote_name(&environment.catalog.schema_name(table.schema));
    let condition = index.only_if.and_then(|id| table.column(id)?.generated.clone());
    let only = condition.map_or_else(String::new, |condition| {
        format!(" WHERE ({})", environment.shown_expression(&condition, Some(table)))
    });
    format!(
        "CREATE {unique}INDEX {} ON {schema}.{} USING btree ({keys}){only}",
        quote_name(&index.name),
        quote_name(&table.name)
    )
}

fn find_index(catalog: &Catalog, id: i64) -> Option<(&Arc<Table>, &Index)> {
    catalog.tables().find_map(|table| {
        table.all_indexes().find(|index| i64::from(index.id) == id).map(|index| (table, index))
    })
}

fn action(clause: &str, action: OnChange) -> String {
    let what = match action {
        OnChange::NoAction => return String::new(),
        OnChange::Restrict => "RESTRICT",
        OnChange::Cascade => "CASCADE",
        OnChange::SetNull => "SET NULL",
        OnChange::SetDefault => "SET DEFAULT",
    };
    format!(" ON {clause} {what}")
}

fn key_definition(catalog: &Catalog, table: &Table, key: &ForeignKey, environment: &Environment) -> String {
    let to = catalog.table(key.to);
    let to_columns = to.map_or_else(String::new, |to| columns(to, key.to_columns.iter().copied()));
    format!(
        "FOREIGN KEY ({}) REFERENCES {}({to_columns}){}{}{}",
        columns(table, key.columns.iter().copied()),
        name_of(key.to.into(), Regclass, Some(environment)),
        action("UPDATE", key.on_update),
        action("DELETE", key.on_delete),
        match key.deferral {
            Deferral::Never => "",
            Deferral::OnDemand => " DEFERRABLE",
            Deferral::Always => " DEFERRABLE INITIALLY DEFERRED",
        },
    )
}

fn constraint_definition(id: i64, environment: &Environment) -> Option<String> {
    let catalog = &environment.catalog;
    catalog.tables().find_map(|table| {
        let index = table
            .all_indexes()
            .find(|index| index.is_constraint && i64::from(constraint_of(index)) == id)
            .map(|index| {
                let kind = if table.has_primary_key() && index.id == table.rows.id {
                    "PRIMARY KEY"
                } else {
                    "UNIQUE"
                };
                format!("{kind} ({})", columns(table, index.columns.iter().map(|part| part.column)))
            });
        let check = || {
            table.checks.iter().find(|check| i64::from(check.id) == id).map(|check| {
                format!("CHECK (({}))", environment.shown_expression(&check.expression, Some(table)))
            })
        };
        let key = || {
            table
                .foreign_keys
                .iter()
                .find(|key| i64::from(key.id) == id)
                .map(|key| key_definition(catalog, table, key, environment))
        };
        index.or_else(check).or_else(key)
    })
}

fn expression(args: &[Value], environment: &Environment) -> Result<Value> {
    let table = match object(int_at(args, 1), environment) {
        Some(Object::Table(table)) => Some(&**table),
        _ => None,
    };
    Ok(Value::text(environment.shown_expression(text_at(args, 0), table)))
}

fn view_named(args: &[Value], environment: &Environment) -> Result<Value> {
    view(&[Value::Int(number_of(text_at(args, 0), Regclass, Some(environment))?)], environment)
}

fn view(args: &[Value], environment: &Environment) -> Result<Value> {
    let query = object(int_at(args, 0), environment).and_then(Object::query);
    optional(query.map(|query| format!("{};", environment.shown_query(query))))
}

fn constraint(args: &[Value], environment: &Environment) -> Result<Value> {
    optional(constraint_definition(int_at(args, 0), environment))
}

fn index(args: &[Value], environment: &Environment) -> Result<Value> {
    let found = find_index(&environment.catalog, int_at(args, 0));
    optional(found.and_then(|(table, index)| match usize::try_from(int_at(args, 1) - 1) {
        Err(_) => Some(index_definition(table, index, environment)),
        Ok(at) => part_text(table, index.columns.get(at)?.column, environment),
    }))
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("pg_get_expr", &[Text, Oid], Text, expression),
    f("pg_get_expr", &[Text, Oid, Bool], Text, expression),
    f("pg_get_constraintdef", &[Oid], Text, constraint),
    f("pg_get_constraintdef", &[Oid, Bool], Text, constraint),
    f("pg_get_indexdef", &[Oid], Text, index),
    f("pg_get_indexdef", &[Oid, Int4, Bool], Text, index),
    f("pg_get_viewdef", &[Text], Text, view_named),
    f("pg_get_viewdef", &[Text, Bool], Text, view_named),
    f("pg_get_viewdef", &[Oid], Text, view),
    f("pg_get_viewdef", &[Oid, Bool], Text, view),
    f("pg_get_function_result", &[Oid], Text, routines::result),
    f("pg_get_function_arguments", &[Oid], Text, routines::arguments),
    f("pg_get_function_identity_arguments", &[Oid], Text, routines::arguments),
    f("pg_get_functiondef", &[Oid], Text, routines::definition),
    // Of objects that cannot be created.
    f("pg_get_function_sqlbody", &[Oid], Text, nothing),
    f("pg_get_statisticsobjdef", &[Oid], Text, nothing),
    f("pg_get_statisticsobjdef_columns", &[Oid], Text, nothing),
    f("pg_get_partkeydef", &[Oid], Text, nothing),
    f("pg_get_triggerdef", &[Oid], Text, nothing),
    f("pg_get_triggerdef", &[Oid, Bool], Text, nothing),
    f("pg_get_ruledef", &[Oid], Text, nothing),
    f("pg_get_ruledef", &[Oid, Bool], Text, nothing),
];
