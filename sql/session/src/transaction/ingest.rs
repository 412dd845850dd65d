//! Marks the tables that a transaction has loaded by bulk ingest.

use crate::Open;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Object, Table};
use trandb_sql_types::error::Result;

/// Before the catalog changes are written: sets [`Table::is_ingested`].
pub(super) async fn mark_ingested_tables(open: &mut Open) -> Result<()> {
    open.store.flush().await?;
    // Loads end before the catalog is locked.
    open.store.flush_statement().await?;
    for &id in open.changed.iter() {
        let Some(table) = open.catalog.table(id) else { continue };
        if std::iter::once(&table.rows)
            .chain(&table.indexes)
            .any(|index| open.store.has_ingested(&index.keyspace))
        {
            let table = Table { is_ingested: true, ..(**table).clone() };
            Arc::make_mut(&mut open.catalog).put(Object::Table(Arc::new(table)));
        }
    }
    Ok(())
}
