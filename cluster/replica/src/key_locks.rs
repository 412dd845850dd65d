//! Key locks at the partition's leader. A waiter gets its response when the lock is granted. Its node is
//! notified of its blockers, for deadlock detection.
//!
//! ```text
//! first request of a term ──▶ gather: ask all nodes for their locks; requests wait ──▶ known: grant locks
//! ```
//!
//! A grant is reported under the same condition as a read: with a lease, or after a majority has confirmed the leader.
//!
//! The gathering ends only after the locks of the nodes that do not answer are [revoked](trandb_cluster::txn::Revocations).

use super::lock_checks::LockChecks;
use super::responses::{LeaderResponse, LockOperation, LockResponse, Refusal, Reply};
use super::wait_reports::{WaitChange, WaitReports};
use super::writes::Batch;
use super::{Caller, Effects, Now, Replica};
use std::collections::BTreeMap;
use std::time::Duration;
use trandb_cluster::command::Write;
use trandb_cluster::error::Error;
use trandb_cluster::key::EncodedKey;
use trandb_cluster::timestamp::Timestamp;
use trandb_cluster::txn::{
    Grant, HeldLock, KeyLock, KeyOutcome, LOCK_WAITERS_MAX, LockEvent, LockMode, LockSpans, LockedValue,
    Locks, TxnId,
};

#[derive(Debug)]
struct Waiter<C> {
    caller: C,
    accepts_pending: bool,
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct KeyLocks<C> {
    /// The term that the locks belong to; none before its first request.
    pub(crate) term: Option<u64>,
    /// While locks are being gathered, the requests that wait for the result.
    gathering: Option<Vec<(TxnId, LockOperation, C)>>,
    pub(crate) core: Locks,
    pub(crate) checks: LockChecks,
    waiting: BTreeMap<(EncodedKey, TxnId), Waiter<C>>,
    reports: WaitReports,
    /// The number of grants in this term.
    grants: u64,
    /// Grants of this turn.
    granted: Vec<(C, LockResponse)>,
    /// Grants of earlier turns that wait for a majority to confirm the leader, and since when.
    unconfirmed: Vec<(Duration, C, LockResponse)>,
}

impl<C> Default for KeyLocks<C> {
    fn default() -> Self {
        Self {
            term: None,
            gathering: None,
            core: Locks::default(),
            checks: LockChecks::default(),
            waiting: BTreeMap::new(),
            reports: WaitReports::default(),
            grants: 0,
            granted: Vec::new(),
            unconfirmed: Vec::new(),
        }
    }
}

impl<C> KeyLocks<C> {
    /// Numbers a grant of `count` keys.
    fn grant(&mut self, count: usize) -> LockResponse {
        self.grants += 1;
        LockResponse::Granted { count, term: self.term.unwrap_or_default(), serial: self.grants }
    }

    fn early_grant(&mut self) -> Grant {
        self.grants += 1;
        Grant { term: self.term.unwrap_or_default(), serial: self.grants, is_early: true }
    }

    pub(crate) fn next_due(&self) -> Option<Duration> {
        // Without waiters, holders are checked once per tick.
        if self.waiting.is_empty() {
            return None;
        }
        let timeout = self.core.next_timeout_ms().map(|ms| Duration::from_millis(ms + 1));
        [timeout, Some(self.checks.due), self.reports.next_due()].into_iter().flatten().min()
    }

    pub(crate) fn awaits_majority(&self) -> bool {
        !self.unconfirmed.is_empty()
    }

    pub(crate) fn held(&self) -> usize {
        self.core.held()
    }
}

/// Notifies a waiter that its own transaction has canceled the wait. Without a response it would retry.
fn end_wait<C>(waiter: Option<Waiter<C>>, effects: &mut Effects<C>) {
    if let Some(Waiter { caller, .. }) = waiter {
        effects.answer(caller, Reply::Lock(LeaderResponse::Done(LockResponse::Done)));
    }
}

impl<C: Caller> Replica<C> {
    fn knows_locks(&self) -> bool {
        self.state.is_serving()
            && self.leads().is_ok()
            && self.locks.term == Some(self.group.term())
            && self.locks.gathering.is_none()
    }

    /// Whether locks may be granted without a turn. A sleeping replica needs one, to resume the ticks that check their holders.
    fn may_lock_inline(&self) -> bool {
        self.knows_locks() && !self.group.sleeps()
    }

    pub(crate) fn lock(
        &mut self,
        txn: TxnId,
        operation: LockOperation,
        caller: C,
        now: &Now,
        effects: &mut Effects<C>,
    ) {
        self.forget_old_locks(effects);
        if let Err(leader) = self.leads() {
            return effects.answer(caller, Reply::Lock(LeaderResponse::NotLeader { leader }));
        }
        if !self.state.is_serving() {
            return effects.answer(caller, Reply::Lock(Refusal::Moved.answer()));
        }
        if self.locks.term.is_none() {
            self.locks.term = Some(self.group.term());
            self.locks.gathering = Some(Vec::new());
            self.locks.checks.due = now.time;
            effects.gather_locks = self.locks.term;
        }
        match &mut self.locks.gathering {
            None => self.answer_lock(txn, operation, caller, now, effects),
            Some(early) if early.len() < LOCK_WAITERS_MAX => early.push((txn, operation, caller)),
            Some(_) => {
                let error = Error::overloaded(format!(
                    "{LOCK_WAITERS_MAX} requests wait for the new leader of {}, the limit",
                    self.id
                ));
                effects.answer(caller, Reply::Lock(LeaderResponse::Failed(error)));
            }
        }
    }

    pub(crate) fn locks_gathered(
        &mut self,
        term: u64,
        locks: Vec<HeldLock>,
        spans: Vec<(TxnId, LockSpans)>,
        now: &Now,
        effects: &mut Effects<C>,
    ) {
        let Some(early) = self.locks.gathering.take_if(|_| self.locks.term == Some(term)) else { return };
        for (txn, key, mode) in locks {
            self.locks.core.restore(&key, txn, mode, now.time.as_millis() as u64);
        }
        for (txn, spans) in spans {
            self.locks.core.set_spans(txn, spans, now.time.as_millis() as u64);
        }
        for (txn, operation, caller) in early {
            self.lock(txn, operation, caller, now, effects);
        }
    }

    fn answer_lock(
        &mut self,
        txn: TxnId,
        operation: LockOperation,
        caller: C,
        now: &Now,
        effects: &mut Effects<C>,
    ) {
        let now_ms = now.time.as_millis() as u64;
        let mut answer = LeaderResponse::Done(LockResponse::Done);
        let mut events = Vec::new();
        match operation {
            LockOperation::Lock { key, mode, within_ms, keep_ms, accepts_pending } => {
                match self.locks.core.acquire(&key, txn, mode, now_ms, now_ms + within_ms) {
                    Ok(events) => {
                        self.locks.core.keep_place(&key, txn, keep_ms);
                        match self.locks.waiting.insert((key, txn), Waiter { caller, accepts_pending }) {
                            None => self.locks.reports.begin(txn, now.time),
                            earlier => end_wait(earlier, effects),
                        }
                        return self.lock_events(events, effects);
                    }
                    Err(error) => answer = LeaderResponse::Failed(error),
                }
            }
            LockOperation::Free { keys, mode } => {
                let grant = self.take_free(txn, &keys, mode, now.time);
                return self.locks.granted.push((caller, grant));
            }
            LockOperation::Lower(keys) => {
                for (key, mode) in keys {
                    events.extend(self.locks.core.lower(&key, txn, mode));
                    end_wait(self.locks.waiting.remove(&(key, txn)), effects);
                }
            }
            LockOperation::GiveUp { key } => {
                events = self.locks.core.give_up(&key, txn);
                end_wait(self.locks.waiting.remove(&(key, txn)), effects);
            }
            LockOperation::Release => self.release_locks(txn, effects),
            LockOperation::Spans(spans) => events = self.locks.core.set_spans(txn, spans, now_ms),
            LockOperation::Confirm { keys, blocker } => {
                // A deposed leader's queues are stale, so this response waits like a grant.
                if let Some(ticket) =
                    keys.iter().find_map(|key| self.locks.core.ticket_behind(key, txn, blocker))
                {
                    return self.locks.granted.push((caller, LockResponse::Waiting(ticket)));
                }
            }
        }
        self.lock_events(events, effects);
        effects.answer(caller, Reply::Lock(answer));
    }

    /// Releases all locks of a transaction, and ends its waits.
    pub(crate) fn release_locks(&mut self, txn: TxnId, effects: &mut Effects<C>) {
        let events = self.locks.core.release(txn);
        for (_, waiter) in self.locks.waiting.extract_if(.., |(_, waiter), _| *waiter == txn) {
            end_wait(Some(waiter), effects);
        }
        self.lock_events(events, effects);
    }

    /// Acquires the locks of keys in order, up to the first one that is not immediately available.
    fn take_free(&mut self, txn: TxnId, keys: &[EncodedKey], mode: LockMode, now: Duration) -> LockResponse {
        let take = |key: &&EncodedKey| self.locks.core.take_free(key, txn, mode, now.as_millis() as u64);
        let count = keys.iter().take_while(take).count();

        // The resolution of a commit may arrive after a request that its client has sent later.
        if let Some(busy) = keys.first().filter(|_| count == 0)
            && self.locks.core.blockers(busy, txn, mode).any(|holder| self.state.holds(holder))
        {
            let prepared = self.state.held().map(|held| held.txn);
            return LockResponse::Committing(
                prepared.filter(|&holder| self.locks.core.has(holder)).collect(),
            );
        }
        self.locks.grant(count)
    }

    /// Grants keys early to their first waiters. A waiter that needs the outcome ends the chain, so it cannot starve.
    fn grant_early(&mut self, now: &Now, effects: &mut Effects<C>) {
        for key in self.locks.core.take_changed_queues() {
            let Some((txn, mode)) = self.locks.core.first_waiter(&key) else { continue };
            let place = (key, txn);
            if self.locks.waiting.get(&place).is_some_and(|waiter| waiter.accepts_pending)
                && let Some(value) = self.pending_value(&place.0, txn, mode, now.time)
                && let Some(Waiter { caller, .. }) = self.locks.waiting.remove(&place)
            {
                effects.lock_waits.extend(self.locks.reports.granted(txn, &place.0, self.me));
                let response = LockResponse::Early {
                    grant: self.locks.early_grant(),
                    found: LockedValue::pending(value),
                };
                self.locks.granted.push((caller, response));
                let events = self.locks.core.grant_early(&place.0, txn, mode, now.time.as_millis() as u64);
                self.lock_events(events, effects);
            }
        }
    }

    /// Reports grants if leadership is confirmed, and otherwise asks a majority. A deposed leader would
    /// confirm a lock that its successor has granted to another transaction.
    pub(crate) fn report_grants(&mut self, now: &Now, effects: &mut Effects<C>) {
        self.grant_early(now, effects);
        if self.locks.granted.is_empty() && self.locks.unconfirmed.is_empty() {
            return;
        }
        self.forget_old_locks(effects);
        let has_lease = self.group.has_lease(now.time, now.lease);
        let acked_at = self.group.majority_acked_at(now.time);
        let is_cut_off = self.group.is_cut_off(now.time);
        let granted = std::mem::take(&mut self.locks.granted);
        let granted = granted.into_iter().map(|(caller, grant)| (now.time, caller, grant));
        for (since, caller, grant) in std::mem::take(&mut self.locks.unconfirmed).into_iter().chain(granted) {
            if has_lease || acked_at >= Some(since) {
                effects.answer(caller, Reply::Lock(LeaderResponse::Done(grant)));
            } else if is_cut_off {
                effects.answer(caller, Reply::Lock(self.cut_off().answer()));
            } else {
                if self.locks.unconfirmed.last().is_none_or(|(last, ..)| *last < since) && since == now.time {
                    effects.confirmations += 1;
                    self.group.confirm_asleep(now.time);
                    self.group.confirm_leadership();
                }
                self.locks.unconfirmed.push((since, caller, grant));
            }
        }
    }

    /// Executes a [`LockOperation::Free`] without a turn. None if this replica has no lease, or has to gather the locks first.
    pub fn lock_inline(
        &mut self,
        txn: TxnId,
        keys: &[EncodedKey],
        mode: LockMode,
        now: Duration,
        lease: Duration,
    ) -> Option<LockResponse> {
        (self.may_lock_inline() && self.group.has_lease(now, lease))
            .then(|| self.take_free(txn, keys, mode, now))
    }

    /// Locks and reads keys without a turn, up to the first one for which either would have to wait. See [`Self::read_locked`].
    pub fn lock_and_read_inline(
        &mut self,
        txn: TxnId,
        keys: &[KeyLock],
        floor: Timestamp,
        now: Duration,
        lease: Duration,
    ) -> Vec<KeyOutcome> {
        let Some(grant) = self.begin_inline_grant(now, lease) else { return Vec::new() };
        keys.iter().map_while(|lock| self.lock_key_inline((txn, grant), lock, floor, now)).collect()
    }

    /// The grant for the following calls of [`Self::lock_key_inline`], if locks need no turn now.
    pub fn begin_inline_grant(&mut self, now: Duration, lease: Duration) -> Option<Grant> {
        (self.may_lock_inline() && self.leads_with_lease(now, lease)).then(|| {
            self.locks.grants += 1;
            Grant::new(self.group.term(), self.locks.grants)
        })
    }

    /// Locks and reads a key, unless either would have to wait.
    pub fn lock_key_inline(
        &mut self,
        (txn, grant): (TxnId, Grant),
        lock: &KeyLock,
        floor: Timestamp,
        now: Duration,
    ) -> Option<KeyOutcome> {
        let Some(found) = self.settled_value(&lock.key, floor) else {
            return self.lock_early_inline(txn, lock, now);
        };
        let is_kept = lock.is_kept(&found);
        // For a lock that is not kept, another holder may be about to change the key. Weakening one's own lock needs a turn.
        let is_done = match is_kept {
            true => self.locks.core.take_free(&lock.key, txn, lock.mode, now.as_millis() as u64),
            false => !self.locks.core.is_locked_besides(&lock.key, Some(txn)),
        };
        match is_done {
            true => Some(KeyOutcome { grant: is_kept.then_some((self.id, grant)), found: Some(found) }),
            false => self.lock_early_inline(txn, lock, now),
        }
    }

    /// Grants a key early, if no other transaction waits for it.
    fn lock_early_inline(&mut self, txn: TxnId, lock: &KeyLock, now: Duration) -> Option<KeyOutcome> {
        if !lock.accepts_pending || self.locks.core.first_waiter(&lock.key).is_some() {
            return None;
        }
        let found = LockedValue::pending(self.pending_value(&lock.key, txn, lock.mode, now)?);
        self.locks.core.grant_early(&lock.key, txn, lock.mode, now.as_millis() as u64);
        Some(KeyOutcome { grant: Some((self.id, self.locks.early_grant())), found: Some(found) })
    }

    /// Executes a [`LockOperation::Release`] without a turn. Returns false, with no effect, if the locks are not gathered or there are waiters.
    pub fn unlock_inline(&mut self, txn: TxnId) -> bool {
        let may = self.knows_locks() && !self.locks.core.has_waiters(txn);
        if may {
            self.locks.core.release(txn);
        }
        may
    }

    /// Carries out [`Write::unless_locked`] for a batch that has its timestamps. A transaction that locks a key later waits for the
    /// write before it reads.
    pub(crate) fn refuse_locked(&self, batch: &mut Batch<C>, effects: &mut Effects<C>) {
        let Batch::Writes(callers) = batch else { return };
        let gives_way = |write: &Write| {
            write.unless_locked && (!self.knows_locks() || self.locks.core.is_locked(&write.key))
        };
        for caller in callers.extract_if(.., |caller| caller.writes.iter().any(gives_way)) {
            caller.refuse(
                &Refusal::Failed(Error::condition_failed("a transaction may have locked the key")),
                effects,
            );
        }
    }

    fn lock_events(&mut self, events: Vec<LockEvent>, effects: &mut Effects<C>) {
        for event in events {
            match event {
                LockEvent::Granted { key, txn } => {
                    effects.lock_waits.extend(self.locks.reports.granted(txn, &key, self.me));
                    if let Some(Waiter { caller, .. }) = self.locks.waiting.remove(&(key, txn)) {
                        let grant = self.locks.grant(1);
                        self.locks.granted.push((caller, grant));
                    }
                }
                LockEvent::TimedOut { key, txn, holder } => {
                    if let Some(Waiter { caller, .. }) = self.locks.waiting.remove(&(key, txn)) {
                        effects.answer(
                            caller,
                            Reply::Lock(LeaderResponse::Done(LockResponse::TimedOut { holder })),
                        );
                    }
                }
                LockEvent::Behind { txn, behind, tickets } => {
                    let report = self.locks.reports.update((txn, behind, tickets), self.me);
                    effects.lock_waits.extend(report.map(WaitChange::from));
                }
            }
        }
    }

    /// Discards the locks after this replica has lost leadership. Their waiters retry at the next leader.
    pub(crate) fn forget_old_locks(&mut self, effects: &mut Effects<C>) {
        if self
            .locks
            .term
            .is_none_or(|term| term == self.group.term() && self.leads().is_ok() && self.state.is_serving())
        {
            return;
        }
        let KeyLocks { gathering, waiting, granted, unconfirmed, .. } = std::mem::take(&mut self.locks);
        let refusal = if self.state.is_serving() {
            Refusal::NotLeader(self.leads().err().flatten())
        } else {
            Refusal::Moved
        };
        let callers = (waiting.into_values().map(|waiter| waiter.caller))
            .chain(gathering.into_iter().flatten().map(|(.., caller)| caller))
            .chain(granted.into_iter().map(|(caller, _)| caller))
            .chain(unconfirmed.into_iter().map(|(_, caller, _)| caller));
        for caller in callers {
            effects.answer(caller, Reply::Lock(refusal.answer()));
        }
    }

    /// Times out overdue waits, and checks the holders.
    pub(crate) fn expire_locks(&mut self, now: &Now, effects: &mut Effects<C>) {
        self.check_holders(None, now, effects);
        let events = self.locks.core.end_waits(now.time.as_millis() as u64);
        self.lock_events(events, effects);

        let KeyLocks { reports, core, .. } = &mut self.locks;
        let due = reports.take_due(now.time).filter(|(txn, ..)| core.is_waiting(*txn));
        effects.lock_waits.extend(due.map(WaitChange::from));
    }
}
