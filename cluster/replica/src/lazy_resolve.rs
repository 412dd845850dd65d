//! Steps that are not urgent: what follows the answer to a commit over several partitions.
//!
//! Each would be an entry of its own on a partition that is otherwise idle, and compete with the next transaction. So they wait
//! for a while to travel with other steps, in front of them. Writes and scans that meet an unresolved transaction are a reason to
//! wait no longer; gets are answered from what was prepared, since the decision is known.

use super::writes::CallerStep;
use super::{Caller, Effects, Replica};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use trandb_cluster::command::Write;
use trandb_cluster::key::EncodedKey;
use trandb_cluster::timestamp::Timestamp;
use trandb_cluster::txn::{TxnId, TxnStep};

/// How long a resolution waits for other steps to travel with.
pub(crate) const WAIT: Duration = Duration::from_millis(50);

/// Steps that wait at once; with one more all go.
const WAITING_MAX: usize = 512;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct LazyResolve<C> {
    steps: VecDeque<CallerStep<C>>,
    /// When they have waited long enough.
    pub(crate) due: Option<Duration>,
    /// Decisions that were heard of, at least until they are applied.
    pub(crate) decided: BTreeMap<TxnId, Option<Timestamp>>,
}

impl<C> Default for LazyResolve<C> {
    fn default() -> Self {
        Self { steps: VecDeque::new(), due: None, decided: BTreeMap::new() }
    }
}

impl<C> LazyResolve<C> {
    /// Takes one more; whether there are more now than may wait.
    pub(crate) fn push(&mut self, step: CallerStep<C>) -> bool {
        self.steps.push_back(step);
        self.steps.len() > WAITING_MAX
    }

    /// As many as fit; one at least, if there is one.
    pub(crate) fn take(&mut self, count_max: usize, bytes_max: usize) -> Vec<CallerStep<C>> {
        let mut bytes = 0;
        let fits = |step: &&CallerStep<C>| {
            bytes += step.step.weight();
            bytes <= bytes_max
        };
        let count = self.steps.iter().take(count_max).take_while(fits).count().max(1);
        self.steps.drain(..count.min(self.steps.len())).collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// Whether a transaction's resolution waits.
    pub(crate) fn resolves(&self, txn: TxnId) -> bool {
        let resolves =
            |step: &CallerStep<C>| matches!(step.step, TxnStep::Resolve { txn: of, .. } if of == txn);
        self.steps.iter().any(resolves)
    }
}

impl<C: Caller> Replica<C> {
    pub(crate) fn put_off(&mut self, step: CallerStep<C>, effects: &mut Effects<C>) {
        if self.writes.lazy.push(step) {
            self.writes.push_lazy(effects);
        }
    }

    /// Has a transaction resolved now that somebody has met, if it is known how; whether it is.
    pub(crate) fn resolve_soon(&mut self, txn: TxnId, effects: &mut Effects<C>) -> bool {
        let is_known = self.writes.lazy.resolves(txn);
        if is_known {
            self.writes.push_lazy(effects);
        }
        is_known
    }

    /// Has transactions resolved first that would block these writes, if it is known how.
    pub(crate) fn resolve_first(&mut self, writes: &[Write], effects: &mut Effects<C>) {
        if self.writes.lazy.is_empty() {
            return;
        }
        let met = writes.iter().filter_map(|write| self.state.intent(&write.key));
        if met.into_iter().any(|by| self.writes.lazy.resolves(by.txn)) {
            self.writes.push_lazy(effects);
        }
    }

    /// When the transaction that holds an intent on the key was committed, if that is known though it is not resolved yet. A
    /// decision that was told once is final.
    pub(crate) fn committed_intent(&self, key: &EncodedKey) -> Option<Timestamp> {
        if self.writes.lazy.decided.is_empty() {
            return None;
        }
        *self.writes.lazy.decided.get(&self.state.intent(key)?.txn)?
    }

    /// Whether a get of the key can be answered though a transaction holds an intent on it.
    pub(crate) fn is_decided(&self, key: &EncodedKey, txn: TxnId) -> bool {
        match self.writes.lazy.decided.get(&txn) {
            // The span of another spilled transaction may cover the key too.
            Some(None) => !self.state.has_staged(txn),
            Some(Some(_)) => self.state.is_intended_known(key),
            None => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use trandb_cluster::ids::NodeId;

    fn id(number: u64) -> TxnId {
        TxnId { begin: Timestamp(number), node: NodeId(1) }
    }

    #[test]
    fn steps_are_taken_in_order_as_many_as_fit() {
        let mut lazy = LazyResolve::<u64>::default();
        assert!(lazy.take(10, 1000).is_empty());
        let finish = TxnStep::Finish { txn: id(0) };
        let weight = finish.weight();
        lazy.push(CallerStep { step: finish, caller: None });
        for number in 1..6 {
            lazy.push(CallerStep {
                step: TxnStep::Resolve { txn: id(number), committed: None },
                caller: None,
            });
        }
        assert!(lazy.resolves(id(1)));
        assert!(!lazy.resolves(id(0)), "a finish resolves nothing");
        let mut taken = |count, bytes| {
            let taken = lazy.take(count, bytes).into_iter();
            taken.map(|step| step.step.txn().begin.0).collect::<Vec<_>>()
        };
        assert_eq!(taken(2, 1000), [0, 1]);
        assert_eq!(taken(10, 2 * weight), [2, 3]);
        assert_eq!(taken(10, 1), [4], "one at least");
        assert_eq!(taken(usize::MAX, usize::MAX), [5]);
    }

    #[test]
    fn one_more_than_may_wait_has_all_of_them_go() {
        let mut lazy = LazyResolve::<u64>::default();
        let mut push =
            |number| lazy.push(CallerStep { step: TxnStep::Finish { txn: id(number) }, caller: None });
        let too_many: Vec<bool> = (0..=WAITING_MAX as u64).map(&mut push).collect();
        assert_eq!(too_many.iter().position(|&too_many| too_many), Some(WAITING_MAX));
    }
}
