//! Bulk ingest: rows for a keyspace that this transaction has created go directly to their partitions, without buffering, locks or intents.
//!
//! No other session can name such a keyspace before the catalog change commits, and it is dropped if the transaction aborts. So the commit of
//! the catalog publishes all of its rows at once, and a load of any size takes bounded memory.
//!
//! The first write decides. A large batch starts ingest; a small one makes the keyspace an ordinary one, whose writes cost no sync each.
//! After a savepoint, ingest keeps an undo log of the values that it overwrites.
//!
//! Writes that cannot be refused are deferred to a [`SortedLoad`], which ends with the statement, or before the keyspace is read. That includes
//! new keys above all earlier ones. Other writes are sent at once.
//!
//! The rows have timestamps before the commit. [`Table::is_ingested`] keeps a snapshot from in between from reading part of them.

mod loads;

use super::Session;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use loads::Loads;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use trandb_sql_catalog::catalog::{Object, Table};
use trandb_sql_catalog::change_log::CHANGES;
use trandb_sql_catalog::encoding::LARGE_VALUES;
use trandb_sql_catalog::legacy_record::RECORDS;
use trandb_sql_catalog::store::{
    Amendment, Begin, Lease, Lock, LockAhead, LockedAhead, Once, Page, Put, Range, Reading, Snapshot,
    TransactionList, Values,
};
use trandb_sql_exec::kv::{Database, KvTransaction, SortedLoad, lock_latest, scan_each};
use trandb_sql_expr::pushdown::{Answers, Fragment};
use trandb_sql_types::error::{Result, SqlError, state};

/// A first batch with so many bytes starts ingest, however few its writes are.
const BULK_BYTES: usize = 1 << 20;

/// The size of a key, and of a whole write, that can be deferred. A larger one may exceed a limit, which must be reported at once.
const DEFERRED_BYTES_MAX: (usize, usize) = (8 << 10, 1 << 20);

/// The size of the undo log, with an allowance for each entry.
const UNDO_BYTES_MAX: usize = 1 << 30;
const UNDO_ENTRY_BYTES: usize = 96;

/// Writes that a rollback undoes at once.
const UNDO_BATCH: usize = 1024;

/// A keyspace that the transaction has created, and has not written in the ordinary way.
struct Private {
    is_ingested: bool,
    /// The savepoints that are older than the keyspace. Rolling back to one of them drops it.
    savepoints: usize,
    /// No written key is above this, except those of large values. None after a load that the transaction has handed out.
    highest_key: Option<Vec<u8>>,
}

impl Private {
    /// Whether a key is known to be above all that were written.
    fn is_beyond(&self, key: &[u8]) -> bool {
        self.highest_key.as_deref().is_some_and(|highest| highest < key) && !key.starts_with(LARGE_VALUES)
    }
}

/// A keyspace, and whether its large values are meant instead of its other keys.
type Region = (Arc<str>, bool);

fn region_of(put: &Put) -> Region {
    (put.keyspace.clone(), put.key.starts_with(LARGE_VALUES))
}

fn in_same_keyspace(one: &Put, other: &Put) -> bool {
    Arc::ptr_eq(&one.keyspace, &other.keyspace) || one.keyspace == other.keyspace
}

/// See the [module](self).
pub(super) struct Ingesting {
    inner: Box<dyn KvTransaction>,
    database: Arc<dyn Database>,
    private: BTreeMap<Arc<str>, Private>,
    loads: Loads,
    /// Writes that restore the earlier values, oldest first.
    undo: Vec<Put>,
    undo_bytes: usize,
    /// The length of the undo log at each savepoint.
    savepoints: Vec<usize>,
    /// See [`Amendment::ExpectBulk`].
    expects_bulk: bool,
    /// The outcome of a direct write is unknown, so the transaction must not commit.
    is_broken: bool,
}

fn interrupted() -> SqlError {
    SqlError::new(state::SERIALIZATION_FAILURE, "a bulk load was interrupted by a failure in the cluster")
        .hint("Roll the transaction back and run it again.")
}

impl Ingesting {
    pub(super) fn new(
        inner: Box<dyn KvTransaction>,
        database: Arc<dyn Database>,
        statement_bytes_max: usize,
    ) -> Self {
        let (private, undo, savepoints) = Default::default();
        Self {
            inner,
            loads: Loads::new(database.clone(), statement_bytes_max),
            database,
            private,
            undo,
            undo_bytes: 0,
            savepoints,
            expects_bulk: false,
            is_broken: false,
        }
    }

    /// Reads the present state of a private keyspace. None if that is still empty.
    async fn reader(&mut self, keyspace: &str) -> Result<Option<Box<dyn KvTransaction>>> {
        if self.private.get(keyspace).is_none_or(|private| !private.is_ingested) {
            return Ok(None);
        }
        self.loads.flush(keyspace).await?;
        let begin = Begin { read_only: true, once: Some(Once::Key), ..Begin::default() };
        self.database.begin(begin).await.map(Some)
    }

    async fn get_private(&mut self, keyspace: &Arc<str>, keys: Vec<Bytes>) -> Result<Values> {
        if self.private.get(keyspace).is_some_and(|private| keys.iter().all(|key| private.is_beyond(key))) {
            return Ok(vec![None; keys.len()]);
        }
        match self.reader(keyspace).await? {
            Some(mut reader) => reader.get_all(keyspace, keys, Reading::Snapshot).await,
            None => Ok(vec![None; keys.len()]),
        }
    }

    async fn scan_private(&mut self, range: Range, is_reverse: bool) -> Result<Page> {
        let Some(mut reader) = self.reader(&range.keyspace).await? else { return Ok(Page::default()) };
        let range = Range { how: Reading::Snapshot, ..range };
        if is_reverse { reader.scan_reverse(range).await } else { reader.scan(range).await }
    }

    /// At least one of the ranges is in a private keyspace.
    async fn scan_all_private(&mut self, ranges: Vec<Range>) -> Result<Vec<Page>> {
        let keyspace = ranges[0].keyspace.clone();
        if ranges.iter().all(|range| range.keyspace == keyspace)
            && let Some(mut reader) = self.reader(&keyspace).await?
        {
            let ranges = ranges.into_iter().map(|range| Range { how: Reading::Snapshot, ..range }).collect();
            return reader.scan_all(ranges).await;
        }
        scan_each(self, ranges).await
    }

    /// Decides how the keyspaces are written that this batch is the first to write.
    fn classify(&mut self, puts: &[Put]) {
        let is_bulk = std::mem::take(&mut self.expects_bulk)
            || puts.len() >= self.database.bulk_rows()
            || puts.iter().map(Put::bytes).sum::<usize>() >= BULK_BYTES;
        for Put { keyspace, .. } in puts.chunk_by(in_same_keyspace).filter_map(<[Put]>::first) {
            match self.private.get_mut(keyspace).filter(|private| !private.is_ingested) {
                Some(private) if is_bulk && private.savepoints >= self.savepoints.len() => {
                    private.is_ingested = true
                }
                Some(_) => _ = self.private.remove(keyspace),
                None => {}
            }
        }
    }

    /// The regions that these puts write at once: one of their puts may be refused, or undone, or is a delete.
    fn immediate_regions(&mut self, puts: &[Put]) -> BTreeSet<Region> {
        let (mut immediate, can_ingest) = (BTreeSet::new(), self.database.can_ingest_sorted());
        for same in puts.chunk_by(in_same_keyspace) {
            let Some(private) = self.private.get_mut(&same[0].keyspace) else { continue };
            let can_defer = can_ingest && private.savepoints >= self.savepoints.len();
            for put in same {
                let is_absent = private.is_beyond(&put.key);
                if let Some(highest) = private.highest_key.as_mut().filter(|_| is_absent) {
                    put.key[..].clone_into(highest);
                }
                let is_plain = put.value.is_some() && (is_absent || !put.is_new);
                let is_small = put.key.len() <= DEFERRED_BYTES_MAX.0 && put.bytes() <= DEFERRED_BYTES_MAX.1;
                if !(can_defer && is_plain && is_small) {
                    immediate.insert(region_of(put));
                }
            }
        }
        immediate
    }

    async fn write_mixed(&mut self, puts: Vec<Put>) -> Result<usize> {
        self.classify(&puts);
        let (count, immediate) = (puts.len(), self.immediate_regions(&puts));
        let is_private = |same: &[Put]| self.private.contains_key(&same[0].keyspace);
        let (mut buffered, mut direct, mut deferred) = (Vec::new(), Vec::new(), Vec::new());
        // A legacy record needs the commit's timestamp.
        let is_record = |put: &Put| put.key.starts_with(RECORDS);
        if immediate.is_empty()
            && !puts.iter().any(is_record)
            && puts.chunk_by(in_same_keyspace).all(is_private)
        {
            deferred = puts;
        } else {
            for (place, put) in puts.into_iter().enumerate() {
                if !self.private.contains_key(&put.keyspace) || is_record(&put) {
                    buffered.push((place, put));
                } else if immediate.contains(&region_of(&put)) {
                    direct.push((place, put));
                } else {
                    deferred.push(put);
                }
            }
        }
        let (direct_places, direct): (Vec<usize>, Vec<Put>) = direct.into_iter().unzip();
        let (buffered_places, buffered): (Vec<usize>, Vec<Put>) = buffered.into_iter().unzip();

        // Even without writes, this keeps the transaction from timing out as idle.
        let buffered_done = self.inner.write_all(buffered).await?;
        if !deferred.is_empty() {
            self.loads.write(deferred).await?;
        }
        for (keyspace, _) in &immediate {
            self.loads.flush(keyspace).await?;
        }
        self.log_undo(&direct).await?;
        let direct_done = self.write_direct(direct).await?;
        let refused = [buffered_places.get(buffered_done), direct_places.get(direct_done)];
        Ok(refused.into_iter().flatten().copied().min().unwrap_or(count))
    }

    async fn log_undo(&mut self, puts: &[Put]) -> Result<()> {
        let mut keys = BTreeMap::<Arc<str>, Vec<Bytes>>::new();
        for put in puts.iter().filter(|put| self.private[&put.keyspace].savepoints < self.savepoints.len()) {
            keys.entry(put.keyspace.clone()).or_default().push(put.key.clone());
        }
        for (keyspace, keys) in keys {
            let values = self.get_private(&keyspace, keys.clone()).await?;
            for (key, value) in keys.into_iter().zip(values) {
                let put = Put { keyspace: keyspace.clone(), key, value, is_new: false };
                self.undo_bytes += put.bytes() + UNDO_ENTRY_BYTES;
                self.undo.push(put);
            }
        }
        if self.undo_bytes > UNDO_BYTES_MAX {
            let message =
                "the transaction has changed more than 1 GiB of newly loaded rows after a savepoint";
            return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        }
        Ok(())
    }

    async fn write_direct(&mut self, puts: Vec<Put>) -> Result<usize> {
        if puts.is_empty() {
            return Ok(0);
        }
        // It stays broken if this future is dropped.
        if std::mem::replace(&mut self.is_broken, true) {
            return Err(interrupted());
        }
        let result = self.database.ingest(puts).await;
        self.is_broken = result.as_ref().is_err_and(SqlError::is_open);
        if self.is_broken { Err(interrupted()) } else { result }
    }

    /// Removes the undo log from that position on.
    fn take_undo(&mut self, from: usize) -> Vec<Put> {
        let taken = self.undo.split_off(from);
        self.undo_bytes -= taken.iter().map(|put| put.bytes() + UNDO_ENTRY_BYTES).sum::<usize>();
        taken
    }

    async fn roll_back(&mut self) -> Result<()> {
        let Some(&mark) = self.savepoints.last() else { return Ok(()) };
        let (private, savepoints) = (&self.private, self.savepoints.len());
        self.loads.discard(|keyspace| {
            private.get(keyspace).is_some_and(|private| private.savepoints >= savepoints)
        });
        while self.undo.len() > mark {
            let from = mark.max(self.undo.len().saturating_sub(UNDO_BATCH));
            // A batch is written in any order, so each key gets only its oldest value.
            let by_key = self.undo[from..]
                .iter()
                .rev()
                .map(|put| ((put.keyspace.clone(), put.key.clone()), put.clone()));
            let oldest: BTreeMap<_, _> = by_key.collect();
            self.write_direct(oldest.into_values().collect()).await?;
            self.take_undo(from);
        }
        Ok(())
    }
}

impl KvTransaction for Ingesting {
    fn begin_statement(&mut self) -> BoxFuture<'_, Result<()>> {
        self.inner.begin_statement()
    }

    fn has_single_snapshot(&self) -> bool {
        self.inner.has_single_snapshot()
    }

    fn snapshot(&mut self) -> BoxFuture<'_, Result<Snapshot>> {
        self.inner.snapshot()
    }

    fn has_ingested(&self, keyspace: &str) -> bool {
        self.private.get(keyspace).is_some_and(|private| private.is_ingested)
    }

    fn begin_load(&mut self, keyspace: &Arc<str>, duplicate: &SqlError) -> Option<SortedLoad> {
        let private = self.private.get_mut(keyspace).filter(|private| !private.is_ingested)?;
        if private.savepoints < self.savepoints.len() || !self.database.can_ingest_sorted() {
            return None;
        }
        (private.is_ingested, private.highest_key) = (true, None);
        Some(self.loads.create(keyspace, duplicate.clone()))
    }

    fn is_loading(&self) -> bool {
        !self.loads.is_empty()
    }

    fn flush(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(self.loads.flush_all())
    }

    fn try_lock<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        keys: &'a [Bytes],
        lock: Lock,
        wait: Duration,
    ) -> BoxFuture<'a, Result<Option<Values>>> {
        if !self.private.contains_key(keyspace) {
            return self.inner.try_lock(keyspace, keys, lock, wait);
        }
        Box::pin(async move { self.get_private(keyspace, keys.to_vec()).await.map(Some) })
    }

    fn lock_ahead<'a>(&'a mut self, ahead: LockAhead<'a>) -> BoxFuture<'a, Result<LockedAhead>> {
        match ahead.involves(|keyspace| self.private.contains_key(keyspace)) {
            true => Box::pin(lock_latest(self, ahead)),
            false => self.inner.lock_ahead(ahead),
        }
    }

    fn amend(&mut self, amendment: Amendment) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            match &amendment {
                Amendment::Create(keyspace) => {
                    self.private.insert(
                        keyspace.clone(),
                        Private {
                            is_ingested: false,
                            savepoints: self.savepoints.len(),
                            highest_key: Some(Vec::new()),
                        },
                    );
                    return Ok(());
                }
                Amendment::ExpectBulk => {
                    self.expects_bulk = !self.private.is_empty();
                    return Ok(());
                }
                Amendment::ForbidReferences(keyspace, _) | Amendment::Guard(keyspace, _)
                    if self.private.contains_key(keyspace) =>
                {
                    return Ok(());
                }
                &Amendment::Savepoints(count) => {
                    if count > self.savepoints.len() {
                        self.loads.flush_all().await?;
                    }
                    self.savepoints.resize(count, self.undo.len());
                    self.private
                        .values_mut()
                        .for_each(|private| private.savepoints = private.savepoints.min(count));
                    if count == 0 {
                        self.take_undo(0);
                    }
                }
                Amendment::RollBack => self.roll_back().await?,
                _ => {}
            }
            self.inner.amend(amendment).await
        })
    }

    fn written(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        match self.private.contains_key(&range.keyspace) {
            true => Box::pin(self.scan_private(range, false)),
            false => self.inner.written(range),
        }
    }

    fn get<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        key: Bytes,
        how: Reading,
    ) -> BoxFuture<'a, Result<Option<Bytes>>> {
        if !self.private.contains_key(keyspace) {
            return self.inner.get(keyspace, key, how);
        }
        Box::pin(async move { Ok(self.get_private(keyspace, vec![key]).await?.pop().flatten()) })
    }

    fn get_all<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        keys: Vec<Bytes>,
        how: Reading,
    ) -> BoxFuture<'a, Result<Values>> {
        match self.private.contains_key(keyspace) {
            true => Box::pin(self.get_private(keyspace, keys)),
            false => self.inner.get_all(keyspace, keys, how),
        }
    }

    fn scan(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        match self.private.contains_key(&range.keyspace) {
            true => Box::pin(self.scan_private(range, false)),
            false => self.inner.scan(range),
        }
    }

    fn scan_reverse(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        match self.private.contains_key(&range.keyspace) {
            true => Box::pin(self.scan_private(range, true)),
            false => self.inner.scan_reverse(range),
        }
    }

    fn scan_all(&mut self, ranges: Vec<Range>) -> BoxFuture<'_, Result<Vec<Page>>> {
        match ranges.iter().any(|range| self.private.contains_key(&range.keyspace)) {
            true => Box::pin(self.scan_all_private(ranges)),
            false => self.inner.scan_all(ranges),
        }
    }

    /// A fragment reads at the transaction's snapshot, which does not show ingested rows.
    fn send(
        &mut self,
        range: Range,
        fragment: Arc<Fragment>,
    ) -> BoxFuture<'_, Result<Option<Box<dyn Answers>>>> {
        let is_private = |keyspace: &str| self.private.contains_key(keyspace);
        match is_private(&range.keyspace) || fragment.joined_keyspace().is_some_and(is_private) {
            true => Box::pin(std::future::ready(Ok(None))),
            false => self.inner.send(range, fragment),
        }
    }

    fn write_all(&mut self, puts: Vec<Put>) -> BoxFuture<'_, Result<usize>> {
        let is_log = !puts.is_empty() && puts.iter().all(|put| put.keyspace == *CHANGES);
        match self.private.is_empty() || is_log {
            true => self.inner.write_all(puts),
            false => Box::pin(self.write_mixed(puts)),
        }
    }

    fn close<'a>(&'a mut self, keyspace: &'a str) -> BoxFuture<'a, Result<()>> {
        match self.private.contains_key(keyspace) {
            true => Box::pin(std::future::ready(Ok(()))),
            false => self.inner.close(keyspace),
        }
    }

    fn write_autocommit(&mut self, put: Put) -> BoxFuture<'_, Result<Option<bool>>> {
        match self.private.is_empty() {
            true => self.inner.write_autocommit(put),
            false => Box::pin(std::future::ready(Ok(None))),
        }
    }

    fn holds_locks(&mut self, is_final: bool) -> BoxFuture<'_, Result<Option<bool>>> {
        self.inner.holds_locks(is_final)
    }

    fn join_session(&mut self, transactions: &TransactionList) {
        self.inner.join_session(transactions);
    }

    fn set_lease(&mut self, lease: Lease) {
        self.inner.set_lease(lease);
    }

    fn commit(mut self: Box<Self>) -> BoxFuture<'static, Result<()>> {
        if self.private.is_empty() && !self.is_broken {
            return self.inner.commit();
        }
        Box::pin(async move {
            let flushed = if self.is_broken { Err(interrupted()) } else { self.flush().await };
            if flushed.is_err() {
                self.inner.abort().await;
                return flushed;
            }
            self.inner.commit().await
        })
    }

    fn abort(self: Box<Self>) -> BoxFuture<'static, ()> {
        self.inner.abort()
    }
}

impl Session {
    /// Before the catalog changes are written: sets [`Table::is_ingested`].
    pub(super) async fn mark_ingested_tables(&mut self) -> Result<()> {
        let Some(open) = &mut self.open else { return Ok(()) };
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
}
