//! SQL's interface to an open transaction.

mod locks;
mod ranges;
mod store;

use super::autocommit::Autocommit;
use super::errors::{translated, unexpected};
use super::forwarded::ForwardedCommit;
use super::snapshots::{Past, Snapshots, StatementSnapshot};
use super::store::{PAUSE, REQUEST_MAX, Source, may_retry, timestamp_of};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use trandb_backend::{
    BeginSession, CATALOG_LEASE_MS, CatalogLease, RecordWrite, SessionOp, SessionReply, SessionTransaction,
    SessionWrite,
};
use trandb_cluster::command::Condition;
use trandb_cluster::txn::{Isolation as Level, SqlOp, TxnKey, TxnOp, TxnResponse};
use trandb_cluster::version::Feature;
use trandb_cluster::wire::{self, ScanRequest};
use trandb_cluster::{Error, KeyspaceId, Timestamp};
use trandb_memory::Account;
use trandb_sql::change_log::Place;
use trandb_sql::kv::KvTransaction;
use trandb_sql::legacy_record::{RECORD_LIFETIME, RECORDS};
use trandb_sql::store::{
    Begin, CATALOG, FORWARDING, FORWARDING_LIFETIME, Isolation, Lease, Once, Page, Put, Range, Reading,
    TransactionId, TransactionList, Values,
};
use trandb_sql::{Result, SqlError, state};

/// An open transaction. Dropping it rolls it back.
pub(crate) struct Transaction {
    source: Source,
    /// `None` until the first operation, which determines the snapshot.
    txn: Option<Box<dyn SessionTransaction>>,
    begin: Begin,
    snapshots: Snapshots,
    /// The number of writes, counting repeated writes of a key.
    written: u32,
    /// The values that it has written to the change log, including those that were rolled back.
    logged: u64,
    /// It has asked for a lock, and so may have seen more than its snapshot.
    has_locked: bool,
    /// The transaction began at cluster version 12 or later. An older transaction detects lost locks by requesting them again.
    revokes_locks: bool,
    has_doubled_limits: bool,
    /// The numbers of the keyspaces that it has written to. A dropped keyspace has no name any more.
    keyspaces: BTreeMap<Arc<str>, KeyspaceId>,
    /// The timestamp of the first snapshot scan of each keyspace.
    first_scans: BTreeMap<Arc<str>, Timestamp>,
    /// See [`trandb_sql::store::Amendment::ReadLatest`].
    latest: Option<Timestamp>,
    /// None on a single node, where a schema change waits for every commit.
    lease: Option<Lease>,
    /// Savepoints that were set before it began.
    early_savepoints: usize,
    /// The transactions of its session, and its own entry among them once it has begun.
    session: Option<TransactionList>,
    listed: Option<TransactionId>,
    /// The account of its session, until it has begun.
    account: Option<Account>,
    /// Set if it is the transaction of a forwarded statement.
    forwarded: Option<Arc<ForwardedCommit>>,
}

impl Drop for Transaction {
    fn drop(&mut self) {
        self.unlist();
    }
}

fn named(keyspace: &str, key: Bytes) -> TxnKey {
    TxnKey { key, keyspace: Some(keyspace.to_owned()) }
}

impl Transaction {
    pub(crate) fn new(source: Source, begin: Begin) -> Self {
        Self {
            forwarded: source.worker.as_ref().and_then(|worker| worker.replace_commit(None)),
            revokes_locks: source.backend.cluster_version().has(Feature::LockRevocation),
            source,
            txn: None,
            begin,
            snapshots: Snapshots::default(),
            written: 0,
            logged: 0,
            has_locked: false,
            has_doubled_limits: false,
            keyspaces: BTreeMap::new(),
            first_scans: BTreeMap::new(),
            latest: None,
            lease: None,
            early_savepoints: 0,
            session: None,
            listed: None,
            account: None,
        }
    }

    /// Removes it from its session's transactions.
    fn unlist(&mut self) {
        if let (Some(session), Some(own)) = (self.session.take(), self.listed.take()) {
            session.entries().retain(|id| *id != own);
        }
    }

    async fn begin(&mut self) -> Result<(), Error> {
        let isolation = match self.begin.isolation {
            _ if self.begin.read_only && self.has_single_snapshot() => Level::Snapshot,
            Isolation::ReadUncommitted | Isolation::ReadCommitted => Level::Statements,
            Isolation::RepeatableRead => Level::Snapshot,
            Isolation::Serializable => Level::Serializable,
        };
        let (read_only, at) = (self.begin.read_only, self.begin.at.map(timestamp_of));
        let id = self.forwarded.as_ref().map(|forwarded| forwarded.txn);
        let (backend, is_lock_holder) = (&self.source.backend, self.begin.is_lock_holder);
        let begin =
            BeginSession { id, isolation, read_only, at, is_lock_holder, account: self.account.take() };
        let txn =
            self.source.ask(REQUEST_MAX, |context| backend.begin_session(begin.clone(), context)).await?;
        if let Some(session) = &self.session {
            session.entries().push(*self.listed.insert((txn.id().begin.0, txn.id().node.0)));
        }
        self.txn = Some(txn);
        self.snapshots.taken();

        if self.early_savepoints > 0 {
            let op = TxnOp::Sql(SqlOp::Savepoints(std::mem::take(&mut self.early_savepoints)));
            self.send_op(SessionOp::Other(&op)).await?;
        }
        Ok(())
    }

    /// Executes an operation, after beginning the transaction or the statement's snapshot if it needs that.
    async fn run(&mut self, op: SessionOp<'_>) -> Result<SessionReply, Error> {
        if self.txn.is_none() {
            Box::pin(self.begin()).await?;
        }
        if self.snapshots.get() == StatementSnapshot::Pending
            && !self.has_single_snapshot()
            && reads_at_snapshot(&op)
        {
            if self.snapshots.is_current_in_use() {
                let at = Box::pin(self.current_snapshot()).await?;
                self.snapshots.pin(at);
            }
            self.txn.iter_mut().for_each(|txn| txn.begin_statement());
            self.snapshots.taken();
        }
        self.send_op(op).await
    }

    /// Repeats an operation while a partition has no leader.
    async fn send_op(&mut self, op: SessionOp<'_>) -> Result<SessionReply, Error> {
        let txn = self.txn.as_mut().ok_or_else(|| Error::internal("the transaction has not begun"))?;
        let mut context = self.source.user.context(REQUEST_MAX);
        loop {
            match txn.run(op, context).await {
                Err(error) if may_retry(&error, &mut context) => Box::pin(tokio::time::sleep(PAUSE)).await,
                result => return result,
            }
        }
    }

    /// Executes an operation of the public key-value API.
    async fn ask(&mut self, op: TxnOp) -> Result<TxnResponse, Error> {
        match self.run(SessionOp::Other(&op)).await? {
            SessionReply::Other(response) => Ok(response),
            other => Err(Error::internal(format!("unexpected response to an operation: {other:?}"))),
        }
    }

    /// The coordinator's snapshot. It takes one if that is due.
    async fn current_snapshot(&mut self) -> Result<Timestamp, Error> {
        match self.send_op(SessionOp::Snapshot).await? {
            SessionReply::Snapshot(at) => Ok(at),
            other => {
                Err(Error::internal(format!("unexpected response to a request for the snapshot: {other:?}")))
            }
        }
    }

    /// The timestamp of the statement's snapshot, which is taken if that is due.
    async fn statement_snapshot(&mut self) -> Result<Timestamp> {
        if let Some(at) = self.past_of(Reading::Snapshot) {
            return Ok(at);
        }
        match self.run(SessionOp::Snapshot).await.map_err(translated)? {
            SessionReply::Snapshot(at) => Ok(at),
            other => Err(unexpected(other)),
        }
    }

    /// The timestamp of a read, unless it is one of the coordinator's.
    fn past_of(&self, how: Reading) -> Option<Timestamp> {
        match (self.snapshots.get(), how) {
            (StatementSnapshot::Past(at), Reading::Snapshot | Reading::Latest) => Some(at),
            (_, Reading::Current) => self.latest,
            _ => None,
        }
    }

    fn past(&mut self, keyspace: &Arc<str>, at: Timestamp) -> Past<'_> {
        let committed = Autocommit::new(self.source.clone(), Once::Key, Some(at));
        Past { committed, own: if self.keyspaces.contains_key(keyspace) { Some(self) } else { None } }
    }

    fn note_scan(&mut self, keyspace: &Arc<str>, at: Timestamp) {
        self.first_scans.entry(keyspace.clone()).and_modify(|first| *first = at.min(*first)).or_insert(at);
    }

    fn past_scan(&mut self, range: Range, at: Timestamp, is_reverse: bool) -> BoxFuture<'_, Result<Page>> {
        self.note_scan(&range.keyspace, at);
        Box::pin(self.past(&range.keyspace, at).scan(range, is_reverse))
    }

    async fn page(&mut self, op: TxnOp) -> Result<Page> {
        self.wire_page(op).await.map(page_of)
    }

    async fn wire_page(&mut self, op: TxnOp) -> Result<wire::Page> {
        match self.ask(op).await.map_err(translated)? {
            TxnResponse::Page(page) => Ok(page),
            other => Err(SqlError::internal(format!("unexpected response to a scan: {other:?}"))),
        }
    }

    async fn snapshot_scan(&mut self, keyspace: Arc<str>, scan: ScanRequest) -> Result<Page> {
        let page = self.wire_page(TxnOp::Scan(scan)).await?;
        self.first_scans.entry(keyspace).or_insert(page.at);
        Ok(page_of(page))
    }

    /// See [`trandb_sql::store::Amendment::ForbidWrites`].
    async fn forbid_writes(&mut self, rows: Arc<str>, indexes: &[Arc<str>]) -> Result<()> {
        let scans = indexes.iter().chain([&rows]).filter_map(|keyspace| self.first_scans.get(keyspace));
        let Some(&since) = scans.min() else { return Ok(()) };

        let mut next = Some(Bytes::new());
        while let Some(start) = next {
            let page = self.source.list_changed_keys(&rows, start, since).await?;
            if !page.entries.is_empty() {
                return Err(SqlError::new(state::SERIALIZATION_FAILURE, "the table was written"));
            }
            next = page.next;
        }
        Ok(())
    }

    fn writes(&mut self, puts: Vec<Put>) -> Vec<SessionWrite> {
        self.written = self.written.saturating_add(puts.len() as u32);
        for Put { keyspace, key, .. } in puts.iter().filter(|put| Place::of(put).is_none()) {
            if key.starts_with(trandb_sql::encoding::LARGE_VALUES) {
                tracing::debug!("a large value is written or deleted");
            }
            if !self.keyspaces.contains_key(keyspace)
                && let Ok(id) = self.source.backend.keyspace(Some(keyspace))
            {
                self.keyspaces.insert(keyspace.clone(), id);
            }
        }
        let write = |put: Put| match Place::of(&put) {
            Some(Place { number, is_exempt, keyspace, key }) => {
                self.logged = self.logged.max(number + 1);
                let (key, record) = (put.key.slice_ref(key), Some(RecordWrite { number, is_exempt }));
                let (keyspace, condition) = (keyspace.into(), Condition::Any);
                SessionWrite { keyspace, key, value: put.value, condition, lifetime: None, record }
            }
            None => plain_write(put),
        };
        puts.into_iter().map(write).collect()
    }
}

fn plain_write(Put { keyspace, key, value, is_new }: Put) -> SessionWrite {
    let lifetime = match &*keyspace == CATALOG {
        true => key.starts_with(FORWARDING.as_bytes()).then(|| FORWARDING_LIFETIME.into()),
        false => (value.is_some() && key.starts_with(RECORDS)).then(|| RECORD_LIFETIME.into()),
    };
    SessionWrite { keyspace, key, value, condition: condition(is_new), lifetime, record: None }
}

/// Whether an operation may read at the statement's snapshot, or at a later time.
fn reads_at_snapshot(op: &SessionOp<'_>) -> bool {
    match op {
        SessionOp::Lock { .. }
        | SessionOp::LockTogether(_)
        | SessionOp::LockFirstFree(..)
        | SessionOp::LockInOrder { .. }
        | SessionOp::CheckRanges { .. } => false,
        SessionOp::Write(writes) => writes.iter().any(|write| write.condition != Condition::Any),
        SessionOp::Other(TxnOp::Sql(op)) => matches!(op, SqlOp::ScanCurrent(_)),
        SessionOp::Get { .. }
        | SessionOp::ForbidReferences { .. }
        | SessionOp::LockRows { .. }
        | SessionOp::Snapshot
        | SessionOp::Other(_) => true,
    }
}

fn lease_end(verified_at: u64) -> Timestamp {
    Timestamp(verified_at).plus_millis(CATALOG_LEASE_MS)
}

/// A lease for the coordinator. If it cannot be renewed, `refusal` gets the reason.
fn catalog_lease(lease: Lease, refusal: Arc<OnceLock<SqlError>>) -> CatalogLease {
    let end = lease_end(lease.verified_at);
    let renew = move || {
        let (renewed, refusal) = ((lease.renew)(), refusal.clone());
        Box::pin(async move {
            let changed = || {
                let message = "could not serialize access: a table was altered during the commit";
                SqlError::new(state::SERIALIZATION_FAILURE, message)
            };
            let renewed = renewed.await.and_then(|at| at.ok_or_else(changed));
            renewed.map(lease_end).map_err(|error| refusal.set(error)).ok()
        }) as BoxFuture<'static, Option<Timestamp>>
    };
    CatalogLease { end, renew: Box::new(renew) }
}

/// The precondition of a write.
fn condition(is_new: bool) -> Condition {
    if is_new { Condition::Absent } else { Condition::Any }
}

fn values(reply: SessionReply) -> Result<Values> {
    match reply {
        SessionReply::Values(values) => Ok(values),
        other => Err(SqlError::internal(format!("unexpected response to a read: {other:?}"))),
    }
}

/// The common prefix of all keys in a range, by which the database finds the partition.
fn common_prefix(start: &[u8], end: Option<&Bytes>) -> Bytes {
    let Some(end) = end else { return Bytes::new() };
    let same = start.iter().zip(end.iter()).take_while(|(left, right)| left == right).count();
    let is_next = end.len() == same + 1
        && start.get(same).is_some_and(|byte| u16::from(*byte) + 1 == u16::from(end[same]));
    Bytes::copy_from_slice(&start[..same + usize::from(is_next)])
}

pub(crate) fn scan_of(range: Range) -> (ScanRequest, Reading) {
    let end = range.stored_end();
    let scan = ScanRequest {
        prefix: common_prefix(&range.start, range.end.as_ref()),
        start: Some(range.start).filter(|start| !start.is_empty()),
        end,
        limit: range.limit as u32,
        keyspace: Some(range.keyspace.to_string()),
        ..ScanRequest::default()
    };
    (scan, range.how)
}

pub(crate) fn page_of(page: wire::Page) -> Page {
    let last = page.entries.last().map(|entry| entry.key.clone());
    let next = page.cursor.and(last).map(|last| [&last[..], &[0]].concat().into());
    let entries = page.entries.into_iter().map(|entry| (entry.key, entry.value)).collect();
    Page { entries, next }
}

/// [`page_of`] for a reverse scan.
pub(crate) fn reverse_page_of(page: wire::Page) -> Page {
    let last = page.entries.last().map(|entry| entry.key.clone());
    let page = page_of(page);
    Page { next: page.next.and(last), ..page }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_prefix_of_ranges() {
        for (start, end, prefix) in [
            ("ab/", Some("ab0"), "ab/"),
            ("ab/c", Some("ab0"), "ab/"),
            ("ab/c", Some("ab/d"), "ab/c"),
            ("ab/c", Some("ab/f"), "ab/"),
            ("", Some("x"), ""),
            ("ab/", None, ""),
        ] {
            let end = end.map(|end: &str| Bytes::copy_from_slice(end.as_bytes()));
            assert_eq!(
                common_prefix(start.as_bytes(), end.as_ref()),
                Bytes::copy_from_slice(prefix.as_bytes()),
                "{start}"
            );
        }
    }
}
