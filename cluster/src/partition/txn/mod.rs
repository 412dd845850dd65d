//! What transactions hold in a partition, and what became of them.
//!
//! Two kinds of state, both replicated, checkpointed, streamed to new replicas, and part of the digest:
//! - **Outcomes** ([`outcome`]) are records of the internal keyspace, in the same map as all keys.
//! - **Holdings** ([`Holdings`]) are what is prepared and undecided, and commits whose other partitions have not all
//!   resolved. They come and go within milliseconds, so they stand in a table of their own, which each checkpoint and each
//!   snapshot carries whole, as records that belong to its index alone ([`records`]). The parts of spilled transactions are an
//!   exception: see [`staged`].
//!
//! # Why keys' versions still grow
//! A transaction over several partitions is committed at the timestamp of its decision, after all others have prepared, which install its
//! versions later. By then the partition may have used higher timestamps for other keys. Not for these: from the
//! preparation to the resolution nobody else writes them, and before it every version was below.
//!
//! # Why the anchor prepares nothing
//! What preparations are for is that all checks hold at one moment, that of the decision. At the anchor the decision checks
//! in its own entry; at the others what was checked is held from before it until after it. Its timestamp is given out when
//! the others have prepared, so it is above every snapshot that was read there before. Whoever reads there later asks by
//! an entry of the anchor's log (`Push`), above which the decision comes; whoever reads at the anchor waits for entries that
//! have a lower timestamp, as always. The first outcome that the anchor records counts, also when it has nothing of the
//! transaction yet. A refused decision leaves no outcome: it may be tried again while something else is in the way, and
//! must be aborted before anyone is told of the refusal, unless it is one that would be refused for ever.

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

/// What one prepared transaction holds here.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Held {
    pub(super) anchor: PartitionId,
    /// When its coordinator's lease is over.
    pub(super) expires: Timestamp,
    /// When the first of the values ends that were read for it.
    pub(super) before: Option<Timestamp>,
    pub(super) parts: BTreeMap<u32, Part>,
}

/// A part of what it reads and writes here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Part {
    pub(super) effects: Effects,
    /// Their [weight](Effects::weight), which takes a look at each.
    weight: u64,
    /// An earlier part was released, which ended the guards of all ranges.
    pub(super) are_ranges_released: bool,
}

/// A commit that some of its other partitions have perhaps not resolved yet. At the anchor.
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
    /// The same for those that have read it.
    guards: KeyMap<Vec<TxnId>>,
    /// Who has read ranges, and which.
    ranges: BTreeMap<TxnId, Vec<ReadRange>>,
    /// Each of their transactions is also in `held`.
    pub(super) stages: Stages,
    /// Of all but the stages; added to the digest of the keys.
    digest: Digest,
    bytes: u64,
    /// See [`TxnEntry::in_steps`](crate::txn::TxnEntry::in_steps); as the entry says that is being applied.
    pub(super) in_steps: bool,
}

/// Something held, as a number for the digest: that a replica holds it, and until when. Values are compared once they are versions.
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

    /// Keys that have an intent.
    pub(super) fn intents(&self) -> usize {
        self.intents.len()
    }

    /// Whether nothing is held by anyone.
    pub(super) fn is_empty(&self) -> bool {
        self.held.is_empty()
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

    /// Changes what is held of a transaction, which begins with nothing.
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

    /// Holds one more part.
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

    /// Lets go of a part of what a transaction holds that was decided, and of all with the last one.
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

    /// Which other transaction is going to write the key.
    pub(super) fn writer(&self, key: &EncodedKey, own: Option<TxnId>) -> Option<TxnId> {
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

    /// Which other transaction refers to the key.
    pub(super) fn referrer(&self, key: &EncodedKey, own: Option<TxnId>) -> Option<TxnId> {
        let of_key =
            self.referrers.get(key).and_then(|all| all.iter().copied().find(|&txn| Some(txn) != own));
        of_key.or_else(|| self.stages.user(key, Use::Refers, own))
    }

    /// A transaction that holds the key in any way.
    pub(super) fn any_holder(&self, key: &EncodedKey) -> Option<TxnId> {
        self.writer(key, None).or_else(|| self.reader(key, None)).or_else(|| self.referrer(key, None))
    }

    /// Which other transaction has read the key, or a range with it.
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

    /// The first key in the range that another transaction is going to write, and which.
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
