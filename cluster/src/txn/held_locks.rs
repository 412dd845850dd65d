//! The locks that a node's transactions hold. A partition's new leader asks all nodes for them before it grants any.
//!
//! A grant of the old leader may arrive after the node has answered the new one. Grants name their term, so such a grant is refused.
//!
//! A node does not learn that its lock has expired, so two nodes may claim the same key. The later [`Grant`] wins.

use super::{LockMode, LockSpans, TxnId};
use crate::error::Error;
use crate::ids::PartitionId;
use crate::key::EncodedKey;
use crate::key_map::KeyMap;
use crate::partition_map::PartitionMap;
use crate::reshape::moved;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// Locks that are remembered per transaction and partition. Further ones end with their leader.
const REMEMBERED_MAX: usize = 4096;

/// Bytes of one answer to a new leader. Further locks end with the old one.
const REPORT_BYTES_MAX: usize = 1 << 20;

/// Stands for the term of a retired partition, whose grants no longer count.
const RETIRED: u64 = u64::MAX;

/// A lock and its holder.
pub type HeldLock = (TxnId, EncodedKey, LockMode);

/// Orders the grants of one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Grant {
    /// The leader's term.
    pub term: u64,
    /// Increases within the term. Zero from a release that does not number its grants.
    pub serial: u64,
}

/// A lock that a node believes it holds, and its latest grant.
pub type Claim = (HeldLock, Grant);

/// The order in which a new leader restores locks: latest grant first. A lock that conflicts with a restored one had expired.
pub fn by_precedence(mut claims: Vec<Claim>) -> Vec<HeldLock> {
    claims.sort_by_key(|&(_, grant)| Reverse(grant));
    claims.into_iter().map(|(lock, _)| lock).collect()
}

type Modes = KeyMap<(LockMode, Grant)>;

/// What a node tells a new leader, and where it keeps leases alive.
#[derive(Debug, Default)]
pub struct HeldLocks {
    held: BTreeMap<TxnId, BTreeMap<PartitionId, Modes>>,
    /// The newest term in which each partition's leader has asked.
    terms: BTreeMap<PartitionId, u64>,
    /// Transactions whose locks a new leader may restore after it has applied their commit.
    reported: BTreeSet<TxnId>,
    /// Escalated locks. A new leader learns of them with the next renewal.
    spans: BTreeMap<TxnId, LockSpans>,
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
        grant: Grant,
        keys: &[EncodedKey],
        mode: LockMode,
    ) -> Result<(), Error> {
        if self.terms.get(&partition) == Some(&RETIRED) {
            return Err(moved());
        }
        if self.terms.get(&partition).is_some_and(|&newest| grant.term < newest) {
            return Err(Error::unavailable(format!("{partition} got a new leader while a lock was granted")));
        }
        let modes = self.modes(txn, partition);
        for key in keys {
            if let Some(held) = modes.get_mut(key) {
                // The grant of a weaker mode does not confirm the stronger one.
                *held = (mode, grant).max(*held);
            } else if modes.len() < REMEMBERED_MAX {
                modes.insert(key.clone(), (mode, grant));
            }
        }
        Ok(())
    }

    /// A transaction weakens locks, or releases those without a mode.
    pub fn lower(&mut self, txn: TxnId, partition: PartitionId, keys: &[(EncodedKey, Option<LockMode>)]) {
        let modes = self.modes(txn, partition);
        for (key, to) in keys {
            if let Some(((mode, grant), to)) = modes.remove(key).zip(*to) {
                modes.insert(key.clone(), (mode.min(to), grant));
            }
        }
    }

    /// Assigns the locks of retired partitions to their successors, which gather them like new leaders.
    pub fn follow(&mut self, map: &PartitionMap) {
        for partitions in self.held.values_mut() {
            let retired: Vec<_> =
                partitions.extract_if(.., |partition, _| map.is_retired(*partition)).collect();
            for (partition, modes) in retired {
                self.terms.insert(partition, RETIRED);
                for (key, (mode, Grant { term, serial })) in modes.into_entries() {
                    // These grants keep their order, and precede all of the successor's.
                    let grant = Grant { term: 0, serial: term << 40 | serial };
                    let modes = partitions.entry(map.partition_of(&key).unwrap_or_default()).or_default();
                    if !modes.contains_key(&key) {
                        modes.insert(key, (mode, grant));
                    }
                }
            }
        }
    }

    /// Forgets a transaction. Answers the partitions that it has asked.
    pub fn end(&mut self, txn: TxnId) -> Vec<PartitionId> {
        self.reported.remove(&txn);
        self.spans.remove(&txn);
        self.held.remove(&txn).unwrap_or_default().into_keys().collect()
    }

    /// Whether no transaction holds a lock or has asked for one.
    pub fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    /// A transaction has committed in these partitions. Their leaders release its locks when they learn that, so [`Self::end`] omits them.
    pub fn committed(&mut self, txn: TxnId, partitions: &[PartitionId]) {
        if let Some(held) = self
            .held
            .get_mut(&txn)
            .filter(|_| !self.reported.contains(&txn) && !self.spans.contains_key(&txn))
        {
            held.retain(|partition, _| !partitions.contains(partition));
        }
    }

    /// Sets a transaction's escalated locks.
    pub fn set_spans(&mut self, txn: TxnId, spans: LockSpans) {
        self.spans.insert(txn, spans);
    }

    /// A transaction's escalated locks.
    pub fn spans(&self, txn: TxnId) -> Option<&LockSpans> {
        self.spans.get(&txn)
    }

    /// Counts the partitions of all escalated locks as asked. They change with splits and merges.
    pub fn locate_spans(&mut self, map: &PartitionMap) {
        for (&txn, LockSpans { spans, .. }) in &self.spans {
            for partition in
                spans.iter().flat_map(|(span, _)| map.partitions_in(&span.first, &span.last.successor()))
            {
                self.held.entry(txn).or_default().entry(partition).or_default();
            }
        }
    }

    /// Each transaction with each partition that it has asked.
    pub fn leases(&self) -> Vec<(TxnId, PartitionId)> {
        self.held.iter().flat_map(|(&txn, all)| all.keys().map(move |&partition| (txn, partition))).collect()
    }

    /// The answer to a partition's new leader. Small transactions come first, so that a large one cannot crowd them out.
    pub fn report(&mut self, partition: PartitionId, term: u64) -> Vec<Claim> {
        let newest = self.terms.entry(partition).or_default();
        *newest = term.max(*newest);
        let mut all: Vec<_> =
            self.held.iter().filter_map(|(&txn, all)| Some((txn, all.get(&partition)?))).collect();
        all.sort_by_key(|(_, modes)| modes.len());
        self.reported.extend(all.iter().map(|(txn, _)| *txn));
        let locks = all.into_iter().flat_map(|(txn, modes)| {
            modes.iter().map(move |(key, &(mode, grant))| ((txn, key.clone(), mode), grant))
        });
        let mut bytes = 0;
        let fits = |((_, key, _), _): &Claim| {
            bytes += key.as_bytes().len() + 80;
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

    fn grant(term: u64, serial: u64) -> Grant {
        Grant { term, serial }
    }

    #[test]
    fn the_latest_grant_of_a_key_has_precedence() {
        for (earlier, later) in [(grant(3, 5), grant(3, 6)), (grant(3, 5), grant(4, 0))] {
            let (mut expired, mut valid) = (HeldLocks::default(), HeldLocks::default());
            expired.granted(txn(1), HERE, earlier, &[key(1)], LockMode::Update).expect("is in time");
            valid.granted(txn(2), HERE, later, &[key(1)], LockMode::Update).expect("is in time");
            // Neither another key nor a weaker mode confirms the expired lock.
            expired.granted(txn(1), HERE, grant(4, 9), &[key(2)], LockMode::Update).expect("is in time");
            expired.granted(txn(1), HERE, grant(4, 9), &[key(1)], LockMode::KeyShare).expect("is in time");
            let (expired, valid) = (expired.report(HERE, 5), valid.report(HERE, 5));
            for claims in [[&expired[..], &valid].concat(), [&valid[..], &expired].concat()] {
                let first = by_precedence(claims).into_iter().find(|lock| lock.1 == key(1));
                assert_eq!(first, Some((txn(2), key(1), LockMode::Update)));
            }
        }
    }

    #[test]
    fn a_late_grant_of_the_old_leader_is_refused() {
        let mut held = HeldLocks::default();
        held.granted(txn(1), HERE, grant(3, 0), &[key(1), key(2)], LockMode::Update).expect("is in time");
        held.lower(txn(1), HERE, &[(key(1), None), (key(2), Some(LockMode::Share))]);
        assert_eq!(held.report(HERE, 4), [((txn(1), key(2), LockMode::Share), grant(3, 0))]);
        held.granted(txn(1), HERE, grant(3, 0), &[key(3)], LockMode::Update).expect_err("is late");
        held.granted(txn(1), HERE, grant(4, 0), &[key(3)], LockMode::Update).expect("is the new leader's");
    }

    #[test]
    fn a_commit_replaces_the_release_unless_a_new_leader_has_gathered_the_locks() {
        let (mut held, other) = (HeldLocks::default(), PartitionId(2));
        held.granted(txn(1), HERE, grant(3, 0), &[key(1)], LockMode::Update).expect("is in time");
        held.report(HERE, 4);
        held.granted(txn(2), HERE, grant(4, 1), &[key(2)], LockMode::Update).expect("is in time");
        held.asks(txn(2), other);
        let released = [1, 2].map(|number| {
            held.committed(txn(number), &[HERE]);
            held.end(txn(number))
        });
        assert_eq!(released, [[HERE], [other]]);
    }

    #[test]
    fn reports_are_bounded_and_prefer_small_transactions() {
        let mut held = HeldLocks::default();
        let many: Vec<_> = (0..2 * REMEMBERED_MAX).map(key).collect();
        for number in 0..10 {
            let keys = if number == 9 { &many[..1] } else { &many };
            held.granted(txn(number), HERE, grant(1, 0), keys, LockMode::Share).expect("is in time");
        }
        let report = held.report(HERE, 2);
        let count = |number| report.iter().filter(|(lock, _)| lock.0 == txn(number)).count();
        assert_eq!([0, 8, 9].map(count), [REMEMBERED_MAX, 0, 1]);
    }
}
