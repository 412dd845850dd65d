//! Closed timestamps. A timestamp is closed at a log index if the log holds all versions up to it there, none of them behind an intent.
//! Any replica that has applied that index serves reads at the timestamp by itself, whatever is prepared or in flight.
//!
//! A leader closes a timestamp that the oracle has issued once three things hold:
//!
//! 1. It was still the leader after the timestamp was issued, so later leaders request later timestamps.
//! 2. The batches that had requested their timestamps by then are applied.
//! 3. The transactions that were prepared by then are resolved. Any other one requests its commit timestamp later.

use super::{Caller, Replica};
use std::collections::VecDeque;
use std::time::Duration;
use trandb_cluster::fault::{Planted, is_planted};
use trandb_cluster::timestamp::Timestamp;
use trandb_cluster::txn::TxnId;
use trandb_cluster::wire::{KeyOp, RangeScan};

/// The closed timestamps that a replica keeps while it has not applied their indexes.
const PENDING_MAX: usize = 8;

/// A timestamp that a leader is closing.
#[derive(Debug)]
struct Attempt {
    at: Timestamp,
    term: u64,
    /// Without a lease, the time from which a majority must confirm the leadership.
    unconfirmed_since: Option<Duration>,
    horizon: u64,
    prepared: Vec<TxnId>,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Closing {
    attempt: Option<Attempt>,
    /// Log indexes with their closed timestamps, oldest first.
    closed: VecDeque<(u64, Timestamp)>,
}

impl<C: Caller> Replica<C> {
    /// Starts to close a timestamp that the oracle has issued, unless an earlier attempt is running. Returns whether a turn is due.
    pub fn begin_closing(&mut self, at: Timestamp, now: Duration, lease: Duration) -> bool {
        if self.leads().is_err() || self.writes.paused || !self.state.is_serving() {
            return false;
        }
        let (term, has_lease) = (self.group.term(), self.group.has_lease(now, lease));
        if self.closing.attempt.as_ref().is_none_or(|attempt| attempt.term != term) {
            self.closing.attempt = Some(Attempt {
                at,
                term,
                unconfirmed_since: (!has_lease).then_some(now),
                horizon: self.writes.horizon(),
                prepared: self.state.held().map(|held| held.txn).collect(),
            });
        }
        if !has_lease {
            self.group.confirm_asleep(now);
            self.group.confirm_leadership();
        }
        !has_lease
    }

    /// Ends the attempt if its conditions hold. Returns the log index and the timestamp, and whether a turn is due.
    pub fn finish_closing(&mut self, now: Duration) -> Option<(u64, Timestamp, bool)> {
        let attempt = self.closing.attempt.as_ref()?;
        if self.leads().is_err() || attempt.term != self.group.term() {
            self.closing.attempt = None;
            return None;
        }
        let is_confirmed =
            attempt.unconfirmed_since.is_none_or(|since| self.group.majority_acked_at(now) >= Some(since));
        let is_applied =
            self.writes.is_settled_below(attempt.horizon) || is_planted(Planted::ClosingIgnoresWrites);
        let is_resolved =
            !attempt.prepared.iter().any(|txn| self.state.holds(*txn) || self.state.has_staged(*txn))
                || is_planted(Planted::ClosingIgnoresIntents);
        if !(is_confirmed && is_applied && is_resolved) {
            return None;
        }
        let (index, at) = (self.state.applied(), attempt.at);
        self.closing.attempt = None;
        self.note_closed(index, at);
        Some((index, at, self.group.announce_commit(now)))
    }

    /// Records a timestamp that a leader has closed.
    pub fn note_closed(&mut self, index: u64, at: Timestamp) {
        let (closed, applied) = (&mut self.closing.closed, self.state.applied());
        if closed.back().is_some_and(|(_, newest)| *newest >= at) {
            return;
        }
        closed.truncate(PENDING_MAX - 1);
        closed.push_back((index, at));
        while closed.get(1).is_some_and(|(index, _)| *index <= applied) {
            closed.pop_front();
        }
    }

    /// Whether this replica has the final result of every read at `at`.
    pub(crate) fn is_closed(&self, at: Timestamp) -> bool {
        self.closing.closed.iter().any(|(index, closed)| at <= *closed && *index <= self.state.applied())
            && self.state.gc_floor() <= at
            && self.state.is_serving()
            && !self.is_suspect
    }

    /// Whether all of these are gets at closed timestamps.
    pub(crate) fn are_keys_closed(&self, ops: &[KeyOp]) -> bool {
        ops.iter().all(|op| matches!(op, KeyOp::Get { at: Some(at), .. } if self.is_closed(*at)))
    }

    pub(crate) fn is_scan_closed(&self, scan: &RangeScan) -> bool {
        self.is_closed(scan.at) && !self.state.is_dropped(&scan.start)
    }
}
