//! A transaction that reads and writes temporary tables beside those of the database.

use super::rows::{COMMITTED, Rows};
use crate::Shared;
use crate::sorted_runs::bytes_of;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use std::time::Duration;
use trandb_sql_catalog::store::{
    Amendment, Lease, Lock, LockAhead, LockedAhead, Page, Put, Range, Reading, Snapshot, TransactionList,
    Values, is_temporary,
};
use trandb_sql_exec::kv::KvTransaction;
use trandb_sql_expr::pushdown::{Answers, Fragment};
use trandb_sql_types::error::Result;

pub(super) struct WithRows {
    inner: Box<dyn KvTransaction>,
    rows: Rows,
    shared: Arc<Shared>,
    /// The level of its writes: one for the transaction, and one for each savepoint.
    level: usize,
    has_written: bool,
}

impl WithRows {
    pub(super) fn new(inner: Box<dyn KvTransaction>, rows: Rows, shared: Arc<Shared>) -> Self {
        Self { inner, rows, shared, level: COMMITTED + 1, has_written: false }
    }

    /// Writes keys in order, up to the first one that must be new and is not.
    async fn write_here(&mut self, puts: &[Put]) -> Result<usize> {
        self.has_written = true;
        self.rows
            .reserve(puts.iter().map(|put| bytes_of(&put.key, put.value.as_ref())).sum(), &self.shared)
            .await?;
        for (done, Put { keyspace, key, value, is_new }) in puts.iter().enumerate() {
            if *is_new && self.rows.get(keyspace, key).await?.is_some() {
                return Ok(done);
            }
            self.rows.write(self.level, keyspace, key.clone(), value.clone());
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
        match &amendment {
            Amendment::Savepoints(count) => {
                let level = COMMITTED + 1 + count;
                if std::mem::replace(&mut self.level, level) > level && self.has_written {
                    self.rows.release(level);
                }
            }
            Amendment::RollBack if self.level > COMMITTED + 1 && self.has_written => {
                self.rows.roll_back(self.level - 1);
            }
            Amendment::ForbidReferences(keyspace, _) | Amendment::Guard(keyspace, _)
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
        Box::pin(async move { self.rows.get(keyspace, &key).await })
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
        Box::pin(async move {
            let mut values = Vec::with_capacity(keys.len());
            for key in &keys {
                values.push(self.rows.get(keyspace, key).await?);
            }
            Ok(values)
        })
    }

    fn scan(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        match is_temporary(&range.keyspace) {
            true => Box::pin(self.rows.scan(range, false)),
            false => self.inner.scan(range),
        }
    }

    fn scan_reverse(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        match is_temporary(&range.keyspace) {
            true => Box::pin(self.rows.scan(range, true)),
            false => self.inner.scan_reverse(range),
        }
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
                    true => self.write_here(part).await?,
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
        if !self.has_written {
            return self.inner.commit();
        }
        let Self { inner, rows, .. } = *self;
        Box::pin(async move {
            let result = inner.commit().await;
            if result.is_ok() {
                rows.release(COMMITTED)
            } else {
                rows.roll_back(COMMITTED)
            }
            result
        })
    }

    fn abort(self: Box<Self>) -> BoxFuture<'static, ()> {
        if self.has_written {
            self.rows.roll_back(COMMITTED);
        }
        self.inner.abort()
    }
}
