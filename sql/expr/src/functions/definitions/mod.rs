//! Reconstructs the SQL definitions of catalog objects, for `psql` and `pg_dump`.

pub mod classes;
mod comments;
mod constraints;
pub mod dump;
mod indexes;
mod partitions;
mod statistics;

pub use comments::{comments, large_object_comments, shared_comments};
pub use constraints::{Constraint, Rule, action_names, is_primary};
pub(super) use indexes::key_text;
pub use indexes::{as_index_key, index_definition, is_unique};

use super::environment::{Layout, StoredText};
use super::names::{find_index, number_of, object};
use super::system::optional;
use super::triggers::trigger_definition;
use super::{Environment, Function, f, int_at, text_at};
use trandb_sql_catalog::definitions::Object;
use trandb_sql_types::data_types::Type::{Array, Bool, Int4, Name, Oid, Regclass, Text};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;

fn is_pretty(args: &[Value]) -> bool {
    args.last().is_some_and(Value::is_true)
}

/// Fails a dump that could not be restored, and names the object.
fn check_dumped(text: StoredText<'_>, owner: Option<&Object>, environment: &Environment) -> Result<()> {
    let Some(layer) = environment.introspection.filter(|_| environment.is_dump()) else { return Ok(()) };
    layer.check_restorable(text, environment).map_err(|error| {
        let (StoredText::Query(stored)
        | StoredText::Expression(stored, _)
        | StoredText::Condition(stored, _)) = text;
        let owner = owner.map_or_else(|| "a default".to_owned(), Object::description);
        SqlError::new(
            state::FEATURE_NOT_SUPPORTED,
            format!("{owner} cannot be dumped: {}", error.fields().message),
        )
        .detail(format!("This definition has a form that is no longer accepted: {stored}"))
        .hint("Replace the definition, or exclude the object from the dump.")
    })
}

fn expression(args: &[Value], environment: &Environment) -> Result<Value> {
    // A partition bound is no expression.
    if text_at(args, 0) == "DEFAULT" || text_at(args, 0).starts_with("FOR VALUES ") {
        return Ok(args[0].clone());
    }
    let owner = object(int_at(args, 1), environment);
    let table = owner.and_then(Object::as_table).map(|table| &**table);
    check_dumped(StoredText::Expression(text_at(args, 0), table), owner, environment)?;
    Ok(Value::text(environment.shown_expression(text_at(args, 0), table, is_pretty(args))))
}

fn view_named(args: &[Value], environment: &Environment) -> Result<Value> {
    let id = Value::Int(number_of(text_at(args, 0), Regclass, Some(environment))?);
    view(&[&[id], &args[1..]].concat(), environment)
}

fn view(args: &[Value], environment: &Environment) -> Result<Value> {
    let object = object(int_at(args, 0), environment);
    if let (Some(Object::View(view)), Some(layer)) = (object, environment.introspection)
        && view.graph.is_some()
        && environment.is_dump()
    {
        // An empty view takes the graph's place, until the statement after it replaces the view.
        let statement = dump::executed(&layer.graph_statement(view, environment)?);
        return Ok(Value::text(format!(" SELECT;\n{};", dump::by_server(&[statement], &[]))));
    }
    let query = object.and_then(Object::query);
    query.iter().try_for_each(|query| check_dumped(StoredText::Query(query), object, environment))?;
    let layout = match args.get(1) {
        Some(Value::Int(width)) => Layout { is_pretty: true, wrap_column: *width as i32 },
        _ => Layout { is_pretty: is_pretty(args), wrap_column: 0 },
    };
    optional(
        query
            .zip(environment.introspection)
            .map(|(query, layer)| layer.shown_query(query, layout, environment) + ";"),
    )
}

fn constraint(args: &[Value], environment: &Environment) -> Result<Value> {
    let found = Constraint::find(int_at(args, 0) as u32, &environment.catalog);
    if let Some(Constraint { owner, rule, .. }) = found.filter(|_| environment.is_dump()) {
        match rule {
            Rule::Check(table, rule) => {
                check_dumped(StoredText::Expression(&rule.expression, Some(table)), Some(owner), environment)?
            }
            Rule::Domain(domain, rule) => {
                let values = domain.value_table(&environment.catalog);
                check_dumped(
                    StoredText::Expression(&rule.expression, Some(&values)),
                    Some(owner),
                    environment,
                )?;
            }
            Rule::Key(..) | Rule::ForeignKey(..) | Rule::Trigger(_) => {}
        }
    }
    optional(found.map(|constraint| constraint.definition(is_pretty(args), environment)))
}

fn index(args: &[Value], environment: &Environment) -> Result<Value> {
    let Some((table, index)) = find_index(int_at(args, 0) as u32, &environment.catalog) else {
        return Ok(Value::Null);
    };
    let parts = index.columns.iter().map(|part| part.column).chain(index.only_if);
    for stored in parts.filter_map(|id| table.column(id).filter(|it| it.is_computed())?.generated.as_ref()) {
        check_dumped(
            StoredText::Expression(stored, Some(table)),
            environment.catalog.object(table.id),
            environment,
        )?;
    }
    let mut columns = index.columns.iter().map(|part| &part.column).chain(&index.options.include);
    optional(match usize::try_from(int_at(args, 1) - 1) {
        Err(_) if environment.is_dump() => Some(dump::index_statement(table, index, environment)),
        Err(_) => Some(index_definition(table, index, is_pretty(args), environment)),
        Ok(position) => {
            columns.nth(position).and_then(|column| key_text(table, *column, is_pretty(args), environment))
        }
    })
}

fn trigger(args: &[Value], environment: &Environment) -> Result<Value> {
    if let Some((owner @ Object::Table(table), trigger)) = environment.catalog.trigger(int_at(args, 0) as u32)
        && let Some(condition) = &trigger.condition
    {
        check_dumped(StoredText::Condition(condition, table), Some(owner), environment)?;
    }
    optional(trigger_definition(int_at(args, 0), is_pretty(args), environment))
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
    f("pg_get_viewdef", &[Oid, Int4], Text, view),
    f("pg_get_triggerdef", &[Oid], Text, trigger),
    f("pg_get_triggerdef", &[Oid, Bool], Text, trigger),
    f("obj_description", &[Oid, Name], Text, comments::description),
    f("obj_description", &[Oid], Text, comments::description),
    f("col_description", &[Oid, Int4], Text, comments::description),
    f("shobj_description", &[Oid, Name], Text, comments::shared_description),
    f("pg_get_partition_constraintdef", &[Oid], Text, partitions::constraint),
    f("pg_get_statisticsobjdef", &[Oid], Text, statistics::definition),
    f("pg_get_statisticsobjdef_columns", &[Oid], Text, statistics::keys),
    f("pg_get_statisticsobjdef_expressions", &[Oid], Array(&Text), statistics::expressions),
    f("pg_statistics_obj_is_visible", &[Oid], Bool, statistics::is_visible),
];
