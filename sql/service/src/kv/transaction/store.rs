//! Translates the operations of [`KvTransaction`] to requests.

use super::locks::key_mode;
use super::{Transaction, catalog_lease, condition, lease_end, named, reverse_page_of, scan_of, values};
use crate::kv::errors::{translated, unexpected};
use crate::kv::forwarded::logged_result;
use crate::kv::pushdown;
use crate::kv::snapshots::OwnWrites;
use crate::kv::store::{PAUSE, REQUEST_MAX};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::{KeyReading, SessionOp, SessionReply};
use trandb_cluster::ErrorCode;
use trandb_cluster::command::{Write, WriteOutcome};
use trandb_cluster::txn::{SqlOp, TxnOp};
use trandb_cluster::wire::ScanRequest;
use trandb_memory::Account;
use trandb_sql::change_log::CHANGES;
use trandb_sql::kv::lsn;
use trandb_sql::kv::{KvTransaction, lost_locks};
use trandb_sql::pushdown::{Answers, Fragment};
use trandb_sql::store::{
    Amendment, Isolation, Lease, Lock, LockAhead, LockMode, LockedAhead, Page, Put, Range, Reading, Snapshot,
    TransactionList, Values,
};
use trandb_sql::{Result, SqlError, state};

/// How much longer a commit may take for each row or entry of an index that was written.
const COMMIT_MAX_EACH: Duration = Duration::from_micros(100);

/// A range with fewer keys is not pushed down.
const PROBE_KEYS: usize = 256;

impl Transaction {
    async fn get_keys(&mut self, keyspace: &str, keys: &[Bytes], how: Reading) -> Result<Values> {
        let reading = match how {
            Reading::Snapshot => KeyReading::Snapshot,
            Reading::Latest => KeyReading::Latest,
            Reading::Current => KeyReading::Current,
            Reading::Checked => KeyReading::Checked,
        };
        values(self.run(SessionOp::Get { keyspace, keys, reading }).await.map_err(translated)?)
    }
}

impl OwnWrites for Transaction {
    fn own_values<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        keys: &'a [Bytes],
    ) -> BoxFuture<'a, Result<Values>> {
        Box::pin(self.get_keys(keyspace, keys, Reading::Current))
    }
}

impl KvTransaction for Transaction {
    fn begin_statement(&mut self) -> BoxFuture<'_, Result<()>> {
        self.snapshots.begin_statement();
        Box::pin(std::future::ready(Ok(())))
    }

    fn has_single_snapshot(&self) -> bool {
        let is_fixed = self.begin.at.is_some() || self.begin.once.is_some();
        self.begin.read_only && is_fixed || self.begin.isolation.has_single_snapshot()
    }

    fn snapshot(&mut self) -> BoxFuture<'_, Result<Snapshot>> {
        Box::pin(async move {
            if !self.has_single_snapshot() {
                return self.source.fresh_timestamp().await.map(|now| Snapshot(now.0));
            }
            if self.txn.is_none() {
                self.begin().await.map_err(translated)?;
            }
            self.current_snapshot().await.map(|at| Snapshot(at.0)).map_err(translated)
        })
    }

    fn try_lock<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        keys: &'a [Bytes],
        lock: Lock,
        wait: Duration,
    ) -> BoxFuture<'a, Result<Option<Values>>> {
        Box::pin(self.lock_keys(keyspace, keys, lock, wait))
    }

    fn lock_ahead<'a>(&'a mut self, ahead: LockAhead<'a>) -> BoxFuture<'a, Result<LockedAhead>> {
        Box::pin(self.lock_keys_ahead(ahead))
    }

    fn unlock<'a>(
        &'a mut self,
        keyspace: &'a str,
        locks: Vec<(Bytes, Option<LockMode>)>,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let locks = locks.into_iter().map(|(key, to)| (named(keyspace, key), to.map(key_mode))).collect();
            self.ask(TxnOp::Sql(SqlOp::Unlock(locks))).await.map(drop).map_err(translated)
        })
    }

    fn holds_locks(&mut self, is_final: bool) -> BoxFuture<'_, Result<Option<bool>>> {
        Box::pin(self.verify_locks(is_final))
    }

    fn join_session(&mut self, transactions: &TransactionList) {
        self.session = Some(transactions.clone());
    }

    fn charge_to(&mut self, account: &Account) {
        self.account = Some(account.clone());
    }

    fn leave_session(&mut self) {
        self.unlist();
    }

    fn get<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        key: Bytes,
        how: Reading,
    ) -> BoxFuture<'a, Result<Option<Bytes>>> {
        Box::pin(async move {
            let mut values = match self.past_of(how) {
                Some(_) => self.get_all(keyspace, vec![key], how).await?,
                None => self.get_keys(keyspace, &[key], how).await?,
            };
            Ok(values.pop().flatten())
        })
    }

    fn scan(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        if let Some(at) = self.past_of(range.how) {
            return self.past_scan(range, at, false);
        }
        let keyspace = range.keyspace.clone();
        match scan_of(range) {
            (scan, Reading::Snapshot | Reading::Latest) => Box::pin(self.snapshot_scan(keyspace, scan)),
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
            if is_validated || has_written || !fragment.reduces_rows() {
                return Ok(None);
            }
            if let Some(at) = self.past_of(range.how) {
                read.iter().flatten().for_each(|keyspace| self.note_scan(keyspace, at));
                return pushdown::send(&self.source, range, fragment, at);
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
                Amendment::SaveSnapshot(slot) => {
                    let at = self.statement_snapshot().await?;
                    self.snapshots.save(slot, at);
                    return Ok(());
                }
                Amendment::RestoreSnapshot(_) if self.has_single_snapshot() => return Ok(()),
                Amendment::RestoreSnapshot(slot) => return self.snapshots.restore(slot),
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
                Amendment::ForbidReferences(keyspace, keys) => {
                    let op = SessionOp::ForbidReferences { keyspace: &keyspace, keys: &keys };
                    return self.run(op).await.map(drop).map_err(translated);
                }
                Amendment::Guard(keyspace, bounds) => return Box::pin(self.guard(keyspace, bounds)).await,
                Amendment::ReadLatest(is_set) => {
                    self.latest = if is_set { Some(self.source.fresh_timestamp().await?) } else { None };
                    return Ok(());
                }
                Amendment::Observe(keyspace) => {
                    if !self.first_scans.contains_key(&keyspace) {
                        self.run(SessionOp::Write(&[])).await.map_err(translated)?;
                        let at = self.current_snapshot().await.map_err(translated)?;
                        self.note_scan(&keyspace, at);
                    }
                    return Ok(());
                }
                Amendment::ForbidWrites { rows, indexes } => {
                    return self.forbid_writes(rows, &indexes).await;
                }
            };
            self.ask(TxnOp::Sql(op)).await.map(drop).map_err(translated)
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
        Box::pin(async move { self.get_keys(keyspace, &keys, how).await })
    }

    fn write_all(&mut self, puts: Vec<Put>) -> BoxFuture<'_, Result<usize>> {
        Box::pin(async move {
            let writes = self.writes(puts);
            match self.run(SessionOp::Write(&writes)).await.map_err(translated)? {
                SessionReply::Written(count) => Ok(count),
                other => Err(unexpected(other)),
            }
        })
    }

    fn close<'a>(&'a mut self, keyspace: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            match self.ask(TxnOp::Close(keyspace.to_owned())).await {
                Err(error) if error.code != ErrorCode::NotFound => Err(translated(error)),
                _ => Ok(()),
            }
        })
    }

    fn write_autocommit(&mut self, put: Put) -> BoxFuture<'_, Result<Option<bool>>> {
        Box::pin(async move {
            // A write outside of a transaction has no ID, so the origin of a forwarded statement could not ask for its outcome.
            if self.txn.is_some() || self.begin.read_only || self.source.worker.is_some() {
                return Ok(None);
            }
            // Only a commit validates the session's advisory and table locks.
            if !self.siblings().is_empty() || put.keyspace == *CHANGES {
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
            let Some(txn) = &self.txn else { return Ok(()) };
            // Without writes, its keys need validation only if it has relied on their values.
            let relies_on_values =
                self.has_locked && self.begin.isolation == Isolation::Serializable || txn.has_reused_values();
            if self.written == 0 && !relies_on_values {
                let holds = if self.has_locked { Box::pin(self.verify_locks(true)).await } else { Ok(None) };
                self.abort().await;
                return if holds? == Some(false) { Err(lost_locks()) } else { Ok(()) };
            }
            if let count @ 1.. = lsn::timestamps_to_skip(self.logged)
                && let Err(error) = Box::pin(self.source.skip_timestamps(count)).await
            {
                self.abort().await;
                return Err(error);
            }
            let Some(mut txn) = self.txn.take() else { return Ok(()) };
            let result = match self.source.worker {
                None => None,
                Some(_) if self.written == 0 => Some(Bytes::new()),
                Some(_) => logged_result(self.forwarded.as_deref())?,
            };
            let refusal = Arc::new(OnceLock::new());
            if let Some(lease) = self.lease.take() {
                self.source.backend.set_catalog_lease(txn.id(), catalog_lease(lease, refusal.clone()));
            }

            // A commit is idempotent: a retry returns the outcome of the first attempt. Without a response, the outcome is unknown.
            let context = self.source.user.context(REQUEST_MAX + COMMIT_MAX_EACH * self.written);
            let siblings = self.siblings();
            let done = loop {
                match txn.commit(result.clone(), siblings.clone(), context).await {
                    Err(error)
                        if error.code == ErrorCode::Unavailable
                            && Instant::now() + PAUSE < context.deadline =>
                    {
                        Box::pin(tokio::time::sleep(PAUSE)).await;
                    }
                    done => break done,
                }
            };
            done.map_err(|error| match error.code {
                ErrorCode::Unavailable => SqlError::new(state::STATEMENT_COMPLETION_UNKNOWN, error.message),
                ErrorCode::Conflict if let Some(refusal) = refusal.get() => refusal.clone(),
                _ => translated(error),
            })
        })
    }

    fn abort(mut self: Box<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            if let Some(mut txn) = self.txn.take() {
                txn.abort().await;
            }
        })
    }
}
