//! The interfaces through which other kinds of tables take part in DML. `exec/mod.rs` lists the implementations.

use super::Written;
use crate::operators::Exec;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Index, Table};
use trandb_sql_catalog::store::{LockMode, Values};
use trandb_sql_catalog::stored::StoredRow;
use trandb_sql_expr::plan::LockWait;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value};

/// A row's key, and the row as the statement has seen it.
pub(in crate::operators) type Seen<'r> = (&'r Bytes, &'r [Value]);

/// Work that the caller must await. Usually there is none, and nothing is allocated.
pub(in crate::operators) type Work<'a> = Option<BoxFuture<'a, Result<()>>>;

/// A table access method: how the stored rows of a table are locked and kept unique.
pub(in crate::operators) trait TableAccess: Sync {
    /// Locks rows and returns their newest values. None if one is locked and the statement does not wait.
    fn lock_rows<'a>(
        &self,
        table: &'a Arc<Table>,
        rows: &'a [Seen<'_>],
        lock_options: (LockMode, LockWait),
        exec: &'a mut Exec<'_>,
    ) -> BoxFuture<'a, Result<Option<Values>>>;

    /// For `ON CONFLICT`: the row that has the same values in a unique index as a new one. It is locked if `updates`.
    /// If there is none, the index entry is locked, so that a second such statement waits and then finds the new row.
    fn find_conflict<'a>(
        &self,
        table: &'a Arc<Table>,
        index: &'a Index,
        new: &'a [Value],
        updates: bool,
        exec: &'a mut Exec<'_>,
    ) -> BoxFuture<'a, Result<Option<StoredRow>>>;

    /// The ordinal of a column whose update moves a row, like that of a partition key.
    fn partitioning_column(&self, table: &Table) -> Option<usize>;

    /// Whether every row can be read under its key in the table's keyspace.
    fn stores_rows_by_key(&self, table: &Table) -> bool;

    /// Whether large inserts without constraints may bypass the write buffer, even if other sessions can write the table.
    fn allows_append(&self) -> bool;

    /// Queues the checks of a written row that its index entries do not enforce. Runs them if the queue is full.
    fn queue_checks<'a>(
        &self,
        table: &Arc<Table>,
        old: Option<&Row>,
        row: &Row,
        exec: &'a mut Exec<'_>,
    ) -> Work<'a>;

    /// Whether the statement has such checks, for any table.
    fn has_queued_checks(&self, written: &Written) -> bool;

    /// Runs them.
    fn run_queued_checks<'a>(&self, exec: &'a mut Exec<'_>) -> Work<'a>;
}

/// Maintains data that is derived from the rows of tables, within the writing transaction.
pub(in crate::operators) trait WriteObserver: Sync {
    /// Called for an inserted row, and for both versions of an updated row.
    fn row_written(&self, table: &Table, row: &[Value], exec: &mut Exec<'_>);

    fn row_deleted(&self, table: &Table, row: &[Value], exec: &mut Exec<'_>);

    /// Called after the checks and triggers of a statement have succeeded.
    fn statement_ended<'a>(&self, exec: &'a mut Exec<'_>) -> Work<'a>;
}
