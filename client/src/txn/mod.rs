//! Transactions.
//!
//! A [`Txn`] is a handle. The transaction's state is on its coordinator's node, which buffers its writes and lets it read them back.
//! Requests go to that node, or through any other while it is unreachable.
//!
//! # Lost responses
//!
//! | request | handling |
//! |---|---|
//! | read, lock, abort | It is retried. |
//! | write | It may be buffered, and a retry could undo a later write. This and every later call except abort fails with `conflict`. |
//! | commit | [`commit`](Txn::commit) queries the outcome until it is known (`ending`). |
//! | batch | Its outcome is queried by its ID (`names`). If aborted, it is rerun. If committed, only the results of its reads are lost. |

mod abort;
mod batch;
mod ending;
mod names;
mod options;
mod range_delete;
mod transact;

pub use batch::{Batch, BatchResult, Committed};
pub(crate) use names::BatchIds;
pub use options::TxnOptions;
pub(crate) use transact::Runs;

use crate::Error;
use crate::client::{Client, check_value};
use crate::dispatch::{Dispatch, Task};
use crate::node::lock;
use crate::routing::Target;
use crate::scan::{Pages, Source};
use abort::ABORT_TIMEOUT;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;
use trandb_protocol::change::Change;
use trandb_protocol::condition::Condition;
use trandb_protocol::times::Lifetime;
use trandb_protocol::txn::{Isolation, TxnId, TxnKey, TxnOp, TxnOutcome, TxnRequest, TxnResponse, TxnWrite};
use trandb_protocol::wire::{Page, Request, Response, ScanRequest, TraceContext, Versioned};
use trandb_protocol::{ErrorCode, Timestamp, payload};

/// An open transaction. Clones are handles to the same one; when the last is dropped before a commit has returned, it is
/// aborted in the background.
///
/// ```no_run
/// # async fn example(client: trandb_client::Client) -> Result<(), trandb_client::Error> {
/// let txn = client.begin().await?;
/// txn.put("order/7", "paid").await?;
/// txn.delete("cart/7").await?;
/// txn.commit().await?;
/// # Ok(()) }
/// ```
///
/// After `conflict`, nothing was written: retry the whole transaction, as [`Client::transact`] does.
#[derive(Clone)]
pub struct Txn {
    inner: Arc<Inner>,
    keyspace: Option<String>,
}

struct Inner {
    id: TxnId,
    read_at: Timestamp,
    /// The transaction can write, and its commit validates only the keys that it has written or locked.
    has_unvalidated_reads: bool,
    dispatch: Arc<Dispatch>,
    trace: Option<TraceContext>,
    limit: TimeLimit,
    /// If set, the transaction can only be aborted, for this reason.
    fatal_error: Mutex<Option<Error>>,
    /// The error of its last operation, which a closure may have wrapped in a type of its own.
    last_error: Mutex<Option<Error>>,
    /// A commit or abort was requested, or the outcome is known.
    ended: AtomicBool,
    /// Dropping it need not abort it: its outcome is known, an abort has started, or a commit has timed out.
    settled: AtomicBool,
    /// The transaction's last request went to another node than its coordinator.
    was_rerouted: AtomicBool,
    /// A lock for each written key. A change reads and then writes, and no other write of the key may come between.
    writers: Mutex<BTreeMap<Bytes, Arc<tokio::sync::Mutex<()>>>>,
}

/// The time limits of a transaction's calls.
#[derive(Debug, Clone, Copy)]
enum TimeLimit {
    /// A timeout for each call.
    PerCall(Duration),
    /// An overall deadline, and a timeout for each call except lock waits, which leaves time for another run.
    Until(Instant, Duration),
}

impl TimeLimit {
    fn deadline(self, waits: bool) -> Instant {
        let now = Instant::now();
        match self {
            Self::PerCall(timeout) => now + timeout,
            Self::Until(until, timeout) if waits => {
                until.min(now + timeout.max(until.saturating_duration_since(now) / 2))
            }
            Self::Until(until, timeout) => until.min(now + timeout),
        }
    }

    /// The deadline for the begin and for the commit.
    fn end(self) -> Instant {
        match self {
            Self::PerCall(timeout) => Instant::now() + timeout,
            Self::Until(until, _) => until,
        }
    }
}

impl Client {
    /// Begins a strictly serializable transaction.
    ///
    /// # Errors
    /// `unavailable` or `overloaded` when no node opened one in time.
    pub async fn begin(&self) -> Result<Txn, Error> {
        self.begin_with(TxnOptions::default()).await
    }

    /// Begins a transaction with options.
    ///
    /// # Errors
    /// `invalid` for contradictory options; otherwise as [`begin`](Self::begin).
    pub async fn begin_with(&self, options: TxnOptions) -> Result<Txn, Error> {
        self.open(options, 0, TimeLimit::PerCall(self.timeout), Target::Any).await
    }

    /// Begins a read-only transaction through the same node as [`get_nearby`](Self::get_nearby). Its snapshot is at most `staleness`
    /// old, so that the nearest replicas can serve it.
    ///
    /// # Errors
    /// `invalid` from a node that does not support it; otherwise as [`begin`](Self::begin).
    pub async fn begin_nearby(&self, staleness: Duration) -> Result<Txn, Error> {
        let options = TxnOptions {
            read_only: true,
            at: self.stale_snapshot(staleness).await?,
            ..TxnOptions::default()
        };
        self.open(options, 0, TimeLimit::PerCall(self.timeout), Target::FirstSeed).await
    }

    /// Returns the outcome of any client's transaction, for up to 24 hours. A transaction without a record can never commit afterwards.
    ///
    /// ```no_run
    /// # async fn example(client: trandb_client::Client) -> Result<(), trandb_client::Error> {
    /// let result = client.batch(trandb_client::Batch::new().put("order/7", "paid")).await;
    /// if let Some(id) = result.err().and_then(|error| error.txn_id()) {
    ///     println!("{:?}", client.outcome(id).await?);
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// `unavailable` or `overloaded` when no node answered in time.
    pub async fn outcome(&self, txn: TxnId) -> Result<TxnOutcome, Error> {
        let deadline = Instant::now() + self.timeout;
        let asked = TxnRequest::Outcome { txn };
        ending::outcome(ask(&self.dispatch, asked, Target::Node(txn.node), deadline, self.trace).await?)
    }

    async fn open(
        &self,
        options: TxnOptions,
        run: u32,
        limit: TimeLimit,
        target: Target,
    ) -> Result<Txn, Error> {
        let deadline = limit.end();
        match ask(&self.dispatch, options.begin(run), target, deadline, self.trace).await? {
            TxnResponse::Begun { txn, read_at } => {
                let inner = Inner {
                    id: txn,
                    read_at,
                    has_unvalidated_reads: !options.read_only && options.isolation != Isolation::Serializable,
                    dispatch: self.dispatch.clone(),
                    trace: self.trace,
                    limit,
                    fatal_error: Mutex::default(),
                    last_error: Mutex::default(),
                    ended: AtomicBool::new(false),
                    settled: AtomicBool::new(false),
                    was_rerouted: AtomicBool::new(false),
                    writers: Mutex::default(),
                };
                Ok(Txn { inner: Arc::new(inner), keyspace: self.keyspace.clone() })
            }
            _ => Err(Error::unexpected_response()),
        }
    }
}

/// Sends a transaction request.
async fn ask(
    dispatch: &Arc<Dispatch>,
    request: TxnRequest,
    target: Target,
    deadline: Instant,
    trace: Option<TraceContext>,
) -> Result<TxnResponse, Error> {
    let response =
        dispatch.run(Task { request: Request::Txn(request).into(), target, deadline, trace }).await?;
    payload!(response, Response::Txn(response) => response)
}

impl Txn {
    /// Returns its ID, for [`Client::outcome`].
    pub fn id(&self) -> TxnId {
        self.inner.id
    }

    /// Returns its snapshot; under read committed, that of its first read.
    pub fn read_at(&self) -> Timestamp {
        self.inner.read_at
    }

    /// Returns a handle to the same transaction that uses another keyspace.
    #[must_use]
    pub fn with_keyspace(&self, keyspace: impl Into<String>) -> Self {
        Self { inner: self.inner.clone(), keyspace: Some(keyspace.into()) }
    }

    /// Reads a key. The transaction's own writes have version 0.
    ///
    /// # Errors
    /// `conflict` when the transaction has ended or can only be aborted, else as [`Client::get`].
    pub async fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<Versioned>, Error> {
        value(self.op(TxnOp::Get(self.key(key.as_ref())?)).await?)
    }

    /// Locks a key until the transaction ends, and returns its latest committed value. The key is validated at commit, at every isolation
    /// level.
    ///
    /// # Errors
    /// `invalid` in a read-only transaction, `unavailable` if the wait times out, `conflict` after a deadlock; otherwise as
    /// [`get`](Self::get).
    pub async fn get_for_update(&self, key: impl AsRef<[u8]>) -> Result<Option<Versioned>, Error> {
        value(self.op(TxnOp::GetForUpdate(self.key(key.as_ref())?)).await?)
    }

    /// Reads a key, so that the transaction's writes commit only if it is unchanged. Below serializable, that takes a lock.
    pub(crate) async fn get_validated(&self, key: &[u8]) -> Result<Option<Versioned>, Error> {
        match self.inner.has_unvalidated_reads {
            true => self.get_for_update(key).await,
            false => self.get(key).await,
        }
    }

    /// Locks a key without reading it.
    ///
    /// # Errors
    /// As [`get_for_update`](Self::get_for_update).
    pub async fn lock(&self, key: impl AsRef<[u8]>) -> Result<(), Error> {
        done(self.op(TxnOp::Lock(self.key(key.as_ref())?)).await?)
    }

    /// Returns a key's version, which is 0 for the transaction's own write, or `None` if it does not exist.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub async fn exists(&self, key: impl AsRef<[u8]>) -> Result<Option<Timestamp>, Error> {
        Ok(self.get(key).await?.map(|found| found.version))
    }

    /// Sets a key at commit.
    ///
    /// # Errors
    /// `invalid` for a bad key or a read-only transaction, `too_large` for a value over 4 MiB or a transaction over its
    /// limits; otherwise as [`get`](Self::get).
    pub async fn put(&self, key: impl AsRef<[u8]>, value: impl Into<Bytes>) -> Result<(), Error> {
        self.put_if(key, value, Condition::Any).await
    }

    /// Sets a key at commit, if `condition` holds in the transaction's view.
    ///
    /// # Errors
    /// `condition_failed`, which leaves the transaction open; otherwise as [`put`](Self::put).
    pub async fn put_if(
        &self,
        key: impl AsRef<[u8]>,
        value: impl Into<Bytes>,
        condition: Condition,
    ) -> Result<(), Error> {
        self.put_as(key, value, condition, None).await
    }

    /// Sets a key that expires `ttl` after the commit.
    ///
    /// # Errors
    /// As [`put`](Self::put).
    pub async fn put_for(
        &self,
        key: impl AsRef<[u8]>,
        value: impl Into<Bytes>,
        ttl: Duration,
    ) -> Result<(), Error> {
        self.put_as(key, value, Condition::Any, Some(ttl.into())).await
    }

    /// Sets a key at commit, with a condition and a TTL. `None` uses the keyspace's TTL.
    ///
    /// # Errors
    /// As [`put_if`](Self::put_if).
    pub async fn put_as(
        &self,
        key: impl AsRef<[u8]>,
        value: impl Into<Bytes>,
        condition: Condition,
        lifetime: Option<Lifetime>,
    ) -> Result<(), Error> {
        let value = value.into();
        check_value(&value)?;
        let _turn = self.inner.turn_to_write(key.as_ref()).await;
        self.write(key.as_ref(), Some(value), condition, lifetime).await
    }

    /// Deletes a key at commit. Deleting an absent key succeeds.
    ///
    /// # Errors
    /// As [`put`](Self::put).
    pub async fn delete(&self, key: impl AsRef<[u8]>) -> Result<(), Error> {
        self.delete_if(key, Condition::Any).await
    }

    /// Deletes a key at commit, if `condition` holds in the transaction's view.
    ///
    /// # Errors
    /// As [`put_if`](Self::put_if).
    pub async fn delete_if(&self, key: impl AsRef<[u8]>, condition: Condition) -> Result<(), Error> {
        let _turn = self.inner.turn_to_write(key.as_ref()).await;
        self.write(key.as_ref(), None, condition, None).await
    }

    /// Returns one page of a range, including the transaction's own writes. A serializable transaction commits only if the scanned range
    /// is unchanged.
    ///
    /// # Errors
    /// `invalid` for a malformed range or cursor, or if `at` is set; otherwise as [`get`](Self::get).
    pub async fn scan(&self, mut scan: ScanRequest) -> Result<Page, Error> {
        if scan.keyspace.is_none() {
            scan.keyspace.clone_from(&self.keyspace);
        }
        payload!(self.op(TxnOp::Scan(scan)).await?, TxnResponse::Page(page) => page)
    }

    /// All pages of a scan, fetched one by one. The request's `limit` is the page size.
    pub fn pages(&self, scan: ScanRequest) -> Pages {
        Pages::new(Source::Txn(self.clone()), scan)
    }

    /// Reads, updates and writes a value. Returns the sum of an increment, or the new length. Concurrent calls for one key are
    /// serialized.
    ///
    /// # Errors
    /// Those of [`get`](Self::get) and [`put`](Self::put); `invalid`, `too_large` or `condition_failed` if the change does not fit the
    /// value: the transaction stays open.
    pub async fn change(&self, key: impl AsRef<[u8]>, change: &Change) -> Result<i64, Error> {
        let _turn = self.inner.turn_to_write(key.as_ref()).await;
        let found = self.get(key.as_ref()).await?;
        let made = change.make(found.as_ref().map(|found| &found.value[..]))?;
        // The value keeps its expiry time.
        let lifetime = found.map(|found| found.ends.map_or(Lifetime::Unlimited, Lifetime::Until));
        check_value(&made.value)?;
        self.write(key.as_ref(), Some(made.value), Condition::Any, lifetime).await?;
        Ok(made.result)
    }

    /// Commits, and returns the commit timestamp. If the response is lost, it queries the outcome through any node. A cancelled call
    /// either commits or aborts.
    ///
    /// # Errors
    /// After `conflict`, `unavailable` or `overloaded`, nothing was written. After `unknown`, call [`Client::outcome`] later.
    pub async fn commit(self) -> Result<Timestamp, Error> {
        self.finish(self.inner.limit.end()).await
    }

    /// Rolls back. Dropping the transaction does so in the background.
    ///
    /// # Errors
    /// `invalid` if it was committed already, through another handle; `unavailable` when no node answered in time: the
    /// abort then goes on in the background.
    pub async fn abort(self) -> Result<(), Error> {
        self.inner.ended.store(true, Ordering::Relaxed);
        let deadline = self.inner.limit.deadline(false).max(Instant::now() + ABORT_TIMEOUT);
        let answer = self.inner.ask(TxnRequest::Abort { txn: self.id() }, deadline).await?;
        self.inner.aborted();
        match ending::outcome(answer)? {
            TxnOutcome::Committed(at) => {
                Err(Error::invalid(format!("transaction {} was committed at {at}", self.id())))
            }
            TxnOutcome::Aborted(_) | TxnOutcome::Open | TxnOutcome::Unknown => Ok(()),
        }
    }

    /// Whether any handle has requested a commit or abort.
    fn has_ended(&self) -> bool {
        self.inner.ended.load(Ordering::Relaxed)
    }

    fn key(&self, key: &[u8]) -> Result<TxnKey, Error> {
        let key = Bytes::copy_from_slice(key);
        self.inner.dispatch.routes().locate(self.keyspace.as_deref(), &key)?;
        Ok(TxnKey { key, keyspace: self.keyspace.clone() })
    }

    async fn write(
        &self,
        key: &[u8],
        value: Option<Bytes>,
        condition: Condition,
        lifetime: Option<Lifetime>,
    ) -> Result<(), Error> {
        let key = self.key(key)?;
        let guard = WriteGuard(Some(&self.inner));
        match self.op(TxnOp::Write(TxnWrite { key, value, condition, lifetime })).await {
            Err(error) if matches!(error.code, ErrorCode::Unknown | ErrorCode::Internal) => {
                drop(guard);
                self.inner.check()
            }
            result => {
                guard.disarm();
                done(result?)
            }
        }
    }

    async fn op(&self, op: TxnOp) -> Result<TxnResponse, Error> {
        self.inner.check()?;
        let waits = matches!(op, TxnOp::Lock(_) | TxnOp::GetForUpdate(_));
        let result =
            self.inner.ask(TxnRequest::Op { txn: self.id(), op }, self.inner.limit.deadline(waits)).await;
        *lock(&self.inner.last_error) = result.as_ref().err().cloned();
        result
    }
}

impl fmt::Debug for Txn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Txn").field("id", &self.id()).finish_non_exhaustive()
    }
}

impl Inner {
    /// Fails if the transaction can only be aborted.
    fn check(&self) -> Result<(), Error> {
        lock(&self.fatal_error).clone().map_or(Ok(()), Err)
    }

    async fn turn_to_write(&self, key: &[u8]) -> OwnedMutexGuard<()> {
        let writer = lock(&self.writers).entry(Bytes::copy_from_slice(key)).or_default().clone();
        writer.lock_owned().await
    }

    async fn ask(&self, request: TxnRequest, deadline: Instant) -> Result<TxnResponse, Error> {
        let (request, mut sent_to) = (Request::Txn(request), self.id.node);
        let task =
            Task { request: request.into(), target: Target::Node(self.id.node), deadline, trace: self.trace };
        let response = self.dispatch.run_tracked(task, &mut sent_to).await;
        self.was_rerouted.store(sent_to != self.id.node, Ordering::Relaxed);
        payload!(response?, Response::Txn(response) => response)
    }
}

/// Guards a write that has no response yet. If it is dropped, for example by cancellation, the transaction's write set is unknown, so the
/// transaction can only be aborted.
struct WriteGuard<'a>(Option<&'a Inner>);

impl WriteGuard<'_> {
    fn disarm(mut self) {
        self.0 = None;
    }
}

impl Drop for WriteGuard<'_> {
    fn drop(&mut self) {
        if let Some(inner) = self.0 {
            let id = inner.id;
            let reason =
                format!("a write of transaction {id} got no response: it can only be aborted, run it again");
            lock(&inner.fatal_error).get_or_insert_with(|| Error::conflict(reason));
        }
    }
}

fn value(response: TxnResponse) -> Result<Option<Versioned>, Error> {
    payload!(response, TxnResponse::Value(found) => found)
}

fn done(response: TxnResponse) -> Result<(), Error> {
    payload!(response, TxnResponse::Done => ())
}
