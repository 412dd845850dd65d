//! Key locks of one partition, as its leader keeps them.
//!
//! A request is granted as soon as no holder's [mode](LockMode) conflicts with it. Waiters are served in arrival order.
//!
//! Locks are not replicated. They end at their holder's request, or after a [revocation](super::Revocations).
//!
//! A transaction's [spans](LockSpans) stand for a lock on each of their keys. It becomes the holder of such a key when another transaction
//! waits for that, so queues and deadlock detection know only keys. Spans may overlap, and only their coordinators know which of them has
//! locked a key. So all of them become its holders, even in conflicting modes.
//!
//! A key also has conflicting holders after an [early grant](Locks::grant_early). A repeated request of the last one waits for the others.
//!
//! **Caveat:** as in PostgreSQL, a continuous series of overlapping shared locks starves an exclusive waiter.

use super::{LockMode, LockSpans, Tickets, TxnId};
use crate::error::Error;
use crate::key::EncodedKey;
use foldhash::fast::FixedState;
use smallvec::SmallVec;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// How long a node may be silent before it loses its locks, in milliseconds.
pub const LOCK_SILENCE_MS_MAX: u64 = 3_000;

/// Maximum number of lock waiters in one partition. Further requests fail with `overloaded`.
pub const LOCK_WAITERS_MAX: usize = 8_192;

/// The room for locked keys that a partition keeps after a large transaction.
const KEPT_KEYS_MAX: usize = 1024;

/// An event for a transaction that has requested a lock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LockEvent {
    /// It holds the lock now.
    Granted {
        /// The key.
        key: EncodedKey,
        /// The new holder.
        txn: TxnId,
    },
    /// Its wait has timed out.
    TimedOut {
        /// The key.
        key: EncodedKey,
        /// The waiter.
        txn: TxnId,
        /// A transaction that holds the lock.
        holder: TxnId,
    },
    /// The set of transactions that it waits for has changed. [`super::Waits`] uses this to detect deadlocks.
    Behind {
        /// The waiter.
        txn: TxnId,
        /// The transactions that it waits for.
        behind: Vec<TxnId>,
        /// Its place in the queue.
        tickets: Tickets,
    },
}

#[derive(Debug)]
struct Waiter {
    txn: TxnId,
    mode: LockMode,
    /// When its request times out. None once it has.
    timeout_ms: Option<u64>,
    /// When it loses its place.
    until_ms: u64,
    /// The blockers reported in the last [`LockEvent::Behind`].
    behind: Vec<TxnId>,
    tickets: Tickets,
}

impl Waiter {
    fn due_ms(&self) -> u64 {
        self.timeout_ms.unwrap_or(self.until_ms)
    }
}

/// The holders of one key. Nearly all keys have one.
#[derive(Debug, Default)]
struct Holders(SmallVec<[(TxnId, LockMode); 1]>);

impl Holders {
    fn has(&self, txn: TxnId) -> bool {
        self.0.iter().any(|&(holder, _)| holder == txn)
    }

    fn blocking(&self, txn: TxnId, mode: LockMode) -> impl Iterator<Item = TxnId> {
        let blocks = move |&(holder, held)| (holder != txn && mode.conflicts_with(held)).then_some(holder);
        self.0.iter().filter_map(blocks)
    }

    /// Like [`Self::add`]. None if another holder conflicts.
    fn admit(&mut self, txn: TxnId, mode: LockMode) -> Option<bool> {
        let is_free = self.blocking(txn, mode).next().is_none();
        is_free.then(|| self.add(txn, mode))
    }

    /// Adds a holder or raises its mode. Returns whether it is new.
    fn add(&mut self, txn: TxnId, mode: LockMode) -> bool {
        let Some((_, held)) = self.0.iter_mut().find(|(holder, _)| *holder == txn) else {
            self.0.push((txn, mode));
            return true;
        };
        *held = mode.max(*held);
        false
    }
}

/// The requests of one transaction.
#[derive(Debug, Default)]
struct Requests {
    /// The time of the last one.
    last_ms: u64,
    /// The keys that it holds or waits for. It may list a key twice, or one that it has given up.
    keys: Vec<EncodedKey>,
    /// At most so many of them are needless.
    given_up: usize,
}

/// The locks of one partition.
#[derive(Debug, Default)]
pub struct Locks {
    /// Nothing may depend on its order.
    holders: HashMap<EncodedKey, Holders, FixedState>,
    queues: BTreeMap<EncodedKey, Vec<Waiter>>,
    requests: BTreeMap<TxnId, Requests>,
    spans: BTreeMap<TxnId, LockSpans>,
    waiting: usize,
    /// Waiters that have joined a queue so far.
    joined: u64,
    /// See [`Self::take_changed_queues`].
    changed_queues: BTreeSet<EncodedKey>,
}

impl Locks {
    /// Requests a lock, waiting until `until_ms` at most. A transaction that repeats its request keeps its place in the queue.
    ///
    /// # Errors
    /// `overloaded` if there are too many waiters.
    pub fn acquire(
        &mut self,
        key: &EncodedKey,
        txn: TxnId,
        mode: LockMode,
        now_ms: u64,
        until_ms: u64,
    ) -> Result<Vec<LockEvent>, Error> {
        for (holder, held) in self.spans_blocking(key, txn, mode) {
            let is_new = self.holders.entry(key.clone()).or_default().add(holder, held);
            self.remember(is_new.then_some(key), holder, 0);
        }
        if self.take_key(key, txn, mode, now_ms) {
            return Ok(vec![LockEvent::Granted { key: key.clone(), txn }]);
        }
        // The token keeps the tickets of different partitions apart.
        let tickets = Tickets { own: key.token().0.wrapping_add(self.joined), ahead: None };
        let waiter = Waiter { txn, mode, timeout_ms: Some(until_ms), until_ms, behind: Vec::new(), tickets };
        let earlier = self.queues.get_mut(key).into_iter().flatten().find(|other| other.txn == txn);
        let is_new = earlier.is_none() && !self.holders.get(key).is_some_and(|holders| holders.has(txn));
        if let Some(earlier) = earlier {
            *earlier = Waiter { tickets: earlier.tickets, ..waiter };
        } else if self.waiting < LOCK_WAITERS_MAX {
            self.joined += 1;
            self.waiting += 1;
            self.queues.entry(key.clone()).or_default().push(waiter);
        } else {
            return Err(Error::overloaded(format!(
                "{LOCK_WAITERS_MAX} transactions wait for locks in this partition, the limit"
            )));
        }
        self.remember(is_new.then_some(key), txn, now_ms);
        Ok(self.serve(key))
    }

    /// Lets a waiter keep its place for `keep_ms` after its request times out. The lock may be granted to it meanwhile.
    pub fn keep_place(&mut self, key: &EncodedKey, txn: TxnId, keep_ms: u64) {
        if let Some(waiter) = self.queues.get_mut(key).into_iter().flatten().find(|waiter| waiter.txn == txn)
        {
            waiter.until_ms += keep_ms;
        }
    }

    /// Takes a lock unless a holder conflicts. Waiters learn of the new holder from [`Self::end_waits`].
    pub fn take_free(&mut self, key: &EncodedKey, txn: TxnId, mode: LockMode, now_ms: u64) -> bool {
        (self.spans.is_empty() || self.spans_blocking(key, txn, mode).is_empty())
            && self.take_key(key, txn, mode, now_ms)
    }

    /// Adds a holder that [`by_precedence`](super::by_precedence) has returned.
    pub fn restore(&mut self, key: &EncodedKey, txn: TxnId, mode: LockMode, now_ms: u64) {
        let is_new = self.holders.entry(key.clone()).or_default().add(txn, mode);
        self.remember(is_new.then_some(key), txn, now_ms);
    }

    /// Grants a lock although its [blockers](Self::blockers) still hold it, and ends the transaction's wait. Their commits must precede
    /// its own in the log.
    pub fn grant_early(
        &mut self,
        key: &EncodedKey,
        txn: TxnId,
        mode: LockMode,
        now_ms: u64,
    ) -> Vec<LockEvent> {
        self.restore(key, txn, mode, now_ms);
        self.give_up(key, txn)
    }

    /// The first transaction in a key's queue, and the mode that it wants.
    pub fn first_waiter(&self, key: &EncodedKey) -> Option<(TxnId, LockMode)> {
        self.queues.get(key)?.first().map(|waiter| (waiter.txn, waiter.mode))
    }

    /// The keys whose holders or waiters have changed since the last call, and that had waiters then.
    pub fn take_changed_queues(&mut self) -> BTreeSet<EncodedKey> {
        std::mem::take(&mut self.changed_queues)
    }

    /// Counts the queues of a transaction's keys as changed.
    pub fn touch_queues(&mut self, txn: TxnId) {
        if let Some(Requests { keys, .. }) = self.requests.get(&txn).filter(|_| !self.queues.is_empty()) {
            self.changed_queues.extend(keys.iter().filter(|key| self.queues.contains_key(*key)).cloned());
        }
    }

    /// The other transactions whose spans conflict with a new lock, each with its mode.
    fn spans_blocking(&self, key: &EncodedKey, txn: TxnId, mode: LockMode) -> Vec<(TxnId, LockMode)> {
        let others = self.spans.iter().filter(|(holder, _)| **holder != txn);
        let covering =
            others.flat_map(|(&holder, spans)| spans.modes_of(key).map(move |held| (holder, held)));
        // If `txn` has been granted a conflicting mode, the span's transaction has not locked this key.
        let is_excluded = |held| self.granted_mode(key, txn).is_some_and(|own| own.conflicts_with(held));
        covering.filter(|&(_, held)| mode.conflicts_with(held) && !is_excluded(held)).collect()
    }

    /// The mode in which a transaction holds a key, unless it may hold it only because of its spans.
    fn granted_mode(&self, key: &EncodedKey, txn: TxnId) -> Option<LockMode> {
        self.mode_of(key, txn).filter(|&held| self.span_mode(key, txn) < Some(held))
    }

    fn span_mode(&self, key: &EncodedKey, txn: TxnId) -> Option<LockMode> {
        self.spans.get(&txn)?.mode_of(key)
    }

    /// The transactions that block `txn` from acquiring a lock.
    pub fn blockers(&self, key: &EncodedKey, txn: TxnId, mode: LockMode) -> impl Iterator<Item = TxnId> {
        let holders = self.holders.get(key).into_iter().flat_map(move |all| all.blocking(txn, mode));
        holders.chain(self.spans_blocking(key, txn, mode).into_iter().map(|(holder, _)| holder))
    }

    /// Whether a transaction holds a lock or has asked for one.
    pub fn has(&self, txn: TxnId) -> bool {
        self.requests.contains_key(&txn)
    }

    /// Each transaction that holds or has requested a lock, with the time since its last request.
    pub fn silences_ms(&self, now_ms: u64) -> impl Iterator<Item = (TxnId, u64)> {
        self.requests.iter().map(move |(&txn, requests)| (txn, now_ms.saturating_sub(requests.last_ms)))
    }

    fn mode_of(&self, key: &EncodedKey, txn: TxnId) -> Option<LockMode> {
        self.holders.get(key)?.0.iter().find(|(holder, _)| *holder == txn).map(|&(_, mode)| mode)
    }

    /// Replaces a transaction's spans. Its key locks end where the new spans cover them, and where only the old ones did.
    pub fn set_spans(&mut self, txn: TxnId, spans: LockSpans, now_ms: u64) -> Vec<LockEvent> {
        let Requests { last_ms, keys, .. } = self.requests.entry(txn).or_default();
        *last_ms = now_ms;
        let old = self.spans.entry(txn).or_default();
        if spans.revision <= old.revision {
            return Vec::new();
        }

        let (old, mut events) = (std::mem::take(old), Vec::new());
        for key in keys.clone() {
            let (covered, Some(held)) = (spans.mode_of(&key), self.mode_of(&key, txn)) else { continue };
            let is_undone = covered < old.mode_of(&key);
            if (is_undone || covered >= Some(held)) && !self.queues.contains_key(&key) {
                events.extend(self.lower(&key, txn, None));
            } else if is_undone {
                events.extend(self.lower(&key, txn, covered));
            }
        }
        self.spans.insert(txn, spans);
        events
    }

    fn take_key(&mut self, key: &EncodedKey, txn: TxnId, mode: LockMode, now_ms: u64) -> bool {
        let admitted = self.holders.entry(key.clone()).or_default().admit(txn, mode);
        let is_held = admitted.is_some()
            || self.granted_mode(key, txn) >= Some(mode)
                && self.blockers(key, txn, mode).all(|other| self.span_mode(key, other).is_some());
        if is_held {
            self.remember((admitted == Some(true)).then_some(key), txn, now_ms);
        }
        is_held
    }

    /// Records a request, and its key if the transaction has neither held it nor waited for it.
    fn remember(&mut self, new: Option<&EncodedKey>, txn: TxnId, now_ms: u64) {
        let Requests { last_ms, keys, .. } = self.requests.entry(txn).or_default();
        *last_ms = (*last_ms).max(now_ms);
        keys.extend(new.cloned());
    }

    /// Follows the end of a lock or a wait. Once half of a transaction's keys may be needless, it removes those.
    fn forget_given_up(&mut self, txn: TxnId) {
        let Some(Requests { keys, given_up, .. }) = self.requests.get_mut(&txn) else { return };
        *given_up += 1;
        if 2 * *given_up > keys.len() {
            keys.sort_unstable();
            keys.dedup();
            keys.retain(|key| {
                self.holders.get(key).is_some_and(|holders| holders.has(txn))
                    || self.queues.get(key).into_iter().flatten().any(|waiter| waiter.txn == txn)
            });
            *given_up = 0;
        }
    }

    /// Whether any transaction may wait for a key that this one holds or waits for.
    pub fn has_waiters(&self, txn: TxnId) -> bool {
        let requests = self.requests.get(&txn).filter(|_| !self.queues.is_empty());
        requests.is_some_and(|requests| requests.keys.iter().any(|key| self.queues.contains_key(key)))
    }

    /// Whether a transaction has a place in the queue of a key.
    pub fn is_waiting(&self, txn: TxnId) -> bool {
        self.queues.values().flatten().any(|waiter| waiter.txn == txn)
    }

    /// The ticket with which a transaction waits for `blocker` in the queue of a key.
    pub fn ticket_behind(&self, key: &EncodedKey, txn: TxnId, blocker: TxnId) -> Option<u64> {
        let waiter = self.queues.get(key)?.iter().find(|waiter| waiter.txn == txn)?;
        waiter.behind.contains(&blocker).then_some(waiter.tickets.own)
    }

    /// Releases all locks and queue positions of a transaction.
    pub fn release(&mut self, txn: TxnId) -> Vec<LockEvent> {
        let Requests { keys, .. } = self.requests.remove(&txn).unwrap_or_default();
        self.spans.remove(&txn);
        let mut events = Vec::new();
        for key in &keys {
            if self.queues.contains_key(key) {
                events.extend(self.lower(key, txn, None));
            } else if let Some((key, mut holders)) = self.holders.remove_entry(key) {
                holders.0.retain(|&mut (holder, _)| holder != txn);
                if !holders.0.is_empty() {
                    self.holders.insert(key, holders);
                }
            }
        }
        if self.holders.capacity() > KEPT_KEYS_MAX.max(8 * self.holders.len()) {
            self.holders.shrink_to(KEPT_KEYS_MAX / 2);
        }
        events
    }

    /// Cancels a transaction's wait for a key. It keeps any lock that it already holds.
    pub fn give_up(&mut self, key: &EncodedKey, txn: TxnId) -> Vec<LockEvent> {
        self.lower(key, txn, Some(LockMode::Exclusive))
    }

    /// Ends a transaction's wait for a key, and weakens its lock to a mode. None releases the lock. The mode of its spans stays.
    pub fn lower(&mut self, key: &EncodedKey, txn: TxnId, to: Option<LockMode>) -> Vec<LockEvent> {
        let to = to.max(self.span_mode(key, txn));
        let Some(holders) = self.holders.get_mut(key) else { return Vec::new() };
        match (holders.0.iter_mut().find(|(holder, _)| *holder == txn), to) {
            (Some((_, held)), Some(to)) => *held = to.min(*held),
            _ => holders.0.retain(|&mut (holder, _)| holder != txn),
        }
        let is_free = holders.0.is_empty();
        if let Some(queue) = self.queues.get_mut(key) {
            self.waiting -= queue.extract_if(.., |waiter| waiter.txn == txn).count();
        }
        let events = self.serve(key);
        if is_free && events.is_empty() {
            self.holders.remove(key);
        }
        self.forget_given_up(txn);
        events
    }

    /// Grants a key to the waiters that no longer conflict, and notifies the others of their blockers.
    fn serve(&mut self, key: &EncodedKey) -> Vec<LockEvent> {
        let Some(queue) = self.queues.get_mut(key) else { return Vec::new() };
        let holders = self.holders.get_mut(key).expect("a key with waiters has an entry");
        let granted = queue.extract_if(.., |waiter| holders.admit(waiter.txn, waiter.mode).is_some());
        let mut events: Vec<_> =
            granted.map(|Waiter { txn, .. }| LockEvent::Granted { key: key.clone(), txn }).collect();
        self.waiting -= events.len();
        // Writers of one mode form a chain, each waiting for its predecessor. So a new holder affects only the first of them.
        let (mut last, mut behind) = (BTreeMap::new(), Vec::new());
        for waiter in queue.iter_mut() {
            let Waiter { txn, mode, .. } = *waiter;
            let is_in_line = mode.conflicts_with(mode) && !holders.has(txn);
            behind.clear();
            let before = is_in_line.then(|| last.insert(mode, (txn, waiter.tickets.own))).flatten();
            match before {
                Some((before, _)) => behind.push(before),
                None => behind.extend(holders.blocking(txn, mode)),
            }
            let ahead = before.map(|(_, ticket)| ticket);
            if behind != waiter.behind || ahead != waiter.tickets.ahead {
                waiter.behind.clone_from(&behind);
                waiter.tickets.ahead = ahead;
                events.push(LockEvent::Behind { txn, behind: behind.clone(), tickets: waiter.tickets });
            }
        }
        if queue.is_empty() {
            self.queues.remove(key);
        } else {
            self.changed_queues.insert(key.clone());
        }
        events
    }

    /// Times out overdue waits, and notifies the other waiters of holders that have overtaken them.
    pub fn end_waits(&mut self, now_ms: u64) -> Vec<LockEvent> {
        let contended: Vec<EncodedKey> = self.queues.keys().cloned().collect();
        let mut events: Vec<LockEvent> = contended.iter().flat_map(|key| self.serve(key)).collect();
        let mut overdue = Vec::new();
        let mut timeouts = Vec::new();
        for (key, queue) in &mut self.queues {
            for waiter in queue.iter_mut().filter(|waiter| waiter.due_ms() <= now_ms) {
                let txn = waiter.txn;
                if waiter.timeout_ms.take().is_some() {
                    let holder = self.holders.get(key).and_then(|all| all.blocking(txn, waiter.mode).next());
                    let holder = holder.expect("a holder blocks each waiter");
                    timeouts.push(LockEvent::TimedOut { key: key.clone(), txn, holder });
                }
                if waiter.until_ms <= now_ms {
                    overdue.push((key.clone(), txn));
                }
            }
        }
        for (key, txn) in overdue {
            events.extend(self.give_up(&key, txn));
        }
        events.extend(timeouts);
        events
    }

    /// The time of the next wait timeout.
    pub fn next_timeout_ms(&self) -> Option<u64> {
        self.queues.values().flatten().map(Waiter::due_ms).min()
    }

    /// Whether any transaction holds a key.
    pub fn is_locked(&self, key: &EncodedKey) -> bool {
        self.is_locked_besides(key, None)
    }

    /// Like [`Self::is_locked`], but ignores the spans of `txn`.
    pub fn is_locked_besides(&self, key: &EncodedKey, txn: Option<TxnId>) -> bool {
        let covers =
            |(holder, spans): (&TxnId, &LockSpans)| Some(*holder) != txn && spans.mode_of(key).is_some();
        self.holders.contains_key(key) || self.spans.iter().any(covers)
    }

    /// The number of locked keys.
    pub fn held(&self) -> usize {
        self.holders.len()
    }
}

#[cfg(test)]
#[path = "locks_tests.rs"]
mod tests;
