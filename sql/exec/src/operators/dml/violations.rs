//! The errors of foreign keys.

use trandb_sql_catalog::definitions::{Catalog, ForeignKey, Table};
use trandb_sql_types::error::{SqlError, SqlReason, state};
use trandb_sql_types::value::{Row, Value, to_text};

/// Columns and their values.
pub(super) fn key_text(table: &Table, ids: &[u32], values: &[Value]) -> String {
    let columns: Vec<_> = ids.iter().filter_map(|id| table.column(*id)).collect();
    let names: Vec<&str> = columns.iter().map(|column| column.name.as_str()).collect();
    let text = |value: &Value, ty| if value.is_null() { "null".to_owned() } else { to_text(value, ty) };
    let texts: Vec<String> =
        values.iter().zip(&columns).map(|(value, column)| text(value, column.ty())).collect();
    format!("Key ({})=({})", names.join(", "), texts.join(", "))
}

fn name_of(key: &ForeignKey, catalog: &Catalog) -> String {
    catalog.table(key.to).map_or_else(String::new, |to| to.name.clone())
}

/// The error for a row that references a missing key.
pub fn missing(from: &Table, key: &ForeignKey, wanted: &Row, catalog: &Catalog) -> SqlError {
    let message = format!(
        "insert or update on table \"{}\" violates foreign key constraint \"{}\"",
        from.name, key.name
    );
    let text = key_text(from, &key.columns, wanted);
    let detail = match wanted.iter().any(Value::is_null) {
        true => "MATCH FULL does not allow mixing of null and nonnull key values.".to_owned(),
        false => format!("{text} is not present in table \"{}\".", name_of(key, catalog)),
    };
    reference_error(message, detail, from, &key.name)
}

/// The error for a removed key that is still referenced.
pub(super) fn still_needed(from: &Table, key: &ForeignKey, wanted: &Row, catalog: &Catalog) -> SqlError {
    let to = name_of(key, catalog);
    let message = format!(
        "update or delete on table \"{to}\" violates foreign key constraint \"{}\" on table \"{}\"",
        key.name, from.name
    );
    let text = catalog.table(key.to).map_or_else(String::new, |to| key_text(to, &key.to_columns, wanted));
    reference_error(
        message,
        format!("{text} is still referenced from table \"{}\".", from.name),
        from,
        &key.name,
    )
    .because(SqlReason::StillReferenced)
}

/// Builds a foreign key violation whose detail names the key.
fn reference_error(message: String, detail: String, table: &Table, constraint: &str) -> SqlError {
    SqlError::new(state::FOREIGN_KEY_VIOLATION, message)
        .detail(detail)
        .table(&table.name)
        .in_schema(table.schema)
        .constraint(constraint)
}
