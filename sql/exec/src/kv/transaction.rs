//! The key-value transaction in which statements run.

use super::SortedLoad;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::slice::from_ref;
use std::sync::Arc;
use std::time::Duration;
use trandb_memory::Account;
use trandb_sql_catalog::store::{
    Amendment, AutomaticWrites, Lease, Lock, LockAhead, LockMode, LockTimeout, LockedAhead, Page, Put, Range,
    Reading, Snapshot, Taken, TransactionList, Values,
};
use trandb_sql_expr::pushdown::{Answers, Fragment};
use trandb_sql_types::error::{Result, SqlError, state};

/// An open transaction.
pub trait KvTransaction: Send + Sync {
    /// Starts a statement. At `READ COMMITTED` it gets a new snapshot.
    fn begin_statement(&mut self) -> BoxFuture<'_, Result<()>>;
    /// Whether all statements share one snapshot, so that updating a row modified since then is a conflict.
    fn has_single_snapshot(&self) -> bool;
    /// Locks keys and returns their latest values. None if another transaction still holds a lock after the wait.
    fn try_lock<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        keys: &'a [Bytes],
        lock: Lock,
        wait: Duration,
    ) -> BoxFuture<'a, Result<Option<Values>>>;
    /// Locks keys, waiting without a timeout.
    fn lock<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        keys: &'a [Bytes],
        lock: Lock,
    ) -> BoxFuture<'a, Result<Values>> {
        Box::pin(async move {
            loop {
                if let Some(values) = self.try_lock(keyspace, keys, lock, LockTimeout::STEP).await? {
                    return Ok(values);
                }
            }
        })
    }
    /// See [`LockAhead`].
    fn lock_ahead<'a>(&'a mut self, ahead: LockAhead<'a>) -> BoxFuture<'a, Result<LockedAhead>> {
        Box::pin(lock_latest(self, ahead))
    }
    /// Weakens locks, releases those without a mode, and ends waits for them. The transaction must not commit afterwards.
    fn unlock<'a>(
        &'a mut self,
        _keyspace: &'a str,
        _: Vec<(Bytes, Option<LockMode>)>,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(std::future::ready(Err(SqlError::internal("this transaction cannot release locks early"))))
    }
    /// Whether it still has its locks. That may be out of date, unless `is_final`, which costs a round trip. None below cluster version 12.
    fn holds_locks(&mut self, _is_final: bool) -> BoxFuture<'_, Result<Option<bool>>> {
        Box::pin(std::future::ready(Ok(None)))
    }
    /// Makes it one of a session's transactions, before its first request. While one of them waits for a lock, they all count as waiting.
    /// None of them commits a write after another one has lost its locks.
    fn join_session(&mut self, _: &TransactionList) {}
    /// Charges its memory to a session's account instead of the user's, before its first request.
    fn charge_to(&mut self, _: &Account) {}
    /// Lets it commit whether or not the session's other transactions still have their locks.
    fn leave_session(&mut self) {
        self.join_session(&TransactionList::default());
    }
    /// Applies a savepoint operation or a commit-time condition.
    fn amend(&mut self, amendment: Amendment) -> BoxFuture<'_, Result<()>>;
    /// The keys of a range that the transaction has written or removed, without values.
    fn written(&mut self, range: Range) -> BoxFuture<'_, Result<Page>>;
    /// A key's value.
    fn get<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        key: Bytes,
        how: Reading,
    ) -> BoxFuture<'a, Result<Option<Bytes>>>;
    /// Keys and values of a range.
    fn scan(&mut self, range: Range) -> BoxFuture<'_, Result<Page>>;
    /// The same in descending order, at the statement's snapshot. [`Page::next`] is the `end` of the next page.
    fn scan_reverse(&mut self, range: Range) -> BoxFuture<'_, Result<Page>>;
    /// The first page of each range. The ranges may be read concurrently, and a page may exceed its limit by a few entries.
    fn scan_all(&mut self, ranges: Vec<Range>) -> BoxFuture<'_, Result<Vec<Page>>> {
        Box::pin(scan_each(self, ranges))
    }
    /// Runs a fragment at the leaders of a range. None if the caller must scan the range itself.
    fn send(&mut self, _: Range, _: Arc<Fragment>) -> BoxFuture<'_, Result<Option<Box<dyn Answers>>>> {
        Box::pin(std::future::ready(Ok(None)))
    }
    /// The values of several keys.
    fn get_all<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        keys: Vec<Bytes>,
        how: Reading,
    ) -> BoxFuture<'a, Result<Vec<Option<Bytes>>>>;
    /// Writes keys in order, stopping at the first that must be new but exists. Returns the number written. After an error none is written.
    fn write_all(&mut self, puts: Vec<Put>) -> BoxFuture<'_, Result<usize>>;
    /// Writes a key, or removes it.
    fn write<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        key: Bytes,
        value: Option<Bytes>,
    ) -> BoxFuture<'a, Result<()>> {
        let put = Put { keyspace: keyspace.clone(), key, value, is_new: false };
        Box::pin(async move { self.write_all(vec![put]).await.map(drop) })
    }
    /// Buffers a write until [`Self::flush`] at the latest. With `taken`, the key must be new.
    ///
    /// # Errors
    /// This write or a buffered one failed.
    fn put<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        key: Bytes,
        value: Option<Bytes>,
        taken: Option<Taken>,
    ) -> BoxFuture<'a, Result<()>> {
        let put = Put { keyspace: keyspace.clone(), key, value, is_new: taken.is_some() };
        Box::pin(async move {
            match (self.write_all(vec![put]).await?, taken) {
                (0, Some(taken)) => Err(taken()),
                _ => Ok(()),
            }
        })
    }
    /// Flushes the buffered writes.
    ///
    /// # Errors
    /// A buffered write failed.
    fn flush(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(std::future::ready(Ok(())))
    }
    /// Flushes them if one could be a duplicate key.
    ///
    /// # Errors
    /// A buffered write failed.
    fn flush_inserts(&mut self) -> BoxFuture<'_, Result<()>> {
        self.flush()
    }
    /// Flushes them at the end of a statement. A commit that follows directly may do that instead.
    ///
    /// # Errors
    /// A buffered write failed.
    fn flush_statement(&mut self) -> BoxFuture<'_, Result<()>> {
        self.flush_inserts()
    }
    /// Closes a keyspace at commit, if all of it was read as [`Reading::Checked`]. A write that waited for the commit is then rejected,
    /// because it would be lost.
    fn close<'a>(&'a mut self, _: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(std::future::ready(Ok(())))
    }
    /// Commits a single write, if the transaction consists of nothing else. Returns false if a key that must be new exists,
    /// and None if the write needs a regular transaction.
    fn write_autocommit(&mut self, _: Put) -> BoxFuture<'_, Result<Option<bool>>> {
        Box::pin(std::future::ready(Ok(None)))
    }
    /// The cluster's timestamp at which a single query has read. Zero before its first read, and where there are no timestamps.
    fn read_at(&self) -> u64 {
        0
    }
    /// The transaction's snapshot. If each statement has its own, one that is at least as recent.
    fn snapshot(&mut self) -> BoxFuture<'_, Result<Snapshot>> {
        Box::pin(std::future::ready(Err(SqlError::unsupported("exporting this snapshot"))))
    }
    /// Limits the time in which the commit may be decided.
    fn set_lease(&mut self, _: Lease) {}
    /// Whether it has written to this keyspace with [`super::Transactions::ingest`].
    fn has_ingested(&self, _keyspace: &str) -> bool {
        false
    }
    /// Returns a load for a keyspace that it has created and not written yet, if bulk ingest is possible. The caller must complete the load
    /// or fail its statement. `duplicate` is the error for a key that had to be new.
    fn begin_load(&mut self, _keyspace: &Arc<str>, _duplicate: &SqlError) -> Option<SortedLoad> {
        None
    }
    /// Whether [`Self::flush`] has ingested writes to wait for.
    fn is_loading(&self) -> bool {
        false
    }
    /// Its work on automatic indexes. Only the transaction of a session counts that.
    fn automatic_writes(&mut self) -> Option<&mut AutomaticWrites> {
        None
    }
    /// Makes all writes durable and visible, together.
    fn commit(self: Box<Self>) -> BoxFuture<'static, Result<()>>;
    /// Rolls the transaction back.
    fn abort(self: Box<Self>) -> BoxFuture<'static, ()>;
}

/// The error of a transaction that has lost its locks.
pub fn lost_locks() -> SqlError {
    SqlError::new(
        state::SERIALIZATION_FAILURE,
        "could not serialize access: the transaction has lost its locks",
    )
    .detail("The session's node was unreachable.")
}

/// [`KvTransaction::lock_ahead`] for a store that gains nothing by it. It spares a statement on one free row its snapshot, and takes
/// [ordered locks](LockAhead::InOrder) one by one.
pub async fn lock_latest<S: KvTransaction + ?Sized>(
    store: &mut S,
    ahead: LockAhead<'_>,
) -> Result<LockedAhead> {
    if let LockAhead::InOrder { keys, ends_at_unwanted } = ahead {
        let mut values = Vec::with_capacity(keys.len());
        for (keyspace, key, lock) in keys {
            let locked = store.try_lock(keyspace, from_ref(key), *lock, Duration::ZERO).await?;
            match (locked.map(|mut values| values.pop().flatten()), lock) {
                (Some(None), Lock::Present(_)) | (Some(Some(_)), Lock::Absent) if ends_at_unwanted => break,
                (Some(value), _) => values.push(value),
                (None, _) => break,
            }
        }
        return Ok(LockedAhead::Values(values));
    }
    let LockAhead::Rows { keyspace, keys, mode, filter: None, tries_latest: true, .. } = ahead else {
        return Ok(LockedAhead::Done);
    };
    Ok(match store.try_lock(keyspace, keys, Lock::Present(mode), Duration::ZERO).await? {
        Some(mut values) => LockedAhead::Latest { value: values.pop().flatten(), is_locked: true },
        None => LockedAhead::Done,
    })
}

/// [`KvTransaction::scan_all`], one range after the other.
pub async fn scan_each<S: KvTransaction + ?Sized>(store: &mut S, ranges: Vec<Range>) -> Result<Vec<Page>> {
    let mut pages = Vec::with_capacity(ranges.len());
    for range in ranges {
        pages.push(store.scan(range).await?);
    }
    Ok(pages)
}
