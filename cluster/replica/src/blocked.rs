//! Requests that are blocked by undecided transactions. They wait here while the leader determines the outcome.
//!
//! ```text
//! read hits an intent ───▶ push: ask the anchor ──still open──▶ reads of earlier snapshots pass
//! write is blocked ──────▶ waits briefly, then pushes
//!                                  └──committed or aborted──▶ resolve here ──▶ all requests continue
//! ```
//!
//! So no request waits for a failed coordinator longer than its lease, after which a push aborts the transaction. Once per tick the leader
//! also resolves abandoned transactions that no request has run into, and commits whose participants were not all notified.

use super::reads::Read;
use super::responses::Refusal;
use super::writes::{BlockedWrites, CallerStep};
use super::{Caller, Effects, Now, Push, Replica};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use trandb_cluster::error::Error;
use trandb_cluster::fault::{Planted, is_planted};
use trandb_cluster::ids::PartitionId;
use trandb_cluster::limits::TXN_LEASE_MS;
use trandb_cluster::timestamp::Timestamp;
use trandb_cluster::txn::{Blocker, TxnApplied, TxnId, TxnStep};

/// Maximum number of blocked requests in one partition. Further ones fail with `overloaded`.
const WAITING_MAX: usize = 8192;

/// How long blocked writes wait before the first push: most transactions are resolved by then.
const PUSH_AFTER: Duration = Duration::from_millis(5);

/// The delay before the next push. It doubles each time.
const PUSH_AGAIN: Duration = Duration::from_millis(10);

/// See [`PUSH_AGAIN`].
const PUSH_AGAIN_MAX: Duration = Duration::from_millis(320);

/// How long to wait for a resolution before the transaction is checked again.
const RESOLVE_MAX: Duration = Duration::from_secs(2);

/// Maximum number of abandoned transactions handled per tick.
const PER_TICK_MAX: usize = 64;

/// How long the coordinator has to notify the participants of a commit before the anchor takes over.
const FINISH_AFTER_MS: u64 = TXN_LEASE_MS;

/// The result of a push: the transaction was open, and can commit only above this timestamp.
#[derive(Debug, Clone, Copy)]
struct Pushed {
    above: Timestamp,
    push: u64,
}

/// The requests that wait for one transaction. It is kept until the transaction is resolved, because a read
/// that is blocked by several transactions needs the results of all their pushes at once.
#[derive(Debug)]
struct Waiting<C> {
    reads: Vec<Read<C>>,
    writes: Vec<BlockedWrites<C>>,
    is_pushing: bool,
    /// When to check the transaction again.
    check_at: Option<Duration>,
    pause: Duration,
    pushed: Option<Pushed>,
    /// A resolution has been proposed.
    is_resolving: bool,
}

impl<C> Default for Waiting<C> {
    fn default() -> Self {
        Self {
            reads: Vec::new(),
            writes: Vec::new(),
            is_pushing: false,
            check_at: None,
            pause: Duration::ZERO,
            pushed: None,
            is_resolving: false,
        }
    }
}

impl<C> Waiting<C> {
    fn schedule_check(&mut self, at: Duration) {
        self.check_at.get_or_insert(at);
    }

    fn is_idle(&self) -> bool {
        self.reads.is_empty() && self.writes.is_empty() && !self.is_pushing && self.check_at.is_none()
    }
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Blocked<C> {
    by: BTreeMap<TxnId, Waiting<C>>,
    waiting: usize,
    /// The number of pushes started so far.
    pushes: u64,
    finishing: BTreeSet<TxnId>,
    /// The state's newest timestamp in milliseconds, and when it was first seen.
    newest: Option<(u64, Duration)>,
}

impl<C> Default for Blocked<C> {
    fn default() -> Self {
        Self { by: BTreeMap::new(), waiting: 0, pushes: 0, finishing: BTreeSet::new(), newest: None }
    }
}

impl<C> Blocked<C> {
    /// Estimates the current timestamp, in milliseconds. Leases are measured in timestamps, which can stay
    /// ahead of this node's clock for a long time if they followed another leader's clock.
    fn now_ms(&mut self, now: &Now, newest: Timestamp) -> u64 {
        let known = self.newest.filter(|(known_ms, _)| *known_ms >= newest.millis());
        let (known_ms, since) = *self.newest.insert(known.unwrap_or((newest.millis(), now.time)));
        now.clock_ms.max(known_ms + now.time.saturating_sub(since).as_millis() as u64)
    }

    /// The number of the next push. Every push that starts from now on has at least this number.
    pub(crate) fn next_push(&self) -> u64 {
        self.pushes
    }

    /// Whether a read at `at` may ignore the transaction's intents. A read of the latest version may do so if
    /// a push that started after the read arrived, numbered `since` or higher, found the transaction open.
    pub(crate) fn may_pass(&self, txn: TxnId, at: Option<Timestamp>, since: u64) -> bool {
        if is_planted(Planted::PassIntent) {
            return true;
        }
        let Some(pushed) = self.by.get(&txn).and_then(|waiting| waiting.pushed) else { return false };
        match at {
            Some(at) => at <= pushed.above,
            None => pushed.push >= since,
        }
    }

    /// Whether a request or push is waiting for the transaction in this partition.
    pub(crate) fn is_waited_for(&self, txn: TxnId) -> bool {
        self.by.get(&txn).is_some_and(|waiting| !waiting.is_idle())
    }

    pub(crate) fn next_due(&self) -> Option<Duration> {
        self.by.values().filter_map(|waiting| waiting.check_at).min()
    }
}

impl<C: Caller> Replica<C> {
    /// Holds a read until the blocking transaction is decided or pushed.
    pub(crate) fn wait_to_read(&mut self, by: Blocker, read: Read<C>, now: &Now, effects: &mut Effects<C>) {
        if self.blocked.waiting >= WAITING_MAX {
            read.refuse(&too_many(), effects);
            return;
        }
        self.blocked.waiting += 1;
        self.blocked.by.entry(by.txn).or_default().reads.push(read);
        self.push(by, now, effects);
    }

    /// Holds writes until the blocking transaction is resolved.
    pub(crate) fn wait_to_write(&mut self, blocked: BlockedWrites<C>, now: &Now, effects: &mut Effects<C>) {
        if self.blocked.waiting >= WAITING_MAX {
            blocked.writes.refuse(&too_many(), effects);
            return;
        }
        let txn = blocked.by.txn;
        let is_resolving = self.resolve_soon(txn, effects);
        if !self.state.holds(txn) {
            self.writes.push(blocked.writes, effects);
            return;
        }
        self.blocked.waiting += 1;
        let waiting = self.blocked.by.entry(txn).or_default();
        waiting.writes.push(blocked);
        waiting.is_resolving |= is_resolving;
        waiting.schedule_check(now.time + if is_resolving { RESOLVE_MAX } else { PUSH_AFTER });
    }

    /// Checks the blocking transactions whose timers are due.
    pub(crate) fn check_blockers(&mut self, now: &Now, effects: &mut Effects<C>) {
        let is_due = |waiting: &Waiting<C>| waiting.check_at.is_some_and(|at| at <= now.time);
        let due: Vec<TxnId> =
            self.blocked.by.iter().filter(|(_, waiting)| is_due(waiting)).map(|(&txn, _)| txn).collect();
        for txn in due {
            if let Some(waiting) = self.blocked.by.get_mut(&txn) {
                // If the resolution was applied, the transaction no longer holds anything.
                (waiting.check_at, waiting.is_resolving) = (None, false);
            }
            match self.state.held_by(txn) {
                Some(blocker) => self.push(blocker, now, effects),
                None => self.released(txn, now, effects),
            }
        }
    }

    /// Asks the anchor for a transaction's status, unless a push or resolution is in progress.
    fn push(&mut self, by: Blocker, now: &Now, effects: &mut Effects<C>) {
        let txn = by.txn;
        if self.state.installs_at(txn).is_some() {
            return;
        }
        let is_resolving = self.resolve_soon(txn, effects);
        let waiting = self.blocked.by.entry(txn).or_default();
        if waiting.is_pushing || waiting.is_resolving {
            return;
        }
        if is_resolving {
            waiting.is_resolving = true;
            waiting.schedule_check(now.time + RESOLVE_MAX);
            return;
        }
        waiting.is_pushing = true;
        effects.pushes.push(Push { by, number: self.blocked.pushes });
        self.blocked.pushes += 1;
    }

    /// Handles the result of a push.
    pub(crate) fn pushed(
        &mut self,
        txn: TxnId,
        number: u64,
        answer: Result<TxnApplied, Error>,
        now: &Now,
        effects: &mut Effects<C>,
    ) {
        let Some(waiting) = self.blocked.by.get_mut(&txn) else { return };
        waiting.is_pushing = false;
        let committed = match answer {
            Ok(TxnApplied::Committed(_)) if is_planted(Planted::LoseAnchorRecord) => None,
            Ok(TxnApplied::Committed(at)) => Some(at),
            Ok(TxnApplied::Aborted(_)) => None,
            Ok(TxnApplied::Pushed(above)) => {
                waiting.pushed = Some(Pushed { above, push: number });
                let mut pause = waiting.pause.clamp(PUSH_AGAIN, PUSH_AGAIN_MAX);
                waiting.pause = pause * 2;
                let has_writes = !waiting.writes.is_empty();
                let reads = std::mem::take(&mut waiting.reads);
                self.blocked.waiting -= reads.len();
                for read in reads {
                    self.read(read, now, effects);
                }
                if has_writes {
                    // Push again no later than just after the lease expires, when the transaction can be aborted.
                    let now_ms = self.blocked.now_ms(now, self.state.last_timestamp());
                    let left_ms =
                        self.state.held_by(txn).map(|held| held.expires.millis().saturating_sub(now_ms));
                    if let Some(left_ms) = left_ms.filter(|&left_ms| left_ms > 0) {
                        pause = pause.min(Duration::from_millis(left_ms + 1));
                    }
                    if let Some(waiting) = self.blocked.by.get_mut(&txn) {
                        waiting.schedule_check(now.time + pause);
                    }
                }
                return;
            }
            Ok(_) | Err(_) => {
                waiting.schedule_check(now.time + PUSH_AGAIN_MAX);
                return;
            }
        };
        waiting.is_resolving = true;
        // If the proposal is lost, the next check finds the transaction still unresolved.
        waiting.schedule_check(now.time + RESOLVE_MAX);
        let step = TxnStep::Resolve { txn, committed };
        self.writes.push_step(CallerStep { step, caller: None }, effects);
    }

    /// The transaction's outcome is known. Gets can be answered from its intents, so they need not wait for its resolution.
    pub(crate) fn wake_gets(&mut self, txn: TxnId, now: &Now, effects: &mut Effects<C>) {
        let Some(waiting) = self.blocked.by.get_mut(&txn) else { return };
        let gets: Vec<_> = waiting.reads.extract_if(.., |read| matches!(read, Read::Keys { .. })).collect();
        self.blocked.waiting -= gets.len();
        for get in gets {
            self.read(get, now, effects);
        }
    }

    /// After entries were applied, resumes the requests whose blockers are fully resolved.
    pub(crate) fn wake_released(&mut self, now: &Now, effects: &mut Effects<C>) {
        if self.blocked.by.is_empty() {
            return;
        }
        let gone: Vec<TxnId> =
            self.blocked.by.keys().filter(|&&txn| !self.state.holds(txn)).copied().collect();
        for txn in gone {
            self.released(txn, now, effects);
        }
        for (txn, _) in self.state.installing().collect::<Vec<_>>() {
            self.wake_installed(txn, now, effects);
        }
    }

    /// A spilled transaction releases its keys part by part. Reads that are still blocked return to the queue.
    fn wake_installed(&mut self, txn: TxnId, now: &Now, effects: &mut Effects<C>) {
        let Some(waiting) = self.blocked.by.get_mut(&txn) else { return };
        let is_free = |blocked: &mut BlockedWrites<C>| {
            !blocked.writes.writes.iter().any(|write| self.state.is_held(&write.key))
        };
        let writes: Vec<_> = waiting.writes.extract_if(.., is_free).collect();
        let reads = std::mem::take(&mut waiting.reads);
        self.blocked.waiting -= reads.len() + writes.len();
        for blocked in writes {
            self.writes.push(blocked.writes, effects);
        }
        for read in reads {
            self.read(read, now, effects);
        }
    }

    /// The commit of a spilled transaction can outlast any deadline. So its waiters fail with an error that says why, and have no effect.
    fn refuse_behind_staged(&mut self, effects: &mut Effects<C>) {
        for (&txn, waiting) in self.blocked.by.iter_mut().filter(|(txn, _)| self.state.has_staged(**txn)) {
            let error = Error::behind_staged_commit();
            self.blocked.waiting -= waiting.writes.len();
            waiting.writes.drain(..).for_each(|blocked| blocked.writes.fail_rest(&error, effects));
            if self.state.installs_at(txn).is_some() {
                self.blocked.waiting -= waiting.reads.len();
                waiting
                    .reads
                    .drain(..)
                    .for_each(|read| read.refuse(&Refusal::Failed(error.clone()), effects));
            }
        }
    }

    fn released(&mut self, txn: TxnId, now: &Now, effects: &mut Effects<C>) {
        let Some(waiting) = self.blocked.by.remove(&txn) else { return };
        self.blocked.waiting -= waiting.reads.len() + waiting.writes.len();
        for blocked in waiting.writes {
            self.writes.push(blocked.writes, effects);
        }
        for read in waiting.reads {
            self.read(read, now, effects);
        }
    }

    /// Refuses all blocked requests, because this replica is no longer the leader.
    fn refuse_blocked(&mut self, refusal: &Refusal, effects: &mut Effects<C>) {
        for (_, waiting) in std::mem::take(&mut self.blocked.by) {
            for read in waiting.reads {
                read.refuse(refusal, effects);
            }
            for blocked in waiting.writes {
                blocked.writes.refuse(refusal, effects);
            }
        }
        self.blocked.waiting = 0;
    }

    /// Resolves abandoned transactions. Runs once per tick.
    pub(crate) fn resolve_abandoned(&mut self, now: &Now, effects: &mut Effects<C>) {
        self.state.gc_outcomes(1024);
        if let Err(leader) = self.leads() {
            self.refuse_blocked(&Refusal::NotLeader(leader), effects);
            self.blocked.finishing.clear();
            return;
        }
        self.refuse_behind_staged(effects);
        let timestamp = Timestamp::from_millis(self.blocked.now_ms(now, self.state.last_timestamp()));
        let abandoned: Vec<Blocker> =
            self.state.held().filter(|held| held.expires < timestamp).take(PER_TICK_MAX).collect();
        for blocker in abandoned {
            self.push(blocker, now, effects);
        }
        let finishing = &self.blocked.finishing;
        let is_late = |at: Timestamp| at.plus_millis(FINISH_AFTER_MS) < timestamp;
        let unfinished: Vec<(TxnId, Timestamp, Vec<PartitionId>)> = self
            .state
            .unresolved()
            .filter(|(txn, at, _)| is_late(*at) && !finishing.contains(txn))
            .take(PER_TICK_MAX)
            .map(|(txn, at, participants)| (txn, at, participants.to_vec()))
            .collect();
        self.blocked.finishing.extend(unfinished.iter().map(|(txn, ..)| *txn));
        effects.unfinished.extend(unfinished);
    }

    pub(crate) fn finished(&mut self, txn: TxnId) {
        self.blocked.finishing.remove(&txn);
    }
}

fn too_many() -> Refusal {
    Refusal::Failed(Error::overloaded(format!(
        "{WAITING_MAX} requests wait for transactions in this partition, the limit"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_is_extrapolated_from_a_timestamp_ahead_of_the_clock() {
        let mut blocked = Blocked::<u64>::default();
        let mut now_ms = |time_ms, clock_ms, newest_ms| {
            let now = Now { time: Duration::from_millis(time_ms), clock_ms, ..Now::default() };
            blocked.now_ms(&now, Timestamp::from_millis(newest_ms))
        };
        assert_eq!(now_ms(0, 1000, 900), 1000);
        assert_eq!(now_ms(0, 1000, 9000), 9000);
        assert_eq!(now_ms(250, 1250, 9000), 9250);
        assert_eq!(now_ms(250, 1250, 9100), 9100, "a newer timestamp replaces the estimate");
        // A temporary forward jump of the clock has no lasting effect.
        assert_eq!(now_ms(250, 20_000, 9100), 20_000);
        assert_eq!(now_ms(350, 1350, 9100), 9200);
    }
}
