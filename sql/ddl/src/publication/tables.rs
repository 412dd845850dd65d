//! The part of logical replication in other schema changes.

use crate::Schema;
use crate::errors::fail;
use trandb_sql_catalog::definitions::publications::refuse_compression;
use trandb_sql_catalog::definitions::{ObjectId, Table};
use trandb_sql_catalog::row_version::RowVersion;
use trandb_sql_expr::functions::routines::transaction_id;
use trandb_sql_types::error::{Result, state};
use trandb_sql_types::parse::ast;

impl Schema<'_> {
    /// After any schema change: fails if a published table can no longer be published.
    pub fn check_published_tables(&self) -> Result<()> {
        let catalog = &self.catalog;
        for table in self.changed.iter().filter_map(|id| catalog.own_object(*id)?.as_table()) {
            if table.is_unlogged && !table.publications.is_empty() {
                let message = format!(
                    "cannot change table \"{}\" to unlogged because it is part of a publication",
                    table.name
                );
                return fail(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
            }
            if catalog
                .publications()
                .iter()
                .any(|publication| catalog.publishing(publication, table).is_some())
            {
                refuse_compression(table)?;
            }
        }
        Ok(())
    }

    pub(crate) fn record_truncation(&mut self, table: ObjectId, truncate: &ast::Truncate) -> Result<()> {
        if !self.catalog.has_legacy_decoding() {
            return Ok(());
        }
        self.edit_table(table, |table| {
            let origin = &mut table.storage_origin;
            origin.truncations += 1;
            (origin.cascade, origin.restarts_identity) = (truncate.cascade, truncate.restarts_identity);
        })
    }

    /// `computed` has the positions of the columns that get new values.
    pub(crate) fn record_rewrite(&self, table: &mut Table, computed: &[usize]) {
        if !self.catalog.has_legacy_decoding() {
            table.storage_origin.rewritten_by = None;
            return;
        }
        let computes_key = table
            .rows
            .columns
            .iter()
            .filter_map(|part| table.place(part.column))
            .any(|place| computed.contains(&place));
        let origin = &mut table.storage_origin;
        origin.rewritten_by = Some(RowVersion::inserted_by(transaction_id(self.environment)).xmin());
        origin.conversions += u64::from(!computed.is_empty());
        origin.key_conversions += u64::from(computes_key);
    }

    /// For `DROP DATABASE`. The session drops the inactive slots after the commit.
    pub(crate) async fn refuse_active_slots(&self, database: ObjectId, name: &str) -> Result<()> {
        let Some(replication) = self.database.replication() else { return Ok(()) };
        match replication
            .slots()
            .await?
            .iter()
            .find(|slot| slot.database == database && slot.active_pid.is_some())
        {
            Some(slot) => fail(
                state::OBJECT_IN_USE,
                format!("database \"{name}\" is used by the active replication slot \"{}\"", slot.name),
            ),
            None => Ok(()),
        }
    }
}
