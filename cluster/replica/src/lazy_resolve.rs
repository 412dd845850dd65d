//! Deferred steps: the resolve and finish steps that follow the response to a multi-partition commit.
//!
//! On an otherwise idle partition, each would need its own log entry and compete with the next transaction.
//! So they wait briefly to share an entry with other steps, which they precede. A write or scan that hits an
//! unresolved transaction ends the wait. Gets are served from the intents, since the decision is known.

use super::writes::CallerStep;
use super::{Caller, Effects, Replica};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use trandb_cluster::command::Write;
use trandb_cluster::key::EncodedKey;
use trandb_cluster::timestamp::Timestamp;
use trandb_cluster::txn::{TxnId, TxnStep};

/// How long a resolution waits to share an entry with other steps.
pub(crate) const WAIT: Duration = Duration::from_millis(50);

/// Maximum number of deferred steps. One more flushes all of them.
const WAITING_MAX: usize = 512;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct LazyResolve<C> {
    steps: VecDeque<CallerStep<C>>,
    /// When the deferred steps must be flushed.
    pub(crate) due: Option<Duration>,
    /// The decisions received, kept at least until they are applied.
    pub(crate) decided: BTreeMap<TxnId, Option<Timestamp>>,
}

impl<C> Default for LazyResolve<C> {
    fn default() -> Self {
        Self { steps: VecDeque::new(), due: None, decided: BTreeMap::new() }
    }
}

impl<C> LazyResolve<C> {
    /// Adds a step. Returns whether the limit is exceeded.
    pub(crate) fn push(&mut self, step: CallerStep<C>) -> bool {
        self.steps.push_back(step);
        self.steps.len() > WAITING_MAX
    }

    /// Removes as many steps as fit the limits, but at least one if there is any.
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

    /// Whether a transaction's resolution is deferred.
    pub(crate) fn resolves(&self, txn: TxnId) -> bool {
        let resolves =
            |step: &CallerStep<C>| matches!(step.step, TxnStep::Resolve { txn: of, .. } if of == txn);
        self.steps.iter().any(resolves)
    }
}

impl<C: Caller> Replica<C> {
    pub(crate) fn defer_step(&mut self, step: CallerStep<C>, effects: &mut Effects<C>) {
        if self.writes.lazy.push(step) {
            self.writes.push_lazy(effects);
        }
    }

    /// Flushes the deferred steps if they resolve this blocking transaction. Returns whether they do.
    pub(crate) fn resolve_soon(&mut self, txn: TxnId, effects: &mut Effects<C>) -> bool {
        let is_known = self.writes.lazy.resolves(txn);
        if is_known {
            self.writes.push_lazy(effects);
        }
        is_known
    }

    /// Flushes the deferred steps if they resolve a transaction that would block these writes.
    pub(crate) fn resolve_first(&mut self, writes: &[Write], effects: &mut Effects<C>) {
        if self.writes.lazy.is_empty() {
            return;
        }
        let blockers = writes.iter().filter_map(|write| self.state.intent(&write.key));
        if blockers.into_iter().any(|by| self.writes.lazy.resolves(by.txn)) {
            self.writes.push_lazy(effects);
        }
    }

    /// The commit timestamp of the transaction that has an intent on the key, if it is known before the
    /// resolution is applied. A decision is final once it has been received.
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
    fn steps_are_taken_in_order_within_the_limits() {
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
    fn exceeding_the_limit_requests_a_flush() {
        let mut lazy = LazyResolve::<u64>::default();
        let mut push =
            |number| lazy.push(CallerStep { step: TxnStep::Finish { txn: id(number) }, caller: None });
        let too_many: Vec<bool> = (0..=WAITING_MAX as u64).map(&mut push).collect();
        assert_eq!(too_many.iter().position(|&too_many| too_many), Some(WAITING_MAX));
    }
}
