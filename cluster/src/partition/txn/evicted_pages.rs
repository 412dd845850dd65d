//! Eviction of packed [outcomes](super::outcome). An evicted page leaves a stub, so the keys in memory still tell which page an entry needs.

use super::super::PartitionState;
use super::super::chain::Chain;
use super::super::required_keys::{RequiredData, Visitor};
use super::outcome::{ABORTS, COMMITS, PAGE, PAGES_PER_ROUND, all_of};
use super::records::name;
use crate::key::{EncodedKey, is_internal};
use crate::txn::TxnStep;

pub(in crate::partition) fn is_outcome_page(key: &[u8]) -> bool {
    is_internal(key) && matches!(key.get(EncodedKey::KEYSPACE_BYTES), Some(&(COMMITS | ABORTS)))
}

fn is_live(chain: &&Chain) -> bool {
    chain.newest().value.is_some()
}

impl PartitionState {
    /// Replaces a page with a stub. A checkpoint must have its only version.
    pub(in crate::partition) fn evict_outcome_page(&mut self, key: &[u8]) {
        let Some(chain) = self.keys.get_mut(key).filter(|chain| !chain.newest().is_stub()) else { return };
        let stub = chain.newest().to_version().stub(key);
        self.counters.version_removed(chain.newest());
        self.counters.version_added(stub.view());
        *chain = Chain::new(key, stub.view());
        self.outcomes.has_evicted = true;
    }

    /// Replaces all pages of a newly opened state with stubs.
    pub(in crate::partition) fn evict_outcome_pages(&mut self) {
        let pages = self.keys.range(all_of(COMMITS).start..all_of(ABORTS).end);
        for key in pages.map(Chain::to_key).collect::<Vec<_>>() {
            self.evict_outcome_page(key.as_bytes());
        }
    }

    /// Visits the pages that these steps may read.
    pub(in crate::partition) fn visit_outcome_pages(&self, steps: &[TxnStep], visit: Visitor<'_>) {
        if !self.outcomes.has_evicted {
            return;
        }
        let mut need = |page: &Chain| visit(&page.to_key(), RequiredData::Value);
        for txn in steps.iter().map(TxnStep::txn).filter(|txn| Some(*txn) <= self.outcomes.packed_upto) {
            for kind in [COMMITS, ABORTS] {
                let before = self.keys.range(all_of(kind).start..=name(kind, txn));
                before.rev().filter(is_live).take(1).for_each(&mut need);
            }
        }

        // A step that leaves a multiple of `PAGE` unpacked outcomes reads the first pages and the last one. Each step adds one at most.
        let beyond_multiple = self.outcomes.loose % PAGE;
        if beyond_multiple == 0 || beyond_multiple + steps.len() >= PAGE {
            for kind in [COMMITS, ABORTS] {
                let pages = || self.keys.range(all_of(kind)).filter(is_live);
                pages().take(PAGES_PER_ROUND * steps.len()).chain(pages().next_back()).for_each(&mut need);
            }
        }
    }

    /// Packs outcomes beyond `loose_max`, and discards those beyond `all_max`.
    #[cfg(test)]
    pub(in crate::partition) fn limit_outcomes(&mut self, loose_max: usize, all_max: usize) {
        self.outcomes.bounds = super::outcome::Bounds { loose_max, all_max };
    }
}
