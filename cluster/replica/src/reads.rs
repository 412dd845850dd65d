//! Reads are served immediately under a valid lease, and otherwise after a majority has confirmed this replica's leadership.
//!
//! A snapshot read also waits for writes of its keys that were in flight when it arrived, because their
//! timestamps may be below the snapshot. Writes of other keys do not delay a scan or a read of a few keys.

use super::responses::{LeaderResponse, Refusal, Reply};
use super::writes::keyspace_dropped;
use super::{Caller, Effects, Now, Replica};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use trandb_cluster::error::Error;
use trandb_cluster::fault::{Planted, is_planted};
use trandb_cluster::history::HistoryScan;
use trandb_cluster::key::EncodedKey;
use trandb_cluster::partition::{DiskScan, NotInMemory, PartitionState};
use trandb_cluster::timestamp::Timestamp;
use trandb_cluster::txn::{Blocker, TxnId};
use trandb_cluster::wire::{KeyOp, KeyResult, RangePage, RangeScan, Versioned};

/// Maximum number of waiting reads. Further ones fail with `overloaded`.
const WAITING_MAX: usize = 8192;

/// Keys of one read that are compared with the writes in flight. A read of more keys waits for all of these writes.
const COMPARED_KEYS_MAX: usize = 16;

/// The sorted IDs of the transactions that first blocked a read. A transaction that prepares later commits above the read's snapshot, so
/// a steady stream of commits cannot starve the read.
type FirstBlockers = Option<Vec<TxnId>>;

/// A read that has not been answered.
#[derive(Debug)]
pub(crate) enum Read<C> {
    /// Gets and existence checks.
    Keys {
        ops: Arc<Vec<KeyOp>>,
        /// The number of the next push when the read arrived.
        since: u64,
        /// Batches below this may carry timestamps up to the snapshot's.
        horizon: u64,
        first_blockers: FirstBlockers,
        caller: C,
    },
    /// A range at a snapshot.
    Scan {
        scan: RangeScan,
        /// Batches below this may carry timestamps up to the snapshot's.
        horizon: u64,
        first_blockers: FirstBlockers,
        caller: C,
    },
    /// The versions of a range between two timestamps.
    History { scan: HistoryScan, horizon: u64, first_blockers: FirstBlockers, caller: C },
}

impl<C> Read<C> {
    pub(crate) fn refuse(self, refusal: &Refusal, effects: &mut Effects<C>) {
        match self {
            Self::Keys { caller, .. } => effects.answer(caller, Reply::Keys(refusal.answer())),
            Self::Scan { caller, .. } => effects.answer(caller, Reply::Page(refusal.answer())),
            Self::History { caller, .. } => effects.answer(caller, Reply::History(refusal.answer())),
        }
    }
}

/// Waiting reads.
#[derive(Debug)]
pub(crate) struct Reads<C> {
    /// Waiting for a majority to confirm that this replica was still the leader when they arrived.
    unconfirmed: Vec<(Duration, Read<C>)>,
    /// Waiting for the batches below a horizon to be applied.
    blocked: Vec<(u64, Read<C>)>,
    /// Waiting for the end of a pause.
    held: Vec<Read<C>>,
}

impl<C> Default for Reads<C> {
    fn default() -> Self {
        Self { unconfirmed: Vec::new(), blocked: Vec::new(), held: Vec::new() }
    }
}

impl<C> Reads<C> {
    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    fn len(&self) -> usize {
        self.unconfirmed.len() + self.blocked.len() + self.held.len()
    }

    /// Removes the reads that a leader without a majority can never serve.
    pub(crate) fn take_unconfirmed(&mut self) -> Vec<Read<C>> {
        let unconfirmed = std::mem::take(&mut self.unconfirmed).into_iter().map(|(_, read)| read);
        let blocked = std::mem::take(&mut self.blocked).into_iter().map(|(_, read)| read);
        unconfirmed.chain(blocked).collect()
    }

    pub(crate) fn take_held(&mut self) -> Vec<Read<C>> {
        std::mem::take(&mut self.held)
    }
}

fn is_later(first_blockers: &FirstBlockers, by: &Blocker) -> bool {
    first_blockers.as_ref().is_some_and(|first_blockers| first_blockers.binary_search(&by.txn).is_err())
}

fn note_first_blockers(first_blockers: &mut FirstBlockers, blockers: impl Iterator<Item = Blocker>) {
    first_blockers
        .get_or_insert_with(|| blockers.map(|by| by.txn).collect::<BTreeSet<_>>().into_iter().collect());
}

/// Converts the value found into the result of an existence check.
pub(crate) fn exists_result(found: Option<Versioned>) -> KeyResult {
    match found {
        // The caller has to check whether the value has expired.
        Some(Versioned { version, ends: ends @ Some(_), .. }) => {
            KeyResult::Value(Some(Versioned { value: Bytes::new(), version, ends }))
        }
        found => KeyResult::Exists(found.map(|found| found.version)),
    }
}

impl<C: Caller> Replica<C> {
    /// Answers a read, or keeps it until it can be answered.
    pub(crate) fn read(&mut self, read: Read<C>, now: &Now, effects: &mut Effects<C>) {
        if self.reads.len() >= WAITING_MAX {
            let error = Error::overloaded(format!("{WAITING_MAX} reads wait in this partition, the limit"));
            read.refuse(&Refusal::Failed(error), effects);
            return;
        }
        if self.is_read_closed(&read) {
            return self.answer_read(read, now, effects);
        }
        if self.writes.paused {
            self.reads.held.push(read);
            return;
        }
        if let Err(leader) = self.leads() {
            match self.holds_past_of(&read) {
                true => self.answer_read(read, now, effects),
                false => read.refuse(&Refusal::NotLeader(leader), effects),
            }
            return;
        }
        let (horizon, awaits_writes) = match &read {
            Read::Keys { ops, horizon, .. } => (*horizon, self.keys_await_writes(ops, *horizon, now.time)),
            Read::Scan { scan, horizon, .. } => (*horizon, self.scan_awaits_writes(scan, *horizon)),
            Read::History { scan, horizon, .. } => {
                (*horizon, self.scan_awaits_writes(&scan.as_range(), *horizon))
            }
        };
        if awaits_writes {
            // Without a majority the writes never complete.
            if self.group.is_cut_off(now.time) {
                read.refuse(&self.cut_off(), effects);
            } else {
                self.reads.blocked.push((horizon, read));
            }
            return;
        }
        if self.group.has_lease(now.time, now.lease) || is_planted(Planted::ReadWhenDeposed) {
            self.answer_read(read, now, effects);
        } else if self.group.is_cut_off(now.time) {
            read.refuse(&self.cut_off(), effects);
        } else {
            if self.reads.unconfirmed.last().is_none_or(|(since, _)| *since < now.time) {
                effects.confirmations += 1;
                self.group.confirm_asleep(now.time);
                self.group.confirm_leadership();
            }
            self.reads.unconfirmed.push((now.time, read));
        }
    }

    fn is_read_closed(&self, read: &Read<C>) -> bool {
        match read {
            Read::Keys { ops, .. } => self.are_keys_closed(ops),
            Read::Scan { scan, .. } => self.is_scan_closed(scan),
            Read::History { .. } => false,
        }
    }

    /// Whether a batch below `horizon` may still change the result of these gets at their snapshots, or has a commit that they must see.
    fn keys_await_writes(&self, ops: &[KeyOp], horizon: u64, now: Duration) -> bool {
        let applied = self.state.last_timestamp();
        let is_ahead = |op: &KeyOp| matches!(op, KeyOp::Get { at: Some(at), .. } if *at > applied);
        let is_read =
            |key: &EncodedKey| ops.len() > COMPARED_KEYS_MAX || ops.iter().any(|op| op.key() == key);
        if ops.iter().any(is_ahead) {
            return self.writes.may_write_below(horizon, is_read);
        }
        let overdue = horizon.min(self.writes.overdue_horizon(now));
        overdue > 0
            && ops.iter().any(|op| !matches!(op, KeyOp::Get { at: Some(_), .. }))
            && self.writes.may_write_below(overdue, is_read)
    }

    /// Whether a batch below `horizon` may still change the result of a scan.
    fn scan_awaits_writes(&self, scan: &RangeScan, horizon: u64) -> bool {
        let is_read = |key: &EncodedKey| scan.start <= *key && scan.end.as_ref().is_none_or(|end| key < end);
        scan.at > self.state.last_timestamp() && self.writes.may_write_below(horizon, is_read)
    }

    /// Resumes the reads whose wait is over.
    pub(crate) fn retry_reads(&mut self, now: &Now, effects: &mut Effects<C>) {
        if !self.reads.blocked.is_empty() {
            let writes = &self.writes;
            let free = self.reads.blocked.extract_if(.., |(horizon, _)| writes.is_settled_below(*horizon));
            for (_, read) in free.collect::<Vec<_>>() {
                self.read(read, now, effects);
            }
        }
        if self.reads.unconfirmed.is_empty() {
            return;
        }
        if let Err(leader) = self.leads() {
            for (_, read) in std::mem::take(&mut self.reads.unconfirmed) {
                read.refuse(&Refusal::NotLeader(leader), effects);
            }
        } else if let Some(acked_at) = self.group.majority_acked_at(now.time) {
            let confirmed = self.reads.unconfirmed.extract_if(.., |(since, _)| *since <= acked_at);
            for (_, read) in confirmed.collect::<Vec<_>>() {
                if self.writes.paused {
                    self.reads.held.push(read);
                } else {
                    self.answer_read(read, now, effects);
                }
            }
        }
    }

    fn answer_read(&mut self, mut read: Read<C>, now: &Now, effects: &mut Effects<C>) {
        let is_served = match &read {
            Read::History { scan, .. } => self.state.has_history(scan.upto),
            _ => self.state.serves_reads(),
        };
        if !is_served {
            return read.refuse(&Refusal::Moved, effects);
        }
        if let Some(blocker) = self.blocker_of(&mut read) {
            self.wait_to_read(blocker, read, now, effects);
            return;
        }
        match read {
            Read::Keys { ops, caller, .. } => {
                let results = ops.iter().map(|op| self.answer_key(op).ok()).collect();
                self.answer_gets(ops, results, caller, effects);
            }
            Read::History { scan, caller, .. } => self.read_history(&scan, caller, effects),
            Read::Scan { scan, caller, .. } => match self.check_snapshot(scan.at) {
                Err(error) => effects.answer(caller, Reply::Page(LeaderResponse::Failed(error))),
                Ok(()) if self.state.is_dropped(&scan.start) => {
                    effects.answer(caller, Reply::Page(LeaderResponse::Failed(keyspace_dropped())));
                }
                Ok(()) => {
                    let loads = effects.loads.len();
                    self.continue_scan(DiskScan::new(scan), caller, effects);
                    effects.missed_reads += effects.loads.len() - loads;
                }
            },
        }
    }

    /// A transaction whose intent may commit at or below the read's timestamp.
    fn blocker_of(&self, read: &mut Read<C>) -> Option<Blocker> {
        if self.state.held().len() == 0 || self.is_read_closed(read) {
            return None;
        }
        match read {
            Read::Keys { ops, since, first_blockers, .. } => {
                let blocker = ops.iter().find_map(|op| {
                    let at = match op {
                        KeyOp::Get { at, .. } => *at,
                        _ => None,
                    };
                    let passes = |by: &Blocker| {
                        at.is_some() && is_later(first_blockers, by)
                            || self.may_pass(by, at, *since)
                            || self.is_decided(op.key(), by.txn)
                    };
                    self.state.intents(op.key()).find(|by| !passes(by))
                })?;
                note_first_blockers(first_blockers, ops.iter().flat_map(|op| self.state.intents(op.key())));
                Some(blocker)
            }
            Read::Scan { scan, first_blockers, .. } => self.blocker_in(scan, first_blockers),
            Read::History { .. } if is_planted(Planted::FeedIgnoresIntents) => None,
            Read::History { scan, first_blockers, .. } => self.blocker_in(&scan.as_range(), first_blockers),
        }
    }

    fn blocker_in(&self, scan: &RangeScan, first_blockers: &mut FirstBlockers) -> Option<Blocker> {
        let all = self.state.intents_of(scan);
        let blocker =
            *all.iter().find(|by| !is_later(first_blockers, by) && !self.may_pass(by, Some(scan.at), 0))?;
        note_first_blockers(first_blockers, all.into_iter());
        Some(blocker)
    }

    /// Whether a read at `at` precedes a transaction's commit. `since` is that of [`Read::Keys`].
    fn may_pass(&self, by: &Blocker, at: Option<Timestamp>, since: u64) -> bool {
        self.blocked.may_pass(by.txn, at, since)
            || at.zip(self.state.installs_at(by.txn)).is_some_and(|(at, committed)| at < committed)
    }

    fn answer_key(&self, op: &KeyOp) -> Result<Result<KeyResult, Error>, NotInMemory> {
        if self.state.is_dropped(op.key()) {
            return Ok(Err(keyspace_dropped()));
        }
        Ok(match op {
            KeyOp::Get { key, at: None } => Ok(KeyResult::Value(self.value(key, Timestamp::MAX)?)),
            KeyOp::Get { key, at: Some(at) } => match self.check_snapshot(*at) {
                Ok(()) => Ok(KeyResult::Value(self.value(key, *at)?)),
                Err(error) => Err(error),
            },
            KeyOp::Exists { key } => Ok(exists_result(match self.committed_intent(key) {
                Some(_) => self.value(key, Timestamp::MAX)?,
                None => self.state.exists(key)?,
            })),
            KeyOp::Write(_) => Err(Error::internal("a write among reads")),
        })
    }

    /// The results of reads that need no wait, if all are in memory.
    pub fn answer_keys(&self, ops: &[KeyOp]) -> Option<Vec<Result<KeyResult, Error>>> {
        self.state.prefetch(ops.iter().map(KeyOp::key));
        let mut results = Vec::with_capacity(ops.len());
        for op in ops {
            results.push(self.answer_key(op).ok()?);
        }
        Some(results)
    }

    pub(crate) fn value(&self, key: &EncodedKey, at: Timestamp) -> Result<Option<Versioned>, NotInMemory> {
        match self.committed_intent(key) {
            Some(committed) => self.state.get_decided(key, at, committed),
            None => self.state.get(key, at),
        }
    }

    /// Rejects a timestamp below the GC floor.
    pub(crate) fn check_snapshot(&self, at: Timestamp) -> Result<(), Error> {
        let floor = self.state.gc_floor();
        if at < floor {
            return Err(Error::conflict(format!(
                "versions before {floor} are no longer retained, {at} was requested"
            )));
        }
        Ok(())
    }

    /// Whether this replica is the leader and may serve reads without contacting followers.
    pub(crate) fn leads_with_lease(&self, now: Duration, lease: Duration) -> bool {
        !self.writes.paused
            && self.leads().is_ok()
            && self.group.has_lease(now, lease)
            && self.state.serves_reads()
    }

    /// The log index and timestamp that a follower must reach to serve linearizable reads, if this leader holds a lease.
    pub fn read_index(&self, now: Duration, lease: Duration) -> Option<(u64, Timestamp)> {
        self.leads_with_lease(now, lease).then(|| (self.state.applied(), self.state.last_timestamp()))
    }

    /// Serves reads without a turn, if none of them has to wait.
    pub fn read_inline(
        &self,
        ops: &[KeyOp],
        now: Duration,
        lease: Duration,
    ) -> Option<Vec<Result<KeyResult, Error>>> {
        self.may_read_inline(ops, now, lease).then(|| self.answer_keys(ops))?
    }

    /// Whether this leader can serve reads without a turn.
    #[inline]
    pub fn may_read_inline(&self, ops: &[KeyOp], now: Duration, lease: Duration) -> bool {
        let is_clear = |op: &KeyOp| {
            !op.is_write() && self.state.intent(op.key()).is_none_or(|by| self.is_decided(op.key(), by.txn))
        };
        let may = ops.iter().all(is_clear)
            && self.leads_with_lease(now, lease)
            && !self.keys_await_writes(ops, self.writes.horizon(), now);
        may || self.are_keys_closed(ops)
    }

    /// The result of a get that needs no turn. None if it is not in memory, or fails.
    pub fn answer_get(&self, get: &KeyOp) -> Option<Option<Versioned>> {
        if let Ok(Ok(KeyResult::Value(found))) = self.answer_key(get) { Some(found) } else { None }
    }

    /// The same for several, without a copy. See [`PartitionState::visit_values`].
    #[inline]
    pub fn visit_values(&self, gets: &[KeyOp], visit: &mut dyn FnMut(Option<&[u8]>)) -> Option<()> {
        gets.iter()
            .all(|get| self.committed_intent(get.key()).is_none())
            .then(|| self.state.visit_values(gets, visit))?
    }

    /// The state, if this leader can answer a scan at its snapshot without waiting.
    pub fn state_for_scan(
        &self,
        scan: &RangeScan,
        now: Duration,
        lease: Duration,
    ) -> Option<&PartitionState> {
        let may = self.leads_with_lease(now, lease)
            && self.state.gc_floor() <= scan.at
            && !self.state.is_dropped(&scan.start)
            && !self.scan_awaits_writes(scan, self.writes.horizon())
            && self.state.intents_of(scan).is_empty();
        (may || self.is_scan_closed(scan)).then_some(&self.state)
    }

    /// The first page of a range that lies entirely in this partition, if it needs no wait, and its snapshot
    /// timestamp. The partition has not changed since that timestamp. `scan.at` must not be in the future.
    pub fn scan_inline(
        &self,
        scan: &RangeScan,
        now: Duration,
        lease: Duration,
    ) -> Option<(RangePage, Timestamp)> {
        let may = self.leads_with_lease(now, lease)
            && self.writes.is_settled()
            && self.state.held().len() == 0
            && !self.state.is_dropped(&scan.start);
        let at = scan.at.max(self.state.last_timestamp());
        let page = may.then(|| self.state.scan(&RangeScan { at, ..scan.clone() }))??;
        // Only a timestamp from the oracle can decide whether a value has expired.
        page.entries.iter().all(|(_, found)| found.ends.is_none()).then_some((page, at))
    }

    /// Whether this replica can serve reads at `at` even if it is not the leader.
    ///
    /// Entry timestamps increase with the log index, so a replica that has applied one at or above `at` has all earlier versions.
    fn holds_past(&self, at: Timestamp) -> bool {
        let covered = at <= self.state.last_timestamp() || is_planted(Planted::ReadAheadOfLog);
        covered && self.state.gc_floor() <= at && !self.is_suspect() && self.state.serves_reads()
    }

    fn holds_past_of(&self, read: &Read<C>) -> bool {
        match read {
            Read::Keys { ops, .. } => self.holds_past_keys(ops),
            Read::Scan { scan, .. } => self.past_state_for_scan(scan).is_some(),
            Read::History { .. } => false,
        }
    }

    /// Whether these are historical gets that this replica can serve. A transaction that is prepared here may have committed
    /// before `at` at its anchor, so a read that hits an intent goes to the leader, unless `at` is closed.
    pub fn holds_past_keys(&self, ops: &[KeyOp]) -> bool {
        ops.iter().all(|op| match op {
            KeyOp::Get { key, at: Some(at) } => {
                self.is_closed(*at) || self.holds_past(*at) && self.state.intent(key).is_none()
            }
            _ => false,
        })
    }

    /// The results of such gets, if they are in memory.
    pub fn past_keys(&self, ops: &[KeyOp]) -> Option<Vec<Result<KeyResult, Error>>> {
        self.holds_past_keys(ops).then(|| self.answer_keys(ops))?
    }

    /// The state, if this replica has all versions that a historical scan needs.
    pub fn past_state_for_scan(&self, scan: &RangeScan) -> Option<&PartitionState> {
        let is_there = self.holds_past(scan.at) && !self.state.is_dropped(&scan.start);
        let has = is_there && self.state.intents_of(scan).is_empty();
        (has || self.is_scan_closed(scan)).then_some(&self.state)
    }
}
