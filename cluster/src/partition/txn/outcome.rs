//! Transaction outcomes: records in the internal keyspace, ordered by transaction age.
//!
//! Each recent outcome is *loose*: it has its own record of about 250 bytes. When there are many, the oldest
//! are packed into pages, where they take about ten bytes each ([`super::pages`]):
//!
//! ```text
//!  pages of commits   [ ……………… ][ ……………… ][ ……………… ]     │    a record each
//!  pages of aborts       [ ……… ]         [ ……… ]          │    ● ● ● ● ● ● ● ●
//! ───────────────────────────────────────────────── packed_upto ─────────────────▶ begin of the transaction
//! ```
//!
//! The outcome of a transaction that began before `packed_upto` and ends late goes directly into its page.
//!
//! # Retention
//! An outcome is discarded after [`TXN_OUTCOME_MS_MAX`], or once there are [`TXN_OUTCOMES_MAX`] newer ones,
//! but never before [`TXN_OUTCOME_MS_MIN`]. Discarding a commit raises the *commit floor*: a transaction that
//! began at or before it and has no record may have committed. An abort is kept for as long as the
//! transaction could still try to commit: see [`PartitionState::has_expired`]. Packing discards its reason.

use super::super::PartitionState;
use super::super::chain::Chain;
use super::pages::{self, Page};
use super::records::name;
use crate::ids::KeyspaceId;
use crate::key::EncodedKey;
use crate::limits::{
    TXN_LIFE_MS_MAX, TXN_OUTCOME_MS_MAX, TXN_OUTCOME_MS_MIN, TXN_OUTCOMES_LOOSE_MAX, TXN_OUTCOMES_MAX,
};
use crate::timestamp::Timestamp;
use crate::txn::{TxnApplied, TxnId};
use crate::wire::{self, Fields, Message};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::ops::Bound;

/// The first byte of the key of a loose outcome.
pub(super) const LOOSE: u8 = b'o';

/// The first byte of the key of a page of commits. The ID of the page's first transaction follows.
pub(super) const COMMITS: u8 = b'p';

/// The first byte of the key of a page of transactions that did not commit.
pub(super) const ABORTS: u8 = b'q';

/// Outcomes that are packed at once. A page that late outcomes grow to twice this size is split.
pub(super) const PAGE: usize = 256;

/// Pages that may be created and discarded per [`PAGE`] new outcomes: one more than needed, so that a backlog shrinks.
pub(super) const PAGES_PER_ROUND: usize = 2;

/// Aborts are kept this much longer than a transaction may live, because the timestamps come from different leaders' clocks.
pub(super) const MARGIN_MS: u64 = 60_000;

/// The size of an encoded [`Outcome::Committed`].
const COMMIT_BYTES: usize = 20;

/// Bookkeeping for the outcomes. All but the last four fields are derived from the records.
#[derive(Debug)]
pub(in crate::partition) struct Outcomes {
    /// The number of loose outcomes.
    pub(super) loose: usize,
    /// The oldest loose transaction and the time of its record, if they are known.
    pub(super) oldest: Option<(TxnId, Timestamp)>,
    /// The number of commits in pages.
    packed: usize,
    /// The youngest transaction in a page.
    pub(super) packed_upto: Option<TxnId>,
    /// Some page was replaced with a stub.
    pub(super) has_evicted: bool,
    /// Whether the entry that is being applied packs outcomes.
    pub(super) packs: bool,
    /// See [`TxnEntry::has_leases`](crate::txn::TxnEntry::has_leases).
    pub(super) has_leases: bool,
    pub(super) bounds: Bounds,
}

/// The numbers of outcomes beyond which they are packed and discarded.
#[derive(Debug, Clone, Copy)]
pub(super) struct Bounds {
    /// See [`TXN_OUTCOMES_LOOSE_MAX`].
    pub(super) loose_max: usize,
    /// See [`TXN_OUTCOMES_MAX`].
    pub(super) all_max: usize,
}

impl Default for Outcomes {
    fn default() -> Self {
        let bounds = Bounds { loose_max: TXN_OUTCOMES_LOOSE_MAX, all_max: TXN_OUTCOMES_MAX };
        Self {
            loose: 0,
            oldest: None,
            packed: 0,
            packed_upto: None,
            has_evicted: false,
            packs: false,
            has_leases: false,
            bounds,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Outcome {
    Committed(Timestamp),
    Aborted(String),
    /// The outcome is no longer known. The transaction cannot commit from now on.
    Forgotten,
    /// With the result of forwarded work. Packing discards the result.
    CommittedWith(Timestamp, Bytes),
}

crate::messages!(Outcome);

impl Outcome {
    pub(super) fn answer(self) -> TxnApplied {
        match self {
            Self::Committed(at) | Self::CommittedWith(at, _) => TxnApplied::Committed(at),
            Self::Aborted(why) => TxnApplied::Aborted(why),
            Self::Forgotten => TxnApplied::Forgotten,
        }
    }

    pub(super) fn answer_with_result(self) -> TxnApplied {
        match self {
            Self::CommittedWith(at, result) => TxnApplied::CommittedWith(at, result),
            other => other.answer(),
        }
    }

    pub(super) fn is_commit(&self) -> bool {
        matches!(self, Self::Committed(_) | Self::CommittedWith(..))
    }

    /// The kind of page that stores it, and its encoding there.
    fn packed(&self, txn: TxnId) -> (u8, u64) {
        match self {
            Self::Committed(at) | Self::CommittedWith(at, _) => (COMMITS, at.0.wrapping_sub(txn.begin.0)),
            Self::Aborted(_) => (ABORTS, 0),
            Self::Forgotten => (ABORTS, 1),
        }
    }

    fn unpacked(kind: u8, txn: TxnId, number: u64) -> Self {
        match (kind, number) {
            (COMMITS, after) => Self::Committed(committed_at(txn, after)),
            (_, 0) => Self::Aborted("it was aborted, for a reason that is not kept any more".into()),
            _ => Self::Forgotten,
        }
    }
}

fn committed_at(txn: TxnId, after: u64) -> Timestamp {
    Timestamp(txn.begin.0.wrapping_add(after))
}

fn age_ms(of: Timestamp, now: Timestamp) -> u64 {
    now.millis().saturating_sub(of.millis())
}

/// All keys that begin with `tag`.
pub(super) fn all_of(tag: u8) -> std::ops::Range<EncodedKey> {
    let bound = |tag| EncodedKey::from_parts(KeyspaceId::INTERNAL, &[tag]);
    bound(tag)..bound(tag + 1)
}

/// The keys of all outcomes, loose and packed.
pub(in crate::partition) fn all_outcomes() -> std::ops::Range<EncodedKey> {
    all_of(LOOSE).start..all_of(ABORTS).end
}

impl PartitionState {
    /// Whether a transaction is permanently too old to commit. An open transaction holds the GC floor for as long as its node lives.
    pub(super) fn has_expired(&self, txn: TxnId, now: Timestamp) -> bool {
        age_ms(txn.begin, now) > TXN_LIFE_MS_MAX && (!self.outcomes.has_leases || txn.begin < self.gc_floor)
    }

    pub(super) fn outcome(&self, txn: TxnId) -> Option<Outcome> {
        let loose = self.keys.get(name(LOOSE, txn).as_bytes()).and_then(|chain| chain.newest().value);
        if let Some(value) = loose {
            return wire::decode(&value).ok();
        }
        if self.outcomes.packed_upto.is_none_or(|upto| upto < txn) {
            return None;
        }
        [COMMITS, ABORTS].into_iter().find_map(|kind| {
            let (_, page) = self.page_of(kind, txn)?;
            let place = page.binary_search_by_key(&txn, |(packed, _)| *packed).ok()?;
            Some(Outcome::unpacked(kind, txn, page[place].1))
        })
    }

    /// Records a new outcome, at the index that is being applied.
    pub(super) fn keep_outcome(&mut self, txn: TxnId, outcome: &Outcome, now: Timestamp) {
        if self.outcomes.packed_upto.is_some_and(|upto| txn <= upto) {
            self.keep_in_page(txn, outcome, now);
            return;
        }
        let mut value = Vec::with_capacity(COMMIT_BYTES);
        outcome.encode_into(&mut value, Fields::Named);
        self.install(name(LOOSE, txn), now, Some(value.into()));
        self.outcomes.loose += 1;
        self.outcomes.oldest.take_if(|(oldest, _)| txn <= *oldest);
        if !self.outcomes.packs {
            self.evict_unpacked(now);
            return;
        }
        self.forget_loose(now);
        if self.outcomes.loose.is_multiple_of(PAGE) {
            for _ in 0..PAGES_PER_ROUND {
                self.forget_page(COMMITS, now);
                self.forget_page(ABORTS, now);
            }
            (self.outcomes.packed_upto, self.outcomes.oldest) = (self.last_packed(), None);
            for _ in 0..PAGES_PER_ROUND {
                self.pack(now);
            }
        }
    }

    /// The loose outcomes, oldest transaction first, each with the time at which it was recorded.
    fn loose(&self) -> impl Iterator<Item = (TxnId, Timestamp, Outcome)> {
        let all = all_of(LOOSE);
        // Any records up to `packed_upto` are tombstones.
        let start = match self.outcomes.packed_upto {
            Some(upto) => Bound::Excluded(name(LOOSE, upto)),
            None => Bound::Included(all.start),
        };
        self.keys.range((start, Bound::Excluded(all.end))).filter_map(|chain| {
            let newest = chain.newest();
            let outcome = wire::decode(&newest.value?);
            Some((read_name(chain.key())?, newest.timestamp, outcome.unwrap_or(Outcome::Forgotten)))
        })
    }

    /// Discards the oldest loose outcome, if its retention period is over.
    fn forget_loose(&mut self, now: Timestamp) {
        let first = || self.loose().next();
        if let Some(oldest @ (_, kept)) = self.outcomes.oldest {
            debug_assert_eq!(Some(oldest), first().map(|(txn, kept, _)| (txn, kept)));
            if age_ms(kept, now) <= TXN_OUTCOME_MS_MAX {
                return;
            }
        }
        let Some((txn, kept, outcome)) = first() else { return };
        self.outcomes.oldest = Some((txn, kept));
        if age_ms(kept, now) <= TXN_OUTCOME_MS_MAX || self.holdings.is_unresolved(txn) {
            return;
        }
        if outcome.is_commit() {
            self.commit_floor = self.commit_floor.max(txn.begin);
        } else if self.outcomes.has_leases && !self.has_expired(txn, now) {
            return;
        }
        self.remove_loose(txn, now);
    }

    pub(super) fn remove_loose(&mut self, txn: TxnId, now: Timestamp) {
        self.install(name(LOOSE, txn), now, None);
        self.outcomes.loose -= 1;
        self.outcomes.oldest = None;
    }

    /// Packs the oldest loose outcomes, if there are too many and they are old enough.
    fn pack(&mut self, now: Timestamp) {
        if self.outcomes.loose <= self.outcomes.bounds.loose_max {
            return;
        }
        let oldest: Vec<_> = self.loose().take(PAGE).collect();
        if oldest.iter().any(|(_, kept, _)| age_ms(*kept, now) <= TXN_OUTCOME_MS_MIN) {
            return;
        }
        let (mut commits, mut aborts) = (Page::new(), Page::new());
        for (txn, _, outcome) in &oldest {
            let (kind, number) = outcome.packed(*txn);
            let page = if kind == COMMITS { &mut commits } else { &mut aborts };
            page.push((*txn, number));
        }
        self.outcomes.packed += commits.len();
        for (kind, page) in [(COMMITS, commits), (ABORTS, aborts)] {
            if let Some((first, _)) = page.first() {
                self.install(name(kind, *first), now, Some(pages::encode(&page)));
            }
        }
        for (txn, ..) in &oldest {
            self.remove_loose(*txn, now);
        }
        self.outcomes.packed_upto = oldest.last().map(|(txn, ..)| *txn);
    }

    fn keep_in_page(&mut self, txn: TxnId, outcome: &Outcome, now: Timestamp) {
        let (kind, number) = outcome.packed(txn);
        let (key, mut page) = self.page_of(kind, txn).unwrap_or_else(|| (name(kind, txn), Page::new()));
        let place = page.partition_point(|(packed, _)| *packed < txn);
        page.insert(place, (txn, number));
        if page.len() > 2 * PAGE {
            let second = page.split_off(PAGE);
            self.install(name(kind, second[0].0), now, Some(pages::encode(&second)));
        }
        self.install(key, now, Some(pages::encode(&page)));
        self.outcomes.packed += usize::from(kind == COMMITS);
    }

    /// The page where a transaction belongs: the last one that begins at or before it.
    fn page_of(&self, kind: u8, txn: TxnId) -> Option<(EncodedKey, Page)> {
        let upto = all_of(kind).start..=name(kind, txn);
        self.keys.range(upto).rev().find_map(read_page)
    }

    fn last_packed(&self) -> Option<TxnId> {
        let last_of = |kind| {
            let (_, last) = self.keys.range(all_of(kind)).rev().find_map(read_page)?;
            last.last().map(|(txn, _)| *txn)
        };
        last_of(COMMITS).max(last_of(ABORTS))
    }

    /// Discards the oldest page of a kind, if none of its outcomes must be retained.
    fn forget_page(&mut self, kind: u8, now: Timestamp) {
        let oldest = self.keys.range(all_of(kind)).find_map(read_page);
        let Some((key, page)) = oldest else { return };
        let (Some(&(first, _)), Some(&(last, _))) = (page.first(), page.last()) else { return };
        let can_discard = if kind == COMMITS {
            let decided = page.iter().map(|&(txn, after)| committed_at(txn, after)).max();
            let age_ms = decided.map_or(0, |decided| age_ms(decided, now));
            let newer = self.outcomes.loose + self.outcomes.packed - page.len();
            let crowded = newer >= self.outcomes.bounds.all_max && age_ms > TXN_OUTCOME_MS_MIN;
            (crowded || age_ms > TXN_OUTCOME_MS_MAX) && !self.holdings.is_any_unresolved(first..=last)
        } else {
            self.has_expired(last, now.minus_millis(MARGIN_MS))
        };
        if !can_discard {
            return;
        }
        if kind == COMMITS {
            self.commit_floor = self.commit_floor.max(last.begin);
            self.outcomes.packed -= page.len();
        }
        self.install(key, now, None);
    }

    /// Counts the outcomes of a state that was restored.
    pub(in crate::partition) fn count_outcomes(&mut self) {
        let values = |kind| self.keys.range(all_of(kind)).filter_map(|chain| chain.newest().value);
        let loose = values(LOOSE).count();
        let packed = values(COMMITS).map(|page| pages::decode(&page).len()).sum();
        let packed_upto = self.last_packed();
        self.outcomes = Outcomes { loose, packed, packed_upto, ..Outcomes::default() };
    }

    /// Removes the tombstones of outcomes, which are all at the start of their key range. A sweep over all keys would take too long.
    pub fn gc_outcomes(&mut self, keys_max: usize) -> usize {
        let horizon = self.horizon();
        let mut count = 0;
        for tag in [LOOSE, COMMITS, ABORTS] {
            let first = self.keys.range(all_of(tag)).take(keys_max);
            let deleted = first.take_while(|chain| chain.newest().value.is_none());
            for key in deleted.map(Chain::to_key).collect::<Vec<_>>() {
                let horizon = horizon.of(key.as_bytes());
                let chain = self.keys.get_mut(key.as_bytes()).expect("it was just seen");
                let pruned = horizon.prune(chain, 2);
                let spent = horizon.is_spent(chain, &self.ends);
                self.forget(key.as_bytes(), &pruned);
                if spent {
                    self.forget_key(key.as_bytes());
                    count += 1;
                }
            }
        }
        count
    }

    /// The number of retained outcomes, excluding packed aborts.
    pub fn outcomes(&self) -> usize {
        self.outcomes.loose + self.outcomes.packed
    }
}

fn read_page(chain: &Chain) -> Option<(EncodedKey, Page)> {
    assert!(!chain.newest().is_stub(), "an evicted page of outcomes is loaded first");
    Some((chain.to_key(), pages::decode(&chain.newest().value?)))
}

/// The transaction of an encoded key, which begins with the keyspace.
pub(super) fn read_name(key: &[u8]) -> Option<TxnId> {
    let bytes = key.get(4..)?;
    let number = |range: std::ops::Range<usize>| Some(u64::from_be_bytes(bytes.get(range)?.try_into().ok()?));
    Some(TxnId { begin: Timestamp(number(1..9)?), node: crate::ids::NodeId(number(9..17)?) })
}
