//! The locks that a node's transactions hold and wait for, and deadlock detection.

use super::Transactions;
use crate::context::NodeContext;
use crate::mailboxes::{COORDINATORS, CoordinatorsMessage, DeadlockCall};
use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;
use tokio::sync::oneshot;
use trandb_cluster::txn::{Confirmation, HeldLocks, KeyLockRequest, LOCK_SILENCE_MS_MAX, Probed, Waits};
use trandb_cluster::version::Feature;
use trandb_cluster::{EncodedKey, Error, PartitionId, TxnId};
use trandb_runtime::fault::{Planted, is_planted};

/// The timeout of a probe. If one is lost, its deadlock lasts until a member of the cycle reaches its deadline.
const PROBE_MAX: Duration = Duration::from_millis(LOCK_SILENCE_MS_MAX / 2);

/// How long a new leader waits for a node's locks. A slower node loses them.
pub(crate) const GATHER_MAX: Duration = Duration::from_secs(2);

/// The locks that a node's transactions hold and wait for.
#[derive(Debug, Default)]
pub(crate) struct Locking {
    pub(crate) waits: Waits,
    /// The requests that may be waiting, each with the channel that notifies it if it becomes a deadlock victim.
    victims: BTreeMap<TxnId, (Arc<KeyLockRequest>, oneshot::Sender<Error>)>,
    /// The partitions in which the transactions hold locks or wait for them.
    pub(crate) held: HeldLocks,
}

impl Locking {
    fn awaits_predecessors(&self, txn: TxnId) -> bool {
        self.victims
            .get(&txn)
            .is_some_and(|(request, _)| request.keys.iter().all(|lock| lock.awaits_predecessors))
    }
}

impl Transactions {
    pub(crate) fn locking(&self) -> MutexGuard<'_, Locking> {
        self.locking.lock().expect("no holder of the lock panics")
    }

    pub(crate) fn begin_wait(&self, request: &Arc<KeyLockRequest>) -> oneshot::Receiver<Error> {
        let (sender, receiver) = oneshot::channel();
        self.locking().victims.insert(request.txn, (request.clone(), sender));
        receiver
    }

    /// The request with which a transaction may be waiting.
    pub(crate) fn waiting_request(&self, txn: TxnId) -> Option<Arc<KeyLockRequest>> {
        self.locking().victims.get(&txn).map(|(request, _)| request.clone())
    }

    pub(crate) fn end_wait(&self, txn: TxnId) {
        let mut locking = self.locking();
        locking.victims.remove(&txn);
        locking.waits.clear(txn);
    }

    /// Removes the edges of a transaction that has got a lock, unless its request is for other keys by now.
    pub(crate) fn remove_edges(&self, txn: TxnId, granted: &EncodedKey) {
        let mut locking = self.locking();
        let request = locking.victims.get(&txn).map(|(request, _)| request);
        if request.is_some_and(|request| request.keys.iter().any(|lock| lock.key == *granted)) {
            locking.waits.clear(txn);
            locking.waits.forget_blockers(txn);
        }
    }

    /// Fails the wait of a cycle's first transaction, if that still waits for the second.
    pub(crate) fn abort_victim(&self, cycle: &[TxnId]) {
        let locking = &mut *self.locking();
        if locking.waits.confirms(cycle)
            && let Some((_, sender)) = locking.victims.remove(&locking.waits.waiter_for(cycle[0]))
        {
            metrics::counter!("trandb_txn_deadlocks_total").increment(1);
            // The waiter may have just acquired its lock.
            let _ = sender.send(Error::deadlock(cycle));
        }
    }
}

/// Follows waits from node to node until each chain ends or closes.
pub(crate) fn find_deadlocks(context: &Arc<NodeContext>, call: DeadlockCall) {
    let (Some(node), transactions) = (call.node(), &context.transactions) else { return };
    let probed = match call {
        DeadlockCall::Waits { txn, behind, tickets } if node == context.node => {
            let mut locking = transactions.locking();
            // Such a report is of an earlier wait.
            if !locking.victims.contains_key(&txn) || locking.awaits_predecessors(txn) {
                return;
            }
            locking.waits.set(txn, behind, tickets)
        }
        DeadlockCall::Probe(probe) if node == context.node => transactions.locking().waits.probe(probe),
        DeadlockCall::Victim(cycle) if node == context.node => {
            if !context.cluster_version().has(Feature::ConfirmedDeadlocks)
                || is_planted(Planted::DeadlocksUnconfirmed)
            {
                return transactions.abort_victim(&cycle);
            }
            if transactions.locking().waits.confirms(&cycle) {
                find_deadlocks(context, DeadlockCall::Confirm(Confirmation::of(cycle)));
            }
            return;
        }
        // A confirmation asks leaders, so it goes to the coordinators' supervisor also on this node.
        call => {
            let hub = context.hub.clone();
            return drop(tokio::spawn(async move {
                let make = |reply| CoordinatorsMessage::Deadlock(call, reply);
                let _ = hub.call::<_, ()>(node, COORDINATORS, PROBE_MAX, 256, make).await;
            }));
        }
    };
    match probed {
        Probed::Forward(probes) => {
            probes.into_iter().for_each(|probe| find_deadlocks(context, DeadlockCall::Probe(probe)))
        }
        Probed::Deadlock(cycle) => find_deadlocks(context, DeadlockCall::Victim(cycle)),
    }
}

/// Assigns this node's locks in the predecessors of a partition to it. False if this node's map does not have the partition in time.
pub(crate) async fn follow_map(context: &NodeContext, partition: PartitionId) -> bool {
    let mut routes = context.routes.subscribe();
    // A node that has just restarted has no map yet, and no locks that would be worth the wait.
    let mut is_complete = context.transactions.locking().held.is_empty();
    if !is_complete {
        let is_known = routes.wait_for(|routes| routes.table.map().contains(partition));
        is_complete = tokio::time::timeout(GATHER_MAX / 2, is_known).await.is_ok();
    }
    let table = routes.borrow().table.clone();
    context.transactions.locking().held.follow(table.map());
    is_complete
}
