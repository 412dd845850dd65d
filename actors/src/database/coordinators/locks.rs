//! Locks from a transaction's side: asked for at the key's partition, kept alive every second, given back at the end.

use super::trace::phase;
use crate::context::NodeContext;
use crate::database::{Database, RequestContext};
use crate::mailboxes::{LockAnswer, LockAsk};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::reshape::is_moved;
use trandb_cluster::txn::{Grant, LOCK_LEASE_MS, LockMode, SqlOp, TxnOp};
use trandb_cluster::{EncodedKey, Error, ErrorCode, PartitionId, TxnId};

/// How long a message about locks may take; the lease makes up for what is lost.
const MESSAGE_MAX: Duration = Duration::from_millis(LOCK_LEASE_MS / 2);

/// How much earlier than its caller a waiter gives up, so that the answer still comes through.
const MARGIN: Duration = Duration::from_millis(50);

/// How long a transaction keeps its place in a lock's queue after a limited wait, so that it can ask again.
const PLACE_KEPT: Duration = Duration::from_millis(100);

/// The same after a client's request has timed out. It covers the pause that `Retry-After` asks for.
pub(super) const REQUEUE_MAX: Duration = Duration::from_secs(3);

/// How long an interrupted request may still be on its way to a leader. If it takes longer, its lock ends with its lease.
const IN_FLIGHT_MAX: Duration = Duration::from_millis(200);

/// Keys whose locks are asked for at once.
const FREE_MAX: usize = 1024;

/// Keeps alive what the transactions of this node hold.
pub(super) fn keep_locks(context: &Arc<NodeContext>) {
    let leases = context.transactions.locking().held.leases();
    for (txn, partition) in leases {
        tell(context, partition, txn, LockAsk::Keep);
    }
}

fn tell(context: &Arc<NodeContext>, partition: PartitionId, txn: TxnId, ask: LockAsk) {
    let database = Database::new(context.clone());
    tokio::spawn(async move {
        let request = RequestContext::until(Instant::now() + MESSAGE_MAX);
        let _ = database.lock_call(partition, txn, &ask, &request).await;
    });
}

fn no_map() -> Error {
    Error::unavailable("the partition map is not loaded yet")
}

fn strange() -> Error {
    Error::internal("unexpected response to a lock request")
}

/// Removes a transaction from the graph of waits when its wait ends or is cancelled.
struct Waiting<'a>(&'a NodeContext, TxnId);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.transactions.end_wait(self.1);
    }
}

/// Makes the siblings of a transaction wait with it, for the duration of a lock request.
pub(super) struct Siblings<'a>(&'a NodeContext, Vec<TxnId>);

impl<'a> Siblings<'a> {
    /// None unless the operation is a lock request that names siblings.
    pub(super) fn of(context: &'a NodeContext, txn: TxnId, op: &TxnOp) -> Option<Self> {
        match op {
            TxnOp::Sql(SqlOp::Lock { siblings, .. }) if !siblings.is_empty() => {
                context.transactions.locking().waits.set_requester(siblings, Some(txn));
                Some(Self(context, siblings.clone()))
            }
            _ => None,
        }
    }
}

impl Drop for Siblings<'_> {
    fn drop(&mut self) {
        self.0.transactions.locking().waits.set_requester(&self.1, None);
    }
}

impl Database {
    /// Takes the locks of keys. Waits for those that others hold: until the deadline, or for as long as `wait` says. False if that wait was too
    /// short; the locks that were taken until then stay.
    ///
    /// # Errors
    /// As of [`Self::lock_key`].
    pub(super) async fn lock_keys(
        &self,
        txn: TxnId,
        keys: &[EncodedKey],
        mode: LockMode,
        wait: Option<Duration>,
        request: &RequestContext,
    ) -> Result<bool, Error> {
        if let ([key], None) = (keys, wait) {
            return self.lock_key(txn, key, mode, None, request).await;
        }
        let until = wait.map(|wait| Instant::now() + wait);
        let mut places = self.by_partition(keys.iter());
        'places: while let Some((partition, all)) = places.pop_first() {
            let partition = partition.ok_or_else(no_map)?;
            for mut keys in all.chunks(FREE_MAX) {
                while !keys.is_empty() {
                    let free = match self.lock_free(txn, partition, keys, mode, request).await {
                        Err(error) if is_moved(&error) => {
                            self.map_without(partition, request).await?;
                            places = self.by_partition(all.iter().chain(places.values().flatten()));
                            continue 'places;
                        }
                        free => free?,
                    };
                    let Some([taken, rest @ ..]) = keys.get(free..) else { break };
                    // A transaction waits for one lock at a time, so that deadlocks can be found.
                    if wait == Some(Duration::ZERO)
                        || !self.lock_key(txn, taken, mode, until, request).await?
                    {
                        return Ok(false);
                    }
                    keys = rest;
                }
            }
        }
        Ok(true)
    }

    fn by_partition<'a>(
        &self,
        keys: impl Iterator<Item = &'a EncodedKey>,
    ) -> BTreeMap<Option<PartitionId>, Vec<EncodedKey>> {
        let mut places: BTreeMap<_, Vec<_>> = BTreeMap::new();
        keys.for_each(|key| places.entry(self.partition_of(key)).or_default().push(key.clone()));
        places
    }

    /// Takes the locks of keys of one partition, up to the first one that somebody else has. How many.
    async fn lock_free(
        &self,
        txn: TxnId,
        partition: PartitionId,
        keys: &[EncodedKey],
        mode: LockMode,
        request: &RequestContext,
    ) -> Result<usize, Error> {
        let context = self.context();
        context.transactions.locking().held.asks(txn, partition);
        let here = context.replica(partition);
        let (now, lease) = (context.now(), context.granted_lease());
        let answer = match here
            .and_then(|here| here.change_now(|core| core.lock_at_once(txn, keys, mode, now, lease))?)
        {
            Some(answer) => answer,
            None => {
                self.lock_call(partition, txn, &LockAsk::Free { keys: keys.to_vec(), mode }, request).await?
            }
        };
        let LockAnswer::Granted { count, term, serial } = answer else { return Err(strange()) };
        let taken = keys.get(..count).ok_or_else(strange)?;
        context.transactions.locking().held.granted(txn, partition, Grant { term, serial }, taken, mode)?;
        Ok(count)
    }

    /// Waits for a key's lock until the deadline. False if `until` comes first. Without `until`, the transaction keeps its place for
    /// [`REQUEUE_MAX`] after the deadline.
    ///
    /// # Errors
    /// `unavailable` when it was not got in time, `conflict` when waiting for it closed a cycle.
    pub(super) async fn lock_key(
        &self,
        txn: TxnId,
        key: &EncodedKey,
        mode: LockMode,
        until: Option<Instant>,
        request: &RequestContext,
    ) -> Result<bool, Error> {
        loop {
            let partition = self.partition_of(key).ok_or_else(no_map)?;
            match self.lock_key_at((txn, partition), key, mode, until, request).await {
                Err(error) if is_moved(&error) => drop(self.map_without(partition, request).await?),
                result => return result,
            }
        }
    }

    async fn lock_key_at(
        &self,
        (txn, partition): (TxnId, PartitionId),
        key: &EncodedKey,
        mode: LockMode,
        until: Option<Instant>,
        request: &RequestContext,
    ) -> Result<bool, Error> {
        let context = self.context();
        let began = Instant::now();
        let within = request.deadline.saturating_duration_since(began).saturating_sub(MARGIN);
        let within =
            until.map_or(within, |until| within.min(until.saturating_duration_since(began) + PLACE_KEPT));
        let keep_ms = if until.is_none() { REQUEUE_MAX.as_millis() as u64 } else { 0 };
        let ask = LockAsk::Lock { key: key.clone(), mode, within_ms: within.as_millis() as u64, keep_ms };
        let (_span, request) = phase("txn lock wait", context.node, Some(txn), request);
        let victim = context.transactions.begin_wait(txn, partition);
        let waiting = Waiting(context, txn);
        let answer = tokio::select! {
            biased;
            Ok(cycle) = victim => Err(Error::conflict(cycle)),
            answer = self.lock_call(partition, txn, &ask, &request) => answer.map(Some),
            () = tokio::time::sleep_until(until.unwrap_or(began)), if until.is_some() => Ok(None),
        };
        drop(waiting);
        metrics::histogram!("trandb_txn_lock_wait_seconds").record(began.elapsed().as_secs_f64());
        match answer {
            Ok(Some(LockAnswer::Granted { term, serial, .. })) => {
                context.transactions.locking().held.granted(
                    txn,
                    partition,
                    Grant { term, serial },
                    std::slice::from_ref(key),
                    mode,
                )?;
                Ok(true)
            }
            Ok(None) => Ok(false),
            Ok(Some(LockAnswer::TimedOut { .. })) if until.is_some() => Ok(false),
            Ok(Some(LockAnswer::TimedOut { holder })) => {
                tracing::debug!(%txn, %holder, "a key's lock was not had in time");
                let key = key.user_key();
                let key = key.escape_ascii();
                Err(Error::unavailable(format!("the key {key} is locked by transaction {holder}")))
            }
            Ok(Some(LockAnswer::Done)) => Err(strange()),
            Err(error) if until.is_none() && error.code == ErrorCode::Unavailable => Err(error),
            Err(error) => {
                tell(context, partition, txn, LockAsk::GiveUp { key: key.clone() });
                Err(error)
            }
        }
    }

    /// See [`Waits::forget_blockers`](trandb_cluster::txn::Waits::forget_blockers).
    pub(super) fn forget_blockers(&self, txn: TxnId) {
        self.context().transactions.locking().waits.forget_blockers(txn);
    }

    /// Weakens locks, and releases those without a mode. If a leader does not hear of it, its locks stay until the transaction ends.
    pub(super) async fn lower_locks(
        &self,
        txn: TxnId,
        keys: Vec<(EncodedKey, Option<LockMode>)>,
        request: &RequestContext,
    ) {
        let mut places: BTreeMap<PartitionId, Vec<_>> = BTreeMap::new();
        for (key, mode) in keys {
            if let Some(partition) = self.partition_of(&key) {
                places.entry(partition).or_default().push((key, mode));
            }
        }
        for (partition, keys) in places {
            for keys in keys.chunks(FREE_MAX) {
                self.context().transactions.locking().held.lower(txn, partition, keys);
                // It is awaited, so that the next request for one of these locks cannot overtake it.
                let _ = self.lock_call(partition, txn, &LockAsk::Lower(keys.to_vec()), request).await;
            }
        }
    }

    /// Releases the locks of a transaction whose operation was interrupted. A release can overtake that operation's request for a lock,
    /// so it is sent twice.
    pub(super) fn release_interrupted_locks(&self, txn: TxnId) {
        let partitions = self.context().transactions.locking().held.end(txn);
        for partition in partitions {
            let context = self.context().clone();
            tell(&context, partition, txn, LockAsk::Release);
            tokio::spawn(async move {
                tokio::time::sleep(IN_FLIGHT_MAX).await;
                tell(&context, partition, txn, LockAsk::Release);
            });
        }
    }

    /// Gives back all locks of a transaction.
    pub(super) fn release_locks(&self, txn: TxnId) {
        let context = self.context();
        let partitions = {
            let mut locking = context.transactions.locking();
            locking.waits.forget_blockers(txn);
            locking.held.end(txn)
        };
        for partition in partitions {
            let here = context.replica(partition);
            if here.and_then(|here| here.change_now(|core| core.unlock_at_once(txn))) != Some(true) {
                tell(context, partition, txn, LockAsk::Release);
            }
        }
    }
}
