//! The parts of spilled transactions.
//!
//! A staged part is validated like any prepare. It then goes into the next checkpoint's run, once, and leaves memory. Instead of an intent for
//! each key, the transaction holds one span for each keyspace and kind of access.
//!
//! ```text
//!                  installed │ staged, and covered by the spans │ to come
//! parts, in key order  ──────┼──────────────────────────────────┼────────▶
//!                           next                              count
//! ```
//!
//! After the commit, each entry installs one part and shortens the spans. An abort forgets all parts at once. Compaction discards the parts
//! that a checkpoint's header does not list.

use super::super::PartitionState;
use super::super::load::{KeyLoad, Load};
use super::records::name;
use crate::command::Command;
use crate::digest::Digest;
use crate::fault::{Planted, is_planted};
use crate::ids::{KeyspaceId, NodeId};
use crate::key::{EncodedKey, is_internal};
use crate::mvcc::{StoredVersion, Version};
use crate::timestamp::Timestamp;
use crate::txn::{Effects, KeySpan, Reference, TxnId, TxnStep};
use crate::wire;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Bound;

/// The first byte of a part's key: above those of outcomes, and below those of holdings.
const TAG: u8 = b's';

/// The kind of access that a transaction has to the keys of a span.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Use {
    Writes,
    /// A subset of its writes.
    Removes,
    Reads,
    Refers,
}

/// The replicated state of one transaction's staged parts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Staged {
    count: u32,
    /// The first part that is not installed.
    next: u32,
    /// The weight of the parts that are not installed.
    bytes: u64,
    committed: Option<Timestamp>,
    spans: BTreeMap<(KeyspaceId, Use), KeySpan>,
    highest: Option<EncodedKey>,
    /// The index of the last entry that brought the commit. It matters only within that entry.
    #[serde(skip)]
    resolved_by: u64,
}

impl Staged {
    fn digest(&self, txn: TxnId) -> Digest {
        let value = [u64::from(self.count), u64::from(self.next), self.bytes].map(u64::to_be_bytes).concat();
        Digest::of(name(TAG, txn).as_bytes(), self.committed.unwrap_or_default(), &value)
    }
}

#[derive(Debug, Serialize, Deserialize)]
struct Part(Effects);

crate::messages!(Part);

fn decode(part: &[u8]) -> Effects {
    wire::decode::<Part>(part).expect("this partition has encoded it, and its block has a checksum").0
}

fn part_key(txn: TxnId, part: u32) -> EncodedKey {
    EncodedKey::copied(&[name(TAG, txn).as_bytes(), &part.to_be_bytes()].concat())
}

/// The transaction and the number of a part, if this is the key of one.
pub(in crate::partition) fn part_of(key: &[u8]) -> Option<(TxnId, u32)> {
    let rest = key.get(EncodedKey::KEYSPACE_BYTES..).filter(|_| is_internal(key))?.strip_prefix(&[TAG])?;
    let (begin, rest) = rest.split_first_chunk()?;
    let (node, part) = rest.split_first_chunk()?;
    let txn = TxnId { begin: Timestamp(u64::from_be_bytes(*begin)), node: NodeId(u64::from_be_bytes(*node)) };
    Some((txn, u32::from_be_bytes(part.try_into().ok()?)))
}

fn uses(effects: &Effects) -> impl Iterator<Item = (&EncodedKey, Use)> {
    let writes = effects.writes.iter().map(|write| (&write.key, Use::Writes));
    let removals =
        effects.writes.iter().filter(|write| write.removes()).map(|write| (&write.key, Use::Removes));
    let reads = effects.reads.iter().map(|read| match read.reference {
        Some(Reference::Added) => (&read.key, Use::Refers),
        _ => (&read.key, Use::Reads),
    });
    writes.chain(removals).chain(reads)
}

/// The staged parts of all transactions in a partition.
#[derive(Debug, Default)]
pub(in crate::partition) struct Stages {
    all: BTreeMap<TxnId, Staged>,
    /// Parts that no run has, each with the index of its entry.
    unflushed: BTreeMap<(TxnId, u32), (u64, Bytes)>,
    /// Each transaction's next part, once it is loaded.
    loaded: BTreeMap<TxnId, Effects>,
}

impl Stages {
    pub(super) fn contains(&self, txn: TxnId) -> bool {
        self.all.contains_key(&txn)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(super) fn committed(&self, txn: TxnId) -> Option<Timestamp> {
        self.all.get(&txn)?.committed
    }

    pub(super) fn digest(&self) -> Digest {
        let mut digest = Digest::default();
        self.all.iter().for_each(|(&txn, staged)| digest.add(staged.digest(txn)));
        digest
    }

    /// The weight of the parts that are not installed.
    pub(in crate::partition) fn bytes(&self) -> u64 {
        self.all.values().map(|staged| staged.bytes).sum()
    }

    /// Each transaction with its first part that is not installed.
    pub(in crate::partition) fn remaining(&self) -> Vec<(TxnId, u32)> {
        self.all.iter().map(|(&txn, staged)| (txn, staged.next)).collect()
    }

    /// Another transaction that may use the key in this way.
    #[inline]
    pub(super) fn user(&self, key: &EncodedKey, usage: Use, own: Option<TxnId>) -> Option<TxnId> {
        if self.all.is_empty() || is_planted(Planted::StagedPartsUnguarded) {
            return None;
        }
        let covers = |staged: &Staged| {
            staged.spans.get(&(key.keyspace(), usage)).is_some_and(|span| span.contains(key))
        };
        self.all.iter().find(|(txn, staged)| Some(**txn) != own && covers(staged)).map(|(&txn, _)| txn)
    }

    /// The transactions that may write in a range, each with the first such key.
    pub(super) fn writers_in(&self, start: &EncodedKey, end: Bound<&EncodedKey>) -> Vec<(EncodedKey, TxnId)> {
        let is_before_end = |key: &EncodedKey| match end {
            Bound::Included(end) => key <= end,
            Bound::Excluded(end) => key < end,
            Bound::Unbounded => true,
        };
        let first_in = |(&txn, staged): (&TxnId, &Staged)| {
            let mut spans = staged.spans.range((start.keyspace(), Use::Writes)..);
            let (_, span) = spans.find(|((_, usage), span)| *usage == Use::Writes && *start <= span.last)?;
            let first = start.max(&span.first);
            (is_before_end(first) && !is_planted(Planted::StagedPartsUnguarded)).then(|| (first.clone(), txn))
        };
        self.all.iter().filter_map(first_in).collect()
    }

    /// Whether a part has been staged before.
    pub(super) fn has_part(&self, txn: TxnId, part: u32) -> bool {
        self.all.get(&txn).is_some_and(|staged| part < staged.count)
    }

    /// Whether a part follows the earlier ones. If not, these were resolved, and it is a late duplicate or belongs to an aborted transaction.
    pub(super) fn accepts(&self, txn: TxnId, part: u32, effects: &Effects) -> bool {
        let follows = |staged: &Staged| {
            let is_above = uses(effects).all(|(key, _)| staged.highest.as_ref() < Some(key));
            part == staged.count && staged.committed.is_none() && is_above
        };
        effects.ranges.is_empty() && self.all.get(&txn).map_or(part == 0, follows)
    }

    /// Stages a transaction's next part, in the entry at `index`. Returns the bytes that the next checkpoint has to write for it.
    pub(super) fn add(&mut self, txn: TxnId, effects: Effects, index: u64) -> u64 {
        let staged = self.all.entry(txn).or_default();
        for (key, usage) in uses(&effects) {
            staged.spans.entry((key.keyspace(), usage)).or_insert_with(|| KeySpan::of(key)).include(key);
        }
        if let Some(highest) = uses(&effects).map(|(key, _)| key).max() {
            staged.highest = Some(highest.clone());
        }
        let weight = effects.weight();
        let encoded = Bytes::from(wire::encode_sized(&Part(effects), weight + 64));
        let bytes = encoded.len() as u64;
        self.unflushed.insert((txn, staged.count), (index, encoded));
        staged.count += 1;
        staged.bytes += weight as u64;
        bytes
    }

    /// Discards a transaction's parts.
    pub(super) fn remove(&mut self, txn: TxnId) {
        self.all.remove(&txn);
        self.loaded.remove(&txn);
        self.unflushed.retain(|(of, _), _| *of != txn);
    }

    /// Records the commit in the entry at `index`. Returns its timestamp if an earlier entry has done that and this one has not: only then
    /// is the next part certain to be loaded.
    pub(super) fn commit(&mut self, txn: TxnId, at: Timestamp, index: u64) -> Option<Timestamp> {
        let staged = self.all.get_mut(&txn)?;
        let known = staged.committed.filter(|_| staged.resolved_by < index);
        (staged.committed, staged.resolved_by) = (staged.committed.or(Some(at)), index);
        known
    }

    /// Releases a transaction's next part, and the transaction with its last one.
    pub(super) fn take_next(&mut self, txn: TxnId) -> Option<Effects> {
        let staged = self.all.get_mut(&txn)?;
        let unflushed = self.unflushed.remove(&(txn, staged.next));
        let effects = self.loaded.remove(&txn).or_else(|| unflushed.map(|(_, part)| decode(&part)));
        let effects = effects.expect("the part was loaded before its entry was applied");
        if let Some(highest) = uses(&effects).map(|(key, _)| key).max() {
            staged.spans.retain(|_, span| *highest < span.last);
            for span in staged.spans.values_mut().filter(|span| span.first <= *highest) {
                span.first = highest.successor();
            }
        }
        staged.next += 1;
        staged.bytes -= effects.weight() as u64;
        if staged.next == staged.count {
            self.all.remove(&txn);
        }
        Some(effects)
    }

    /// A committed transaction's next part, if it is loaded, with the commit timestamp.
    pub(in crate::partition) fn next_part(&self, txn: TxnId) -> Option<(&Effects, Timestamp)> {
        self.loaded.get(&txn).zip(self.committed(txn))
    }

    /// Caches a part that was read from the runs.
    pub(in crate::partition) fn set_loaded(&mut self, (txn, part): (TxnId, u32), encoded: &[u8]) {
        if self.all.get(&txn).is_some_and(|staged| staged.next == part) {
            self.loaded.insert(txn, decode(encoded));
        }
    }

    /// The parts that no run has, in key order. A part that is staged a second time has a later timestamp.
    pub(in crate::partition) fn unflushed_versions(&self) -> Vec<StoredVersion> {
        let stored = |(&(txn, part), (index, encoded)): (&(TxnId, u32), &(u64, Bytes))| StoredVersion {
            key: part_key(txn, part),
            version: Version {
                timestamp: Timestamp(*index),
                index: *index,
                value: Some(encoded.clone()),
                ends: None,
            },
        };
        self.unflushed.iter().map(stored).collect()
    }

    /// The runs have all parts up to this log index.
    pub(in crate::partition) fn flushed(&mut self, index: u64) {
        self.unflushed.retain(|_, (staged_at, _)| *staged_at > index);
    }

    pub(super) fn states(&self) -> impl Iterator<Item = (TxnId, &Staged)> {
        self.all.iter().map(|(&txn, staged)| (txn, staged))
    }

    pub(super) fn restore(&mut self, txn: TxnId, staged: Staged) {
        self.all.insert(txn, staged);
    }

    pub(super) fn restore_part(&mut self, name: (TxnId, u32), index: u64, encoded: Bytes) {
        self.unflushed.insert(name, (index, encoded));
    }
}

impl PartitionState {
    /// The load of a staged part that the command may install.
    pub(in crate::partition) fn staged_load(&mut self, command: &Command) -> Option<Load> {
        let Stages { all, unflushed, loaded } = &mut self.holdings.stages;
        let entry = command.txn_entry().filter(|_| !all.is_empty())?;
        for step in &entry.steps {
            let (TxnStep::Commit { txn, .. } | TxnStep::Resolve { txn, .. }) = step else { continue };
            let Some(staged) = all.get(txn).filter(|staged| staged.committed.is_some()) else { continue };
            if loaded.contains_key(txn) {
                continue;
            }
            let Some((_, part)) = unflushed.get(&(*txn, staged.next)) else {
                let key = part_key(*txn, staged.next);
                return Some(Load::Keys(vec![KeyLoad { key, at: Timestamp::MAX, is_stub_enough: false }]));
            };
            loaded.insert(*txn, decode(part));
        }
        None
    }

    /// Whether a transaction has staged parts here.
    pub fn has_staged(&self, txn: TxnId) -> bool {
        self.holdings.stages.contains(txn)
    }

    /// The mean weight of a transaction's parts that are not installed.
    pub fn staged_part_bytes(&self, txn: TxnId) -> usize {
        let mean = |staged: &Staged| staged.bytes / u64::from(staged.count - staged.next).max(1);
        self.holdings.stages.all.get(&txn).map_or(0, mean) as usize
    }

    /// The commit timestamp of a transaction whose staged parts are being installed.
    pub fn installs_at(&self, txn: TxnId) -> Option<Timestamp> {
        self.holdings.stages.committed(txn)
    }

    /// All such transactions.
    pub fn installing(&self) -> impl Iterator<Item = (TxnId, Timestamp)> {
        self.holdings.stages.states().filter_map(|(txn, staged)| Some((txn, staged.committed?)))
    }
}
