//! The helper functions of `information_schema`.

use super::declare::scalar;
use crate::functions::system::optional;
use crate::functions::system_row::{SystemRow, system_table};
use crate::functions::{Environment, Function, int_at, invalid, text_at};
use trandb_sql_types::data_types::Modifier;
use trandb_sql_types::data_types::Type::{self, Int4, Name, Oid, Record, Text};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

const NAME_BYTES_MAX: usize = 63;

/// The arguments are the OID of a type and a modifier.
fn attribute<T>(args: &[Value], read: fn(Modifier, Type) -> Option<T>) -> Option<T> {
    read(Modifier(int_at(args, 1).max(-1) as i32), Type::of_oid(int_at(args, 0) as u32)?)
}

macro_rules! attribute {
    ($name:literal, $read:ident) => {
        scalar($name, &[Oid, Int4], Int4, |args, _| {
            Ok(attribute(args, Modifier::$read).map_or(Value::Null, Value::Int))
        })
    };
}

fn row_of(name: &str, value: &Value, environment: &Environment) -> Result<SystemRow> {
    match (system_table(name, environment), value) {
        (Some(table), Value::Record(fields)) if fields.len() == table.columns.len() => {
            Ok(SystemRow { table, values: fields.to_vec() })
        }
        _ => Err(invalid(format!("the argument must be a row of {name}"))),
    }
}

/// Reads a column of `pg_attribute` or, if the type is a domain, the corresponding one of `pg_type`.
fn through_domain(own: &str, of_domain: &str, args: &[Value], environment: &Environment) -> Result<Value> {
    let column = row_of("pg_attribute", &args[0], environment)?;
    let ty = row_of("pg_type", &args[1], environment)?;
    Ok(Value::Int(if ty.text("typtype") == "d" { ty.int(of_domain) } else { column.int(own) }))
}

pub(super) const FUNCTIONS: &[Function] = &[
    attribute!("_pg_char_max_length", character_length),
    attribute!("_pg_char_octet_length", octet_length),
    attribute!("_pg_numeric_precision", numeric_precision),
    attribute!("_pg_numeric_precision_radix", numeric_radix),
    attribute!("_pg_numeric_scale", numeric_scale),
    attribute!("_pg_datetime_precision", datetime_precision),
    scalar("_pg_interval_type", &[Oid, Int4], Text, |args, _| {
        optional(attribute(args, Modifier::interval_fields))
    }),
    scalar("_pg_truetypid", &[Record, Record], Oid, |args, environment| {
        through_domain("atttypid", "typbasetype", args, environment)
    }),
    scalar("_pg_truetypmod", &[Record, Record], Int4, |args, environment| {
        through_domain("atttypmod", "typtypmod", args, environment)
    }),
    scalar("nameconcatoid", &[Name, Oid], Name, |args, _| {
        let (name, suffix) = (text_at(args, 0), format!("_{}", int_at(args, 1)));
        Ok(Value::text(format!(
            "{}{suffix}",
            &name[..name.floor_char_boundary(NAME_BYTES_MAX - suffix.len())]
        )))
    }),
];
