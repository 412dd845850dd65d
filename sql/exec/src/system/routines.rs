//! The rows of `pg_proc` and `pg_language`.

use super::rows::{flag, int, vector};
use super::{id, text};
use std::sync::Arc;
use trandb_sql_catalog::definitions::routines::{Language, Mode};
use trandb_sql_catalog::definitions::{Routine, Volatility};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::access::{acl_value, owner_oid};
use trandb_sql_expr::functions::built_in::{self, Kind};
use trandb_sql_expr::functions::routines::{default_of, standard_body};
use trandb_sql_expr::functions::system::OWNER;
use trandb_sql_planner::bind::routines::variadic_element;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::{Array, Row, Value};

/// The OIDs of the languages.
const INTERNAL: u32 = 12;
const SQL: u32 = 14;
pub(super) const PLPGSQL: u32 = 13_540;

pub(super) fn languages(_: &Environment) -> Vec<Row> {
    let handler = |language: &str, role: &str| id(built_in::support_function(language, role));
    let row = |(oid, name): (u32, &str)| {
        vec![
            id(oid),
            text(name),
            id(OWNER),
            flag(oid == PLPGSQL),
            flag(oid != INTERNAL),
            handler(name, "call_handler"),
            handler(name, "inline_handler"),
            handler(name, "validator"),
            Value::Null,
        ]
    };
    [(INTERNAL, "internal"), (SQL, "sql"), (PLPGSQL, "plpgsql")].map(row).into()
}

fn array_if(is_shown: bool, elements: impl Iterator<Item = Value>) -> Value {
    if is_shown { Value::Array(Arc::new(Array::of(elements.collect()))) } else { Value::Null }
}

fn mode_code(mode: Mode) -> Value {
    text(match mode {
        Mode::In => "i",
        Mode::Out => "o",
        Mode::InOut => "b",
        Mode::Variadic => "v",
        Mode::Table => "t",
    })
}

pub(super) fn kind_of(routine: &Routine) -> Kind {
    let own = if routine.aggregate.is_some() { Kind::Aggregate('n') } else { Kind::Function };
    built_in::all().get(&routine.id).map_or(own, |found| found.kind)
}

/// The value of `prosrc`.
pub(super) fn source(routine: &Routine) -> &str {
    match kind_of(routine) {
        _ if built_in::all().get(&routine.id).is_some_and(|found| !found.is_supported) => "unsupported",
        Kind::Aggregate(_) => "aggregate_dummy",
        _ if routine.has_standard_body() => "",
        _ => &routine.body,
    }
}

fn row(routine: &Routine, environment: &Environment) -> Row {
    let (all, standard_body) = (routine.all_parameters(), standard_body(routine, environment));
    let has_modes = all.iter().any(|parameter| parameter.mode != Mode::In);
    let defaults: Vec<String> =
        all.iter().filter_map(|parameter| default_of(parameter, environment)).collect();
    let variadic = all
        .iter()
        .find(|parameter| parameter.mode == Mode::Variadic)
        .and_then(|last| environment.catalog.type_of(last.ty));
    vec![
        id(routine.id),
        text(routine.name.clone()),
        id(routine.schema),
        id(owner_oid(routine.id, environment)),
        id(match routine.language {
            _ if routine.aggregate.is_some() || routine.is_built_in() => INTERNAL,
            Language::PlPgSql => PLPGSQL,
            _ => SQL,
        }),
        Value::Float(routine.cost.unwrap_or(if routine.language_name() == "internal" { 1.0 } else { 100.0 })),
        Value::Float(routine.rows.unwrap_or(if routine.returns_set { 1000.0 } else { 0.0 })),
        id(variadic.map(|ty| variadic_element(ty).unwrap_or(ty)).map_or(0, Type::oid)),
        id(0),
        text(match kind_of(routine) {
            Kind::Aggregate(_) => "a",
            Kind::Window => "w",
            Kind::Function => &routine.kind_name()[..1],
        }),
        flag(routine.is_security_definer),
        flag(routine.is_leakproof),
        flag(routine.is_strict),
        flag(routine.returns_set),
        text(match routine.volatility {
            Volatility::Immutable => "i",
            Volatility::Stable => "s",
            Volatility::Volatile => "v",
        }),
        text(routine.parallel.get(..1).unwrap_or("u")),
        int(routine.parameters.len() as i64),
        int(defaults.len() as i64),
        id(routine.returns),
        vector(routine.parameters.iter().map(|(_, ty)| i64::from(*ty))),
        array_if(has_modes, all.iter().map(|parameter| id(parameter.ty))),
        array_if(has_modes, all.iter().map(|parameter| mode_code(parameter.mode))),
        array_if(
            all.iter().any(|parameter| !parameter.name.is_empty()),
            all.iter().map(|parameter| text(&*parameter.name)),
        ),
        if defaults.is_empty() { Value::Null } else { text(defaults.join(", ")) },
        Value::Null,
        text(source(routine)),
        Value::Null,
        standard_body.map_or(Value::Null, text),
        array_if(
            !routine.settings.is_empty(),
            routine.settings.iter().map(|(name, value)| text(format!("{name}={value}"))),
        ),
        acl_value(routine.id, environment),
    ]
}

pub(super) fn routines(listing: super::listing::Listing<'_>) -> Vec<Row> {
    listing.routines().into_iter().map(|routine| row(routine, listing.environment)).collect()
}
