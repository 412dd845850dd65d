//! The locks that a node's transactions hold. A partition's new leader asks all nodes for them before it grants any.
//!
//! A grant of the old leader may arrive after the node has answered the new one. Grants name their term, so such a grant is refused.
//!
//! A node may not know yet that its locks are revoked, so two nodes may claim the same key. The later [`Grant`] wins.

use super::{LockMode, LockSpans, TxnId};
use crate::error::Error;
use crate::ids::PartitionId;
use crate::key::EncodedKey;
use crate::key_map::KeyMap;
use crate::partition_map::PartitionMap;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::Bound;

/// Bytes of one answer to a new leader. Further pages follow.
const REPORT_BYTES_MAX: usize = 1 << 20;

/// The term recorded for a retired partition, whose grants are no longer valid.
const RETIRED: u64 = u64::MAX;

/// A lock and its holder.
pub type HeldLock = (TxnId, EncodedKey, LockMode);

/// Orders the grants of one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Grant {
    /// The leader's term.
    pub term: u64,
    /// Increases within the term.
    pub serial: u64,
    /// The lock came with a pending value, so earlier holders keep theirs until their commits are decided.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_early: bool,
}

impl Grant {
    /// A grant that conflicts with no other holder.
    pub fn new(term: u64, serial: u64) -> Self {
        Self { term, serial, is_early: false }
    }
}

/// A lock that a node believes it holds, and its latest grant.
pub type Claim = (HeldLock, Grant);

/// The locks that a new leader restores. A lock that conflicts with a later grant was lost, unless that grant was early.
pub fn by_precedence(mut claims: Vec<Claim>) -> Vec<HeldLock> {
    claims
        .sort_by(|((_, left, _), earlier), ((_, right, _), later)| left.cmp(right).then(later.cmp(earlier)));
    let mut restored = Vec::with_capacity(claims.len());
    for of_key in claims.chunk_by(|((_, left, _), _), ((_, right, _), _)| left == right) {
        let mut later: Vec<(TxnId, LockMode)> = Vec::new();
        for (lock @ (txn, _, mode), grant) in of_key {
            if !later.iter().any(|(other, held)| other != txn && held.conflicts_with(*mode)) {
                later.extend((!grant.is_early).then_some((*txn, *mode)));
                restored.push(lock.clone());
            }
        }
    }
    restored
}

/// The first lock of a page.
pub type ClaimCursor = (TxnId, EncodedKey);

/// A part of a node's locks in one partition.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimPage {
    /// Key locks.
    pub claims: Vec<Claim>,
    /// Escalated locks. They come with the last page, because they may replace key locks until then.
    pub spans: Vec<(TxnId, LockSpans)>,
    /// None after the last page.
    pub next: Option<ClaimCursor>,
}

type ModesByKey = KeyMap<(LockMode, Grant)>;

/// The grants that are recorded before they are sorted. Most transactions end with fewer, and then nothing has looked up a key.
const UNSORTED_MAX: usize = 256;

/// A transaction's locks in one partition.
#[derive(Debug, Default)]
struct Modes {
    sorted: ModesByKey,
    unsorted: Vec<(EncodedKey, (LockMode, Grant))>,
}

impl Modes {
    fn is_empty(&self) -> bool {
        self.sorted.is_empty() && self.unsorted.is_empty()
    }

    fn add(&mut self, key: &EncodedKey, held: (LockMode, Grant)) {
        if self.unsorted.len() == UNSORTED_MAX {
            self.by_key();
        }
        self.unsorted.push((key.clone(), held));
    }

    fn by_key(&mut self) -> &mut ModesByKey {
        for (key, granted) in self.unsorted.drain(..) {
            let Ok(held) = self.sorted.get_or_try_insert(&key, || Ok::<_, Infallible>(granted));
            // The grant of a weaker mode does not confirm the stronger one.
            *held = granted.max(*held);
        }
        &mut self.sorted
    }
}

/// A transaction that has requested a lock.
#[derive(Debug, Default)]
struct Holder {
    /// A timestamp from before its first request.
    asked_at: Timestamp,
    has_grants: bool,
    /// The partitions to which it has sent lock requests.
    partitions: BTreeMap<PartitionId, Modes>,
    spans: Option<LockSpans>,
    /// A new leader may restore its locks after it has applied its commit.
    is_reported: bool,
    /// The undecided commits that rely on its locks.
    pins: usize,
    /// It has ended while it was pinned.
    has_ended: bool,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub struct HeldLocks {
    holders: BTreeMap<TxnId, Holder>,
    /// For each partition, the newest term whose leader has requested this node's locks.
    terms: BTreeMap<PartitionId, u64>,
}

fn claim_bytes(key: &EncodedKey) -> usize {
    key.as_bytes().len() + 80
}

impl HeldLocks {
    /// Records a lock request before it is sent, since it may be granted even if the response is lost. `now` is an issued timestamp.
    pub fn record_request(&mut self, txn: TxnId, partition: PartitionId, now: impl FnOnce() -> Timestamp) {
        let holder =
            self.holders.entry(txn).or_insert_with(|| Holder { asked_at: now(), ..Holder::default() });
        holder.partitions.entry(partition).or_default();
    }

    /// Records locks that a leader has granted.
    ///
    /// # Errors
    /// `unavailable` if a later leader has asked for this node's locks already.
    pub fn granted(
        &mut self,
        txn: TxnId,
        partition: PartitionId,
        grant: Grant,
        keys: &[EncodedKey],
        mode: LockMode,
    ) -> Result<(), Error> {
        let newest = self.terms.get(&partition).copied().unwrap_or(0);
        if newest == RETIRED {
            return Err(Error::moved());
        }
        if grant.term < newest {
            return Err(Error::unavailable(format!("{partition} got a new leader while a lock was granted")));
        }

        let holder = self.holders.entry(txn).or_default();
        holder.has_grants = true;
        let modes = holder.partitions.entry(partition).or_default();
        keys.iter().for_each(|key| modes.add(key, (mode, grant)));
        Ok(())
    }

    /// The time since which a transaction has relied on locks. None if it has never got one.
    pub fn locked_since(&self, txn: TxnId) -> Option<Timestamp> {
        self.holders.get(&txn).filter(|holder| holder.has_grants).map(|holder| holder.asked_at)
    }

    /// Whether a transaction may still need locks.
    pub fn has(&self, txn: TxnId) -> bool {
        self.holders.contains_key(&txn)
    }

    /// A transaction weakens locks, or releases those without a mode.
    pub fn lower(&mut self, txn: TxnId, keys: &[(EncodedKey, Option<LockMode>)]) {
        // After a split, a key may still be listed under the retired partition.
        for modes in self.holders.get_mut(&txn).into_iter().flat_map(|holder| holder.partitions.values_mut())
        {
            let modes = modes.by_key();
            for (key, to) in keys {
                if let Some(((mode, grant), to)) = modes.remove(key).zip(*to) {
                    modes.insert(key.clone(), (mode.min(to), grant));
                }
            }
        }
    }

    /// Assigns the locks of retired partitions to their successors, which gather them like new leaders. Also counts the partitions of
    /// escalated locks as asked.
    pub fn follow(&mut self, map: &PartitionMap) {
        self.terms.iter_mut().filter(|(id, _)| map.is_retired(**id)).for_each(|(_, term)| *term = RETIRED);
        for Holder { partitions, spans, .. } in self.holders.values_mut() {
            let retired: Vec<_> =
                partitions.extract_if(.., |partition, _| map.is_retired(*partition)).collect();
            for (partition, mut modes) in retired {
                self.terms.insert(partition, RETIRED);
                for (key, (mode, grant)) in std::mem::take(modes.by_key()).into_entries() {
                    let Some(successor) = map.partition_of(&key) else { continue };
                    // These grants keep their order, and precede all of the successor's.
                    let grant = Grant { term: 0, serial: grant.term << 40 | grant.serial, ..grant };
                    let modes = partitions.entry(successor).or_default().by_key();
                    if !modes.contains_key(&key) {
                        modes.insert(key, (mode, grant));
                    }
                }
            }

            for (span, _) in spans.iter().flat_map(|all| &all.spans) {
                for partition in map.partitions_in(&span.first, &span.last.successor()) {
                    partitions.entry(partition).or_default();
                }
            }
        }
    }

    /// Keeps a transaction's locks beyond its end, until a commit that relies on them is decided. Returns
    /// [`Self::locked_since`], and does nothing if that is none.
    pub fn pin(&mut self, txn: TxnId) -> Option<Timestamp> {
        let holder = self.holders.get_mut(&txn).filter(|holder| holder.has_grants)?;
        holder.pins += 1;
        Some(holder.asked_at)
    }

    /// Undoes [`Self::pin`]. True if the transaction has ended meanwhile, so that [`Self::end`] must be repeated.
    pub fn unpin(&mut self, txn: TxnId) -> bool {
        self.holders.get_mut(&txn).is_some_and(|holder| {
            holder.pins -= 1;
            holder.has_ended
        })
    }

    /// Whether an undecided commit relies on a transaction's locks.
    pub fn is_pinned(&self, txn: TxnId) -> bool {
        self.holders.get(&txn).is_some_and(|holder| holder.pins > 0)
    }

    /// Removes a transaction, unless it is pinned. Returns the partitions it has contacted, and whether it is known to hold locks in each.
    pub fn end(&mut self, txn: TxnId) -> Vec<(PartitionId, bool)> {
        if let Some(holder) = self.holders.get_mut(&txn).filter(|holder| holder.pins > 0) {
            holder.has_ended = true;
            return Vec::new();
        }
        let Holder { partitions, spans, .. } = self.holders.remove(&txn).unwrap_or_default();
        partitions.into_iter().map(|(id, modes)| (id, spans.is_some() || !modes.is_empty())).collect()
    }

    /// Whether no transaction holds a lock or has asked for one.
    pub fn is_empty(&self) -> bool {
        self.holders.is_empty()
    }

    /// A transaction has committed in these partitions. Their leaders release its locks when they learn that, so [`Self::end`] omits them.
    pub fn committed(&mut self, txn: TxnId, partitions: &[PartitionId]) {
        if let Some(holder) = self.holders.get_mut(&txn)
            && !holder.is_reported
            && holder.spans.is_none()
        {
            holder.partitions.retain(|partition, _| !partitions.contains(partition));
        }
    }

    /// Sets a transaction's escalated locks, and forgets the key locks that they cover.
    pub fn set_spans(&mut self, txn: TxnId, spans: LockSpans) {
        let Some(holder) = self.holders.get_mut(&txn) else { return };
        for modes in holder.partitions.values_mut().map(Modes::by_key) {
            for (key, held) in std::mem::take(modes).into_entries() {
                if spans.mode_of(&key) < Some(held.0) {
                    modes.insert(key, held);
                }
            }
        }
        holder.spans = Some(spans);
    }

    /// The escalated locks of each transaction, once for each partition that it has contacted.
    pub fn escalated(&self) -> impl Iterator<Item = (TxnId, PartitionId, &LockSpans)> {
        self.holders.iter().flat_map(|(&txn, holder)| {
            let partitions = || holder.partitions.keys();
            holder.spans.iter().flat_map(move |spans| partitions().map(move |&id| (txn, id, spans)))
        })
    }

    /// Refuses the grants of earlier terms from now on, and returns the transactions that have requested locks in the partition.
    fn begin_report(&mut self, partition: PartitionId, term: u64) -> Vec<(TxnId, &Holder, &ModesByKey)> {
        let newest = self.terms.entry(partition).or_default();
        *newest = term.max(*newest);
        for holder in self.holders.values_mut() {
            holder.is_reported |= holder.partitions.get_mut(&partition).map(Modes::by_key).is_some();
        }
        let all = self.holders.iter();
        all.filter_map(|(&txn, holder)| Some((txn, holder, &holder.partitions.get(&partition)?.sorted)))
            .collect()
    }

    /// One page of the report to a partition's new leader. It omits the transactions whose first request preceded `revoked_before`.
    pub fn report_page(
        &mut self,
        (partition, term): (PartitionId, u64),
        from: Option<&ClaimCursor>,
        revoked_before: Timestamp,
    ) -> ClaimPage {
        let mut all = self.begin_report(partition, term);
        all.retain(|(_, holder, _)| holder.asked_at >= revoked_before);

        let (mut page, mut bytes) = (ClaimPage::default(), 0);
        for &(txn, _, modes) in &all {
            let start = match from {
                Some((first, _)) if txn < *first => None,
                Some((first, key)) if txn == *first => Some(key),
                _ => modes.keys().next(),
            };
            for (key, &(mode, grant)) in start.into_iter().flat_map(|key| modes.range(key, Bound::Unbounded))
            {
                if bytes >= REPORT_BYTES_MAX {
                    return ClaimPage { next: Some((txn, key.clone())), ..page };
                }
                bytes += claim_bytes(key);
                page.claims.push(((txn, key.clone(), mode), grant));
            }
        }
        page.spans = all.iter().filter_map(|(txn, holder, _)| Some((*txn, holder.spans.clone()?))).collect();
        page
    }
}
