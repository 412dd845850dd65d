//! An open transaction as SQL asks for it.

mod ranges;
mod store;

use super::autocommit::Autocommit;
use super::snapshots::{Past, Snapshots, StatementSnapshot};
use super::store::{REQUEST_MAX, Source, timestamp_of, translated};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use trandb_backend::{CATALOG_LEASE_MS, CatalogLease};
use trandb_cluster::command::Condition;
use trandb_cluster::limits::SCAN_PAGE_ENTRIES_MAX;
use trandb_cluster::txn::{
    self, Isolation as Level, Keep, SqlOp, TxnKey, TxnOp, TxnRequest, TxnResponse, TxnWrite,
};
use trandb_cluster::wire::{self, ScanRequest};
use trandb_cluster::{Error, KeyspaceId, NodeId, Timestamp, TxnId};
use trandb_sql::kv::KvTransaction;
use trandb_sql::store::{
    Begin, CATALOG, FORWARDING, FORWARDING_LIFETIME, Isolation, Lease, Lock, LockMode, Once, Page, Put,
    Range, Reading, TransactionId, TransactionList, Values,
};
use trandb_sql::{Result, SqlError, state};

/// An open transaction. One that is dropped ends without effect.
pub(crate) struct Transaction {
    source: Source,
    /// None before anything is asked of it: what it sees begins then.
    txn: Option<TxnId>,
    begin: Begin,
    /// Its first snapshot, once it has begun.
    read_at: Timestamp,
    snapshots: Snapshots,
    /// How many keys, each as often as it was written.
    written: u32,
    /// It has asked for a lock, and so may have seen more than its snapshot.
    has_locked: bool,
    has_doubled_limits: bool,
    /// The numbers of the keyspaces that it has written to. A dropped keyspace has no name any more.
    keyspaces: BTreeMap<Arc<str>, KeyspaceId>,
    /// The timestamp of the first snapshot scan of each keyspace.
    first_scans: BTreeMap<Arc<str>, Timestamp>,
    /// None on a single node, where a schema change waits for every commit.
    lease: Option<Lease>,
    /// Savepoints that were set before it began.
    early_savepoints: usize,
    /// The transactions of its session, and its own entry among them once it has begun.
    session: Option<TransactionList>,
    listed: Option<TransactionId>,
}

impl Drop for Transaction {
    fn drop(&mut self) {
        if let (Some(session), Some(own)) = (&self.session, self.listed) {
            session.entries().retain(|id| *id != own);
        }
        if let Some(txn) = self.txn.take() {
            self.source.backend.leave(vec![txn], self.source.user.signed);
        }
    }
}

fn named(keyspace: &str, key: Bytes) -> TxnKey {
    TxnKey { key, keyspace: Some(keyspace.to_owned()) }
}

impl Transaction {
    pub(crate) fn new(source: Source, begin: Begin) -> Self {
        Self {
            source,
            txn: None,
            begin,
            read_at: Timestamp::ZERO,
            snapshots: Snapshots::default(),
            written: 0,
            has_locked: false,
            has_doubled_limits: false,
            keyspaces: BTreeMap::new(),
            first_scans: BTreeMap::new(),
            lease: None,
            early_savepoints: 0,
            session: None,
            listed: None,
        }
    }

    async fn begin(&mut self) -> Result<TxnId, Error> {
        let isolation = match self.begin.isolation {
            _ if self.begin.read_only => Level::Snapshot,
            Isolation::ReadUncommitted | Isolation::ReadCommitted => Level::Statements,
            Isolation::RepeatableRead => Level::Snapshot,
            Isolation::Serializable => Level::Serializable,
        };
        let read_only = self.begin.read_only;
        let request = TxnRequest::Begin {
            isolation,
            read_only,
            at: self.begin.at.map(timestamp_of),
            idle_timeout_ms: 0,
            run: 0,
        };
        match self.source.txn(request, REQUEST_MAX).await? {
            TxnResponse::Begun { txn, read_at } => {
                (self.txn, self.read_at) = (Some(txn), read_at);
                if let Some(session) = &self.session {
                    session.entries().push(*self.listed.insert((txn.begin.0, txn.node.0)));
                }
                self.snapshots.taken();
                Ok(txn)
            }
            other => Err(Error::internal(format!("unexpected response to begin: {other:?}"))),
        }
    }

    async fn ask(&mut self, op: TxnOp, within: Duration) -> Result<TxnResponse, Error> {
        let txn = match self.txn {
            Some(txn) => txn,
            None => self.begin().await?,
        };
        if self.early_savepoints > 0 {
            let op = TxnOp::Sql(SqlOp::Savepoints(std::mem::take(&mut self.early_savepoints)));
            self.source.txn(TxnRequest::Op { txn, op }, REQUEST_MAX).await?;
        }
        let goes_by_snapshot = match &op {
            TxnOp::Sql(op) => {
                matches!(op, SqlOp::GetCurrent(_) | SqlOp::ScanCurrent(_) | SqlOp::ForbidReferences(_))
            }
            TxnOp::Writes(writes) => writes.iter().any(|write| write.condition != Condition::Any),
            _ => true,
        };
        if goes_by_snapshot
            && self.snapshots.get() == StatementSnapshot::Pending
            && !self.has_single_snapshot()
        {
            if self.snapshots.is_current_in_use() {
                Box::pin(self.pin_snapshot(txn)).await?;
            }
            self.source.txn(TxnRequest::Op { txn, op: TxnOp::Statement }, REQUEST_MAX).await?;
            self.snapshots.taken();
        }
        self.source.txn(TxnRequest::Op { txn, op }, within).await
    }

    /// The other open transactions of its session.
    fn siblings(&self) -> Vec<TxnId> {
        let Some(session) = &self.session else { return Vec::new() };
        let entries = session.entries();
        let others = entries.iter().filter(|id| Some(**id) != self.listed);
        others.map(|&(begin, node)| TxnId { begin: Timestamp(begin), node: NodeId(node) }).collect()
    }

    /// Keeps the coordinator's snapshot for the enclosing statements. A list of written keys tells its timestamp without reading anything.
    async fn pin_snapshot(&mut self, txn: TxnId) -> Result<(), Error> {
        let op =
            TxnOp::Sql(SqlOp::Written(ScanRequest { limit: 1, ..keys_from(&CATALOG.into(), Bytes::new()) }));
        let TxnResponse::Page(page) = self.source.txn(TxnRequest::Op { txn, op }, REQUEST_MAX).await? else {
            return Err(Error::internal("unexpected response to a list of written keys"));
        };
        self.snapshots.pin(page.at);
        Ok(())
    }

    /// The timestamp of a read, if a nested statement has replaced its snapshot.
    fn past_of(&self, how: Reading) -> Option<Timestamp> {
        match (self.snapshots.get(), how) {
            (StatementSnapshot::Past(at), Reading::Snapshot) => Some(at),
            _ => None,
        }
    }

    fn past(&mut self, keyspace: &Arc<str>, at: Timestamp) -> Past<'_> {
        let committed = Autocommit::new(self.source.clone(), Once::More, Some(at));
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
        match self.ask(op, REQUEST_MAX).await.map_err(translated)? {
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
    async fn forbid_writes(&mut self, rows: Arc<str>, indexes: &[Arc<str>], closes: bool) -> Result<()> {
        let scans = indexes.iter().chain([&rows]).filter_map(|keyspace| self.first_scans.get(keyspace));
        let Some(&since) = scans.min() else { return Ok(()) };

        let op = TxnOp::Sql(SqlOp::ForbidWrites(rows.to_string(), since));
        self.ask(op, REQUEST_MAX).await.map_err(translated)?;
        if closes { self.close(&rows).await } else { Ok(()) }
    }

    fn writes(&mut self, puts: Vec<Put>) -> TxnOp {
        self.written = self.written.saturating_add(puts.len() as u32);
        for Put { keyspace, .. } in &puts {
            if !self.keyspaces.contains_key(keyspace)
                && let Ok(id) = self.source.backend.keyspace(Some(keyspace))
            {
                self.keyspaces.insert(keyspace.clone(), id);
            }
        }
        let write = |Put { keyspace, key, value, is_new }| TxnWrite {
            lifetime: (&*keyspace == CATALOG && key.starts_with(FORWARDING.as_bytes()))
                .then(|| FORWARDING_LIFETIME.into()),
            key: named(&keyspace, key),
            value,
            condition: condition(is_new),
        };
        TxnOp::Writes(puts.into_iter().map(write).collect())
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

fn lock_op(keys: Vec<TxnKey>, lock: Lock, wait: Duration, siblings: Vec<TxnId>) -> SqlOp {
    let (mode, keep) = match lock {
        Lock::Present(mode) => (mode, Keep::Present),
        Lock::Absent => (LockMode::Update, Keep::Absent),
        Lock::Any(mode) => (mode, Keep::All),
    };
    SqlOp::Lock { keys, mode: key_mode(mode), keep, wait_ms: wait.as_millis() as u32, siblings }
}

fn key_mode(mode: LockMode) -> txn::LockMode {
    match mode {
        LockMode::KeyShare => txn::LockMode::KeyShare,
        LockMode::Share => txn::LockMode::Share,
        LockMode::Update => txn::LockMode::Update,
        LockMode::Exclusive => txn::LockMode::Exclusive,
    }
}

/// What must hold for a write.
fn condition(is_new: bool) -> Condition {
    if is_new { Condition::Absent } else { Condition::Any }
}

/// The values that several gets found.
fn values(answer: TxnResponse) -> Result<Values> {
    match answer {
        TxnResponse::Values(values) => {
            Ok(values.into_iter().map(|found| found.map(|found| found.value)).collect())
        }
        other => Err(SqlError::internal(format!("unexpected response to a batch of gets: {other:?}"))),
    }
}

/// How many writes were done.
fn upto(answer: Result<TxnResponse, Error>) -> Result<usize> {
    match answer.map_err(translated)? {
        TxnResponse::Upto(done) => Ok(done),
        other => Err(SqlError::internal(format!("unexpected response to a batch of writes: {other:?}"))),
    }
}

/// What all keys of a range begin with: the database finds the partition by it.
fn common_prefix(start: &[u8], end: Option<&Bytes>) -> Bytes {
    let Some(end) = end else { return Bytes::new() };
    let same = start.iter().zip(end.iter()).take_while(|(left, right)| left == right).count();
    let is_next = end.len() == same + 1
        && start.get(same).is_some_and(|byte| u16::from(*byte) + 1 == u16::from(end[same]));
    Bytes::copy_from_slice(&start[..same + usize::from(is_next)])
}

pub(crate) fn scan_of(range: Range) -> (ScanRequest, Reading) {
    let scan = ScanRequest {
        prefix: common_prefix(&range.start, range.end.as_ref()),
        start: Some(range.start).filter(|start| !start.is_empty()),
        end: range.end,
        limit: range.limit as u32,
        keyspace: Some(range.keyspace.to_string()),
        ..ScanRequest::default()
    };
    (scan, range.how)
}

/// A scan of the keys of a keyspace, without values.
fn keys_from(keyspace: &Arc<str>, start: Bytes) -> ScanRequest {
    let (keyspace, limit) = (keyspace.clone(), SCAN_PAGE_ENTRIES_MAX);
    let (scan, _) = scan_of(Range { keyspace, start, end: None, limit, how: Reading::Snapshot });
    ScanRequest { keys_only: true, ..scan }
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
    fn ranges_say_what_their_keys_begin_with() {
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
