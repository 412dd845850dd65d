//! Drops the replication slots of the databases that a transaction has dropped.

use crate::{Open, Shared};
use trandb_sql_catalog::definitions::{Object, ObjectId};
use trandb_sql_types::error::Result;

impl Open {
    /// The keys of the databases that the transaction has dropped.
    pub(crate) fn dropped_databases(&self) -> Vec<ObjectId> {
        let was_database = |id| matches!(self.written_by.object(id), Some(Object::Schema(schema)) if schema.name == "public");
        self.changed
            .iter()
            .copied()
            .filter(|id| was_database(*id) && self.catalog.object(*id).is_none())
            .collect()
    }
}

pub(crate) async fn drop_slots_of(shared: &Shared, databases: &[ObjectId]) -> Result<()> {
    let Some(replication) = shared.database.replication() else { return Ok(()) };
    for slot in replication.slots().await? {
        if databases.contains(&slot.database) {
            replication.drop_slot(&slot.name).await?;
        }
    }
    Ok(())
}
