//! The formats, constructors, accessors and casts of the spatial types. `trandb-sql-extensions` has the algorithms.

mod accessors;
mod casts;
mod constructors;
mod metadata;
mod output;

pub(super) use casts::{CASTS, fit};
pub(super) use output::json_text;

use super::Function;
use trandb_sql_types::value::Value;
use trandb_sql_types::value::spatial::Geometry;

pub(super) const TABLES: &[&[Function]] =
    &[constructors::FUNCTIONS, output::FUNCTIONS, accessors::FUNCTIONS, metadata::FUNCTIONS];

/// An argument of type `geometry` or `geography`.
fn geometry(value: &Value) -> &Geometry {
    value.as_geometry().expect("the binder has cast the argument")
}

/// An argument of type `bytea`.
fn bytes(value: &Value) -> &[u8] {
    if let Value::Bytes(bytes) = value { bytes } else { &[] }
}
