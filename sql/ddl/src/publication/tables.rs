//! The part of logical replication in other schema changes.

use crate::Schema;
use crate::errors::fail;
use trandb_sql_catalog::definitions::ObjectId;
use trandb_sql_catalog::definitions::publications::refuse_compression;
use trandb_sql_types::error::{Result, state};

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
