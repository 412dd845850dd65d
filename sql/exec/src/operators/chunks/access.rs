//! The access method of hypertables, whose rows may be compressed.

use super::unique::{NewKeys, check_new_keys, compressed_conflict, note_new_keys};
use super::unpack::lock_movable;
use crate::operators::dml::{RowTable, Seen, TableAccess, Work, Written, concurrent_update};
use crate::operators::{Exec, find_unique};
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_api::fault::{Planted, is_planted};
use trandb_sql_catalog::definitions::{Index, Table};
use trandb_sql_catalog::store::{Lock, LockMode, ReadMode, Values};
use trandb_sql_catalog::stored::StoredRow;
use trandb_sql_expr::plan::LockWait;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value};

pub(in crate::operators) struct ChunkedTable;

impl TableAccess for ChunkedTable {
    fn lock_rows<'a>(
        &self,
        table: &'a Arc<Table>,
        rows: &'a [Seen<'_>],
        (mode, wait): (LockMode, LockWait),
        exec: &'a mut Exec<'_>,
    ) -> BoxFuture<'a, Result<Option<Values>>> {
        if table.compression().is_none() || is_planted(Planted::WritesIgnoreCompressedRows) {
            return RowTable.lock_rows(table, rows, (mode, wait), exec);
        }
        Box::pin(lock_movable(table, rows, Lock::Present(mode), wait, exec))
    }

    fn find_conflict<'a>(
        &self,
        table: &'a Arc<Table>,
        index: &'a Index,
        new: &'a [Value],
        updates: bool,
        exec: &'a mut Exec<'_>,
    ) -> BoxFuture<'a, Result<Option<StoredRow>>> {
        if table.compression().is_none() {
            return RowTable.find_conflict(table, index, new, updates, exec);
        }
        Box::pin(async move {
            // A batch is decompressed before the entry is locked, because decompressing locks the entries of all its rows.
            let mut is_entry_free = false;
            loop {
                let compressed = Box::pin(compressed_conflict((table, index), new, updates, exec)).await?;
                if compressed.as_ref().map_or(is_entry_free, |_| !updates) {
                    return Ok(compressed);
                }
                // This precedes the lock, after which a serializable transaction would read the entry's newest value.
                let is_in_snapshot = exec.store.has_single_snapshot()
                    && find_unique(exec, table, index, new, ReadMode::Checked).await?.is_some();
                if let Some(row) = RowTable.find_conflict(table, index, new, updates, exec).await? {
                    return Ok(Some(row));
                }
                // The snapshot's row may have moved into a batch that the snapshot does not show.
                if is_in_snapshot {
                    return Err(concurrent_update());
                }
                is_entry_free = true;
                exec.check()?;
            }
        })
    }

    fn partitioning_column(&self, table: &Table) -> Option<usize> {
        table.time_place()
    }

    fn stores_rows_by_key(&self, table: &Table) -> bool {
        table.compression().is_none()
    }

    fn allows_append(&self) -> bool {
        true
    }

    fn queue_checks<'a>(
        &self,
        table: &Arc<Table>,
        old: Option<&Row>,
        row: &Row,
        exec: &'a mut Exec<'_>,
    ) -> Work<'a> {
        let is_full = table.compression().is_some() && note_new_keys(table, old, row, exec);
        if is_full { self.run_queued_checks(exec) } else { None }
    }

    fn has_queued_checks(&self, written: &Written) -> bool {
        written.state::<NewKeys>().is_some_and(|keys| !keys.is_empty())
    }

    fn run_queued_checks<'a>(&self, exec: &'a mut Exec<'_>) -> Work<'a> {
        exec.pending().state::<NewKeys>()?;
        Some(Box::pin(check_new_keys(exec)))
    }
}
