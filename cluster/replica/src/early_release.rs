//! Grants a row's lock while the commit of its holder is still being replicated, so that many updates of one row share a log entry.
//!
//! The next holder gets the value that this commit writes, and its own commit names that value by a checksum. So nothing here is needed
//! for safety. These rules make sure that only a failure can undo the predecessor, and with it the transactions behind it.
//!
//! The leader keeps no state for this. Predecessors stay holders until they are applied, so all other requests wait for them as usual,
//! and each early grant is decided from the proposals that are pending then.

use super::writes::Pending;
use super::{Caller, Now, Replica};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use trandb_cluster::key::EncodedKey;
use trandb_cluster::timestamp::Timestamp;
use trandb_cluster::txn::{Checksum, Effects, LockMode, Reference, Revocations, TxnId, TxnPut, TxnStep};

/// The most undecided commits that may precede the holder of a key. It bounds the transactions that fail together.
const CHAIN_MAX: usize = 64;

/// A commit with more reads and writes keeps its locks until it is applied.
const COMMIT_KEYS_MAX: usize = 128;

/// The same for one behind more pending proposals, or behind proposals with more keys.
const AHEAD_MAX: usize = 4096;

/// The same for one whose catalog lease ends sooner, because it may get its timestamp too late.
const LEASE_MARGIN_MS: u64 = 500;

/// The part of the last turn's [`Now`] that a commit depends on. It exists only while commits are proposed without delay.
#[derive(Debug)]
pub(crate) struct CommitConditions {
    time: Duration,
    clock_ms: u64,
    revocations: Arc<Revocations>,
}

impl CommitConditions {
    pub(crate) fn of(now: &Now) -> Option<Self> {
        let is_healthy = !now.is_log_stuck() && !now.steps_aside && now.write_rate.is_none();
        let revocations = (is_healthy && now.fence.is_none()).then(|| now.revocations.clone())?;
        Some(Self { time: now.time, clock_ms: now.clock_ms, revocations })
    }

    fn clock(&self, now: Duration) -> Timestamp {
        Timestamp::from_millis(self.clock_ms + now.saturating_sub(self.time).as_millis() as u64)
    }
}

/// The write of a key, if the step is a commit.
fn put_of<'a>(step: &'a TxnStep, key: &EncodedKey) -> Option<&'a TxnPut> {
    let TxnStep::Commit { effects, .. } = step else { return None };
    effects.writes.iter().take(COMMIT_KEYS_MAX).find(|put| put.key == *key)
}

/// Whether a step is a commit that was given the value of a write with its lock.
fn succeeds(step: &TxnStep, previous: &TxnPut) -> bool {
    let TxnStep::Commit { effects, .. } = step else { return false };
    let checksum = previous.value.as_deref().map(Checksum::of);
    let mut reads = effects.reads.iter().take(COMMIT_KEYS_MAX);
    checksum.is_some() && reads.any(|read| read.key == previous.key && read.checksum == checksum)
}

/// A commit, as it is compared with the proposals ahead of it.
struct Comparison<'a> {
    txn: TxnId,
    effects: &'a Effects,
    /// For each of its reads that has a checksum, the last write of that key so far.
    newest: Vec<Option<&'a TxnPut>>,
    keys_left: usize,
}

impl<'a> Comparison<'a> {
    fn uses(&self, key: &EncodedKey) -> bool {
        self.effects.writes.iter().any(|put| put.key == *key)
            || self.effects.reads.iter().any(|read| read.key == *key)
    }

    fn count(&mut self, keys: usize) -> bool {
        self.keys_left = self.keys_left.saturating_sub(keys);
        self.keys_left > 0
    }

    /// Whether the commit still passes after an earlier proposal.
    fn survives(&mut self, ahead: Pending<'a>) -> bool {
        let step = match ahead {
            Pending::Write(write) => return self.count(1) && !self.uses(&write.key),
            Pending::Step(step) if step.txn() != self.txn => step,
            Pending::Step(_) | Pending::Abandoned => return false,
        };
        match step {
            TxnStep::Commit { effects, .. } => {
                self.count(effects.writes.len() + effects.ranges.len())
                    && !effects.ranges.iter().any(|range| range.closes)
                    && effects.writes.iter().all(|put| self.survives_write(put))
            }
            TxnStep::Prepare(prepare) => {
                self.count(prepare.effects.reads.len() + prepare.effects.writes.len())
                    && !prepare.is_staged
                    && prepare.effects.ranges.is_empty()
                    && !step.keys().any(|key| self.uses(key))
            }
            TxnStep::Extend { .. }
            | TxnStep::Push { .. }
            | TxnStep::Abort { .. }
            | TxnStep::Resolve { .. }
            | TxnStep::Finish { .. }
            | TxnStep::Inquire { .. } => true,
            TxnStep::DropKeys { .. } | TxnStep::Reshape(..) | TxnStep::Ingest(_) | TxnStep::Forget(_) => {
                false
            }
        }
    }

    fn survives_write(&mut self, ahead: &'a TxnPut) -> bool {
        for (read, newest) in self.effects.reads.iter().zip(&mut self.newest) {
            match read.checksum {
                _ if read.key != ahead.key => {}
                Some(_) => *newest = Some(ahead),
                None if read.only_exists && !ahead.removes() => {}
                None => return false,
            }
        }
        self.effects.writes.iter().all(|put| put.since == Timestamp::MAX || put.key != ahead.key)
    }
}

impl<C: Caller> Replica<C> {
    /// The value with which a transaction can have a key's lock at once: all holders are committing the key, and the last will succeed.
    pub(crate) fn pending_value(
        &self,
        key: &EncodedKey,
        txn: TxnId,
        mode: LockMode,
        now: Duration,
    ) -> Option<Bytes> {
        let conditions = self.commit_conditions.as_ref().filter(|_| !self.writes.paused)?;
        let mut holders: Vec<TxnId> = self.locks.core.blockers(key, txn, mode).take(CHAIN_MAX + 1).collect();
        if holders.is_empty() || holders.len() > CHAIN_MAX {
            return None;
        }

        let mut pending = self.writes.pending().take(AHEAD_MAX).enumerate();
        let mut previous = None;
        let (position, step, put) = loop {
            let (position, Pending::Step(step)) = pending.next()? else { continue };
            let Some(place) = holders.iter().position(|holder| *holder == step.txn()) else { continue };
            let put = put_of(step, key)?;
            // Refused commits are resent in any order. One that is ahead of its predecessor has a claim to that one's value.
            if previous.replace(put).is_some_and(|previous| !succeeds(step, previous)) {
                return None;
            }
            holders.swap_remove(place);
            if holders.is_empty() {
                break (position, step, put);
            }
        };
        let value = put.value.as_ref().filter(|_| !put.removes())?;
        self.will_commit(step, position, conditions, now).then(|| value.clone())
    }

    /// Whether a commit passes validation after the `position` proposals ahead of it.
    fn will_commit(
        &self,
        step: &TxnStep,
        position: usize,
        conditions: &CommitConditions,
        now: Duration,
    ) -> bool {
        let &TxnStep::Commit { txn, ref participants, ref effects, before, locked_since, .. } = step else {
            return false;
        };
        let clock = conditions.clock(now);
        let is_eligible = participants.is_empty()
            && effects.ranges.is_empty()
            && effects.reads.len() + effects.writes.len() <= COMMIT_KEYS_MAX
            && effects.reads.iter().all(|read| read.reference != Some(Reference::Forbidden))
            && before.is_none_or(|end| clock.plus_millis(LEASE_MARGIN_MS) < end)
            && locked_since.is_none_or(|since| !conditions.revocations.covers(txn, since));
        if !is_eligible
            || !self.state.missing_for_step(step).is_empty()
            || !self.state.would_commit(txn, effects, clock)
        {
            return false;
        }

        let mut commit =
            Comparison { txn, effects, newest: vec![None; effects.reads.len()], keys_left: AHEAD_MAX };
        self.writes.pending().take(position).all(|ahead| commit.survives(ahead))
            && effects.reads.iter().zip(commit.newest).all(|(read, newest)| match newest {
                Some(put) => !put.removes() && put.value.as_deref().map(Checksum::of) == read.checksum,
                None => self.state.matches_checksum(read),
            })
    }

    /// Whether a step is a commit that shares the lock of a written key, with a predecessor or with a successor.
    pub(crate) fn is_in_chain(&self, step: &TxnStep) -> bool {
        let TxnStep::Commit { txn, effects, .. } = step else { return false };
        let is_shared =
            |put: &TxnPut| self.locks.core.blockers(&put.key, *txn, LockMode::Share).next().is_some();
        effects.writes.len() <= COMMIT_KEYS_MAX && effects.writes.iter().any(is_shared)
    }
}
