//! Executes a [`KeyLockRequest`]: evaluates its condition, takes its locks and reads their keys.
//!
//! It runs on the node that leads the keys, where each of these steps is local. On any other node it is still correct, and takes a round
//! trip for each step. It records nothing about the transaction: that is for the coordinator's node (`mod.rs`).

use super::Locks;
use crate::context::find_deadlocks;
use crate::kv::{no_map, restore_value};
use crate::mailboxes::{DeadlockCall, LockOperation, LockResponse};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;
use trandb_api::boxed;
use trandb_backend::RequestContext;
use trandb_cluster::reshape::is_moved;
use trandb_cluster::txn::{
    Grant, KeyLock, KeyLockRequest, KeyOutcome, LockReply, LockedValue, RowCondition, SeenRows, Tickets,
    WhenBusy,
};
use trandb_cluster::wire::Versioned;
use trandb_cluster::{EncodedKey, Error, ErrorCode, PartitionId, Timestamp, TxnId};

/// The bounds of how much earlier than its caller a waiter gives up, so that the response still arrives in time.
pub(super) const MARGIN: Duration = Duration::from_millis(50);
const MARGIN_MAX: Duration = Duration::from_millis(200);

/// How long a transaction keeps its place in a lock's queue after a limited wait, besides the round trip that it needs to ask again.
const PLACE_KEPT: Duration = Duration::from_millis(100);

/// How long a transaction keeps its place after a client's request timed out. Covers the `Retry-After` pause.
pub(super) const REQUEUE_MAX: Duration = Duration::from_secs(3);

impl Locks<'_> {
    /// See the [module](self).
    ///
    /// # Errors
    /// Those of reads, and `unavailable` if [`WhenBusy::Queue`] reaches the deadline.
    pub(crate) async fn grant_locks(
        self,
        request: &KeyLockRequest,
        context: &RequestContext,
    ) -> Result<LockReply, Error> {
        match &request.condition {
            None => self.lock_and_read(request, &request.keys, (request.when_busy, false), context).await,
            Some(condition) => boxed(|| self.lock_rows(request, condition, context)).await,
        }
    }

    async fn lock_rows(
        self,
        request: &KeyLockRequest,
        RowCondition { snapshot, tries_latest, filter }: &RowCondition,
        context: &RequestContext,
    ) -> Result<LockReply, Error> {
        let locks = &request.keys;
        let read = |at| self.kv.read_values(locks.iter().map(move |lock| (lock.key.clone(), at)), context);
        if *tries_latest {
            if filter.is_some() {
                let values = read(None).await?;
                if !self.passes_filter(locks, &values, filter.as_ref()).await.contains(&true) {
                    let seen = Some(SeenRows { at: None, values });
                    return Ok(LockReply { seen, ..LockReply::nothing(locks.len()) });
                }
            }
            let reply = self.lock_and_read(request, locks, (WhenBusy::Stop, false), context).await?;
            if reply.is_complete() {
                return Ok(reply);
            }
        }

        // Only a snapshot shows whether the statement has to wait, and afterwards how its row has changed.
        tracing::debug!(txn = %request.txn, "a lock request filters its rows on a snapshot");
        let at = match snapshot {
            // A snapshot would wait for the commits that the request can follow.
            _ if *tries_latest && locks.iter().all(|lock| lock.accepts_pending) => None,
            Some(at) => Some(*at),
            None => Some(self.kv.timestamp(context).await?),
        };
        let values = read(at).await?;
        let passing = self.passes_filter(locks, &values, filter.as_ref()).await;

        // Other requests wait in the order of their partitions too, so two statements on the same rows do not deadlock.
        let mut order: Vec<usize> = (0..locks.len()).filter(|&position| passing[position]).collect();
        order.sort_by_key(|&position| self.kv.partition_of(&locks[position].key));
        let wanted: Vec<KeyLock> = order.iter().map(|&position| locks[position].clone()).collect();
        let reply = self.lock_and_read(request, &wanted, (request.when_busy, at.is_none()), context).await?;

        let mut keys = vec![KeyOutcome::default(); locks.len()];
        order.into_iter().zip(reply.keys).for_each(|(position, outcome)| keys[position] = outcome);
        Ok(LockReply { keys, seen: Some(SeenRows { at, values }), ..reply })
    }

    /// Which keys have a row that passes the filter. If the filter fails, none do: the session evaluates it again and reports the error.
    async fn passes_filter(
        self,
        locks: &[KeyLock],
        values: &[Option<Versioned>],
        filter: Option<&Bytes>,
    ) -> Vec<bool> {
        let Some(filter) = filter else { return values.iter().map(Option::is_some).collect() };
        let rows = locks.iter().zip(values);
        let rows =
            rows.filter_map(|(lock, found)| Some((lock.key.user_key(), found.as_ref()?.value.clone())));
        let results =
            self.context.sql.filter_rows(self.kv.backend(self.kv.principal), filter.clone(), rows.collect());
        let mut results = results.await.unwrap_or_default().into_iter();
        values.iter().map(|value| value.is_some() && results.next() == Some(true)).collect()
    }

    /// Takes locks in order, and then reads the keys that did not come with a value. With `is_busy`, the first key has just been found busy.
    async fn lock_and_read(
        self,
        request: &KeyLockRequest,
        locks: &[KeyLock],
        (when_busy, mut is_busy): (WhenBusy, bool),
        context: &RequestContext,
    ) -> Result<LockReply, Error> {
        let (until, mut missing) = match when_busy {
            WhenBusy::Wait { ms, .. } => (Some(Instant::now() + Duration::from_millis(ms)), usize::MAX),
            WhenBusy::Skip(count) => (None, count),
            WhenBusy::Stop | WhenBusy::Queue => (None, usize::MAX),
        };
        let (txn, floor, mut reply) = (request.txn, request.floor, LockReply::default());
        let (may_wait, mut probed) =
            (matches!(request.when_busy, WhenBusy::Wait { .. } | WhenBusy::Queue), Vec::new());
        while missing > 0
            && let rest @ [first, ..] = &locks[reply.keys.len()..]
        {
            let partition = self.kv.partition_of(&first.key).ok_or_else(no_map)?;
            let is_there = |lock: &&KeyLock| self.kv.partition_of(&lock.key) == Some(partition);
            let run = &rest[..1 + rest[1..].iter().take(missing - 1).take_while(is_there).count()];
            let mut committing = Vec::new();
            let waits = matches!(when_busy, WhenBusy::Wait { .. } | WhenBusy::Queue);
            let mut taken = match std::mem::take(&mut is_busy) && waits {
                true => Ok(Vec::new()),
                false => self.take_free(txn, partition, run, floor, &mut committing, context).await,
            };
            if !committing.is_empty() && !may_wait && !probed.contains(&partition) {
                // A transaction whose commit has returned must not make a key look busy.
                probed.push(partition);
                if boxed(|| self.release_ended(partition, committing, context)).await {
                    continue;
                }
            }
            if waits && taken.as_ref().is_ok_and(Vec::is_empty) {
                // A transaction waits for one lock at a time, so that deadlocks can be found.
                let began = Instant::now();
                let outcome = boxed(|| self.wait_for_lock(txn, partition, first, until, context)).await;
                reply.waits.push((first.key.clone(), began.elapsed().as_micros() as u64));
                if outcome.as_ref().map_or_else(is_moved, |granted| granted.is_some() && rest.len() > 1) {
                    self.remove_edges(txn);
                }
                taken = outcome.map(Vec::from_iter);
            }
            match taken {
                Err(error) if is_moved(&error) => drop(self.kv.map_without(partition, context).await?),
                Err(error) => return Err(error),
                Ok(taken) if !taken.is_empty() => {
                    missing -= taken.iter().filter(|outcome| outcome.grant.is_some()).count();
                    reply.keys.extend(taken);
                }
                Ok(_) if matches!(when_busy, WhenBusy::Skip(_)) => reply.keys.push(KeyOutcome::default()),
                Ok(_) => {
                    reply.keys.resize(locks.len(), KeyOutcome::default());
                    return Ok(LockReply { has_timed_out: waits, ..reply });
                }
            }
        }

        if reply.keys.iter().any(|outcome| outcome.grant.is_some() && outcome.found.is_none()) {
            boxed(|| self.read_granted(txn, locks, &mut reply, floor, context)).await?;
        }
        Ok(reply)
    }

    /// Follows a wait if the request goes on. The waiter's node keeps its edges until the response, and they must not close a cycle meanwhile.
    fn remove_edges(self, txn: TxnId) {
        find_deadlocks(
            self.context,
            DeadlockCall::Waits { txn, behind: Vec::new(), tickets: Tickets::default() },
        );
    }

    /// Locks and reads the first keys of a partition that this node leads, as far as that needs no waiting.
    pub(super) fn grant_inline(
        self,
        txn: TxnId,
        partition: PartitionId,
        locks: &[KeyLock],
        floor: Timestamp,
    ) -> Result<Vec<KeyOutcome>, Error> {
        let context = self.context;
        let Some(replica) = context.replicas.get(partition) else { return Ok(Vec::new()) };
        let (now, lease) = (context.time.now(), context.granted_lease());
        let outcomes = replica.change_now(|core| core.lock_and_read_inline(txn, locks, floor, now, lease));
        let mut outcomes = outcomes.unwrap_or_default();
        if !outcomes.is_empty() {
            replica.load().read(outcomes.len(), locks.first().map(|lock| &lock.key));
        }
        for (lock, outcome) in locks.iter().zip(&mut outcomes) {
            let value = outcome.found.as_mut().and_then(|found| found.value.as_mut());
            value.map_or(Ok(()), |value| restore_value(lock.key.keyspace(), value))?;
        }
        Ok(outcomes)
    }

    /// Locks the first keys of a partition without waiting for other transactions. None of them if the very first is busy.
    /// `committing` gets the holders of a [`LockResponse::Committing`].
    async fn take_free(
        self,
        txn: TxnId,
        partition: PartitionId,
        locks: &[KeyLock],
        floor: Timestamp,
        committing: &mut Vec<TxnId>,
        context: &RequestContext,
    ) -> Result<Vec<KeyOutcome>, Error> {
        let outcomes = self.grant_inline(txn, partition, locks, floor)?;
        if !outcomes.is_empty() {
            return Ok(outcomes);
        }
        let mode = locks[0].mode;
        let keys: Vec<EncodedKey> =
            locks.iter().take_while(|lock| lock.mode == mode).map(|lock| lock.key.clone()).collect();
        let (wanted, now, lease) = (keys.len(), self.context.time.now(), self.context.granted_lease());
        let local = self.context.replicas.get(partition);
        let response = match local
            .and_then(|local| local.change_now(|core| core.lock_inline(txn, &keys, mode, now, lease))?)
        {
            Some(response) => response,
            None => {
                Box::pin(self.kv.lock_call(partition, txn, &LockOperation::Free { keys, mode }, context))
                    .await?
            }
        };
        match response {
            LockResponse::Granted { count, term, serial } if count <= wanted => {
                Ok(vec![outcome_without_value(partition, Grant::new(term, serial)); count])
            }
            LockResponse::Committing(holders) => {
                *committing = holders;
                Ok(Vec::new())
            }
            _ => Err(Error::unexpected_response()),
        }
    }

    /// Waits for a lock. None if `until` comes first, or the transaction gives up the wait. Without `until`, it keeps its place for
    /// [`REQUEUE_MAX`] after the deadline.
    async fn wait_for_lock(
        self,
        txn: TxnId,
        partition: PartitionId,
        KeyLock { key, mode, accepts_pending, .. }: &KeyLock,
        until: Option<Instant>,
        context: &RequestContext,
    ) -> Result<Option<KeyOutcome>, Error> {
        let began = Instant::now();
        let (left, round_trip) =
            (context.deadline.saturating_duration_since(began), self.context.hub.round_trip());
        // A late response would blame the leader for a key that is only locked.
        let within = left.saturating_sub((left / 5).clamp(MARGIN, MARGIN_MAX) + round_trip);
        let kept = PLACE_KEPT + round_trip;
        let within = until.map_or(within, |until| within.min(until.saturating_duration_since(began) + kept));
        let keep_ms = if until.is_none() { REQUEUE_MAX.as_millis() as u64 } else { 0 };
        let message = LockOperation::Lock {
            key: key.clone(),
            mode: *mode,
            within_ms: within.as_millis() as u64,
            keep_ms,
            accepts_pending: *accepts_pending,
        };
        let leader_wait = Duration::from_millis(self.context.live.get().limits.leader_wait_ms);
        let waiting = async {
            loop {
                let requested_at = Instant::now();
                match self.kv.lock_call(partition, txn, &message, context).await {
                    // The leader has changed, and the call has used up its time for finding the next one in the queue.
                    Err(error)
                        if until.is_some()
                            && error.code == ErrorCode::Unavailable
                            && requested_at.elapsed() > leader_wait + MARGIN => {}
                    response => return response,
                }
            }
        };
        let response = tokio::select! {
            biased;
            response = waiting => response?,
            () = tokio::time::sleep_until(until.unwrap_or(began)), if until.is_some() => return Ok(None),
        };
        match response {
            LockResponse::Granted { term, serial, .. } => {
                Ok(Some(outcome_without_value(partition, Grant::new(term, serial))))
            }
            LockResponse::Early { grant, mut found } => {
                found.value.as_mut().map_or(Ok(()), |value| restore_value(key.keyspace(), value))?;
                Ok(Some(KeyOutcome { grant: Some((partition, grant)), found: Some(found) }))
            }
            LockResponse::TimedOut { holder } if until.is_none() => {
                tracing::debug!(%txn, %holder, "a key's lock was not had in time");
                let key = key.user_key();
                let key = key.escape_ascii();
                Err(Error::unavailable(format!("the key {key} is locked by transaction {holder}")))
            }
            LockResponse::TimedOut { .. } | LockResponse::Done => Ok(None),
            LockResponse::Committing(_) | LockResponse::Waiting(_) => Err(Error::unexpected_response()),
        }
    }

    /// Reads the keys that were locked without a value, and releases the locks that turn out to be unwanted.
    async fn read_granted(
        self,
        txn: TxnId,
        locks: &[KeyLock],
        LockReply { keys: outcomes, waits, .. }: &mut LockReply,
        floor: Timestamp,
        context: &RequestContext,
    ) -> Result<(), Error> {
        let mut unread = Vec::new();
        for (lock, outcome) in locks.iter().zip(outcomes.iter_mut()) {
            if let KeyOutcome { grant: Some((partition, _)), found: found @ None } = outcome {
                *found = self.read_locked_local(*partition, &lock.key, floor)?;
                if found.is_none() {
                    unread.push((&lock.key, found));
                }
            }
        }
        if !unread.is_empty() {
            if !waits.is_empty() {
                self.remove_edges(txn);
            }
            tracing::debug!(%txn, "locked keys are read at a new timestamp");
            let since = self.kv.timestamp(context).await?;
            let keys: Vec<_> = unread.iter().map(|(key, _)| (EncodedKey::clone(key), Some(since))).collect();
            for ((_, found), value) in unread.into_iter().zip(self.kv.read_values(keys, context).await?) {
                *found = Some(LockedValue::new(value, since));
            }
        }

        let mut unwanted: BTreeMap<PartitionId, Vec<_>> = BTreeMap::new();
        for (lock, KeyOutcome { grant, found }) in locks.iter().zip(outcomes) {
            if let Some((partition, _)) =
                grant.take_if(|_| found.as_ref().is_some_and(|found| !lock.is_kept(found)))
            {
                unwanted.entry(partition).or_default().push((lock.key.clone(), lock.held));
            }
        }
        for (partition, keys) in unwanted {
            // If the request does not reach the leader, the locks stay until the transaction ends.
            let _ = self.kv.lock_call(partition, txn, &LockOperation::Lower(keys), context).await;
        }
        Ok(())
    }

    fn read_locked_local(
        self,
        partition: PartitionId,
        key: &EncodedKey,
        floor: Timestamp,
    ) -> Result<Option<LockedValue>, Error> {
        let (now, lease) = (self.context.time.now(), self.context.granted_lease());
        let Some(replica) = self.context.replicas.get(partition) else { return Ok(None) };
        let Some(mut found) = replica.core_now(|core| core.read_locked(key, floor, now, lease)).flatten()
        else {
            return Ok(None);
        };
        replica.load().read(1, Some(key));
        found.value.as_mut().map_or(Ok(()), |value| restore_value(key.keyspace(), value))?;
        Ok(Some(found))
    }
}

fn outcome_without_value(partition: PartitionId, grant: Grant) -> KeyOutcome {
    KeyOutcome { grant: Some((partition, grant)), found: None }
}
