//! Removes the values that a user may not read from errors.

use crate::Session;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Object, Table};
use trandb_sql_types::error::{SqlError, SqlReason};

impl Session {
    /// Removes the values from a constraint violation unless the user may read all of the tables that they come from.
    pub(crate) fn redacted(&self, error: SqlError) -> SqlError {
        let fields = error.fields();
        let shows_row = error.state().starts_with("23") || error.state().starts_with("44");
        if !shows_row || self.authority().is_superuser() {
            return error;
        }

        let catalog = self.cached_catalog();
        let rights = self.authority().rights(&catalog);
        let mut involved = Vec::new();
        let named =
            fields.table.iter().flat_map(|name| catalog.with_name(name, None)).filter_map(Object::as_table);
        for table in named.filter(|table| Some(&table.name) == fields.table.as_ref()) {
            let keys = table.foreign_keys.iter().filter(|key| Some(&key.name) == fields.constraint.as_ref());
            // The values of a missing parent are the child's own. Those of a referenced one are the parent's.
            let is_referenced = error.is(SqlReason::StillReferenced);
            involved.extend(
                keys.filter(|_| is_referenced).filter_map(|key| catalog.table(key.to)).chain([table]),
            );
        }
        let may_read = |table: &&Arc<Table>| {
            let columns: Vec<u32> =
                catalog.column_names(table.id).into_iter().map(|(number, _)| number).collect();
            rights.sees_values(table, &columns, &catalog)
        };
        if involved.is_empty() {
            involved.extend(catalog.tables());
        }
        if involved.iter().all(may_read) { error } else { error.without_detail() }
    }
}
