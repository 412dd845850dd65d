//! Statements, snapshots, savepoints, and the conditions of the commit.

use super::{CursorView, SqlTransaction};
use crate::database::SortedLoad;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::BTreeSet;
use trandb_api::txn::Control;
use trandb_sql_catalog::privileges::RoleChange;
use trandb_sql_catalog::store::{KeyspaceName, Snapshot};
use trandb_sql_types::error::{Result, SqlError};

impl SqlTransaction {
    /// Starts a statement. At `READ COMMITTED` it gets a new snapshot.
    #[inline]
    pub fn begin_statement(&mut self) {
        self.views.reset();
        (self.has_waited, self.single_locks) = (false, 0);
        self.destinations.kv.begin_statement();
    }

    /// Whether all statements share one snapshot, so that updating a row modified since then is a conflict.
    #[inline]
    pub fn has_single_snapshot(&self) -> bool {
        self.destinations.kv.has_single_snapshot()
    }

    /// Whether its commit validates every key that it has read.
    #[inline]
    pub fn validates_reads(&self) -> bool {
        self.destinations.kv.validates_reads()
    }

    /// The transaction's snapshot. If each statement has its own, one that is at least as recent.
    pub fn snapshot(&mut self) -> BoxFuture<'_, Result<Snapshot>> {
        Box::pin(self.destinations.kv.snapshot())
    }

    /// The snapshot of the running statement, which is taken now if it has none yet.
    pub fn statement_snapshot(&mut self) -> BoxFuture<'_, Result<Snapshot>> {
        Box::pin(self.destinations.kv.statement_snapshot())
    }

    /// False if it is certain that the transaction has not taken a snapshot yet.
    pub fn may_have_snapshot(&self) -> bool {
        self.destinations.kv.may_have_snapshot()
    }

    /// Makes the commit validate a whole keyspace, as if the transaction had scanned it.
    pub fn validate_keyspace<'a>(&'a mut self, keyspace: &'a KeyspaceName) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.destinations.kv.validate_keyspace(keyspace))
    }

    /// The cluster's timestamp at which a single query has read. Zero before its first read.
    pub fn read_at(&self) -> u64 {
        self.destinations.kv.read_at()
    }

    /// While this is set, `ReadMode::Current` shows what is committed now, at every isolation level. Such reads are not validated.
    pub fn read_latest(&mut self, is_set: bool) -> BoxFuture<'_, Result<()>> {
        Box::pin(self.destinations.kv.read_latest(is_set))
    }

    /// Suspends the running statement for a volatile function.
    pub fn enter_function(&mut self) {
        self.effects += 1;
        self.has_several_statements();
        self.views.enter(&mut self.destinations);
    }

    pub fn leave_function(&mut self) {
        self.views.leave(&mut self.destinations);
    }

    /// Gives a new cursor the view of the running statement. `keyspaces` are the only ones that it reads, if they are known.
    pub fn suspend_statement(
        &mut self,
        keyspaces: Option<BTreeSet<KeyspaceName>>,
        is_shared: bool,
    ) -> BoxFuture<'_, Result<CursorView>> {
        Box::pin(self.views.suspend_statement(&mut self.destinations, keyspaces, is_shared))
    }

    /// Makes the view of a cursor the innermost one, until [`Self::suspend_cursor`].
    pub fn resume_cursor(&mut self, cursor: &CursorView) -> Result<()> {
        self.has_waited = false;
        self.views.resume_cursor(&mut self.destinations, cursor)
    }

    pub fn suspend_cursor(&mut self, cursor: &CursorView) {
        self.views.suspend_cursor(&mut self.destinations, cursor);
    }

    /// Sets or releases savepoints until there are this many.
    pub fn set_savepoints(&mut self, count: usize) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            self.locks.set_savepoints(count);
            self.flush().await?;
            self.destinations.set_savepoints(count).await
        })
    }

    /// Undoes the writes and locks since the last savepoint, which stays.
    pub fn roll_back_to_savepoint(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            self.locks.roll_back().await;
            self.discard_buffered();
            self.forget_own_reads();
            self.automatic.abandoned.clear();
            self.destinations.roll_back().await
        })
    }

    /// Undoes all writes to a keyspace, which may have been dropped.
    pub fn discard<'a>(&'a mut self, keyspace: &'a str) -> BoxFuture<'a, Result<()>> {
        let buffered = std::mem::take(&mut self.buffered);
        self.discard_buffered();
        for (put, duplicate_error) in buffered.into_iter().filter(|(put, _)| *put.keyspace != *keyspace) {
            self.buffer(put, duplicate_error);
        }
        Box::pin(self.destinations.kv.discard(keyspace))
    }

    /// Doubles the size limits, to allow for automatic indexes. Repeating it has no effect.
    pub fn double_limits(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(self.destinations.kv.control(Control::DoubleLimits))
    }

    /// Checks changes of roles, and makes them depend on the commit, which must follow and write this version of the catalog.
    pub fn prepare_roles(
        &mut self,
        changes: Vec<RoleChange>,
        catalog_version: i64,
    ) -> BoxFuture<'_, Result<()>> {
        Box::pin(self.destinations.kv.prepare_roles(changes, catalog_version))
    }

    /// Refuses to commit if another transaction commits a reference to one of these keys that `ReadMode::Current` does not show now.
    pub(crate) async fn forbid_references(&mut self, keyspace: &str, keys: &[Bytes]) -> Result<()> {
        if self.destinations.is_private(keyspace) {
            Ok(())
        } else {
            Box::pin(self.destinations.kv.forbid_references(keyspace, keys)).await
        }
    }

    /// Refuses to commit if another transaction changes what `ReadMode::Current` would now show of these ranges.
    pub(crate) async fn guard(
        &mut self,
        keyspace: &KeyspaceName,
        bounds: Vec<(Bytes, Option<Bytes>)>,
    ) -> Result<()> {
        if self.destinations.is_private(keyspace) {
            Ok(())
        } else {
            Box::pin(self.destinations.kv.guard(keyspace, bounds)).await
        }
    }

    /// Counts a keyspace as scanned at the statement's snapshot, for [`Self::forbid_writes`].
    pub fn observe<'a>(&'a mut self, keyspace: &'a KeyspaceName) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.destinations.kv.observe(keyspace))
    }

    /// The keyspaces that it has scanned, also in part.
    pub fn scanned_keyspaces(&self) -> impl Iterator<Item = &KeyspaceName> {
        self.destinations.kv.scanned_keyspaces()
    }

    /// Fails if it has scanned a table's rows or indexes, and another transaction has written to the table since. Writers must be locked out.
    pub fn forbid_writes<'a>(
        &'a mut self,
        rows: &'a KeyspaceName,
        indexes: &'a [KeyspaceName],
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.destinations.kv.forbid_writes(rows, indexes))
    }

    /// Notes that it has created a keyspace, which no other session reads or writes before the commit. That permits bulk ingest.
    pub fn add_new_keyspace(&mut self, keyspace: KeyspaceName) {
        self.destinations.add_new_keyspace(keyspace);
    }

    /// Notes that the next batch of writes begins a large load, whatever its own size.
    pub fn expect_bulk(&mut self) {
        self.destinations.bulk.iter_mut().for_each(|bulk| bulk.expect_bulk());
    }

    /// Whether it has written to this keyspace by bulk ingest.
    pub fn has_ingested(&self, keyspace: &str) -> bool {
        self.destinations.bulk.as_ref().is_some_and(|bulk| bulk.has_ingested(keyspace))
    }

    /// Returns a load for a keyspace that it has created and not written yet, if bulk ingest is possible. The caller must complete the load
    /// or fail its statement. `duplicate` is the error for a key that had to be new.
    pub fn begin_load(&mut self, keyspace: &KeyspaceName, duplicate: &SqlError) -> Option<SortedLoad> {
        self.destinations.bulk.as_mut()?.begin_load(keyspace, duplicate)
    }
}
