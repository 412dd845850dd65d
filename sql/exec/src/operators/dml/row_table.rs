//! The access method of ordinary tables, which store each row under its key.

use super::Written;
use super::access::{Seen, TableAccess, Work};
use super::lock::find_in_index;
use crate::operators::Exec;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Index, Table};
use trandb_sql_catalog::store::{Lock, LockMode, Values};
use trandb_sql_catalog::stored::StoredRow;
use trandb_sql_expr::plan::LockWait;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value};

pub(in crate::operators) struct RowTable;

impl TableAccess for RowTable {
    fn lock_rows<'a>(
        &self,
        table: &'a Arc<Table>,
        rows: &'a [Seen<'_>],
        (mode, wait): (LockMode, LockWait),
        exec: &'a mut Exec<'_>,
    ) -> BoxFuture<'a, Result<Option<Values>>> {
        Box::pin(async move {
            let keys: Vec<Bytes> = rows.iter().map(|(key, _)| Bytes::clone(key)).collect();
            if wait == LockWait::Fail && table.automatic_indexes().any(|index| index.is_building) {
                /// How long `NOWAIT` waits while the backfill of an automatic index may hold the lock.
                const BACKFILL_WAIT: std::time::Duration = std::time::Duration::from_secs(2);
                return exec
                    .store
                    .try_lock(&table.rows.keyspace, &keys, Lock::Present(mode), BACKFILL_WAIT)
                    .await;
            }
            exec.try_lock_all(&table.rows.keyspace, &keys, Lock::Present(mode), wait).await
        })
    }

    fn find_conflict<'a>(
        &self,
        table: &'a Arc<Table>,
        index: &'a Index,
        new: &'a [Value],
        updates: bool,
        exec: &'a mut Exec<'_>,
    ) -> BoxFuture<'a, Result<Option<StoredRow>>> {
        Box::pin(find_in_index(table, index, new, updates, exec))
    }

    fn partitioning_column(&self, _: &Table) -> Option<usize> {
        None
    }

    fn stores_rows_by_key(&self, _: &Table) -> bool {
        true
    }

    fn allows_append(&self) -> bool {
        false
    }

    fn queue_checks<'a>(&self, _: &Arc<Table>, _: Option<&Row>, _: &Row, _: &'a mut Exec<'_>) -> Work<'a> {
        None
    }

    fn has_queued_checks(&self, _: &Written) -> bool {
        false
    }

    fn run_queued_checks<'a>(&self, _: &'a mut Exec<'_>) -> Work<'a> {
        None
    }
}
