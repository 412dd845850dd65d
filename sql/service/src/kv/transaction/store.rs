//! Translates the operations of [`KvTransaction`] to requests.

use super::{
    Transaction, catalog_lease, condition, key_mode, lease_end, lock_op, named, reverse_page_of, scan_of,
    upto, values,
};
use crate::kv::pushdown;
use crate::kv::store::{REQUEST_MAX, translated, unexpected};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use trandb_cluster::ErrorCode;
use trandb_cluster::command::{Write, WriteOutcome};
use trandb_cluster::txn::{SqlOp, TxnOp, TxnRequest, TxnResponse};
use trandb_cluster::wire::ScanRequest;
use trandb_sql::kv::KvTransaction;
use trandb_sql::pushdown::{Answers, Fragment};
use trandb_sql::store::{
    Amendment, Isolation, Lease, Lock, LockMode, Page, Put, Range, Reading, Snapshot, TransactionList, Values,
};
use trandb_sql::{Result, SqlError, state};

/// How much longer a commit may take for each row or entry of an index that was written.
const COMMIT_MAX_EACH: Duration = Duration::from_micros(100);

/// A range with fewer keys is not pushed down.
const PROBE_KEYS: usize = 256;

impl KvTransaction for Transaction {
    fn begin_statement(&mut self) -> BoxFuture<'_, Result<()>> {
        self.snapshots.begin_statement();
        Box::pin(std::future::ready(Ok(())))
    }

    fn has_single_snapshot(&self) -> bool {
        self.begin.read_only || self.begin.isolation.has_single_snapshot()
    }

    fn snapshot(&mut self) -> BoxFuture<'_, Result<Snapshot>> {
        Box::pin(async move {
            if !self.has_single_snapshot() {
                return self.source.fresh_timestamp().await.map(|now| Snapshot(now.0));
            }
            if self.txn.is_none() {
                self.begin().await.map_err(translated)?;
            }
            Ok(Snapshot(self.read_at.0))
        })
    }

    fn try_lock<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        keys: &'a [Bytes],
        lock: Lock,
        wait: Duration,
    ) -> BoxFuture<'a, Result<Option<Values>>> {
        Box::pin(async move {
            let keys = keys.iter().map(|key| named(keyspace, key.clone())).collect();
            let op = TxnOp::Sql(lock_op(keys, lock, wait, self.siblings()));
            self.has_locked = true;
            match self.ask(op, REQUEST_MAX).await.map_err(translated)? {
                TxnResponse::Done => Ok(None),
                other => values(other).map(Some),
            }
        })
    }

    fn unlock<'a>(
        &'a mut self,
        keyspace: &'a str,
        locks: Vec<(Bytes, Option<LockMode>)>,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let locks = locks.into_iter().map(|(key, to)| (named(keyspace, key), to.map(key_mode))).collect();
            self.ask(TxnOp::Sql(SqlOp::Unlock(locks)), REQUEST_MAX).await.map(drop).map_err(translated)
        })
    }

    fn join_session(&mut self, transactions: &TransactionList) {
        self.session = Some(transactions.clone());
    }

    fn get<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        key: Bytes,
        how: Reading,
    ) -> BoxFuture<'a, Result<Option<Bytes>>> {
        Box::pin(async move { Ok(self.get_all(keyspace, vec![key], how).await?.pop().flatten()) })
    }

    fn scan(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        if let Some(at) = self.past_of(range.how) {
            return self.past_scan(range, at, false);
        }
        let keyspace = range.keyspace.clone();
        match scan_of(range) {
            (scan, Reading::Snapshot) => Box::pin(self.snapshot_scan(keyspace, scan)),
            (scan, Reading::Current) => Box::pin(self.page(TxnOp::Sql(SqlOp::ScanCurrent(scan)))),
            (scan, Reading::Checked) => Box::pin(self.page(TxnOp::Checked(Box::new(TxnOp::Scan(scan))))),
        }
    }

    fn scan_reverse(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        if let Some(at) = self.past_of(range.how) {
            return self.past_scan(range, at, true);
        }
        Box::pin(async move {
            let keyspace = range.keyspace.clone();
            let page = self.wire_page(TxnOp::Scan(scan_of(range).0.reversed())).await?;
            self.first_scans.entry(keyspace).or_insert(page.at);
            Ok(reverse_page_of(page))
        })
    }

    fn scan_all(&mut self, ranges: Vec<Range>) -> BoxFuture<'_, Result<Vec<Page>>> {
        Box::pin(self.scan_ranges(ranges))
    }

    /// The leaders read committed rows at the statement's snapshot. That misses the transaction's own writes, and is not validated.
    fn send(
        &mut self,
        range: Range,
        fragment: Arc<Fragment>,
    ) -> BoxFuture<'_, Result<Option<Box<dyn Answers>>>> {
        Box::pin(async move {
            let is_validated = self.begin.isolation == Isolation::Serializable && !self.begin.read_only;
            let read = [Some(range.keyspace.clone()), fragment.joined_keyspace().map(Arc::from)];
            let has_written = read.iter().flatten().any(|keyspace| self.keyspaces.contains_key(keyspace));
            if is_validated || has_written || !fragment.reduces_rows() || self.past_of(range.how).is_some() {
                return Ok(None);
            }

            // This scan tells the statement's snapshot, and whether the range is worth a request to each leader.
            let probe =
                ScanRequest { keys_only: true, ..scan_of(Range { limit: PROBE_KEYS, ..range.clone() }).0 };
            let page = self.wire_page(TxnOp::Scan(probe)).await?;
            for keyspace in read.into_iter().flatten() {
                self.first_scans.entry(keyspace).or_insert(page.at);
            }
            page.cursor.map_or(Ok(None), |_| pushdown::send(&self.source, range, fragment, page.at))
        })
    }

    fn written(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        Box::pin(self.page(TxnOp::Sql(SqlOp::Written(scan_of(range).0))))
    }

    fn amend(&mut self, amendment: Amendment) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let op = match amendment {
                // A savepoint must not begin the snapshot.
                Amendment::Savepoints(count) if self.txn.is_none() => {
                    self.early_savepoints = count;
                    return Ok(());
                }
                Amendment::RollBack if self.txn.is_none() => return Ok(()),
                Amendment::Snapshot(level) => {
                    self.snapshots.level = level;
                    return Ok(());
                }
                Amendment::Create(_) | Amendment::ExpectBulk => return Ok(()),
                Amendment::Savepoints(count) => SqlOp::Savepoints(count),
                Amendment::RollBack => SqlOp::RollBack,
                Amendment::DoubleLimits if self.has_doubled_limits => return Ok(()),
                Amendment::DoubleLimits => {
                    self.has_doubled_limits = true;
                    SqlOp::DoubleBounds
                }
                Amendment::Discard(keyspace) => match self.keyspaces.get(&keyspace) {
                    Some(&id) => SqlOp::Discard(id),
                    None => return Ok(()),
                },
                Amendment::ForbidReferences(keyspace, key) => SqlOp::ForbidReferences(named(&keyspace, key)),
                Amendment::Observe(keyspace) => {
                    // The coordinator's snapshot keeps the history that the commit will check.
                    self.ask(TxnOp::Writes(Vec::new()), REQUEST_MAX).await.map_err(translated)?;
                    let now = self.source.fresh_timestamp().await?;
                    self.note_scan(&keyspace, now);
                    return Ok(());
                }
                Amendment::ForbidWrites { rows, indexes, closes } => {
                    return self.forbid_writes(rows, &indexes, closes).await;
                }
            };
            self.ask(TxnOp::Sql(op), REQUEST_MAX).await.map(drop).map_err(translated)
        })
    }

    fn get_all<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        keys: Vec<Bytes>,
        how: Reading,
    ) -> BoxFuture<'a, Result<Vec<Option<Bytes>>>> {
        if let Some(at) = self.past_of(how) {
            return Box::pin(self.past(keyspace, at).get_all(keyspace, keys));
        }
        Box::pin(async move {
            let keys = keys.into_iter().map(|key| named(keyspace, key)).collect();
            let op = match how {
                Reading::Snapshot => TxnOp::GetAll(keys),
                Reading::Checked => TxnOp::Checked(Box::new(TxnOp::GetAll(keys))),
                Reading::Current => TxnOp::Sql(SqlOp::GetCurrent(keys)),
            };
            values(self.ask(op, REQUEST_MAX).await.map_err(translated)?)
        })
    }

    fn write_all(&mut self, puts: Vec<Put>) -> BoxFuture<'_, Result<usize>> {
        Box::pin(async move {
            let writes = self.writes(puts);
            upto(self.ask(writes, REQUEST_MAX).await)
        })
    }

    fn keep_alive(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if self.txn.is_some() {
                // An empty write leaves a running statement's snapshot as it is. If the transaction has ended, the next request tells.
                drop(self.ask(TxnOp::Writes(Vec::new()), REQUEST_MAX).await);
            }
        })
    }

    fn close<'a>(&'a mut self, keyspace: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            match self.ask(TxnOp::Close(keyspace.to_owned()), REQUEST_MAX).await {
                Err(error) if error.code != ErrorCode::NotFound => Err(translated(error)),
                _ => Ok(()),
            }
        })
    }

    fn write_autocommit(&mut self, put: Put) -> BoxFuture<'_, Result<Option<bool>>> {
        Box::pin(async move {
            if self.txn.is_some() || self.begin.read_only {
                return Ok(None);
            }
            let Put { keyspace, key, value, is_new } = put;
            let write = self.source.one(&keyspace, key, value, condition(is_new))?;
            let before = self.lease.as_ref().map(|lease| lease_end(lease.verified_at));
            match self.source.write_autocommit(Write { unless_locked: is_new, before, ..write }).await {
                Ok(WriteOutcome::Done { .. }) => Ok(Some(true)),
                Ok(WriteOutcome::ConditionFailed { .. }) => Ok(Some(false)),
                Ok(other) => Err(unexpected(other)),
                // Only a transaction can wait for a lock or renew a lease.
                Err(error) if error.is_retryable() => Ok(None),
                Err(error) => Err(error),
            }
        })
    }

    fn set_lease(&mut self, lease: Lease) {
        self.lease = self.source.backend.needs_catalog_leases().then_some(lease);
    }

    fn commit(mut self: Box<Self>) -> BoxFuture<'static, Result<()>> {
        Box::pin(async move {
            let Some(txn) = self.txn.take() else { return Ok(()) };
            // Without writes, only a serializable transaction that has seen more than its snapshot needs validation.
            let is_validated =
                self.written > 0 || self.has_locked && self.begin.isolation == Isolation::Serializable;
            let request = if is_validated { TxnRequest::Commit { txn } } else { TxnRequest::Abort { txn } };
            let within = REQUEST_MAX + COMMIT_MAX_EACH * self.written;
            let refusal = Arc::new(OnceLock::new());
            if let Some(lease) = self.lease.take() {
                self.source.backend.set_catalog_lease(txn, catalog_lease(lease, refusal.clone()));
            }

            // A commit can be asked for again: the answer is what became of the first one. Without an answer it may have been done.
            let done = self.source.txn(request, within).await;
            done.map(drop).map_err(|error| match error.code {
                ErrorCode::Unavailable => SqlError::new(state::STATEMENT_COMPLETION_UNKNOWN, error.message),
                ErrorCode::Conflict if let Some(refusal) = refusal.get() => refusal.clone(),
                _ => translated(error),
            })
        })
    }

    fn abort(mut self: Box<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            if let Some(txn) = self.txn.take() {
                // If the request is lost, the transaction expires.
                let _ = self
                    .source
                    .backend
                    .txn(TxnRequest::Abort { txn }, self.source.user.context(REQUEST_MAX))
                    .await;
            }
        })
    }
}
