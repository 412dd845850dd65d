//! The statements that a dump runs between the creation of a table and its rows. See `docs/internals/dumps.md`.

use super::definition::Cell;
use crate::kv::Database;
use std::cell::LazyCell;
use trandb_sql_catalog::definitions::{Catalog, PLACEMENT_OPTION, SystemTable, TEMPORARY, Table};
use trandb_sql_catalog::store::Placement;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::definitions::dump::{
    POLICY_SETTING_PREFIX, by_server, is_own_option, qualified, relation_literal,
};
use trandb_sql_expr::functions::text::{quote_name, quote_text};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{DAY, Row};

type Options = Vec<(String, String)>;

fn options_literal(options: &Options) -> String {
    let items = Vec::from_iter(options.iter().map(|(name, value)| quote_text(&format!("{name}={value}"))));
    if items.is_empty() { "'{}'".to_owned() } else { format!("ARRAY[{}]", items.join(", ")) }
}

fn database_options(catalog: &Catalog) -> Options {
    catalog.database_access(catalog.own_database_key()).placement
}

/// A continuous aggregate is restored as a plain table, which inherits nothing from its hypertable.
fn table_options(table: &Table, catalog: &Catalog) -> Options {
    let sources = std::iter::successors(Some(table), |table| {
        Some(&**catalog.table(table.continuous.as_ref()?.source)?)
    });
    let options = sources.last().into_iter().flat_map(|root| &root.options);
    options.filter(|(name, _)| is_own_option(name)).cloned().collect()
}

fn placement_call(table: &Table, own: &Options, of_database: &Options, environment: &Environment) -> String {
    let [own, of_database] = [own, of_database].map(options_literal);
    format!(
        "PERFORM trandb_restore_placement({}, {own}, {of_database})",
        relation_literal(table.id, environment)
    )
}

/// The statement that places a table without columns, and thus without a column's options to carry it.
pub fn late_placement(table: &Table, environment: &Environment) -> String {
    placement_call(table, &table_options(table, &environment.catalog), &Options::new(), environment)
}

fn hypertable_calls(table: &Table, environment: &Environment) -> Vec<String> {
    let Some((hypertable, time)) = table.hypertable.as_ref().zip(table.time_place()) else {
        return Vec::new();
    };
    let relation = relation_literal(table.id, environment);
    let unit = if table.time_type() == Type::Date { DAY } else { 1 };
    let mut calls = vec![format!(
        "PERFORM create_hypertable({relation}, {}, chunk_time_interval => {}, create_default_indexes => false)",
        quote_text(&table.columns[time].name),
        hypertable.chunk_width * unit
    )];

    let (ends, widths): (Vec<_>, Vec<_>) =
        hypertable.earlier_widths.iter().map(|(end, width)| (end.to_string(), width.to_string())).unzip();
    if !ends.is_empty() {
        let (ends, widths) = (ends.join(","), widths.join(","));
        calls.push(format!(
            "PERFORM trandb_restore_chunk_intervals({relation}, '{{{ends}}}', '{{{widths}}}')"
        ));
    }
    calls
}

/// Adds the statements of each table to the options of its first column, in the rows of `pg_attribute`.
///
/// `pg_dump` writes these options verbatim between `ALTER TABLE … SET (` and `);`. The text ends that statement, and opens another one.
pub(crate) fn extend_column_options(
    pg_attribute: &SystemTable,
    rows: &mut [Row],
    environment: &Environment,
    database: &dyn Database,
) -> Result<()> {
    let catalog = &*environment.catalog;
    let position = |wanted| pg_attribute.columns.iter().position(|(name, _)| *name == wanted);
    let [Some(relation), Some(number), Some(options)] = ["attrelid", "attnum", "attoptions"].map(position)
    else {
        return Ok(());
    };
    let (of_database, has_policies) =
        (database_options(catalog), LazyCell::new(|| catalog.has_placement_policies()));
    for row in rows {
        let table = row[relation].as_int().and_then(|id| catalog.table(id as u32));
        let Some(table) = table.filter(|table| table.schema != TEMPORARY) else { continue };
        let first = table.visible_columns().min_by_key(|column| column.id);
        let Some(column) = first.filter(|column| row[number].as_int() == Some(column.id.into())) else {
            continue;
        };

        let mut own = table_options(table, catalog);
        if table.continuous.is_none() && database.placement(&table.rows.keyspace)? == Placement::Range {
            own.push((PLACEMENT_OPTION.to_owned(), "range".to_owned()));
        }
        // The statement that creates it copies the policy of its sources.
        let is_copy = table.holds.is_some() && table.continuous.is_none()
            || !table.parents.is_empty() && !table.is_partition();
        let mut calls = hypertable_calls(table, environment);
        if !own.is_empty() || !of_database.is_empty() || is_copy && *has_policies {
            calls.insert(0, placement_call(table, &own, &of_database, environment));
        }
        if calls.is_empty() {
            continue;
        }

        let stored =
            Vec::from_iter(column.options.iter().map(|(name, value)| format!("{name}={value}"))).join(", ");
        let (first, last) = if stored.is_empty() {
            ("n_distinct=0", "RESET (n_distinct".to_owned())
        } else {
            (&*stored, format!("SET ({stored}"))
        };
        let (table, column) = (qualified(table.id, environment), quote_name(&column.name));
        let text = format!(
            "{first});\n{};\nALTER TABLE ONLY {table} ALTER COLUMN {column} {last}",
            by_server(&calls, &[])
        );
        row[options] = vec![text].cell();
    }
    Ok(())
}

/// The placement policy of the current database as settings, if it has no table that could carry the policy.
pub(super) fn policy_settings(environment: &Environment) -> Options {
    let catalog = &environment.catalog;
    if !environment.is_dump()
        || catalog.permanent_tables().any(|table| table.visible_columns().next().is_some())
    {
        return Options::new();
    }
    // They are set one by one, and each intermediate policy must be one that the nodes can meet.
    let mut options = database_options(catalog);
    options.sort_by_key(|(name, _)| (name != "replicas", name != "regions"));
    options.into_iter().map(|(name, value)| (format!("{POLICY_SETTING_PREFIX}{name}"), value)).collect()
}
