//! The transaction state of a partition: intents, guards and outcomes.
//!
//! There are two kinds of state. Both are replicated, checkpointed, streamed to new replicas, and included in the digest:
//! - **Outcomes** ([`outcome`]) are records of the internal keyspace, in the same map as all keys.
//! - **Holdings** ([`Holdings`]) are the prepared parts of undecided transactions, and the commits whose participants have
//!   not all resolved. They last only milliseconds, so they have their own table. Each checkpoint and snapshot stores all of
//!   it, as records specific to its index ([`records`]). The parts of spilled transactions are an exception: see [`staged`].
//!
//! # Why a key's timestamps still increase
//! A multi-partition transaction commits at the timestamp of its decision, after all participants have prepared. They
//! install its versions later, and may by then have used higher timestamps, but only for other keys. The transaction's keys
//! cannot be written between prepare and resolve, and all their earlier versions are below the commit timestamp.
//!
//! # Why the anchor does not prepare
//! Preparing ensures that all checks hold at one instant, that of the decision. The anchor validates in the deciding entry
//! itself, and the participants hold their intents and guards from before the decision until after it. The commit timestamp
//! is issued after they have prepared, so it is above every snapshot read there earlier. A later reader there appends a
//! `Push` to the anchor's log, and the decision gets a higher timestamp. A reader at the anchor waits for entries with lower
//! timestamps, as usual. The first outcome that the anchor records is final, even if it had no record of the transaction. A
//! refused commit records no outcome, so it can be retried while it is blocked. It must be aborted before the refusal is
//! reported, unless the refusal is permanent.

mod evicted_pages;
mod outcome;
#[cfg(test)]
mod outcome_tests;
mod pages;
pub(super) mod records;
mod references;
mod staged;
mod step;
mod unpacked;

pub(super) use evicted_pages::is_outcome_page;
pub(super) use outcome::{Outcomes, all_outcomes};
pub(super) use references::{is_mark, mark_of};
pub(super) use staged::part_of;

use crate::digest::Digest;
use crate::ids::PartitionId;
use crate::key::EncodedKey;
use crate::key_map::KeyMap;
use crate::timestamp::Timestamp;
use crate::txn::{Blocker, Effects, ReadKey, ReadRange, Reference, TxnId};
use staged::{Stages, Use};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::{Bound, RangeInclusive};

/// The lease and parts of one prepared transaction in this partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Held {
    pub(super) anchor: PartitionId,
    /// When its coordinator's lease expires.
    pub(super) expires: Timestamp,
    /// The earliest expiry among the values that it has read.
    pub(super) before: Option<Timestamp>,
    pub(super) parts: BTreeMap<u32, Part>,
}

/// One part of a transaction's reads and writes in this partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Part {
    pub(super) effects: Effects,
    /// Their cached [weight](Effects::weight), which takes linear time to compute.
    weight: u64,
    /// An earlier part was released, which ended the guards of all ranges.
    pub(super) are_ranges_released: bool,
}

/// At the anchor, a commit that some participants may not have resolved yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Unresolved {
    pub(super) committed: Timestamp,
    pub(super) participants: Vec<PartitionId>,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Holdings {
    held: BTreeMap<TxnId, Held>,
    unresolved: BTreeMap<TxnId, Unresolved>,
    /// For each key, the transaction that writes it, and whether that write removes the key.
    intents: KeyMap<(TxnId, bool)>,
    /// The transactions that refer to a key, in ascending order.
    referrers: KeyMap<Vec<TxnId>>,
    /// The transactions that have read a key, in ascending order.
    guards: KeyMap<Vec<TxnId>>,
    /// The ranges that each transaction has read.
    ranges: BTreeMap<TxnId, Vec<ReadRange>>,
    /// Each of their transactions is also in `held`.
    pub(super) stages: Stages,
    /// The digest of everything but the stages. It is added to the digest of the keys.
    digest: Digest,
    bytes: u64,
    /// The [`TxnEntry::in_steps`](crate::txn::TxnEntry::in_steps) flag of the entry that is being applied.
    pub(super) in_steps: bool,
}

/// The digest of a prepared transaction: its parts and its lease. Values are covered only once they are installed as versions.
fn held_digest(txn: TxnId, held: &Held) -> Digest {
    let mut value = held.anchor.0.to_be_bytes().to_vec();
    for (number, part) in &held.parts {
        value.extend(number.to_be_bytes());
        value.extend(part.weight.to_be_bytes());
    }
    Digest::of(records::name(b'h', txn).as_bytes(), held.expires, &value)
}

fn unresolved_digest(txn: TxnId, unresolved: &Unresolved) -> Digest {
    Digest::of(records::name(b'u', txn).as_bytes(), unresolved.committed, &[])
}

impl Holdings {
    pub(super) fn digest(&self) -> Digest {
        let mut digest = self.digest;
        digest.add(self.stages.digest());
        digest
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The number of keys that have an intent.
    pub(super) fn intents(&self) -> usize {
        self.intents.len()
    }

    /// Whether no transaction is prepared or has a lease here.
    pub(super) fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    /// Whether no key has a [writer](Self::writer).
    #[inline]
    pub(super) fn has_no_intents(&self) -> bool {
        self.held.is_empty() && self.intents.is_empty()
    }

    /// Whether a transaction has prepared reads or writes here, and not only a lease.
    pub(super) fn has_parts(&self, txn: TxnId) -> bool {
        self.held.get(&txn).is_some_and(|held| !held.parts.is_empty()) || self.stages.contains(txn)
    }

    pub(super) fn has_any_parts(&self) -> bool {
        self.held.values().any(|held| !held.parts.is_empty()) || !self.stages.is_empty()
    }

    pub(super) fn get(&self, txn: TxnId) -> Option<&Held> {
        self.held.get(&txn)
    }

    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = (TxnId, &Held)> {
        self.held.iter().map(|(&txn, held)| (txn, held))
    }

    pub(super) fn unresolved(&self) -> impl ExactSizeIterator<Item = (TxnId, &Unresolved)> {
        self.unresolved.iter().map(|(&txn, unresolved)| (txn, unresolved))
    }

    pub(super) fn ranges_of(&self, txn: TxnId) -> &[ReadRange] {
        self.ranges.get(&txn).map_or(&[], |ranges| ranges)
    }

    pub(super) fn is_unresolved(&self, txn: TxnId) -> bool {
        self.unresolved.contains_key(&txn)
    }

    pub(super) fn is_any_unresolved(&self, of: RangeInclusive<TxnId>) -> bool {
        self.unresolved.range(of).next().is_some()
    }

    /// Updates a transaction's record, which is created empty if it does not exist.
    pub(super) fn change(&mut self, txn: TxnId, change: impl FnOnce(&mut Held)) {
        let held = match self.held.entry(txn) {
            Entry::Occupied(occupied) => {
                self.digest.remove(held_digest(txn, occupied.get()));
                occupied.into_mut()
            }
            Entry::Vacant(vacant) => vacant.insert(Held::default()),
        };
        change(held);
        self.digest.add(held_digest(txn, held));
    }

    fn guards_for(&mut self, read: &ReadKey) -> &mut KeyMap<Vec<TxnId>> {
        if read.reference == Some(Reference::Added) { &mut self.referrers } else { &mut self.guards }
    }

    /// Adds a prepared part with its intents and guards.
    pub(super) fn hold(&mut self, txn: TxnId, part: u32, effects: Effects, are_ranges_released: bool) {
        for write in &effects.writes {
            self.intents.insert(write.key.clone(), (txn, write.removes()));
        }
        for read in &effects.reads {
            let readers = self.guards_for(read).get_or_default(&read.key);
            if let Err(position) = readers.binary_search(&txn) {
                readers.insert(position, txn);
            }
        }
        if !effects.ranges.is_empty() && !are_ranges_released {
            self.ranges.entry(txn).or_default().extend(effects.ranges.iter().cloned());
        }
        let weight = effects.weight() as u64;
        self.bytes += weight;
        self.change(txn, |held| {
            held.parts.insert(part, Part { effects, weight, are_ranges_released });
        });
    }

    /// Releases the next part of a decided transaction, and the transaction itself with its last part.
    pub(super) fn release_part(&mut self, txn: TxnId) -> Option<Effects> {
        let mut held = self.held.remove(&txn)?;
        self.digest.remove(held_digest(txn, &held));
        if self.ranges.remove(&txn).is_some() {
            held.parts.values_mut().for_each(|part| part.are_ranges_released = true);
        }
        let part = held.parts.pop_first();
        if !held.parts.is_empty() || self.stages.contains(txn) {
            self.digest.add(held_digest(txn, &held));
            self.held.insert(txn, held);
        }
        let (_, Part { effects, weight, .. }) = part?;
        self.bytes -= weight;
        for write in &effects.writes {
            self.intents.remove(&write.key);
        }
        for read in &effects.reads {
            if let Some(readers) = self.guards_for(read).get_mut(&read.key) {
                readers.retain(|reader| *reader != txn);
                if readers.is_empty() {
                    self.guards_for(read).remove(&read.key);
                }
            }
        }
        Some(effects)
    }

    pub(super) fn add_unresolved(&mut self, txn: TxnId, unresolved: Unresolved) {
        self.digest.add(unresolved_digest(txn, &unresolved));
        self.unresolved.insert(txn, unresolved);
    }

    pub(super) fn finish(&mut self, txn: TxnId) {
        if let Some(unresolved) = self.unresolved.remove(&txn) {
            self.digest.remove(unresolved_digest(txn, &unresolved));
        }
    }

    /// The transaction other than `own` that has an intent on the key.
    #[inline]
    pub(super) fn writer(&self, key: &EncodedKey, own: Option<TxnId>) -> Option<TxnId> {
        if self.has_no_intents() {
            return None;
        }
        let of_key = self.intents.get(key).map(|&(txn, _)| txn).filter(|&txn| Some(txn) != own);
        of_key.or_else(|| self.stages.user(key, Use::Writes, own))
    }

    /// Whether a part in memory writes the key.
    pub(super) fn has_intent(&self, key: &EncodedKey) -> bool {
        self.intents.contains_key(key)
    }

    /// Whether a transaction is going to remove the key.
    pub(super) fn is_being_removed(&self, key: &EncodedKey) -> bool {
        self.intents.get(key).is_some_and(|&(_, removes)| removes)
            || self.stages.user(key, Use::Removes, None).is_some()
    }

    /// A transaction other than `own` that refers to the key.
    pub(super) fn referrer(&self, key: &EncodedKey, own: Option<TxnId>) -> Option<TxnId> {
        let of_key =
            self.referrers.get(key).and_then(|all| all.iter().copied().find(|&txn| Some(txn) != own));
        of_key.or_else(|| self.stages.user(key, Use::Refers, own))
    }

    /// A transaction that holds the key in any way.
    pub(super) fn any_holder(&self, key: &EncodedKey) -> Option<TxnId> {
        self.writer(key, None).or_else(|| self.reader(key, None)).or_else(|| self.referrer(key, None))
    }

    /// A transaction other than `own` that has read the key, or a range that contains it.
    pub(super) fn reader(&self, key: &EncodedKey, own: Option<TxnId>) -> Option<TxnId> {
        let of_key = self.guards.get(key).and_then(|readers| readers.iter().find(|&&txn| Some(txn) != own));
        if let Some(txn) = of_key.copied().or_else(|| self.stages.user(key, Use::Reads, own)) {
            return Some(txn);
        }
        let others = self.ranges.iter().filter(|(txn, _)| Some(**txn) != own);
        others
            .into_iter()
            .find(|(_, ranges)| ranges.iter().any(|range| range.contains(key)))
            .map(|(&txn, _)| txn)
    }

    /// The first key in the range with an intent of a transaction other than `own`, and that transaction.
    pub(super) fn writer_in(
        &self,
        start: &EncodedKey,
        end: Bound<&EncodedKey>,
        own: Option<TxnId>,
    ) -> Option<(EncodedKey, TxnId)> {
        if let Bound::Excluded(end) = end
            && end <= start
        {
            return None;
        }
        let mut within = self.intents.range(start, end);
        let of_key =
            within.find(|(_, (txn, _))| Some(*txn) != own).map(|(key, &(txn, _))| (key.clone(), txn));
        of_key.or_else(|| self.stages.writers_in(start, end).into_iter().find(|(_, txn)| Some(*txn) != own))
    }

    /// The transactions of the intents and written spans in a range.
    pub(super) fn intents_in<'a>(
        &'a self,
        start: &'a EncodedKey,
        end: Bound<&'a EncodedKey>,
    ) -> impl Iterator<Item = TxnId> + 'a {
        let staged = self.stages.writers_in(start, end).into_iter().map(|(_, txn)| txn);
        self.intents.range(start, end).map(|(_, &(txn, _))| txn).chain(staged)
    }

    pub(super) fn blocker(&self, txn: TxnId) -> Blocker {
        let held = self.held.get(&txn);
        Blocker {
            txn,
            anchor: held.map_or(PartitionId::default(), |held| held.anchor),
            expires: held.map_or(Timestamp::ZERO, |held| held.expires),
        }
    }
}
