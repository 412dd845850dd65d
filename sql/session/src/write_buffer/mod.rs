//! The transaction of a session.
//!
//! Writes are buffered, so that a thousand rows take one request. Writes that can be rejected are flushed by the end of their statement,
//! and others by the commit, unless a scan needs them earlier.
//!
//! A key that must be new is locked before it is written, so that a second transaction with the same key waits for the first.

mod dropped_indexes;
mod point_reads;
mod store;

use super::Shared;
use super::migration::replaced;
use super::views::{CursorView, Views};
use bytes::Bytes;
use foldhash::fast::FixedState;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use trandb_memory::Account;
use trandb_sql_catalog::catalog::{Catalog, ObjectId, Table};
use trandb_sql_catalog::store::{
    AutomaticWrites, ListedLock, Lock, LockAhead, LockTarget, LockTimeout, LockedAhead, Put, Reading, Taken,
    Values, is_temporary, table_of_keyspace,
};
use trandb_sql_exec::kv::{KvTransaction, lock_latest};
use trandb_sql_exec::lazy::{LazyMap, LazySet};
use trandb_sql_exec::locks::{Locks, TransactionLocks};
use trandb_sql_types::error::{Result, SqlError};

/// The limit on buffered writes.
const WAITING_MAX: usize = 1024;

/// The limit on their size.
const WAITING_BYTES_MAX: usize = 1 << 20;

/// Bytes that stay buffered after an `INSERT` in a function. A value that is too large must fail within its statement.
const DEFERRED_BYTES_MAX: usize = 32 << 10;

/// New keys that a transaction locks. A large `COPY` would need much memory for more. Further keys are only checked, again at the commit.
const LOCKED_NEW_MAX: usize = 10_000;

/// New keys without a lock that are remembered up to the commit.
const NEW_MAX: usize = 1024;

/// Keys of several keyspaces that are locked in one request. More are locked keyspace by keyspace.
const TOGETHER_MAX: usize = 64;

/// A keyspace, and a key in it.
pub(super) type Key = (Arc<str>, Bytes);

/// See the [module](self).
pub(super) struct WriteBuffer {
    inner: Box<dyn KvTransaction>,
    shared: Arc<Shared>,
    account: Account,
    /// The lock timeout of the current statement.
    pub(super) lock_timeout: LockTimeout,
    /// The next lock request continues a wait that has taken one step.
    has_waited: bool,
    pub(super) views: Views,
    is_cancelled: Arc<AtomicBool>,
    session_locks: Locks,
    pub(super) locks: TransactionLocks,
    /// New keys that were locked.
    locked_new: usize,
    waiting: Vec<(Put, Option<Taken>)>,
    /// The position of each key among the buffered writes.
    places: HashMap<Key, usize, FixedState>,
    bytes: usize,
    /// The first inserted keys, to report a duplicate if another transaction has inserted one of them too.
    new: Vec<(Key, Taken)>,
    /// See [`Self::has_one_statement`].
    has_one_statement: bool,
    /// The keyspaces that it has written to.
    written: LazySet<Arc<str>>,
    /// Keyspaces that were read from their first key on, and must not have changed.
    read_whole: LazySet<Arc<str>>,
    /// Keyspaces that are newer than the snapshot, with the name of their table.
    refused: LazyMap<Arc<str>, String>,
    /// The committed catalog at the start of the client's statement.
    pub(super) catalog: Option<Arc<Catalog>>,
    automatic: AutomaticWrites,
    point_reads: point_reads::PointReads,
}

impl WriteBuffer {
    pub(super) fn new(
        mut inner: Box<dyn KvTransaction>,
        (shared, account): (Arc<Shared>, Account),
        is_cancelled: Arc<AtomicBool>,
        session_locks: Locks,
    ) -> Self {
        inner.join_session(&session_locks.transactions);
        let (waiting, places, new, written, read_whole) = Default::default();
        Self {
            inner,
            shared,
            account,
            lock_timeout: LockTimeout::new(None),
            has_waited: false,
            views: Views::default(),
            is_cancelled,
            locks: TransactionLocks::new(&session_locks),
            session_locks,
            locked_new: 0,
            waiting,
            places,
            bytes: 0,
            new,
            has_one_statement: false,
            written,
            read_whole,
            refused: LazyMap::default(),
            catalog: None,
            automatic: AutomaticWrites::default(),
            point_reads: Default::default(),
        }
    }

    /// Fails all further access to a table, because it was replaced after the snapshot.
    pub(super) fn refuse(&mut self, table: &Table) {
        for index in std::iter::once(&table.rows).chain(&table.indexes) {
            self.refused.insert(index.keyspace.clone(), table.name.clone());
        }
        self.refused.extend(table.batch_keyspace().map(|keyspace| (keyspace.clone(), table.name.clone())));
    }

    fn check_access(&self, keyspace: &str) -> Result<()> {
        self.refused.get(keyspace).map_or(Ok(()), |table| Err(replaced(table)))
    }

    /// The transaction ends with its first statement.
    pub(super) fn has_one_statement(&mut self) {
        self.has_one_statement = true;
    }

    pub(super) fn is_single_statement(&self) -> bool {
        self.has_one_statement
    }

    /// Its first statement runs others.
    pub(super) fn has_several_statements(&mut self) {
        self.has_one_statement = false;
    }

    /// Suspends the running statement for a volatile function.
    pub(super) async fn enter_function(&mut self) -> Result<()> {
        self.has_several_statements();
        self.views.enter(&mut *self.inner).await
    }

    pub(super) async fn leave_function(&mut self) -> Result<()> {
        self.views.leave(&mut *self.inner).await
    }

    /// See [`Views::suspend_statement`].
    pub(super) async fn suspend_statement(
        &mut self,
        keyspaces: Option<BTreeSet<Arc<str>>>,
        is_shared: bool,
    ) -> Result<CursorView> {
        self.views.suspend_statement(&mut *self.inner, keyspaces, is_shared).await
    }

    pub(super) async fn resume_cursor(&mut self, cursor: &CursorView) -> Result<()> {
        self.has_waited = false;
        self.views.resume_cursor(&mut *self.inner, cursor).await
    }

    pub(super) async fn suspend_cursor(&mut self, cursor: &CursorView) -> Result<()> {
        self.views.suspend_cursor(&mut *self.inner, cursor).await
    }

    async fn read_before_images(&mut self) -> Result<()> {
        if self.views.has_pending() {
            Box::pin(self.views.read_pending(&mut *self.inner, &self.shared, &self.account)).await
        } else {
            Ok(())
        }
    }

    /// Flushes the buffer, unless the commit can do that. Of the keyspaces that are dropped after the commit, closes those whose rows were
    /// copied elsewhere: see [`KvTransaction::close`].
    pub(super) async fn prepare_commit(&mut self, dropped: &[String]) -> Result<()> {
        // Without writes, no commit validates the locks of its siblings.
        if self.written.iter().all(|keyspace| is_temporary(keyspace)) {
            self.locks.confirm().await?;
        }
        for keyspace in dropped.iter().filter(|name| self.read_whole.contains(&***name)) {
            self.inner.close(keyspace).await?;
        }
        if self.has_one_statement { Ok(()) } else { self.flush().await }
    }

    /// Buffers a value of the change log, which no statement reads.
    pub(super) async fn put_record(&mut self, put: Put) -> Result<()> {
        if self.waiting.len() >= WAITING_MAX || self.bytes >= WAITING_BYTES_MAX {
            self.flush().await?;
        }
        if !self.written.contains(&put.keyspace) {
            self.written.insert(put.keyspace.clone());
        }
        self.bytes += put.bytes();
        self.waiting.push((put, None));
        Ok(())
    }

    /// Whether it has written to a keyspace.
    pub(super) fn has_written(&self, keyspace: &Arc<str>) -> bool {
        self.written.contains(keyspace)
    }

    /// The tables whose rows or indexes it has written. One may occur repeatedly.
    pub(super) fn written_tables(&self) -> impl Iterator<Item = ObjectId> {
        self.written.iter().filter_map(|keyspace| table_of_keyspace(keyspace))
    }

    pub(super) fn written_keyspaces(&self) -> BTreeSet<Arc<str>> {
        (*self.written).clone()
    }

    /// Fails if another session holds one of the transaction's advisory locks.
    pub(super) async fn require_advisory_locks(&mut self) -> Result<()> {
        self.locks.require_held().await
    }

    /// Whether it has written nothing.
    pub(super) fn is_clean(&self) -> bool {
        self.written.is_empty()
    }

    /// Whether the whole transaction is a write of one key.
    fn is_one_write(&self) -> bool {
        self.has_one_statement && self.waiting.len() == 1
    }

    /// Flushes the buffer, together with the commit if possible.
    async fn write_last(&mut self) -> Result<()> {
        if self.is_one_write() {
            let done = self.inner.write_autocommit(self.waiting[0].0.clone()).await?;
            if let Some(done) = done {
                let (_, keys) = self.take_waiting();
                return self.note_written(keys, usize::from(done));
            }
        }
        self.flush().await
    }

    /// Discards the buffered writes of a failed statement.
    fn discard_buffered(&mut self) {
        self.waiting.clear();
        self.places.clear();
        self.bytes = 0;
    }

    /// The buffered writes, and for each whose key must be new, the key and its error.
    fn take_waiting(&mut self) -> (Vec<Put>, Vec<Option<(Key, Taken)>>) {
        let waiting = std::mem::take(&mut self.waiting);
        self.discard_buffered();
        let with_key = |(put, taken): (Put, Option<Taken>)| {
            let new = taken.map(|taken| ((put.keyspace.clone(), put.key.clone()), taken));
            (put, new)
        };
        waiting.into_iter().map(with_key).unzip()
    }

    async fn write_waiting(&mut self) -> Result<()> {
        self.read_before_images().await?;
        let (mut puts, mut keys) = self.take_waiting();
        if self.locked_new < LOCKED_NEW_MAX {
            let free = self.lock_new(&mut puts).await?;
            keys[..free].fill_with(|| None);
            puts.truncate(free);
        }
        let done = self.inner.write_all(puts).await?;
        self.note_written(keys, done)
    }

    /// Whether [`Self::check_new`] may replace a flush. A function's next statement usually adds to the buffer.
    fn defers_flush(&self) -> bool {
        self.views.is_in_function() && self.bytes < DEFERRED_BYTES_MAX && self.locked_new < LOCKED_NEW_MAX
    }

    /// Locks the buffered keys that must be new. Their writes stay buffered, and can no longer be duplicates.
    async fn check_new(&mut self) -> Result<()> {
        let mut new: Vec<Put> =
            self.waiting.iter().filter(|(put, _)| put.is_new).map(|(put, _)| put.clone()).collect();
        let checked = self.lock_new(&mut new).await.and_then(|free| {
            self.waiting
                .iter()
                .filter_map(|(_, taken)| taken.as_ref())
                .nth(free)
                .map_or(Ok(()), |taken| Err(taken()))
        });
        match checked {
            Ok(()) => self.waiting.iter_mut().for_each(|(put, taken)| (put.is_new, *taken) = (false, None)),
            Err(_) => self.discard_buffered(),
        }
        checked
    }

    fn note_written(&mut self, keys: Vec<Option<(Key, Taken)>>, done: usize) -> Result<()> {
        if let Some(Some((_, taken))) = keys.get(done) {
            return Err(taken());
        }
        let new = keys.into_iter().flatten();
        self.new.extend(new.take(NEW_MAX.saturating_sub(self.new.len())));
        Ok(())
    }

    /// Flushes the buffer if it contains one of these keys.
    async fn flush_keys(&mut self, keyspace: &Arc<str>, keys: &[Bytes]) -> Result<()> {
        self.check_access(keyspace)?;
        let waits = |key: &Bytes| self.places.contains_key(&(keyspace.clone(), key.clone()));
        if self.places.is_empty() || !keys.iter().any(waits) { Ok(()) } else { self.flush().await }
    }

    /// Flushes the buffered writes if a scan of this keyspace has to see some of them.
    async fn prepare_scan(&mut self, keyspace: &Arc<str>) -> Result<()> {
        self.check_access(keyspace)?;
        let has_unwritten = self.waiting.iter().any(|(put, _)| put.keyspace == *keyspace);
        if has_unwritten { self.flush().await } else { Ok(()) }
    }

    /// Takes the inserted keys, each with its duplicate key error.
    pub(super) fn take_new(&mut self) -> Vec<(Key, Taken)> {
        std::mem::take(&mut self.new)
    }

    /// Locks the keys that must be new, which then need no condition. Returns the number of writes before the first duplicate key.
    async fn lock_new(&mut self, puts: &mut [Put]) -> Result<usize> {
        let mut free = puts.len();
        let mut keyspaces = puts.iter().filter(|put| put.is_new).map(|put| &put.keyspace);
        if keyspaces.next().is_some_and(|first| keyspaces.any(|other| other != first))
            && let Some(keys) = together(new_keys(puts.iter()))
        {
            self.inner.lock_ahead(LockAhead::Keys(&keys)).await?;
        }
        while let Some(keyspace) = puts[..free].iter().find(|put| put.is_new).map(|put| put.keyspace.clone())
        {
            let places: Vec<usize> =
                (0..free).filter(|&place| puts[place].is_new && puts[place].keyspace == keyspace).collect();
            let keys: Vec<Bytes> = places.iter().map(|&place| puts[place].key.clone()).collect();
            let values = self.wait_for(&keyspace, &keys, Lock::Absent).await?;
            self.locked_new += keys.len();
            free = values.iter().position(Option::is_some).map_or(free, |taken| places[taken]);
            places.into_iter().for_each(|place| puts[place].is_new = false);
        }
        Ok(free)
    }

    /// The mode in which a statement's read is sent to the store.
    fn reading(&self, how: Reading) -> Reading {
        let is_alone = self.views.current.reads_one_key && !self.inner.has_single_snapshot();
        if how == Reading::Snapshot && is_alone { Reading::Latest } else { how }
    }

    /// See [`KvTransaction::lock_ahead`]. The buffered new keys are locked in the same request, before the other keys.
    async fn lock_buffered_ahead(&mut self, ahead: LockAhead<'_>) -> Result<LockedAhead> {
        match ahead {
            LockAhead::Keys(others) => {
                let is_usable = |(keyspace, key, _): &&(Arc<str>, Bytes, Lock)| {
                    !self.places.contains_key(&(keyspace.clone(), key.clone()))
                        && !self.refused.contains_key(keyspace)
                };
                let new = new_keys(self.waiting.iter().map(|(put, _)| put));
                match together(new.chain(others.iter().filter(is_usable).cloned())) {
                    Some(keys) if self.locked_new < LOCKED_NEW_MAX => {
                        self.inner.lock_ahead(LockAhead::Keys(&keys)).await
                    }
                    _ => Ok(LockedAhead::Done),
                }
            }
            LockAhead::InOrder { keys, .. } => {
                keys.iter().try_for_each(|(keyspace, ..)| self.check_access(keyspace))?;
                self.flush().await?;
                self.inner.lock_ahead(ahead).await
            }
            LockAhead::FirstFree { keyspace, keys, .. } => {
                self.flush_keys(keyspace, keys).await?;
                self.inner.lock_ahead(ahead).await
            }
            LockAhead::Rows { keyspace, keys, mode, filter, wait, tries_latest } => {
                self.flush_keys(keyspace, keys).await?;
                if self.views.has_images(keyspace, Reading::Snapshot) {
                    return Box::pin(lock_latest(&mut *self.inner, ahead)).await;
                }
                let wait = wait.min({ self.lock_timeout }.step()?);
                let ahead = LockAhead::Rows { keyspace, keys, mode, filter, wait, tries_latest };
                let locked = self.inner.lock_ahead(ahead).await?;
                if self.is_cancelled.load(Ordering::Relaxed) {
                    return Err(SqlError::canceled());
                }
                self.has_waited = locked == LockedAhead::TimedOut;
                Ok(locked)
            }
        }
    }

    async fn wait_for(&mut self, keyspace: &Arc<str>, keys: &[Bytes], lock: Lock) -> Result<Values> {
        let mut lock_timeout = self.lock_timeout;
        let mut listed: Option<ListedLock> = None;
        loop {
            let wait = lock_timeout.wait()?;
            let values = match std::mem::take(&mut self.has_waited) {
                true => None,
                false => self.inner.try_lock(keyspace, keys, lock, wait).await?,
            };
            if self.is_cancelled.load(Ordering::Relaxed) {
                return Err(SqlError::canceled());
            }
            match values {
                Some(values) => return Ok(values),
                None => {
                    if listed.is_none() {
                        listed = LockTarget::row(keyspace, lock)
                            .map(|row| self.session_locks.list.add(row, false));
                    }
                }
            }
        }
    }
}

/// The locks that the writes of new keys need.
fn new_keys<'a>(puts: impl Iterator<Item = &'a Put>) -> impl Iterator<Item = (Arc<str>, Bytes, Lock)> {
    puts.filter(|put| put.is_new).map(|put| (put.keyspace.clone(), put.key.clone(), Lock::Absent))
}

/// The locks, if they are few enough for one request and more than one.
fn together<T>(locks: impl Iterator<Item = T>) -> Option<Vec<T>> {
    let locks: Vec<T> = locks.take(TOGETHER_MAX + 1).collect();
    (2..=TOGETHER_MAX).contains(&locks.len()).then_some(locks)
}
