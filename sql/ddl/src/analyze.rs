//! `ANALYZE`: looks at the rows of tables, so that plans can go by what is there.

use super::Schema;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::catalog::{Object, ObjectId, Sample, Table, TableStatistics};
use trandb_sql_catalog::store::{Range, Reading};
use trandb_sql_catalog::stored::read_row;
use trandb_sql_exec::kv::KvTransaction;
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::Result;

/// Rows that are read together.
const ROWS_AT_ONCE: usize = 4096;

/// Finds out about the rows of a table.
///
/// # Errors
/// Those of the database.
pub fn sample_table<'f>(
    store: &'f mut dyn KvTransaction,
    table: &'f Table,
    environment: &'f Environment,
) -> BoxFuture<'f, Result<TableStatistics>> {
    Box::pin(async move {
        let mut sample = Sample::default();
        let mut next = Some(Bytes::new());
        while let Some(start) = next {
            let (keyspace, how) = (table.rows.keyspace.clone(), Reading::Snapshot);
            let page = trandb_sql_exec::kv::rows::scan_columns(
                store,
                table,
                Range { keyspace, start, end: None, limit: ROWS_AT_ONCE, how },
                &|_| false,
            )
            .await?;
            for (key, value) in page.entries {
                if let Some(at) = sample.next(environment.random()) {
                    sample.keep(at, read_row(table, key, value)?.values);
                }
            }
            next = page.next;
        }
        Ok(TableStatistics::new(table, &sample.rows, sample.seen, environment.statement_time))
    })
}

impl Schema<'_> {
    /// Remembers what was found out about tables, if they are still there.
    ///
    /// # Errors
    /// Those of the database.
    pub fn remember(&mut self, found: Vec<(ObjectId, TableStatistics)>) -> Result<()> {
        for (id, statistics) in found {
            if let Some(table) = self.catalog.table(id) {
                let table = Table { statistics: Some(Arc::new(statistics)), ..(**table).clone() };
                self.put(Object::Table(Arc::new(table)));
            }
        }
        Ok(())
    }
}
