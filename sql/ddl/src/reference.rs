//! Makes a table a reference table, and a plain one again.

use super::Schema;
use super::errors::invalid_placement;
use trandb_sql_catalog::definitions::{REFERENCE_OPTION, TEMPORARY, Table};
use trandb_sql_catalog::store::Placement;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::NamedOption;

pub(super) fn is_placement_option(option: &NamedOption) -> bool {
    option.name == REFERENCE_OPTION.0
}

impl Schema<'_> {
    /// Stores or removes the option. It takes effect with the table's next keyspaces.
    pub(super) fn mark_reference(&self, table: &mut Table, is_reference: bool) -> Result<()> {
        let (name, value) = REFERENCE_OPTION;
        table.options.retain(|(own, _)| own != name);
        if !is_reference {
            return Ok(());
        }
        if table.schema == TEMPORARY || table.is_partitioned() || table.hypertable.is_some() {
            return Err(SqlError::unsupported(
                "a reference table that is temporary, partitioned or a hypertable",
            ));
        }
        table.options.push((name.to_owned(), value.to_owned()));
        Ok(())
    }

    /// `SET (placement = …)`, or without a value `RESET`. A change rewrites the table, since writers recognize a reference table by its keyspaces.
    pub(super) async fn set_table_placement(&mut self, before: Table, value: Option<&str>) -> Result<()> {
        let is_ordered = self.placement(&before, &before.rows.keyspace)? == Placement::Range;
        let is_reference = match (value.map(str::to_lowercase).as_deref(), is_ordered) {
            (Some("reference"), false) => true,
            (None | Some("column"), false) | (Some("range"), true) => false,
            (None | Some("reference" | "column" | "range"), _) => {
                return Err(SqlError::unsupported("changing a table to or from range placement"));
            }
            (Some(other), _) => return Err(invalid_placement(other)),
        };
        if is_reference != before.is_reference() {
            let mut table = before.clone();
            self.mark_reference(&mut table, is_reference)?;
            self.rewrite_table(&before, &mut table, &[]).await?;
            self.put_table(table);
        }
        Ok(())
    }
}
