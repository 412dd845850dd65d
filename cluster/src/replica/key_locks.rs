//! Key locks at the partition's leader. Those who wait are answered when their turn has come, and their coordinators' nodes are
//! told whom they wait behind, which is how deadlocks are found.
//!
//! Locks end with leadership. That is safe: a transaction that relied on one is checked when it commits.

use super::answer::{Answer, LockAnswer, LockAsk, Refusal, Reply};
use super::{Caller, Effects, Now, Replica};
use crate::key::EncodedKey;
use crate::txn::{Asked, LockEvent, Locks, TxnId};
use std::collections::BTreeMap;
use std::time::Duration;

/// See the [module](self).
#[derive(Debug)]
pub(super) struct KeyLocks<C> {
    core: Locks,
    waiting: BTreeMap<(EncodedKey, TxnId), C>,
}

impl<C> Default for KeyLocks<C> {
    fn default() -> Self {
        Self { core: Locks::default(), waiting: BTreeMap::new() }
    }
}

impl<C> KeyLocks<C> {
    pub(super) fn next_due(&self) -> Option<Duration> {
        // Leases are looked at once per tick.
        if self.waiting.is_empty() {
            None
        } else {
            self.core.next_due_ms().map(|ms| Duration::from_millis(ms + 1))
        }
    }

    /// Takes the locks of keys in order, up to the first one that another transaction holds. Answers how many.
    fn take_free(&mut self, txn: TxnId, keys: &[EncodedKey], now: Duration) -> usize {
        keys.iter().take_while(|key| self.core.take_free(key, txn, now.as_millis() as u64)).count()
    }

    pub(super) fn held(&self) -> usize {
        self.core.held()
    }
}

impl<C: Caller> Replica<C> {
    pub(super) fn lock(&mut self, txn: TxnId, ask: LockAsk, caller: C, now: &Now, effects: &mut Effects<C>) {
        if let Err(leader) = self.leads() {
            effects.answer(caller, Reply::Lock(Answer::NotLeader { leader }));
            return;
        }
        let now_ms = now.time.as_millis() as u64;
        let done = Reply::Lock(Answer::Done(LockAnswer::Done));
        match ask {
            LockAsk::Lock { key, within_ms } => {
                match self.locks.core.ask(&key, txn, now_ms, now_ms + within_ms) {
                    Ok(Asked::Granted) => {
                        effects.answer(caller, Reply::Lock(Answer::Done(LockAnswer::Granted)))
                    }
                    Ok(Asked::Behind(behind)) => {
                        // If it asked before, that question ends here.
                        drop(self.locks.waiting.insert((key, txn), caller));
                        effects.lock_waits.push((txn, behind));
                    }
                    Err(error) => effects.answer(caller, Reply::Lock(Answer::Failed(error))),
                }
            }
            LockAsk::Free { keys } => {
                let taken = self.locks.take_free(txn, &keys, now.time);
                effects.answer(caller, Reply::Lock(Answer::Done(LockAnswer::Upto(taken as u32))));
            }
            LockAsk::GiveUp { key } => {
                let events = self.locks.core.give_up(&key, txn);
                self.locks.waiting.remove(&(key, txn));
                self.lock_events(events, effects);
                effects.answer(caller, done);
            }
            LockAsk::Release => {
                let events = self.locks.core.release(txn);
                self.lock_events(events, effects);
                effects.answer(caller, done);
            }
            LockAsk::Keep => {
                self.locks.core.keep(txn, now_ms);
                effects.answer(caller, done);
            }
        }
    }

    /// Does a [`LockAsk::Free`] without a turn. None if this replica does not lead.
    pub fn lock_at_once(&mut self, txn: TxnId, keys: &[EncodedKey], now: Duration) -> Option<usize> {
        self.leads().ok().map(|()| self.locks.take_free(txn, keys, now))
    }

    /// Does a [`LockAsk::Release`] without a turn. False, and nothing is done, if this replica does not lead or a waiter has to be answered.
    pub fn unlock_at_once(&mut self, txn: TxnId) -> bool {
        let may = self.leads().is_ok() && !self.locks.core.has_waiters(txn);
        if may {
            self.locks.core.release(txn);
        }
        may
    }

    fn lock_events(&mut self, events: Vec<LockEvent>, effects: &mut Effects<C>) {
        for event in events {
            let (key, txn, answer) = match event {
                LockEvent::Granted { key, txn } => (key, txn, LockAnswer::Granted),
                LockEvent::TimedOut { key, txn, holder } => (key, txn, LockAnswer::TimedOut { holder }),
                LockEvent::Behind { txn, behind } => {
                    effects.lock_waits.push((txn, behind));
                    continue;
                }
            };
            if let Some(caller) = self.locks.waiting.remove(&(key, txn)) {
                effects.answer(caller, Reply::Lock(Answer::Done(answer)));
            }
        }
    }

    /// Ends waits and leases that are over; forgets all locks where this replica leads no more.
    pub(super) fn expire_locks(&mut self, now: &Now, effects: &mut Effects<C>) {
        if self.locks.core.is_empty() {
            return;
        }
        if let Err(leader) = self.leads() {
            self.locks.core = Locks::default();
            for (_, caller) in std::mem::take(&mut self.locks.waiting) {
                effects.answer(caller, Reply::Lock(Refusal::NotLeader(leader).answer()));
            }
            return;
        }
        let events = self.locks.core.expire(now.time.as_millis() as u64);
        self.lock_events(events, effects);
    }
}
