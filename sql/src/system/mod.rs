//! Tables about tables: `pg_catalog`, and the SQL standard's `information_schema`. They are made from the catalog when somebody asks, as
//! far as PostgreSQL's tools and drivers look at them. Those that are always empty here are there so that nobody stumbles.

mod absent;
mod activity;
mod code;
mod depend;
mod pg;
mod roles;
mod routines;
mod rows;
mod standard;
mod statements;
mod statistics;
mod views;

pub(crate) use activity::{rows_of, signal};
pub(crate) use views::operator_class;

use crate::bind::{shown_expression, shown_query};
use crate::catalog::{Catalog, ObjectId, SystemTable, Table};
use crate::functions::{Environment, Introspection};
use crate::value::{Row, Value};
use std::sync::LazyLock;

/// A system table, and the function that computes its rows.
struct Definition {
    table: SystemTable,
    rows: fn(&Environment) -> Vec<Row>,
}

fn all() -> impl Iterator<Item = &'static SystemTable> {
    definitions().map(|definition| &definition.table)
}

fn definitions() -> impl Iterator<Item = &'static Definition> {
    pg::TABLES
        .iter()
        .chain(standard::TABLES)
        .chain(absent::TABLES)
        .chain(activity::TABLES)
        .chain(roles::TABLES)
        .chain(code::TABLES)
        .chain(statements::TABLES)
        .chain(statistics::TABLES)
        .chain(views::TABLES)
}

/// Returns a catalog that has only the system tables.
pub(crate) fn empty_catalog() -> Catalog {
    static TABLES: LazyLock<Vec<&SystemTable>> = LazyLock::new(|| all().collect());
    Catalog::new(&TABLES)
}

/// Describes the catalog to the layers beneath the binder.
#[derive(Debug)]
pub(crate) struct Describer;

impl Introspection for Describer {
    fn shown_query(&self, text: &str, environment: &Environment) -> String {
        shown_query(text, environment)
    }

    fn shown_expression(&self, text: &str, table: Option<&Table>, environment: &Environment) -> String {
        shown_expression(text, table, environment)
    }

    fn rows(&self, table: &SystemTable, environment: &Environment) -> Vec<Row> {
        definitions()
            .find(|definition| definition.table == *table)
            .map(|definition| (definition.rows)(environment))
            .unwrap_or_default()
    }
}

fn text(text: impl Into<String>) -> Value {
    Value::text(text.into())
}

fn optional(value: Option<impl Into<String>>) -> Value {
    value.map_or(Value::Null, text)
}

fn id(id: ObjectId) -> Value {
    Value::Int(id.into())
}
