//! The [`Transaction`] of an SQL session. It runs each operation on the state of the transaction's coordinator, in the session's task.

use super::Txns;
use super::actor::{Begun, Slot, begin};
use super::locks::{Locks, Siblings};
use super::open::OpenTransaction;
use super::storage::LocalReplicas;
use crate::access::{Admission, SqlAccess};
use crate::context::{Handle, Routes, TxnStatus};
use crate::kv::KvClient;
use crate::mailboxes::{TxnAction, TxnMessage};
use bytes::Bytes;
use futures_util::lock::MutexGuard;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::task::coop::poll_proceed;
use tokio::time::{Instant, sleep};
use trandb_api::txn::{
    BeginOptions, CommitCondition, CommitOptions, Control, LocalKeys, Lock, LockMode, LockRequest,
    LockResult, Mutation, PackedEntries, Page, Pending, Range, ReadMode, ScanKind, Transaction, Values,
    VisitValue,
};
use trandb_api::{KeyspaceName, boxed};
use trandb_backend::{REQUEST_MAX, RETRY_PAUSE, RequestContext};
use trandb_cluster::txn::{Coordinator, TxnOutcome, TxnRequest};
use trandb_cluster::{Error, ErrorCode, Timestamp, TxnId};
use trandb_coordinator::{local, sql};
use trandb_runtime::telemetry::current_trace_context;

/// How much longer a commit may take for each row or entry of an index that was written.
const COMMIT_MAX_EACH: Duration = Duration::from_micros(100);

/// The weight of a write besides its key and value, as in [`TxnWrite::weight`](trandb_cluster::txn::TxnWrite::weight).
const WRITE_OVERHEAD_BYTES: usize = 128;

struct SqlHandle {
    kv: KvClient,
    txn: TxnId,
    handle: Handle,
    slot: Arc<Slot>,
    /// The request that began it. Later ones have its user.
    first_request: RequestContext,
    is_cancelled: fn() -> bool,
    /// The number of writes, counting repeated writes of a key.
    written: u32,
    /// A statement has begun since the last operation.
    is_new_statement: AtomicBool,
    has_reused_values: AtomicBool,
    is_pipelined: bool,
    /// It stays set if the transaction ends.
    has_predecessors: AtomicBool,
}

impl Txns<'_> {
    /// See [`KeyValue::begin_session`](trandb_backend::KeyValue::begin_session).
    pub(crate) async fn begin_for_session(
        self,
        options: BeginOptions,
        context: &RequestContext,
    ) -> Result<Box<dyn Transaction>, Error> {
        Admission::of(self.kv).allow_session(context)?;
        let is_cancelled = options.is_cancelled;
        // It needs no idle timeout, because it ends when its handle is dropped.
        let Begun { txn, handle, slot, .. } = begin(self.kv, options, true, Duration::MAX, context).await?;
        Ok(Box::new(SqlHandle {
            kv: self.kv.clone(),
            txn,
            handle,
            slot,
            first_request: *context,
            is_cancelled,
            written: 0,
            is_new_statement: AtomicBool::new(false),
            has_reused_values: AtomicBool::new(false),
            is_pipelined: false,
            has_predecessors: AtomicBool::new(false),
        }))
    }
}

/// The size of a result, for the rate limits.
trait ResultSize {
    fn size(&self) -> usize {
        0
    }
}

impl ResultSize for () {}
impl ResultSize for bool {}
impl ResultSize for usize {}
impl ResultSize for Timestamp {}

impl ResultSize for Values {
    fn size(&self) -> usize {
        self.iter().flatten().map(Bytes::len).sum()
    }
}

impl ResultSize for (Page, Timestamp) {
    fn size(&self) -> usize {
        self.0.entries.iter().map(|(key, value)| key.len() + value.len()).sum()
    }
}

impl ResultSize for LockResult {
    fn size(&self) -> usize {
        match self {
            Self::Values(values) => values.size(),
            Self::Latest { value: Some(value), is_locked: true } => value.len(),
            _ => 0,
        }
    }
}

/// Admits an operation, runs it on the coordinator's state, and repeats it while a partition has no leader.
///
/// It is a macro because the future of an async closure cannot be required to be `Send`.
macro_rules! run {
    ($this:ident, $access:expr, may_spill: $may_spill:expr, |$storage:ident, $core:ident| $operation:expr) => {
        boxed(|| async move {
            let (access, mut context) = ($access, $this.context(REQUEST_MAX));
            loop {
                let attempt = async {
                    let admitted = Admission::of(&$this.kv).admit_session_op(access, &context)?;
                    let result = async {
                        let mut slot = $this.lock_slot().await?;
                        let result = async {
                            let open = slot.as_mut().ok_or_else(|| $this.ended())?;
                            let was_cancelled =
                                open.prepare_sql($may_spill, added_bytes(access), &context).await?;
                            let (mut storage, $core) = open.parts(&context);
                            let $storage = &mut storage;
                            let result = $operation.await;
                            open.finish_sql(result, was_cancelled, &context).await
                        }
                        .await;
                        $this.unlock_slot(slot).await;
                        result
                    }
                    .await;
                    if let Some(admitted) = admitted {
                        Admission::of(&$this.kv).finish_session_op(
                            &admitted,
                            result.as_ref().map(ResultSize::size),
                            &context,
                        );
                    }
                    result
                };
                let result = attempt.await;
                match result {
                    Err(error) if context.may_retry(&error, $this.is_cancelled) => {
                        Box::pin(sleep(RETRY_PAUSE)).await
                    }
                    result => return result,
                }
            }
        })
    };
}

/// The memory that an operation adds to its transaction, if it is a write.
fn added_bytes(access: SqlAccess<'_>) -> Option<usize> {
    let SqlAccess::Write(mutations) = access else { return None };
    Some(mutations.iter().map(|mutation| mutation.bytes() + WRITE_OVERHEAD_BYTES).sum())
}

impl SqlHandle {
    fn context(&self, within: Duration) -> RequestContext {
        RequestContext {
            deadline: Instant::now() + within,
            trace: current_trace_context(),
            ..self.first_request
        }
    }

    #[inline]
    fn is_open(&self) -> bool {
        !self.handle.idle.has_ended() && !self.handle.is_dead()
    }

    /// The error for an operation on an ended transaction. A session that sends further operations has not requested its commit.
    fn ended(&self) -> Error {
        let why = match self.kv.context.transactions.find(self.txn) {
            TxnStatus::Ended(TxnOutcome::Aborted(why)) => why,
            _ => "its coordinator is gone".to_owned(),
        };
        Error::aborted(self.txn, &why)
    }

    /// Takes the coordinator's state for one operation.
    async fn lock_slot(&self) -> Result<MutexGuard<'_, Option<OpenTransaction>>, Error> {
        let mut slot = if self.is_open() { self.slot.lock().await } else { return Err(self.ended()) };
        self.enter(&mut slot, &self.kv.context.routes.borrow()).ok_or_else(|| self.ended())?;
        Ok(slot)
    }

    /// Returns the transaction in a slot for an operation, unless it has ended.
    #[inline]
    fn enter<'s>(
        &self,
        slot: &'s mut Option<OpenTransaction>,
        routes: &Routes,
    ) -> Option<&'s mut OpenTransaction> {
        let open = slot.as_mut().filter(|open| open.txn() == self.txn)?;
        if self.is_new_statement.load(Ordering::Relaxed) {
            self.is_new_statement.store(false, Ordering::Relaxed);
            open.begin_statement(routes);
        }
        Some(open)
    }

    /// Copies what the session asks for between operations.
    #[inline]
    fn leave(&self, open: &OpenTransaction) {
        self.has_reused_values.store(open.core.has_reused_values(), Ordering::Relaxed);
        self.has_predecessors.store(open.core.has_predecessors(), Ordering::Relaxed);
    }

    /// Attempts an operation of [`local`]. A traced statement takes the general form. So does a read or a lock of a task that must yield.
    #[inline]
    fn run_local<T>(
        &self,
        adds: Option<usize>,
        operation: impl FnOnce(&mut LocalReplicas<'_>, &mut Coordinator) -> Option<T>,
    ) -> Option<T> {
        if !self.is_open() || current_trace_context().is_some_and(|trace| trace.sampled) {
            return None;
        }
        let budget = match adds {
            Some(_) => None,
            None if let Poll::Ready(budget) = poll_proceed(&mut Context::from_waker(Waker::noop())) => {
                Some(budget)
            }
            None => return None,
        };
        let mut slot = self.slot.try_lock()?;
        let routes = self.kv.context.routes.borrow();
        let open = self.enter(&mut slot, &routes)?;
        let result = open.run_local((&self.first_request, &routes), adds, operation);
        self.leave(open);
        if self.handle.is_dead() {
            // Its supervisor may have released its locks before this operation took one.
            Locks::of(&self.kv).release_locks(self.txn);
            return None;
        }
        result.inspect(|_| budget.iter().for_each(|budget| budget.made_progress()))
    }

    /// Ends the transaction if the operation has lost a conflict.
    async fn unlock_slot(&self, mut slot: MutexGuard<'_, Option<OpenTransaction>>) {
        slot.iter().for_each(|open| self.leave(open));
        let releases = OpenTransaction::end_if_lost(&mut slot).await;
        if self.handle.is_dead() {
            // Its supervisor may have released its locks before this operation took one.
            Box::pin(OpenTransaction::end(&mut slot, None)).await;
        }
        drop(slot);
        releases.wait().await;
    }

    /// Ends the transaction's lock wait once its statement is cancelled.
    async fn interrupt(&self, wait: Duration) -> std::convert::Infallible {
        match wait.is_zero() {
            true => std::future::pending().await,
            false => Locks::of(&self.kv).interrupt_wait(self.txn, self.is_cancelled).await,
        }
    }

    async fn try_verify_locks(&self, asks_oracle: bool, context: &RequestContext) -> Result<(), Error> {
        let since = self.kv.context.transactions.locking().held.locked_since(self.txn);
        if !self.is_open() {
            return Err(self.ended());
        }
        Locks::of(&self.kv).verify_locks(self.txn, since, asks_oracle, context).await
    }

    async fn try_commit(&self, context: &RequestContext) -> Result<(), Error> {
        Admission::of(&self.kv).allow_session(context)?;
        Txns::of(&self.kv).txn_local(&TxnRequest::Commit { txn: self.txn }, context).await.map(drop)
    }

    async fn decide(&self) -> Result<(), Error> {
        // A commit is idempotent: a retry returns the outcome of the first attempt.
        let context = self.context(REQUEST_MAX + COMMIT_MAX_EACH * self.written);
        loop {
            match self.try_commit(&context).await {
                Err(error)
                    if error.code == ErrorCode::Unavailable
                        && Instant::now() + RETRY_PAUSE < context.deadline =>
                {
                    Box::pin(sleep(RETRY_PAUSE)).await;
                }
                result => return result,
            }
        }
    }
}

impl Transaction for SqlHandle {
    fn id(&self) -> TxnId {
        self.txn
    }

    fn begin_statement(&mut self) {
        *self.is_new_statement.get_mut() = true;
    }

    fn snapshot(&mut self) -> Pending<'_, Result<Timestamp, Error>> {
        run!(self, SqlAccess::Nothing, may_spill: true, |storage, core| sql::snapshot(storage, core))
    }

    fn read_local(
        &mut self,
        keyspace: &KeyspaceName,
        keys: LocalKeys<'_, '_>,
        mode: ReadMode,
        visit: VisitValue<'_>,
    ) -> Option<()> {
        self.run_local(None, |storage, core| local::read(storage, core, (keyspace, keys), mode, visit))
    }

    fn scan_local(&mut self, range: &Range, is_reverse: bool) -> Option<(PackedEntries, Timestamp)> {
        self.run_local(None, |storage, core| local::scan(storage, core, range, is_reverse))
    }

    fn lock_local(&mut self, keyspace: &KeyspaceName, key: &[u8], lock: Lock) -> Option<Option<Bytes>> {
        self.run_local(None, |storage, core| {
            core.is_pipelined = self.is_pipelined;
            local::lock(storage, core, (keyspace, key), lock)
        })
    }

    fn write_local(
        &mut self,
        keyspace: &KeyspaceName,
        key: &[u8],
        value: &mut Option<Bytes>,
        is_new: bool,
    ) -> Option<()> {
        let adds = key.len() + value.as_ref().map_or(0, Bytes::len) + WRITE_OVERHEAD_BYTES;
        self.run_local(Some(adds), |storage, core| {
            local::write(storage, core, (keyspace, key), value, is_new)
        })?;
        self.written = self.written.saturating_add(1);
        Some(())
    }

    fn read<'a>(
        &'a mut self,
        keyspace: &'a KeyspaceName,
        keys: &'a [Bytes],
        mode: ReadMode,
    ) -> Pending<'a, Result<Values, Error>> {
        let (access, keys) = (SqlAccess::Read(keyspace, keys), (keyspace, keys));
        run!(self, access, may_spill: true, |storage, core| sql::read(storage, core, keys, mode))
    }

    fn scan<'a>(
        &'a mut self,
        range: &'a Range,
        kind: ScanKind,
    ) -> Pending<'a, Result<(Page, Timestamp), Error>> {
        run!(self, SqlAccess::Scan(range), may_spill: true, |storage, core| sql::scan(storage, core, range, kind))
    }

    fn lock<'a>(
        &'a mut self,
        request: LockRequest<'a>,
        siblings: &'a [TxnId],
    ) -> Pending<'a, Result<LockResult, Error>> {
        run!(self, SqlAccess::Lock(request), may_spill: true, |storage, core| async {
            core.is_pipelined = self.is_pipelined;
            let _siblings = Siblings::of(&self.kv.context, self.txn, siblings);
            tokio::select! {
                biased;
                result = sql::lock(storage, core, request) => result,
                never = self.interrupt(request.wait()) => match never {},
            }
        })
    }

    fn set_pipelined(&mut self, is_pipelined: bool) {
        self.is_pipelined = is_pipelined;
    }

    fn has_predecessors(&self) -> bool {
        self.has_predecessors.load(Ordering::Relaxed)
    }

    fn await_predecessors(&mut self, limit: Duration) -> Pending<'_, Result<bool, Error>> {
        run!(self, SqlAccess::Nothing, may_spill: false, |storage, core| async {
            tokio::select! {
                biased;
                result = sql::await_predecessors(storage, core, limit) => result,
                never = self.interrupt(limit) => match never {},
            }
        })
    }

    fn unlock<'a>(
        &'a mut self,
        keyspace: &'a str,
        locks: &'a [(Bytes, Option<LockMode>)],
    ) -> Pending<'a, Result<(), Error>> {
        run!(self, SqlAccess::Nothing, may_spill: true, |storage, core| sql::unlock(storage, core, keyspace, locks))
    }

    fn verify_locks(&self, asks_oracle: bool) -> Pending<'_, Result<(), Error>> {
        boxed(|| async move {
            let mut context = self.context(REQUEST_MAX);
            loop {
                let result = self.try_verify_locks(asks_oracle, &context).await;
                match result {
                    Err(error) if context.may_retry(&error, self.is_cancelled) => sleep(RETRY_PAUSE).await,
                    result => return result,
                }
            }
        })
    }

    fn validate_early(&mut self) -> Pending<'_, Result<(), Error>> {
        run!(self, SqlAccess::Nothing, may_spill: false, |storage, core| async { storage.validate_early(core) })
    }

    fn has_reused_values(&self) -> bool {
        self.has_reused_values.load(Ordering::Relaxed)
    }

    fn write<'a>(&'a mut self, mutations: &'a [Mutation]) -> Pending<'a, Result<usize, Error>> {
        self.written = self.written.saturating_add(mutations.len() as u32);
        run!(self, SqlAccess::Write(mutations), may_spill: true, |storage, core| sql::write(storage, core, mutations))
    }

    fn require<'a>(&'a mut self, condition: CommitCondition<'a>) -> Pending<'a, Result<(), Error>> {
        let access = SqlAccess::Condition(condition);
        run!(self, access, may_spill: true, |storage, core| sql::require(storage, core, condition))
    }

    fn control(&mut self, control: Control) -> Pending<'_, Result<(), Error>> {
        // A rollback must work on a full disk.
        let may_spill = !matches!(control, Control::RollBack | Control::Savepoints(_));
        run!(self, SqlAccess::Nothing, may_spill: may_spill, |storage, core| sql::control(storage, core, control))
    }

    fn commit(
        &mut self,
        CommitOptions { result, siblings, lease, changes_roles }: CommitOptions,
    ) -> Pending<'_, Result<(), Error>> {
        boxed(|| async move {
            if let Some(lease) = lease {
                self.kv.context.transactions.set_catalog_lease(self.txn, lease);
            }
            if (result.is_some() || !siblings.is_empty())
                && let Some(open) = self.slot.lock().await.as_mut().filter(|open| open.txn() == self.txn)
            {
                (open.logged_result, open.siblings) = (result, siblings);
            }
            match changes_roles {
                true => Box::pin(Txns::of(&self.kv).commit_with_roles(self.txn, self.decide())).await,
                false => self.decide().await,
            }
        })
    }

    fn abort(&mut self) -> Pending<'_, ()> {
        boxed(|| async move {
            if self.handle.idle.has_ended() {
                return;
            }
            let mut slot = self.slot.lock().await;
            if slot.as_ref().is_some_and(|open| open.txn() == self.txn) {
                self.kv.context.stats.gauges.aborted_by_client();
                let releases = OpenTransaction::end(&mut slot, None).await;
                drop(slot);
                releases.wait().await;
            }
        })
    }
}

impl Drop for SqlHandle {
    fn drop(&mut self) {
        if self.is_open() {
            // It follows a commit that was requested, and then finds nothing to abort.
            let _ = self.handle.actor.cast(TxnMessage { txn: self.txn, request: TxnAction::Abort(None) });
        }
    }
}
