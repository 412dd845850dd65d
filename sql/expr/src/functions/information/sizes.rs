//! The sizes of relations, databases and tablespaces. They are estimates from the last `ANALYZE`.

use super::declare::scalar;
use crate::functions::access::role_id;
use crate::functions::names::relation_name;
use crate::functions::system_row::SystemRow;
use crate::functions::{Environment, Function, f, int_at, invalid, text_at};
use trandb_sql_catalog::definitions::{AclKind, Catalog, Object, ObjectId, PUBLIC, Privileges, Table};
use trandb_sql_types::data_types::Type::{Int8, Name, Numeric, Oid, Regclass, Text};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Decimal, Value, from_text};

/// The bytes of the values in a table and in its indexes, as far as their OIDs are selected.
fn table_bytes(table: &Table, is_selected: impl Fn(ObjectId) -> bool) -> i64 {
    let Some(known) = &table.statistics else { return 0 };
    let mut bytes = 0;
    for column in &known.columns {
        let indexes = table.indexes.iter().filter(|index| is_selected(index.id));
        let entries = indexes.flat_map(|index| index.columns.iter().chain(&table.rows.columns));
        let copies =
            entries.filter(|part| part.column == column.column).count() + usize::from(is_selected(table.id));
        bytes += known.rows as i64 * i64::from(column.width) * copies as i64;
    }
    bytes
}

fn relation_size(
    args: &[Value],
    environment: &Environment,
    of_itself: bool,
    of_indexes: bool,
) -> Result<Value> {
    let (catalog, id) = (&environment.catalog, int_at(args, 0) as ObjectId);
    if relation_name(id, catalog, &[]).is_none() {
        return Ok(Value::Null);
    }
    let Some(table) = catalog.definer_of(id).and_then(Object::as_table) else { return Ok(Value::Int(0)) };
    Ok(Value::Int(table_bytes(
        table,
        |part| if part == id { of_itself } else { of_indexes && table.id == id },
    )))
}

fn fork_size(args: &[Value], environment: &Environment) -> Result<Value> {
    match text_at(args, 1) {
        fork @ ("main" | "fsm" | "vm" | "init") => relation_size(args, environment, fork == "main", false),
        _ => Err(invalid("invalid fork name")),
    }
}

fn database_bytes(name: Option<String>, catalog: &Catalog) -> i64 {
    catalog.of_database(name).permanent_tables().map(|table| table_bytes(table, |_| true)).sum()
}

fn database_size(name: &str, environment: &Environment) -> Result<Value> {
    let (catalog, rights) = (&environment.catalog, environment.rights());
    let key = catalog.find_database(name)?;
    let (held, _) = rights.by_access(&catalog.database_access(key).access, AclKind::Database);
    let is_monitor = rights.is_operator || rights.inherits(role_id("pg_read_all_stats", environment)?);
    if !held.contains(Privileges::CONNECT) && !is_monitor {
        return Err(environment.authority.refusal(format!("permission denied for database {name}")));
    }
    Ok(Value::Int(database_bytes((key != PUBLIC).then(|| name.to_owned()), catalog)))
}

fn tablespace_size(args: &[Value], environment: &Environment) -> Result<Value> {
    let (catalog, name) = (&environment.catalog, args[0].as_text());
    match (
        SystemRow::with("pg_tablespace", name.map_or("oid", |_| "spcname"), &args[0], environment).pop(),
        name,
    ) {
        (None, None) => Ok(Value::Null),
        (None, Some(name)) => {
            Err(SqlError::new(state::UNDEFINED_OBJECT, format!("tablespace \"{name}\" does not exist")))
        }
        (Some(row), _) if row.text("spcname") != "pg_default" => Ok(Value::Int(0)),
        _ => {
            let names = catalog.databases().into_iter().map(|(_, name)| Some(name)).chain([None]);
            Ok(Value::Int(names.map(|name| database_bytes(name, catalog)).sum()))
        }
    }
}

fn parse_size(args: &[Value], _: &Environment) -> Result<Value> {
    let text = text_at(args, 0).trim();
    let number = text.trim_end_matches(char::is_alphabetic);
    let unit = &text[number.len()..];
    let power = ["bytes", "kB", "MB", "GB", "TB", "PB"]
        .iter()
        .position(|known| unit.is_empty() || known.eq_ignore_ascii_case(unit));
    let (Ok(Value::Numeric(number)), Some(power)) = (from_text(number, Numeric), power) else {
        return Err(invalid(format!("invalid size: \"{text}\"")));
    };
    let bytes = number.multiply(&Decimal::from(1_i64 << (10 * power))).to_i64();
    bytes
        .map(Value::Int)
        .ok_or_else(|| SqlError::new(state::NUMERIC_VALUE_OUT_OF_RANGE, "bigint out of range"))
}

pub(super) const FUNCTIONS: &[Function] = &[
    scalar("pg_relation_size", &[Regclass], Int8, |args, environment| {
        relation_size(args, environment, true, false)
    }),
    scalar("pg_relation_size", &[Regclass, Text], Int8, fork_size),
    scalar("pg_table_size", &[Regclass], Int8, |args, environment| {
        relation_size(args, environment, true, false)
    }),
    scalar("pg_indexes_size", &[Regclass], Int8, |args, environment| {
        relation_size(args, environment, false, true)
    }),
    scalar("pg_total_relation_size", &[Regclass], Int8, |args, environment| {
        relation_size(args, environment, true, true)
    }),
    scalar("pg_database_size", &[Name], Int8, |args, environment| {
        database_size(text_at(args, 0), environment)
    }),
    scalar("pg_database_size", &[Oid], Int8, |args, environment| {
        let database = SystemRow::by_oid("pg_database", int_at(args, 0), environment);
        database.map_or(Ok(Value::Null), |row| database_size(row.text("datname"), environment))
    }),
    scalar("pg_tablespace_size", &[Name], Int8, tablespace_size),
    scalar("pg_tablespace_size", &[Oid], Int8, tablespace_size),
    f("pg_size_bytes", &[Text], Int8, parse_size),
];
