//! Reads system tables by column name, so that functions agree with the catalogs.

use super::Environment;
use trandb_sql_catalog::definitions::{PG_CATALOG, SystemTable};
use trandb_sql_types::value::{Row, Value};

/// The relation of `pg_catalog` with this name.
pub(super) fn system_table(name: &str, environment: &Environment) -> Option<&'static SystemTable> {
    environment.catalog.system_tables().find(|table| table.name == name && table.schema == PG_CATALOG)
}

fn position(table: &SystemTable, column: &str) -> Option<usize> {
    table.columns.iter().position(|(name, _)| *name == column)
}

/// One row. A column that it does not have reads as NULL.
pub(super) struct SystemRow {
    pub(super) table: &'static SystemTable,
    pub(super) values: Row,
}

impl SystemRow {
    /// The rows that have an OID or a name in a column.
    pub(super) fn with(table: &str, column: &str, value: &Value, environment: &Environment) -> Vec<Self> {
        let Some(table) = system_table(table, environment) else { return Vec::new() };
        let Some((layer, column)) = environment.introspection.zip(position(table, column)) else {
            return Vec::new();
        };
        layer
            .rows_with(table, column, value, environment)
            .into_iter()
            .map(|values| Self { table, values })
            .collect()
    }

    pub(super) fn by_oid(table: &str, oid: i64, environment: &Environment) -> Option<Self> {
        Self::with(table, "oid", &Value::Int(oid), environment).pop()
    }

    pub(super) fn get(&self, column: &str) -> Option<&Value> {
        self.values.get(position(self.table, column)?)
    }

    /// Zero for NULL.
    pub(super) fn int(&self, column: &str) -> i64 {
        self.get(column).and_then(Value::as_int).unwrap_or_default()
    }

    /// Empty for NULL.
    pub(super) fn text(&self, column: &str) -> &str {
        self.get(column).and_then(Value::as_text).unwrap_or_default()
    }
}
