//! Temporary tables and views. Only their session knows them, and the rows of such tables are in its memory: nothing of them is replicated, nor
//! counts in the commit of a transaction.

use super::write_buffer::Key;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use trandb_sql_catalog::catalog::{AtCommit, Catalog, Object, ObjectId, TEMPORARY};
use trandb_sql_catalog::store::{
    Amendment, Lease, Lock, LockAhead, LockedAhead, Page, Put, Range, Reading, Snapshot, TransactionList,
    Values, is_temporary,
};
use trandb_sql_exec::kv::KvTransaction;
use trandb_sql_expr::pushdown::{Answers, Fragment};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::types::{PinnedTypes, TypeOwner};

/// What an entry takes beside its key and its value.
const ENTRY_BYTES: usize = 96;

/// The rows of a session's temporary tables, and the entries of their indexes.
#[derive(Default)]
struct Rows {
    entries: BTreeMap<Key, Bytes>,
    bytes: usize,
}

impl Rows {
    /// Writes an entry or removes it. Answers what was there.
    fn write(&mut self, key: Key, value: Option<Bytes>) -> Option<Bytes> {
        let size =
            |value: &Option<Bytes>| value.as_ref().map_or(0, |value| key.1.len() + value.len() + ENTRY_BYTES);
        let added = size(&value);
        let before = match value {
            Some(value) => self.entries.insert(key.clone(), value),
            None => self.entries.remove(&key),
        };
        self.bytes = self.bytes + added - size(&before);
        before
    }

    fn clear(&mut self, keyspace: &str) {
        let first = (Arc::from(keyspace), Bytes::new());
        let keys: Vec<Key> = self.entries.range(first..).map(|(key, _)| key.clone()).collect();
        for key in keys.into_iter().take_while(|key| &*key.0 == keyspace) {
            self.write(key, None);
        }
    }
}

type Shared = Arc<Mutex<Rows>>;

/// Writes what was there before.
fn take_back(rows: &Shared, undo: Vec<(Key, Option<Bytes>)>) {
    let mut rows = open(rows);
    for (key, before) in undo.into_iter().rev() {
        rows.write(key, before);
    }
}

fn open(rows: &Shared) -> MutexGuard<'_, Rows> {
    rows.lock().unwrap_or_else(PoisonError::into_inner)
}

/// See the [module](self).
#[derive(Default)]
pub(super) struct Temporary {
    objects: Vec<Object>,
    /// The row type of each object, and the types of its columns, which another session may drop.
    types: BTreeMap<ObjectId, (Option<TypeOwner>, PinnedTypes)>,
    /// How often these have changed: plans of statements go by it.
    changes: u64,
    /// The last catalog that was asked for.
    known: Mutex<Option<Arc<Catalog>>>,
    rows: Shared,
}

impl Temporary {
    pub(super) fn is_empty(&self) -> bool {
        self.objects.is_empty()
    }

    /// A catalog together with these tables.
    pub(super) fn with(&self, catalog: Arc<Catalog>) -> Arc<Catalog> {
        if self.objects.is_empty() {
            return catalog;
        }
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        match &*known {
            Some(known)
                if (known.version, known.temporary) == (catalog.version, self.changes)
                    && known.has_implied_corrections() == catalog.has_implied_corrections() =>
            {
                known.clone()
            }
            _ => {
                let mut both = (*catalog).clone();
                both.temporary = self.changes;
                self.objects.iter().for_each(|object| both.put(object.clone()));
                known.insert(Arc::new(both)).clone()
            }
        }
    }

    /// Keeps those of a catalog that was committed. Answers the others.
    pub(super) fn keep(&mut self, catalog: Arc<Catalog>) -> Arc<Catalog> {
        let found: Vec<Object> = catalog.in_schema(TEMPORARY).cloned().collect();
        if found.is_empty() && self.objects.is_empty() {
            return catalog;
        }
        let types_of = |object: &Object| {
            let columns = object.as_table().into_iter().flat_map(|table| &table.columns);
            let pinned = PinnedTypes::of(columns.filter_map(|column| column.user_type));
            (object.id(), (object.defined_types().first().copied().map(TypeOwner::new), pinned))
        };
        self.types = found.iter().map(types_of).collect();

        let mut others = (*catalog).clone();
        found.iter().for_each(|object| others.remove(object.id()));
        others.temporary = 0;
        self.objects = found;
        self.changes += 1;
        Arc::new(others)
    }

    /// Does what tables want at the end of a transaction.
    pub(super) fn committed(&mut self) {
        let mut gone: Vec<ObjectId> = Vec::new();
        for object in &self.objects {
            if let Object::Table(table) = object
                && table.at_commit != AtCommit::Keep
            {
                let keyspaces =
                    std::iter::once(&table.rows).chain(&table.indexes).map(|index| &index.keyspace);
                keyspaces.for_each(|keyspace| open(&self.rows).clear(keyspace));
                gone.extend((table.at_commit == AtCommit::Drop).then_some(table.id));
            }
        }
        // Each round finds what needs something that the last one has found.
        let mut found = 0;
        while found < gone.len() {
            found = gone.len();
            self.changes += 1;
            self.objects.retain(|object| {
                let goes = match object {
                    Object::Sequence(sequence) => {
                        sequence.owner.is_some_and(|(owner, _)| gone.contains(&owner))
                    }
                    Object::View(view) => view.needs.iter().any(|id| gone.contains(id)),
                    Object::Table(table) if table.parents.iter().any(|id| gone.contains(id)) => {
                        std::iter::once(&table.rows)
                            .chain(&table.indexes)
                            .for_each(|index| open(&self.rows).clear(&index.keyspace));
                        true
                    }
                    Object::Access(record) => gone.contains(&record.subject()),
                    other => gone.contains(&other.id()),
                };
                if goes && !gone.contains(&object.id()) {
                    gone.push(object.id());
                }
                !goes
            });
            self.types.retain(|id, _| !gone.contains(id));
        }
    }

    /// Forgets the rows of a table that was dropped or emptied.
    pub(super) fn clear(&self, keyspace: &str) {
        open(&self.rows).clear(keyspace);
    }

    /// A transaction that has these rows beside those of the database. They take so many bytes at the most.
    pub(super) fn store(&self, inner: Box<dyn KvTransaction>, bytes_max: usize) -> Box<dyn KvTransaction> {
        Box::new(WithRows {
            inner,
            rows: self.rows.clone(),
            undo: Vec::new(),
            savepoints: Vec::new(),
            undo_bytes: 0,
            bytes_max,
        })
    }
}

struct WithRows {
    inner: Box<dyn KvTransaction>,
    rows: Shared,
    /// What was there before each write, in case it has no effect.
    undo: Vec<(Key, Option<Bytes>)>,
    undo_bytes: usize,
    /// Entries and bytes of `undo` at each savepoint.
    savepoints: Vec<(usize, usize)>,
    bytes_max: usize,
}

impl WithRows {
    /// Writes keys in order, up to the first one that must be new and is not.
    fn write_here(&mut self, puts: &[Put]) -> Result<usize> {
        let mut rows = open(&self.rows);
        let size = |put: &Put| put.key.len() + put.value.as_ref().map_or(0, Bytes::len) + ENTRY_BYTES;
        let added: usize = puts.iter().map(size).sum();
        if rows.bytes + self.undo_bytes + added > self.bytes_max {
            let message =
                format!("temporary tables of this session would take over {} bytes", self.bytes_max);
            return Err(SqlError::new(state::OUT_OF_MEMORY, message));
        }
        for (done, put) in puts.iter().enumerate() {
            let key = (put.keyspace.clone(), put.key.clone());
            if put.is_new && rows.entries.contains_key(&key) {
                return Ok(done);
            }
            let before = rows.write(key.clone(), put.value.clone());
            self.undo_bytes += key.1.len() + before.as_ref().map_or(0, Bytes::len) + ENTRY_BYTES;
            self.undo.push((key, before));
        }
        Ok(puts.len())
    }
}

impl KvTransaction for WithRows {
    fn begin_statement(&mut self) -> BoxFuture<'_, Result<()>> {
        self.inner.begin_statement()
    }

    fn has_single_snapshot(&self) -> bool {
        self.inner.has_single_snapshot()
    }

    fn snapshot(&mut self) -> BoxFuture<'_, Result<Snapshot>> {
        self.inner.snapshot()
    }

    fn try_lock<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        keys: &'a [Bytes],
        lock: Lock,
        wait: Duration,
    ) -> BoxFuture<'a, Result<Option<Values>>> {
        if !is_temporary(keyspace) {
            return self.inner.try_lock(keyspace, keys, lock, wait);
        }
        Box::pin(async move { self.get_all(keyspace, keys.to_vec(), Reading::Current).await.map(Some) })
    }

    fn lock_ahead<'a>(&'a mut self, ahead: LockAhead<'a>) -> BoxFuture<'a, Result<LockedAhead>> {
        match ahead.involves(|keyspace| is_temporary(keyspace)) {
            true => Box::pin(trandb_sql_exec::kv::lock_latest(self, ahead)),
            false => self.inner.lock_ahead(ahead),
        }
    }

    fn amend(&mut self, amendment: Amendment) -> BoxFuture<'_, Result<()>> {
        match (&amendment, self.savepoints.last()) {
            (Amendment::Savepoints(count), _) => {
                self.savepoints.resize(*count, (self.undo.len(), self.undo_bytes))
            }
            (Amendment::RollBack, Some(&(entries, bytes))) => {
                take_back(&self.rows, self.undo.split_off(entries));
                self.undo_bytes = bytes;
            }
            (Amendment::ForbidReferences(keyspace, _) | Amendment::Guard(keyspace, _), _)
                if is_temporary(keyspace) =>
            {
                return Box::pin(std::future::ready(Ok(())));
            }
            _ => {}
        }
        self.inner.amend(amendment)
    }

    fn written(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        self.inner.written(range)
    }

    fn get<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        key: Bytes,
        how: Reading,
    ) -> BoxFuture<'a, Result<Option<Bytes>>> {
        if !is_temporary(keyspace) {
            return self.inner.get(keyspace, key, how);
        }
        let found = open(&self.rows).entries.get(&(keyspace.clone(), key)).cloned();
        Box::pin(std::future::ready(Ok(found)))
    }

    fn get_all<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        keys: Vec<Bytes>,
        how: Reading,
    ) -> BoxFuture<'a, Result<Vec<Option<Bytes>>>> {
        if !is_temporary(keyspace) {
            return self.inner.get_all(keyspace, keys, how);
        }
        let rows = open(&self.rows);
        let found = keys.into_iter().map(|key| rows.entries.get(&(keyspace.clone(), key)).cloned()).collect();
        Box::pin(std::future::ready(Ok(found)))
    }

    fn scan(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        if !is_temporary(&range.keyspace) {
            return self.inner.scan(range);
        }
        let rows = open(&self.rows);
        let is_in = |key: &Key| key.0 == range.keyspace && range.end.as_ref().is_none_or(|end| key.1 < *end);
        let mut left = rows
            .entries
            .range((range.keyspace.clone(), range.start.clone())..)
            .take_while(|(key, _)| is_in(key));
        let entries =
            left.by_ref().take(range.limit).map(|(key, value)| (key.1.clone(), value.clone())).collect();
        let next = left.next().map(|(key, _)| key.1.clone());
        Box::pin(std::future::ready(Ok(Page { entries, next })))
    }

    fn scan_reverse(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        if !is_temporary(&range.keyspace) {
            return self.inner.scan_reverse(range);
        }
        let rows = open(&self.rows);
        let start = (range.keyspace.clone(), range.start);
        let end = match range.end {
            Some(end) => (range.keyspace, end).max(start.clone()),
            None => (format!("{}\0", range.keyspace).into(), Bytes::new()),
        };
        let mut found =
            rows.entries.range(start..end).rev().map(|(key, value)| (key.1.clone(), value.clone()));
        let entries: Vec<_> = found.by_ref().take(range.limit).collect();
        let next = found.next().and(entries.last()).map(|(key, _)| key.clone());
        Box::pin(std::future::ready(Ok(Page { entries, next })))
    }

    fn scan_all(&mut self, ranges: Vec<Range>) -> BoxFuture<'_, Result<Vec<Page>>> {
        match ranges.iter().any(|range| is_temporary(&range.keyspace)) {
            true => Box::pin(trandb_sql_exec::kv::scan_each(self, ranges)),
            false => self.inner.scan_all(ranges),
        }
    }

    fn send(
        &mut self,
        range: Range,
        fragment: Arc<Fragment>,
    ) -> BoxFuture<'_, Result<Option<Box<dyn Answers>>>> {
        self.inner.send(range, fragment)
    }

    fn write_all(&mut self, puts: Vec<Put>) -> BoxFuture<'_, Result<usize>> {
        if !puts.iter().any(|put| is_temporary(&put.keyspace)) {
            return self.inner.write_all(puts);
        }
        Box::pin(async move {
            let mut done = 0;
            for part in
                puts.chunk_by(|left, right| is_temporary(&left.keyspace) == is_temporary(&right.keyspace))
            {
                let written = match is_temporary(&part[0].keyspace) {
                    true => self.write_here(part)?,
                    false => self.inner.write_all(part.to_vec()).await?,
                };
                done += written;
                if written < part.len() {
                    break;
                }
            }
            Ok(done)
        })
    }

    fn close<'a>(&'a mut self, keyspace: &'a str) -> BoxFuture<'a, Result<()>> {
        match is_temporary(keyspace) {
            true => Box::pin(std::future::ready(Ok(()))),
            false => self.inner.close(keyspace),
        }
    }

    fn write_autocommit(&mut self, put: Put) -> BoxFuture<'_, Result<Option<bool>>> {
        match is_temporary(&put.keyspace) {
            true => Box::pin(std::future::ready(Ok(None))),
            false => self.inner.write_autocommit(put),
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

    fn commit(self: Box<Self>) -> BoxFuture<'static, Result<()>> {
        let Self { inner, rows, undo, .. } = *self;
        Box::pin(async move {
            let done = inner.commit().await;
            if done.is_err() {
                take_back(&rows, undo);
            }
            done
        })
    }

    fn abort(self: Box<Self>) -> BoxFuture<'static, ()> {
        take_back(&self.rows, self.undo);
        self.inner.abort()
    }
}
