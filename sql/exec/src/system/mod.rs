//! `pg_catalog` and `information_schema`. Their rows are computed from the catalog when a query reads them.

mod activity;
mod advisor;
mod aggregates;
mod attributes;
mod code;
mod collations;
mod constraints;
mod continuous;
mod corrections;
pub(crate) mod counters;
mod data_types;
mod databases;
mod declared;
mod definition;
mod depend;
pub mod dump;
mod extended_statistics;
mod graphs;
pub(crate) mod hypertables;
mod indexes;
pub mod jobs;
mod large_objects;
mod listing;
mod locks;
mod operators;
mod partition;
mod pg;
mod policies;
mod privileges;
pub mod publications;
mod relations;
mod replication_slots;
mod roles;
mod routines;
mod rows;
mod shared_dependencies;
mod spatial;
mod standard;
mod standard_routines;
mod statements;
mod statistics;
mod subscriptions;
mod triggers;

pub(crate) use activity::rows_of;
pub use activity::signal;
pub use indexes::operator_class;
pub(crate) use listing::{Key, Wanted};

use definition::{Definition, Rows};
use listing::{Listing, Lookup};
use std::collections::BTreeMap;
use std::sync::LazyLock;
use trandb_sql_catalog::definitions::{Catalog, ObjectId, Routine, SystemTable, Table, UserType, View};
use trandb_sql_expr::functions::environment::Layout;
use trandb_sql_expr::functions::environment::StoredText;
use trandb_sql_expr::functions::names::relation_name;
use trandb_sql_expr::functions::{Environment, Introspection};
use trandb_sql_planner::bind::{
    Stored, check_domain, check_restorable, shown_body, shown_expression, shown_policy, shown_query,
};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value};

fn all() -> impl Iterator<Item = &'static SystemTable> {
    definitions().map(|definition| &definition.table)
}

fn definitions() -> impl Iterator<Item = &'static Definition> {
    [
        relations::TABLES,
        attributes::TABLES,
        collations::TABLES,
        indexes::TABLES,
        constraints::TABLES,
        data_types::TABLES,
        aggregates::TABLES,
        partition::TABLES,
        privileges::TABLES,
        policies::TABLES,
        large_objects::TABLES,
        publications::TABLES,
        replication_slots::TABLES,
        databases::TABLES,
        pg::TABLES,
        depend::TABLES,
        shared_dependencies::TABLES,
        standard::TABLES,
        standard_routines::TABLES,
        operators::TABLES,
        declared::tables(),
        graphs::TABLES,
        activity::TABLES,
        advisor::TABLES,
        roles::TABLES,
        code::TABLES,
        statements::TABLES,
        statistics::TABLES,
        extended_statistics::TABLES,
        counters::TABLES,
        hypertables::TABLES,
        spatial::TABLES,
        jobs::TABLES,
        subscriptions::TABLES,
        continuous::TABLES,
        corrections::TABLES,
    ]
    .into_iter()
    .flatten()
}

/// Returns a catalog that has only the system tables.
pub fn empty_catalog() -> Catalog {
    static TABLES: LazyLock<Vec<&SystemTable>> = LazyLock::new(|| all().collect());
    Catalog::new(&TABLES)
}

fn definition_of(table: &SystemTable) -> Option<&'static Definition> {
    static BY_OID: LazyLock<BTreeMap<ObjectId, &Definition>> =
        LazyLock::new(|| definitions().map(|definition| (definition.table.id, definition)).collect());
    BY_OID.get(&table.id).copied()
}

pub(crate) fn lookup_of(table: &SystemTable) -> Option<&'static Lookup> {
    if let Rows::Listed(lookup) = &definition_of(table)?.rows { Some(lookup) } else { None }
}

/// The rows of the objects that can have the wanted values. None if these are not in a column by which objects can be looked up.
pub(crate) fn listed_rows(
    table: &SystemTable,
    wanted: &[(usize, Wanted)],
    environment: &Environment,
) -> Option<Vec<Row>> {
    let lookup = lookup_of(table)?;
    let ids = lookup.select(table, wanted, environment)?;
    Some((lookup.rows)(Listing { environment, ids: Some(&ids) }))
}

/// The approximate size of a table that has a [`Lookup`].
pub(crate) fn estimated_rows(table: &SystemTable, environment: &Environment) -> Option<f64> {
    /// The system tables and built-in types count as so many records.
    const BUILT_IN: usize = 200;
    Some(lookup_of(table)?.density * (environment.catalog.record_count() + BUILT_IN) as f64)
}

/// Describes the catalog to the layers beneath the binder.
#[derive(Debug)]
pub struct Describer;

impl Introspection for Describer {
    fn shown_query(&self, text: &str, layout: Layout, environment: &Environment) -> String {
        shown_query(text, layout, environment)
    }

    fn shown_expression(
        &self,
        text: &str,
        table: Option<&Table>,
        is_pretty: bool,
        environment: &Environment,
    ) -> String {
        match table {
            Some(table) if text.starts_with("SELECT ") => shown_policy(text, table, is_pretty, environment),
            _ => shown_expression(
                text,
                table.map_or(Stored::Default(Type::Unknown), Stored::OfRow),
                is_pretty,
                environment,
            ),
        }
    }

    fn shown_trigger_condition(
        &self,
        text: &str,
        table: &Table,
        is_pretty: bool,
        environment: &Environment,
    ) -> String {
        shown_expression(text, Stored::Trigger(table), is_pretty, environment)
    }

    fn shown_body(&self, routine: &Routine, environment: &Environment) -> String {
        shown_body(routine, environment)
    }

    fn check_restorable(&self, text: StoredText<'_>, environment: &Environment) -> Result<()> {
        let (stored, shown, kind) = match text {
            StoredText::Query(text) => {
                (text, shown_query(text, Layout::default(), environment), Stored::Query)
            }
            StoredText::Expression(text, Some(table)) if text.starts_with("SELECT ") => {
                let relation = relation_name(table.id, &environment.catalog, &[]).unwrap_or_default();
                let condition = shown_policy(text, table, false, environment);
                (text, format!("SELECT {condition} FROM ONLY {relation}"), Stored::Query)
            }
            StoredText::Expression(text, table) => {
                let kind = table.map_or(Stored::Default(Type::Unknown), Stored::OfRow);
                (text, shown_expression(text, kind, false, environment), kind)
            }
            StoredText::Condition(text, table) => {
                (text, self.shown_trigger_condition(text, table, false, environment), Stored::Trigger(table))
            }
        };
        check_restorable((stored, &shown), kind, environment)
    }

    fn graph_statement(&self, graph: &View, environment: &Environment) -> Result<String> {
        trandb_sql_planner::bind::graph::graph_statement(graph, environment)
    }

    fn check_domain(&self, domain: &UserType, value: &Value, environment: &Environment) -> Result<()> {
        check_domain(domain, value, environment)
    }

    fn system_query(&self, table: &SystemTable) -> Option<&'static str> {
        if let Rows::Query(text) = definition_of(table)?.rows { Some(text) } else { None }
    }

    fn rows(&self, table: &SystemTable, environment: &Environment) -> Vec<Row> {
        match definition_of(table).map(|definition| &definition.rows) {
            Some(Rows::Whole(rows)) => rows(environment),
            Some(Rows::Listed(lookup)) => (lookup.rows)(Listing::all(environment)),
            Some(Rows::Query(_)) | None => Vec::new(),
        }
    }

    fn rows_with(
        &self,
        table: &SystemTable,
        column: usize,
        value: &Value,
        environment: &Environment,
    ) -> Vec<Row> {
        let wanted = Wanted::of(std::slice::from_ref(value));
        let listed = wanted.and_then(|wanted| listed_rows(table, &[(column, wanted)], environment));
        let mut rows = listed.unwrap_or_else(|| self.rows(table, environment));
        rows.retain(|row| row[column] == *value);
        rows
    }

    fn estimated_rows(&self, table: &SystemTable, environment: &Environment) -> f64 {
        estimated_rows(table, environment).unwrap_or_else(|| self.rows(table, environment).len() as f64)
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

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn each_key_is_a_column_of_oids_or_names() {
        for (table, lookup) in all().filter_map(|table| Some((table, lookup_of(table)?))) {
            for (key, _) in lookup.keys {
                let is_it = |(name, ty): &(&str, Type)| name == key && matches!(ty, Type::Oid | Type::Name);
                assert!(table.columns.iter().any(is_it), "{}.{key}", table.name);
            }
        }
    }

    #[test]
    fn tables_and_schemas_have_distinct_oids_and_names() {
        let mut ids: BTreeSet<_> = empty_catalog().schemas().into_iter().map(|(id, _)| id).collect();
        let mut names = BTreeSet::new();
        for table in all() {
            assert!(ids.insert(table.id) && names.insert(table.name), "{}", table.name);
        }
    }
}
