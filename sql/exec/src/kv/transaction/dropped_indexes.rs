//! Refuses reads of an index that was dropped after the statement was planned. Its keyspace may still exist, but lacks the latest rows.

use super::SqlTransaction;
use trandb_sql_catalog::definitions::{Catalog, Index, Table};
use trandb_sql_catalog::store::table_of_keyspace;
use trandb_sql_types::error::{Result, SqlError, state};

/// The secondary index that is stored in a keyspace.
fn find<'a>(catalog: &'a Catalog, keyspace: &str) -> Option<(&'a Table, &'a Index)> {
    let table = catalog.table(table_of_keyspace(keyspace)?)?;
    Some((table, table.indexes.iter().find(|index| *index.keyspace == *keyspace)?))
}

impl SqlTransaction {
    /// Follows a read. An index is retired on all nodes before it is dropped, so the node's catalog is recent enough unless it says that.
    pub async fn require_maintained(&mut self, keyspace: &str) -> Result<()> {
        // The name of an index's keyspace has two parts.
        let planned = self.catalog.as_deref().filter(|_| keyspace.contains('.'));
        let Some((table, index)) = planned.and_then(|catalog| find(catalog, keyspace)) else { return Ok(()) };
        let Some(resources) = &self.destinations.resources else { return Ok(()) };
        let cached = resources.node_catalog(false).await?;
        if find(&cached, keyspace).is_some_and(|(table, index)| !table.has_retired(index.id))
            || find(&*resources.node_catalog(true).await?, keyspace).is_some()
        {
            return Ok(());
        }
        let message = format!(
            "could not serialize access: index \"{}\" of table \"{}\" was dropped concurrently",
            index.name, table.name
        );
        Err(SqlError::new(state::SERIALIZATION_FAILURE, message))
    }
}
