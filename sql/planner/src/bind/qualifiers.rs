//! The database and schema in front of a name that is resolved without them.
//!
//! Stored definitions are not checked: their database or schema may have been renamed since.

use super::{Binder, Scope};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::QualifiedName;

impl Binder<'_> {
    /// Refuses the name of a function, a table or a collation in another database.
    pub(super) fn check_database(&self, name: &QualifiedName) -> Result<()> {
        if name.qualifiers.len() < 2 || self.has_resolved_calls() {
            return Ok(());
        }
        self.environment.catalog.object_name(name).map(drop)
    }

    /// Returns what was `found` by the last part of a table's name, unless the other parts contradict it.
    pub(super) fn qualified<T>(
        &self,
        table: &QualifiedName,
        scope: &Scope<'_>,
        found: Result<T>,
    ) -> Result<T> {
        let (found, catalog) = (found?, &self.environment.catalog);
        let Some(schema) = table.qualifier().filter(|_| !self.has_resolved_calls()) else { return Ok(found) };
        catalog.object_name(table)?;

        let fields = scope.with_table(table.name()).map(|(_, owner)| &owner.fields[..]).unwrap_or_default();
        let relation = fields
            .iter()
            .find(|field| field.table.as_deref() == Some(table.name()))
            .and_then(|field| catalog.object(field.row_type?));
        if relation.is_some_and(|relation| Some(relation.schema()) != catalog.schema(schema)) {
            let message = format!("invalid reference to FROM-clause entry for table \"{}\"", table.name());
            return Err(SqlError::new(state::UNDEFINED_TABLE, message));
        }
        Ok(found)
    }
}
