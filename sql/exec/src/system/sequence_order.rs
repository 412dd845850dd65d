//! `trandb_sequence_order`: whether the sequences of the current database rise in real time across nodes.

use super::definition::Definition;
use super::pg::{none, table};
use crate::sequences::Order;
use trandb_sql_catalog::definitions::{Catalog, ObjectId};
use trandb_sql_types::data_types::Type::{Name, Text};
use trandb_sql_types::value::{Row, Value};

pub(crate) const ID: ObjectId = 12_961;

/// The order is not in the catalog, so a scan calls [`row`].
pub(super) const TABLES: &[Definition] = &[table(
    ID,
    "trandb_sequence_order",
    &[("database_name", Name), ("setting", Text), ("mode", Text), ("reason", Text)],
    none,
)];

pub(crate) fn row(catalog: &Catalog, order: Order) -> Row {
    let setting = if catalog.has_strict_sequences() { "strict" } else { "auto" };
    vec![Value::text(catalog.database_name()), setting.into(), order.mode().into(), order.reason().into()]
}
