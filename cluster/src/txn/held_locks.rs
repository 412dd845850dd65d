//! The locks that a node's transactions hold. A partition's new leader asks all nodes for them before it grants any.
//!
//! A grant of the old leader may arrive after the node has answered the new one. Grants name their term, so such a grant is refused.

use super::{LockMode, TxnId};
use crate::error::Error;
use crate::ids::PartitionId;
use crate::key::EncodedKey;
use std::collections::BTreeMap;

/// Locks that are remembered per transaction and partition. Further ones end with their leader.
const REMEMBERED_MAX: usize = 4096;

/// Bytes of one answer to a new leader. Further locks end with the old one.
const REPORT_BYTES_MAX: usize = 1 << 20;

/// A lock and its holder.
pub type HeldLock = (TxnId, EncodedKey, LockMode);

type Modes = BTreeMap<EncodedKey, LockMode>;

/// What a node tells a new leader, and where it keeps leases alive.
#[derive(Debug, Default)]
pub struct HeldLocks {
    held: BTreeMap<TxnId, BTreeMap<PartitionId, Modes>>,
    /// The newest term in which each partition's leader has asked.
    terms: BTreeMap<PartitionId, u64>,
}

impl HeldLocks {
    fn modes(&mut self, txn: TxnId, partition: PartitionId) -> &mut Modes {
        self.held.entry(txn).or_default().entry(partition).or_default()
    }

    /// A transaction is about to ask a partition. It may get a lock there even if the answer is lost.
    pub fn asks(&mut self, txn: TxnId, partition: PartitionId) {
        self.modes(txn, partition);
    }

    /// The leader of a term has granted locks.
    ///
    /// # Errors
    /// `unavailable` if a later leader has asked for this node's locks already.
    pub fn granted(
        &mut self,
        txn: TxnId,
        partition: PartitionId,
        term: u64,
        keys: &[EncodedKey],
        mode: LockMode,
    ) -> Result<(), Error> {
        if self.terms.get(&partition).is_some_and(|&newest| term < newest) {
            return Err(Error::unavailable(format!("{partition} got a new leader while a lock was granted")));
        }
        let modes = self.modes(txn, partition);
        for key in keys {
            if let Some(held) = modes.get_mut(key) {
                *held = mode.max(*held);
            } else if modes.len() < REMEMBERED_MAX {
                modes.insert(key.clone(), mode);
            }
        }
        Ok(())
    }

    /// A transaction weakens locks, or releases those without a mode.
    pub fn lower(&mut self, txn: TxnId, partition: PartitionId, keys: &[(EncodedKey, Option<LockMode>)]) {
        let modes = self.modes(txn, partition);
        for (key, to) in keys {
            if let Some(mode) = modes.remove(key).min(*to) {
                modes.insert(key.clone(), mode);
            }
        }
    }

    /// Forgets a transaction. Answers the partitions that it has asked.
    pub fn end(&mut self, txn: TxnId) -> Vec<PartitionId> {
        self.held.remove(&txn).unwrap_or_default().into_keys().collect()
    }

    /// Each transaction with each partition that it has asked.
    pub fn leases(&self) -> Vec<(TxnId, PartitionId)> {
        self.held.iter().flat_map(|(&txn, all)| all.keys().map(move |&partition| (txn, partition))).collect()
    }

    /// The answer to a partition's new leader. Small transactions come first, so that a large one cannot crowd them out.
    pub fn report(&mut self, partition: PartitionId, term: u64) -> Vec<HeldLock> {
        let newest = self.terms.entry(partition).or_default();
        *newest = term.max(*newest);
        let mut all: Vec<_> =
            self.held.iter().filter_map(|(&txn, all)| Some((txn, all.get(&partition)?))).collect();
        all.sort_by_key(|(_, modes)| modes.len());
        let locks = all
            .into_iter()
            .flat_map(|(txn, modes)| modes.iter().map(move |(key, &mode)| (txn, key.clone(), mode)));
        let mut bytes = 0;
        let fits = |(_, key, _): &HeldLock| {
            bytes += key.as_bytes().len() + 48;
            bytes <= REPORT_BYTES_MAX
        };
        locks.take_while(fits).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{KeyspaceId, NodeId, Timestamp};

    const HERE: PartitionId = PartitionId(1);

    fn txn(begin: u64) -> TxnId {
        TxnId { begin: Timestamp(begin), node: NodeId(1) }
    }

    fn key(number: usize) -> EncodedKey {
        EncodedKey::from_parts(KeyspaceId::DEFAULT, &number.to_be_bytes())
    }

    #[test]
    fn a_late_grant_of_the_old_leader_is_refused() {
        let mut held = HeldLocks::default();
        held.granted(txn(1), HERE, 3, &[key(1), key(2)], LockMode::Update).expect("is in time");
        held.lower(txn(1), HERE, &[(key(1), None), (key(2), Some(LockMode::Share))]);
        assert_eq!(held.report(HERE, 4), [(txn(1), key(2), LockMode::Share)]);
        held.granted(txn(1), HERE, 3, &[key(3)], LockMode::Update).expect_err("is late");
        held.granted(txn(1), HERE, 4, &[key(3)], LockMode::Update).expect("is the new leader's");
    }

    #[test]
    fn reports_are_bounded_and_prefer_small_transactions() {
        let mut held = HeldLocks::default();
        let many: Vec<_> = (0..2 * REMEMBERED_MAX).map(key).collect();
        for number in 0..10 {
            let keys = if number == 9 { &many[..1] } else { &many };
            held.granted(txn(number), HERE, 1, keys, LockMode::Share).expect("is in time");
        }
        let report = held.report(HERE, 2);
        let count = |number| report.iter().filter(|lock| lock.0 == txn(number)).count();
        assert_eq!([0, 8, 9].map(count), [REMEMBERED_MAX, 0, 1]);
    }
}
