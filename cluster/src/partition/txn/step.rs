//! Applies transaction steps, and reports the intents of undecided transactions to readers.

use super::super::dropped::closed;
use super::super::ingest::reads_own_batches;
use super::super::{NotInMemory, PartitionState};
use super::outcome::Outcome;
use super::{Held, Unresolved};
use crate::command::Applied;
use crate::fault::{Planted, is_planted};
use crate::ids::PartitionId;
use crate::key::EncodedKey;
use crate::limits::{TXN_LEASE_MS, TXN_STAGED_LEASE_MS};
use crate::mvcc::VersionView;
use crate::partition::keys::{AllFound, Found};
use crate::reshape::Stage;
use crate::timestamp::Timestamp;
use crate::txn::{
    ABORTED_BY_INQUIRY, Blocker, Checksum, Conflict, Effects, Prepare, ReadKey, Reference, TxnApplied,
    TxnEntry, TxnId, TxnPut, TxnStep,
};
use crate::wire::{RangeScan, Versioned};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::ops::Bound;

/// The maximum number of a transaction's writes that a read searches for its key. Up to this, searching is faster than resolving.
const INTENT_SEARCH_MAX: usize = 256;

/// The keys of a range that [`PartitionState::first_change`] examines.
const SAMPLED_KEYS: usize = 64;

impl PartitionState {
    pub(in crate::partition) fn apply_txns(&mut self, entry: TxnEntry) -> Applied {
        if entry.timestamp <= self.last_timestamp {
            return Applied::StaleTimestamp(self.last_timestamp);
        }
        self.raise_gc_floor(entry.gc_floor);
        self.outcomes.packs = entry.packs_outcomes;
        (self.holdings.in_steps, self.outcomes.has_leases) = (entry.in_steps, entry.has_leases);
        let used = (entry.steps.len() as u64).max(1);
        self.last_timestamp = entry.timestamp.plus(used - 1);
        let mut now = entry.timestamp;
        let mut answers = Vec::with_capacity(entry.steps.len());
        let must_cache = reads_own_batches(&entry.steps);
        for step in entry.steps {
            answers.push(self.apply_step(now, step, must_cache));
            now = now.plus(1);
        }
        Applied::Txns(answers)
    }

    pub(in crate::partition) fn apply_unstamped(&mut self, entry: TxnEntry) -> Applied {
        self.raise_gc_floor(entry.gc_floor);
        (self.holdings.in_steps, self.outcomes.has_leases) = (entry.in_steps, entry.has_leases);
        let mut answers = Vec::with_capacity(entry.steps.len());
        for step in entry.steps {
            if let TxnStep::Resolve { committed: Some(at), .. } = step
                && !is_planted(Planted::ResolveKeepsTimestamp)
            {
                self.last_timestamp = self.last_timestamp.max(at);
            }
            // Values that expired by the applied timestamp may have left memory, so every check must see them as expired.
            answers.push(self.apply_step(entry.timestamp.max(self.last_timestamp), step, true));
        }
        Applied::Txns(answers)
    }

    /// `must_cache` is for [`Self::apply_ingest`].
    fn apply_step(&mut self, now: Timestamp, step: TxnStep, must_cache: bool) -> TxnApplied {
        if let TxnStep::Ingest(ingest) = &step {
            return self.apply_ingest(ingest, now, must_cache);
        }
        if let TxnStep::Reshape(id, step) = step {
            return TxnApplied::Reshaped(Box::new(self.apply_reshape(id, step, now)));
        }
        if let TxnStep::Forget(forgotten) = &step {
            if self.lifecycle.stage == Stage::Serving {
                self.forget_keyspaces(forgotten);
            }
            return TxnApplied::Resolved;
        }
        if let Some(conflict) = self.stage_conflict(&step, now) {
            return self
                .outcome(step.txn())
                .map_or(TxnApplied::Refused(conflict), |outcome| outcome.answer());
        }
        if let TxnStep::DropKeys { keyspace, at_once, keeps_history } = step {
            if keeps_history {
                self.close(vec![keyspace]);
                return TxnApplied::KeysDropped { has_more: false, has_unresolved: false };
            }
            if at_once {
                self.purge(keyspace);
            }
            let has_more = self.drop_keys(keyspace, now);
            return TxnApplied::KeysDropped { has_more, has_unresolved: self.unresolved().len() > 0 };
        }
        let txn = step.txn();
        if let Some(outcome) = self.outcome(txn) {
            match step {
                TxnStep::Finish { txn } => self.holdings.finish(txn),
                // The anchor's decision takes precedence over an outcome that an earlier inquiry recorded here.
                TxnStep::Resolve { txn, committed } => return self.resolve(txn, committed),
                TxnStep::Inquire { .. } => return outcome.answer_with_result(),
                // A commit is not forgotten while another partition still holds a part of it.
                TxnStep::Push { .. } if outcome == Outcome::Forgotten && self.outcomes.has_leases => {
                    return TxnApplied::Aborted("its anchor has no record of a commit".into());
                }
                _ => return outcome.answer(),
            }
            return TxnApplied::Resolved;
        }
        match step {
            TxnStep::Commit { before: Some(end), .. } if end <= now && !is_planted(Planted::EndedRead) => {
                TxnApplied::Refused(Conflict::Ended)
            }
            TxnStep::Commit { txn, participants, effects, result, .. } => {
                self.commit(txn, participants, effects, result, now)
            }
            TxnStep::Prepare(prepare) => self.prepare(prepare, now),
            TxnStep::Extend { txn, anchor } => {
                self.hold_until(txn, anchor, now);
                TxnApplied::Prepared
            }
            TxnStep::Push { txn, expires } => self.push(txn, expires, now),
            TxnStep::Abort { txn, why } => self.abort(txn, why, now),
            TxnStep::Resolve { txn, committed } => self.resolve(txn, committed),
            TxnStep::Finish { txn } => {
                self.holdings.finish(txn);
                TxnApplied::Resolved
            }
            TxnStep::Inquire { txn } => self.inquire(txn, now),
            TxnStep::DropKeys { .. } | TxnStep::Forget(_) | TxnStep::Reshape(..) | TxnStep::Ingest(_) => {
                unreachable!("it was done above")
            }
        }
    }

    fn commit(
        &mut self,
        txn: TxnId,
        participants: Vec<PartitionId>,
        effects: Effects,
        result: Option<Bytes>,
        now: Timestamp,
    ) -> TxnApplied {
        let written = self.look_up_writes(&effects);
        if let Err(conflict) = self.check(txn, (&effects, &written), now) {
            return TxnApplied::Refused(conflict);
        }
        if !participants.is_empty() {
            self.holdings.add_unresolved(txn, Unresolved { committed: now, participants });
        }
        let outcome = result.map_or(Outcome::Committed(now), |result| Outcome::CommittedWith(now, result));
        self.keep_outcome(txn, &outcome, now);
        self.resolve(txn, Some(now));
        self.close(closed(&effects.ranges));
        self.install_at_places(effects, &written, now);
        TxnApplied::Committed(now)
    }

    fn prepare(&mut self, prepare: Prepare, now: Timestamp) -> TxnApplied {
        let Prepare { txn, anchor, part, effects, is_staged, .. } = prepare;
        let is_held = |held: &&Held| match is_staged {
            true => self.holdings.stages.has_part(txn, part),
            false => held.parts.contains_key(&part),
        };
        let mut before = self.holdings.get(txn).filter(is_held).map(|held| held.before);
        if before.is_none() {
            if is_staged && !self.holdings.stages.accepts(txn, part, &effects) {
                return TxnApplied::Refused(Conflict::TooOld);
            }
            let end = match self.check(txn, (&effects, &self.look_up_writes(&effects)), now) {
                Ok(end) => end,
                Err(conflict) => return TxnApplied::Refused(conflict),
            };
            if is_staged {
                self.checkpoints.unflushed.bytes += self.holdings.stages.add(txn, effects, self.applied);
            } else {
                self.holdings.hold(txn, part, effects, false);
            }
            self.hold_until(txn, anchor, now);
            self.holdings.change(txn, |held| {
                held.before = [held.before, end].into_iter().flatten().min();
                before = Some(held.before);
            });
        }
        before.flatten().map_or(TxnApplied::Prepared, TxnApplied::PreparedUntil)
    }

    /// Renews a transaction's lease.
    fn hold_until(&mut self, txn: TxnId, anchor: PartitionId, now: Timestamp) {
        let lease_ms = if self.has_staged(txn) { TXN_STAGED_LEASE_MS } else { TXN_LEASE_MS };
        self.holdings.change(txn, |held| {
            held.anchor = anchor;
            held.expires = now.plus_millis(lease_ms);
        });
    }

    /// The conflict with a transaction that holds a key.
    pub(in crate::partition) fn blocked_by(&self, key: &EncodedKey, by: TxnId, writes: bool) -> Conflict {
        match self.has_staged(by) {
            true => Conflict::Staged { key: key.clone(), by, is_committed: self.installs_at(by).is_some() },
            false => Conflict::Blocked { key: key.clone(), by, writes },
        }
    }

    /// The one search for each written key, whose result serves its validation and its installation.
    fn look_up_writes(&self, effects: &Effects) -> AllFound {
        self.keys.look_up_all(effects.writes.iter().map(|write| write.key.as_bytes()))
    }

    /// Validates that no key read or written has changed or is held by a conflicting transaction. Returns the
    /// earliest expiry among the values that must still exist at the commit.
    fn check(
        &self,
        txn: TxnId,
        (effects, written): (&Effects, &[Found]),
        now: Timestamp,
    ) -> Result<Option<Timestamp>, Conflict> {
        let before = self.check_versions(txn, (effects, written), now)?;
        match effects.reads.iter().find(|read| !self.matches_checksum(read)) {
            Some(read) => Err(Conflict::Predecessor { key: read.key.clone() }),
            None => Ok(before),
        }
    }

    /// Whether a key's newest value has the checksum that a read requires, if any. The value must be in memory.
    pub fn matches_checksum(&self, read: &ReadKey) -> bool {
        let Some(checksum) = read.checksum.filter(|_| !is_planted(Planted::PendingValuesUnchecked)) else {
            return true;
        };
        let newest = self.get(&read.key, Timestamp::MAX).ok().flatten();
        newest.is_some_and(|newest| newest.ends.is_none() && Checksum::of(&newest.value) == checksum)
    }

    /// Whether a single-partition commit would succeed in this state at any time soon, apart from its checksums. Its keys must be in memory.
    pub fn would_commit(&self, txn: TxnId, effects: &Effects, now: Timestamp) -> bool {
        self.is_serving()
            && !self.holds(txn)
            && self.outcome(txn).is_none()
            && self.check_versions(txn, (effects, &self.look_up_writes(effects)), now) == Ok(None)
    }

    /// A write after `since` to a key, or to one of the first keys of a range. Evicted keys are not examined.
    pub fn first_change(
        &self,
        (start, end, since): (&EncodedKey, Option<&EncodedKey>, Timestamp),
    ) -> Option<Conflict> {
        if self.last_timestamp <= since {
            return None;
        }
        let chain = match end {
            Some(end) => {
                self.keys.range(start..end).take(SAMPLED_KEYS).find(|chain| chain.newest().timestamp > since)
            }
            None => self.keys.get(start.as_bytes()).filter(|chain| chain.newest().timestamp > since),
        }?;
        Some(Conflict::Changed { key: EncodedKey::copied(chain.key()), version: chain.newest().timestamp })
    }

    /// Like [`Self::check`], without the checksums.
    fn check_versions(
        &self,
        txn: TxnId,
        (effects, written): (&Effects, &[Found]),
        now: Timestamp,
    ) -> Result<Option<Timestamp>, Conflict> {
        let may_be_aborted =
            self.lifecycle.inherited > Timestamp::ZERO && txn.begin <= self.lifecycle.inherited;
        if may_be_aborted || self.has_expired(txn, now) {
            return Err(Conflict::TooOld);
        }
        // The tombstone of a key that was deleted after `since` may already be gone.
        let known = |since: Timestamp| if since < self.gc_floor { Err(Conflict::TooOld) } else { Ok(()) };
        let (mut before, mut needed_until): (Option<Timestamp>, Option<Timestamp>) = (None, None);
        let mut is_as_read = |key: &[u8], newest: VersionView<'_>, since: Timestamp| {
            let changed = |version| Err(Conflict::Changed { key: EncodedKey::copied(key), version });
            match newest.ends.filter(|&end| since < end) {
                _ if newest.timestamp > since => changed(newest.timestamp),
                Some(end) if end <= now => changed(end),
                end => {
                    before = [before, end].into_iter().flatten().min();
                    Ok(())
                }
            }
        };
        let mut unchanged = |key: &EncodedKey, found: Found, since: Timestamp| {
            if let Ok(place) = found {
                is_as_read(key.as_bytes(), self.keys.at(place).newest(), since)?;
            }
            known(since)
        };
        let blocked = |key: &EncodedKey, by: Option<TxnId>, writes: bool| match by {
            Some(by) => Err(self.blocked_by(key, by, writes)),
            None => Ok(()),
        };
        let keys = effects.writes.iter().map(|write| &write.key);
        if keys.chain(effects.reads.iter().map(|read| &read.key)).any(|key| self.is_dropped(key)) {
            return Err(Conflict::Dropped);
        }
        for (write, found) in effects.writes.iter().zip(written) {
            unchanged(&write.key, *found, write.since)?;
            blocked(&write.key, self.holdings.writer(&write.key, Some(txn)), true)?;
            blocked(&write.key, self.holdings.reader(&write.key, Some(txn)), false)?;
            if write.removes() {
                blocked(&write.key, self.holdings.referrer(&write.key, Some(txn)), false)?;
            }
        }
        for read in &effects.reads {
            if read.reference == Some(Reference::Forbidden) {
                known(read.since)?;
                let last = self.last_referred_to(&read.key).max(Some(self.lifecycle.opened));
                if let Some(version) = last.filter(|&last| last > read.since) {
                    return Err(Conflict::Changed { key: read.key.clone(), version });
                }
            } else if read.only_exists {
                needed_until = [needed_until, self.check_exists(txn, read, now)?].into_iter().flatten().min();
            } else {
                unchanged(&read.key, self.keys.look_up(read.key.as_bytes()), read.since)?;
                blocked(&read.key, self.holdings.writer(&read.key, Some(txn)), true)?;
            }
        }
        for range in &effects.ranges {
            if range.end <= range.start {
                continue;
            }
            known(range.since)?;
            if self.is_dropped(&range.start) {
                return Err(Conflict::Dropped);
            }
            for chain in self.keys.range(&range.start..&range.end) {
                is_as_read(chain.key(), chain.newest(), range.since)?;
            }
            let end = Bound::Excluded(&range.end);
            if let Some((key, by)) = self.holdings.writer_in(&range.start, end, Some(txn)) {
                return Err(self.blocked_by(&key, by, true));
            }
        }
        Ok([before, needed_until].into_iter().flatten().min())
    }

    /// The conflict with an undecided transaction that writes in a range.
    pub(in crate::partition) fn intent_conflict(
        &self,
        start: &EncodedKey,
        end: &EncodedKey,
    ) -> Option<Conflict> {
        let (key, by) = self.holdings.writer_in(start, Bound::Excluded(end), None)?;
        Some(self.blocked_by(&key, by, true))
    }

    /// Validates that a key has a value that is not being removed. Returns the value's expiry time, if any.
    fn check_exists(
        &self,
        txn: TxnId,
        read: &ReadKey,
        now: Timestamp,
    ) -> Result<Option<Timestamp>, Conflict> {
        let key = &read.key;
        let newest = self.keys.get(key.as_bytes()).map(|chain| chain.newest());
        let live = newest.filter(|newest| newest.lives_at(now));
        let passes_writer =
            read.reference.is_some() && live.is_some() && !self.holdings.is_being_removed(key);
        // The writer may have committed without this partition having been notified yet.
        if let Some(by) = self.holdings.writer(key, Some(txn)).filter(|_| !passes_writer) {
            return Err(self.blocked_by(key, by, true));
        }
        let gone =
            || Conflict::Changed { key: key.clone(), version: newest.map_or(now, |gone| gone.timestamp) };
        live.map(|live| live.ends).ok_or_else(gone)
    }

    fn push(&mut self, txn: TxnId, expires: Timestamp, now: Timestamp) -> TxnApplied {
        let expires = self.holdings.get(txn).map_or(expires, |held| held.expires);
        if now > expires {
            let why = "its coordinator was not heard from for longer than its lease";
            return self.abort(txn, why.into(), now);
        }
        // A commit that comes later in this log has a higher timestamp.
        TxnApplied::Pushed(now)
    }

    fn abort(&mut self, txn: TxnId, why: String, now: Timestamp) -> TxnApplied {
        if !self.holds(txn) && txn.begin <= self.commit_floor {
            if self.outcomes.has_leases {
                self.keep_outcome(txn, &Outcome::Forgotten, now);
            }
            return TxnApplied::Forgotten;
        }
        self.keep_outcome(txn, &Outcome::Aborted(why.clone()), now);
        self.resolve(txn, None);
        TxnApplied::Aborted(why)
    }

    fn resolve(&mut self, txn: TxnId, committed: Option<Timestamp>) -> TxnApplied {
        if self.has_staged(txn) {
            match committed {
                Some(at) => self.resolve_staged(txn, at),
                // An anchor that has forgotten the commit must not undo the rest of it.
                None if self.installs_at(txn).is_some() => return TxnApplied::ResolvedPart,
                None => self.holdings.stages.remove(txn),
            }
        }
        if committed.is_some() {
            // Releasing the first part also releases the guards of its ranges.
            self.close(closed(self.holdings.ranges_of(txn)));
        }
        while let Some(effects) = self.holdings.release_part(txn) {
            if let Some(at) = committed {
                self.install_all(effects, at);
            }
            if self.holdings.in_steps && self.holds(txn) {
                return TxnApplied::ResolvedPart;
            }
        }
        if self.has_staged(txn) { TxnApplied::ResolvedPart } else { TxnApplied::Resolved }
    }

    /// Installs a staged part, at most one in an entry. The parts in memory go first, because they may hold the SQL catalog.
    fn resolve_staged(&mut self, txn: TxnId, at: Timestamp) {
        let has_other_parts = self.holdings.get(txn).is_some_and(|held| !held.parts.is_empty());
        if let Some(at) = self.holdings.stages.commit(txn, at, self.applied).filter(|_| !has_other_parts)
            && let Some(effects) = self.holdings.stages.take_next(txn)
        {
            self.install_all(effects, at);
        }
    }

    /// The keys cannot have been written since they were validated. If one has a newer version anyway, the
    /// part was prepared a second time, by a late message or by another run of the same transaction.
    fn install_all(&mut self, effects: Effects, at: Timestamp) {
        let written = self.look_up_writes(&effects);
        self.install_at_places(effects, &written, at);
    }

    fn install_at_places(&mut self, effects: Effects, written: &[Found], at: Timestamp) {
        for read in effects.reads.iter().filter(|read| read.reference == Some(Reference::Added)) {
            self.mark_referred_to(&read.key, at);
        }
        for (TxnPut { key, value, lifetime, .. }, found) in effects.writes.into_iter().zip(written) {
            let place = self.keys.find_again(key.as_bytes(), *found);
            let has_newer = place.is_ok_and(|place| self.keys.at(place).newest().timestamp >= at);
            if !has_newer && !self.is_dropped(&key) {
                let ends = lifetime.and_then(|lifetime| lifetime.end(at));
                self.install_found(place, key, at, value, ends);
            }
        }
    }

    pub(in crate::partition) fn may_install(&self, key: &EncodedKey, at: Timestamp) -> bool {
        self.keys.get(key.as_bytes()).is_none_or(|chain| chain.newest().timestamp < at)
    }

    fn inquire(&mut self, txn: TxnId, now: Timestamp) -> TxnApplied {
        if let Some(held) = self.holdings.get(txn) {
            return TxnApplied::Held { anchor: held.anchor, expires: held.expires };
        }
        let may_have_committed = txn.begin <= self.commit_floor;
        // A transaction that is too old cannot commit anyway, so it needs no record.
        if !self.has_expired(txn, now) {
            let outcome = match may_have_committed {
                true => Outcome::Forgotten,
                false => Outcome::Aborted(ABORTED_BY_INQUIRY.into()),
            };
            self.keep_outcome(txn, &outcome, now);
            self.lifecycle.inquired = self.lifecycle.inquired.max(txn.begin);
            return outcome.answer();
        }
        if may_have_committed {
            return TxnApplied::Forgotten;
        }
        TxnApplied::Aborted("it did not commit within its time".into())
    }

    /// The undecided transaction that has an intent on `key`.
    pub fn intent(&self, key: &EncodedKey) -> Option<Blocker> {
        self.holdings.writer(key, None).map(|txn| self.holdings.blocker(txn))
    }

    /// All transactions that may write `key`. There are several only where the spans of spilled transactions overlap.
    pub fn intents<'a>(&'a self, key: &'a EncodedKey) -> impl Iterator<Item = Blocker> {
        self.holdings.intents_in(key, Bound::Included(key)).map(|txn| self.holdings.blocker(txn))
    }

    /// The write behind the intent on `key`. None if its transaction writes more than 256 keys, which would
    /// make the search slow.
    fn intended(&self, key: &EncodedKey) -> Option<&TxnPut> {
        let held = self.holdings.get(self.holdings.writer(key, None)?)?;
        let writes: usize = held.parts.values().map(|part| part.effects.writes.len()).sum();
        if writes > INTENT_SEARCH_MAX {
            return None;
        }
        held.parts.values().flat_map(|part| &part.effects.writes).find(|write| write.key == *key)
    }

    /// Whether [`Self::get_decided`] can find the value of the intent on `key`.
    pub fn is_intended_known(&self, key: &EncodedKey) -> bool {
        self.intended(key).is_some()
    }

    /// Like [`Self::get`], but treats the intent on `key` as committed at `committed`. The result equals that
    /// of a get after the resolution.
    ///
    /// # Errors
    /// See [`Self::get`].
    pub fn get_decided(
        &self,
        key: &EncodedKey,
        at: Timestamp,
        committed: Timestamp,
    ) -> Result<Option<Versioned>, NotInMemory> {
        match self.intended(key) {
            Some(put) if committed <= at && self.may_install(key, committed) => {
                let ends = put.lifetime.and_then(|lifetime| lifetime.end(committed));
                let value = put.value.clone().filter(|_| ends.is_none_or(|end| self.time_of(at) < end));
                Ok(value.map(|value| Versioned { value, version: committed, ends }))
            }
            _ => self.get(key, at),
        }
    }

    /// The undecided transactions that have intents in a scan's range, each once.
    pub fn intents_of(&self, scan: &RangeScan) -> Vec<Blocker> {
        let end = match &scan.end {
            _ if self.holdings.has_no_intents() => return Vec::new(),
            Some(end) if *end <= scan.start => return Vec::new(),
            Some(end) => Bound::Excluded(end),
            None => Bound::Unbounded,
        };
        let txns: BTreeSet<TxnId> = self.holdings.intents_in(&scan.start, end).collect();
        txns.into_iter().map(|txn| self.holdings.blocker(txn)).collect()
    }

    /// The undecided transactions that have parts or a lease in this partition.
    pub fn held(&self) -> impl ExactSizeIterator<Item = Blocker> {
        self.holdings.iter().map(|(txn, held)| Blocker { txn, anchor: held.anchor, expires: held.expires })
    }

    /// The number of keys that have an intent.
    pub fn open_intents(&self) -> usize {
        self.holdings.intents()
    }

    /// The transaction as a blocker, if it has parts or a lease in this partition.
    pub fn held_by(&self, txn: TxnId) -> Option<Blocker> {
        self.holds(txn).then(|| self.holdings.blocker(txn))
    }

    /// Whether an undecided transaction has an intent or a guard on `key`.
    pub fn is_held(&self, key: &EncodedKey) -> bool {
        self.holdings.any_holder(key).is_some()
    }

    /// Whether a transaction has parts or a lease in this partition.
    pub fn holds(&self, txn: TxnId) -> bool {
        self.holdings.get(txn).is_some()
    }

    /// The commits decided here that participants may not have resolved yet, each with its timestamp and participants.
    pub fn unresolved(&self) -> impl ExactSizeIterator<Item = (TxnId, Timestamp, &[PartitionId])> {
        self.holdings.unresolved().map(|(txn, one)| (txn, one.committed, one.participants.as_slice()))
    }
}
