//! Tables about tables: `pg_catalog`, and the SQL standard's `information_schema`. They are made from the catalog when somebody asks, as
//! far as PostgreSQL's tools and drivers look at them. Those that are always empty here are there so that nobody stumbles.

mod absent;
mod activity;
mod code;
mod depend;
mod pg;
mod roles;
mod rows;
mod standard;
mod statements;
mod statistics;
mod views;

pub(crate) use activity::{rows_of, signal};
pub(crate) use views::operator_class;

use crate::catalog::ObjectId;
use crate::expr::Environment;
use crate::types::Type;
use crate::value::Value;

/// A table whose rows are computed.
pub struct SystemTable {
    /// PostgreSQL's number for it, where it has a fixed one.
    pub id: ObjectId,
    /// The schema that it is in.
    pub schema: ObjectId,
    /// Its name.
    pub name: &'static str,
    /// Its columns.
    pub columns: &'static [(&'static str, Type)],
    /// Its rows.
    pub rows: fn(&Environment) -> Vec<Vec<Value>>,
}

impl std::fmt::Debug for SystemTable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)
    }
}

impl PartialEq for SystemTable {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

/// All of them.
pub fn all() -> impl Iterator<Item = &'static SystemTable> {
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

/// The one of that name.
pub fn table(schema: ObjectId, name: &str) -> Option<&'static SystemTable> {
    all().find(|table| table.schema == schema && table.name == name)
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
