//! The state of an open transaction in its coordinator. Executes its operations sequentially, and commits or aborts it.

use super::commit;
use super::commit::Origin;
use super::locks::{Locks, QueuedLock, Releases};
use super::spill::Spiller;
use super::storage::{ClusterStorage, LocalReplicas, SnapshotKeyspaces};
use crate::context::{CoordinatorRef, Idle, IdleTimeout, NodeContext, OpenSnapshot, Routes};
use crate::kv::KvClient;
use bytes::Bytes;
use std::sync::Arc;
use trandb_backend::RequestContext;
use trandb_cluster::txn::{Coordinator, TxnOp, TxnOutcome, TxnResponse, TxnWrite};
use trandb_cluster::{EncodedKey, Error, ErrorCode, PartitionId, TxnId};
use trandb_coordinator::native;
use trandb_memory::{Charge, Exhausted};

/// The reason that is recorded for an abort by the client.
pub(super) const ABORTED_BY_CLIENT: &str = "its client aborted it";

/// See the [module](self).
pub(super) struct OpenTransaction {
    kv: KvClient,
    pub(super) core: Coordinator,
    /// None if it cannot spill.
    spiller: Option<Spiller>,
    /// It returns to the pool when the transaction ends.
    coordinator: CoordinatorRef,
    keyspaces: SnapshotKeyspaces,
    /// See [`LocalReplicas::asked`].
    asked: Option<PartitionId>,
    /// The lock request that timed out last, unless another request has followed it.
    queued: Option<QueuedLock>,
    idle: Arc<Idle>,
    /// An operation is running, or was cancelled. Its lock request may still be on its way.
    is_running: bool,
    /// The last operation was one of SQL, which releases locks by itself after a deadlock and may go on from a savepoint.
    survives_deadlock: bool,
    /// The conflict that its last operation has lost.
    lost: Option<String>,
    /// Its memory. None if it belongs to a job.
    memory: Option<Charge>,
    /// See [`CommitOptions::result`](trandb_api::txn::CommitOptions::result).
    pub(super) logged_result: Option<Bytes>,
    /// The transactions whose locks its commit relies on too.
    pub(super) siblings: Vec<TxnId>,
    /// Held for its effect. None if it only holds locks.
    _snapshot: Option<OpenSnapshot>,
}

impl OpenTransaction {
    pub(super) fn new(
        kv: KvClient,
        core: Coordinator,
        spiller: Option<Spiller>,
        coordinator: CoordinatorRef,
        idle: Arc<Idle>,
        memory: Option<Charge>,
        snapshot: Option<OpenSnapshot>,
    ) -> Self {
        Self {
            keyspaces: SnapshotKeyspaces::new(&kv, &core),
            asked: None,
            queued: None,
            is_running: false,
            survives_deadlock: false,
            lost: None,
            logged_result: None,
            siblings: Vec::new(),
            memory,
            _snapshot: snapshot,
            kv,
            core,
            spiller,
            coordinator,
            idle,
        }
    }

    pub(super) fn txn(&self) -> TxnId {
        self.core.txn()
    }

    fn context(&self) -> &Arc<NodeContext> {
        &self.kv.context
    }

    /// Executes a client's operation, unless the client aborts the transaction meanwhile.
    pub(super) async fn run(&mut self, op: TxnOp, request: &RequestContext) -> Result<TxnResponse, Error> {
        self.idle.begin_request(self.context().time.uptime_ms());
        self.survives_deadlock = false;
        let result = self.run_op(op, request).await;
        self.announce_locks(request).await;
        self.finish_operation(result)
    }

    /// Frees its memory if that is due.
    async fn spill(&mut self, request: &RequestContext) -> Result<(), Error> {
        let Some(spiller) = self
            .spiller
            .as_mut()
            .filter(|spiller| spiller.is_due(&self.kv, &self.core, self.memory.as_ref()))
        else {
            return Ok(());
        };
        let result = Box::pin(spiller.spill(&self.kv, &mut self.core, request)).await;
        self.finish_operation(result)
    }

    /// Notifies the leaders if a rollback has released escalated locks.
    async fn announce_locks(&mut self, request: &RequestContext) {
        if let Some(spiller) = self.spiller.as_mut().filter(|spiller| spiller.has_lock_changes(&self.core)) {
            Box::pin(spiller.announce_locks(&self.kv, &self.core, request)).await;
        }
    }

    async fn run_op(&mut self, op: TxnOp, request: &RequestContext) -> Result<TxnResponse, Error> {
        self.spill(request).await?;
        self.check_memory_limit(|| match &op {
            TxnOp::Write(write) => write.weight(),
            TxnOp::Writes(writes) => writes.iter().map(TxnWrite::weight).sum(),
            _ => 0,
        })?;
        let queued = self.stop_queued().await?;
        let mut storage = ClusterStorage { kv: &self.kv, request, keyspaces: &mut self.keyspaces };
        let wanted = match &op {
            TxnOp::Lock(key) | TxnOp::GetForUpdate(key) => native::encode(&mut storage, key).ok(),
            _ => None,
        };
        if let Some(key) = queued.filter(|key| wanted.as_ref() != Some(key)) {
            let held = self.core.lock_of(&key);
            Locks::of(&self.kv).lower_locks(self.core.txn(), vec![(key, held)], request).await;
        }

        self.is_running = true;
        let result = tokio::select! {
            biased;
            result = native::run(&mut storage, &mut self.core, op) => result,
            () = self.idle.aborted.notified() => {
                metrics::counter!("trandb_txn_aborts_total", "cause" => "client").increment(1);
                return Err(Error::conflict(ABORTED_BY_CLIENT));
            }
        };
        self.is_running = false;
        if let (Some(key), Err(Error { code: ErrorCode::Unavailable, .. })) = (wanted, &result) {
            self.queued = Some(QueuedLock::start(&self.kv, &self.core, key));
        }
        result
    }

    /// At `READ COMMITTED`, the next read that needs a snapshot takes a new one.
    #[inline]
    pub(super) fn begin_statement(&mut self, routes: &Routes) {
        if self.core.wants_statement_snapshots() {
            self.core.defer_snapshot();
            self.keyspaces.renew(&self.kv, &self.core, routes);
        }
    }

    /// Precedes an operation of an SQL session, which adds so many bytes if it is a write. Returns whether an earlier one was cancelled.
    pub(super) async fn prepare_sql(
        &mut self,
        may_spill: bool,
        adds: Option<usize>,
        request: &RequestContext,
    ) -> Result<bool, Error> {
        self.idle.begin_request(self.context().time.uptime_ms());
        self.survives_deadlock = true;
        if may_spill {
            self.spill(request).await?;
        }
        adds.map_or(Ok(()), |bytes| self.check_memory_limit(|| bytes))?;
        Ok(std::mem::replace(&mut self.is_running, true))
    }

    /// Borrows the storage and the coordinator for one operation.
    pub(super) fn parts<'a>(
        &'a mut self,
        request: &'a RequestContext,
    ) -> (ClusterStorage<'a>, &'a mut Coordinator) {
        (ClusterStorage { kv: &self.kv, request, keyspaces: &mut self.keyspaces }, &mut self.core)
    }

    /// Runs an operation of an SQL session that does not wait, unless a spill must precede it. A write adds so many bytes.
    #[inline]
    pub(super) fn run_local<T>(
        &mut self,
        (request, routes): (&RequestContext, &Routes),
        adds: Option<usize>,
        operation: impl FnOnce(&mut LocalReplicas<'_>, &mut Coordinator) -> Option<T>,
    ) -> Option<T> {
        if self
            .spiller
            .as_ref()
            .is_some_and(|spiller| spiller.is_due(&self.kv, &self.core, self.memory.as_ref()))
        {
            return None;
        }
        adds.map_or(Ok(()), |bytes| self.check_memory_limit(|| bytes)).ok()?;
        let Self { kv, keyspaces, asked, core, .. } = self;
        let result = operation(&mut LocalReplicas { kv, request, keyspaces, routes, asked }, core);
        if let Some(memory) = &mut self.memory {
            memory.set(self.core.bytes());
        }
        result
    }

    /// Follows an operation of an SQL session.
    pub(super) async fn finish_sql<T>(
        &mut self,
        result: Result<T, Error>,
        was_cancelled: bool,
        request: &RequestContext,
    ) -> Result<T, Error> {
        self.is_running = was_cancelled;
        self.announce_locks(request).await;
        self.finish_operation(result)
    }

    fn finish_operation<T>(&mut self, result: Result<T, Error>) -> Result<T, Error> {
        if let Some(memory) = &mut self.memory {
            memory.set(self.core.bytes());
        }
        self.idle.touch(self.context().time.uptime_ms());
        result.map_err(|error| {
            // A conflict means that it is a deadlock victim, whose waiters can then proceed, or that its snapshot is no longer retained.
            let is_survived = self.survives_deadlock && error.is_deadlock();
            if error.code == ErrorCode::Conflict && !is_survived {
                self.lost = Some(error.message.clone());
            }
            if self.core.reads_chosen_past() { error.of_chosen_past() } else { error }
        })
    }

    /// Commits. Also returns the outcome, if it is known.
    pub(super) async fn commit(
        &mut self,
        request: &RequestContext,
    ) -> (Result<TxnOutcome, Error>, Option<TxnOutcome>) {
        let result = match self.prepare_commit().await {
            Ok(origin) => {
                commit::commit(
                    &self.kv,
                    &self.core,
                    origin,
                    self.logged_result.clone(),
                    &self.siblings,
                    request,
                )
                .await
            }
            Err(error) => Err(commit::Failed { aborted: Some(error.message.clone()), error }),
        };
        match result {
            Ok(at) => (Ok(TxnOutcome::Committed(at)), Some(TxnOutcome::Committed(at))),
            Err(failed) => (Err(failed.error), failed.aborted.map(TxnOutcome::Aborted)),
        }
    }

    /// Ends a wait for a lock, and moves the rest of a spilled transaction to its files.
    async fn prepare_commit(&mut self) -> Result<Origin, Error> {
        self.stop_queued().await?;
        match self.spiller.as_mut().filter(|_| self.core.has_spilled() && self.core.needs_commit()) {
            Some(spiller) => {
                Box::pin(spiller.finish(&self.kv, &mut self.core)).await?;
                Ok(Origin::Spilled { spill_bytes: spiller.bytes_max })
            }
            None => Ok(Origin::Open),
        }
    }

    /// See [`QueuedLock::stop`].
    async fn stop_queued(&mut self) -> Result<Option<EncodedKey>, Error> {
        match self.queued.take() {
            Some(queued) => queued.stop().await.map(Some),
            None => Ok(None),
        }
    }

    /// Ends the transaction in a coordinator's slot, and returns the coordinator to the pool.
    pub(super) async fn end(slot: &mut Option<Self>, outcome: Option<TxnOutcome>) -> Releases {
        // Otherwise it could ask for its lock after the release.
        if let Some(open) = slot.as_mut().filter(|open| open.queued.is_some()) {
            let _ = Box::pin(open.stop_queued()).await;
        }
        let Some(Self { kv, core, coordinator, idle, is_running, memory, .. }) = slot.take() else {
            return Releases::default();
        };
        // The memory is released before the client learns the outcome, because the next transaction may need it at once.
        drop(memory);
        idle.end();
        kv.context.transactions.end(core.txn(), outcome);
        let releases = match is_running {
            true => Locks::of(&kv).release_interrupted_locks(core.txn()),
            false => Locks::of(&kv).release_locks(core.txn()),
        };
        kv.context.transactions.put_spare(coordinator);
        releases
    }

    /// The same if its last operation has lost a conflict.
    pub(super) async fn end_if_lost(slot: &mut Option<Self>) -> Releases {
        match slot.as_mut().and_then(|open| open.lost.take()) {
            Some(why) => Box::pin(Self::end(slot, Some(TxnOutcome::Aborted(why)))).await,
            None => Releases::default(),
        }
    }

    /// Checks that it may hold so many more bytes. One that can spill is limited only by its user.
    fn check_memory_limit(&self, adds: impl FnOnce() -> usize) -> Result<(), Error> {
        let node = self.kv.context.node;
        match self.memory.as_ref().map(|memory| memory.check(self.core.bytes() + adds())) {
            Some(Err(Exhausted::User(name, max))) => Err(Error::overloaded(format!(
                "the open transactions of the user {name} are limited to {max} bytes on {node}: end one, and try again"
            ))),
            Some(Err(share)) if self.spiller.is_none() => {
                Err(Error::out_of_memory(format!("{node} has no memory for the transaction: {share}")))
            }
            _ => Ok(()),
        }
    }

    /// Why it must be aborted, if it has been idle for too long.
    pub(super) fn timed_out(&self) -> Option<String> {
        let now_ms = self.context().time.uptime_ms();
        let (cause, why) = match self.idle.expired(now_ms)? {
            IdleTimeout::Idle(limit) => ("idle", format!("it was idle for longer than {limit:?}")),
            IdleTimeout::Disconnected(limit) => {
                ("left", format!("its client's connection ended, and it was idle for {limit:?}"))
            }
        };
        metrics::counter!("trandb_txn_aborts_total", "cause" => cause).increment(1);
        Some(why)
    }
}
