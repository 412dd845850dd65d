//! This node's part in ending the transactions of exited processes.

use super::Transactions;
use crate::context::NodeContext;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};
use trandb_cluster::TxnId;
use trandb_replica::Input;

/// The transactions of this process that are in a two-phase commit. Its ID does not tell which process runs a transaction: a batch
/// can be resent after a restart.
#[derive(Debug, Default)]
pub(super) struct Committing(Mutex<BTreeSet<TxnId>>);

/// A transaction counts as committing until this is dropped.
pub(crate) struct CommitGuard<'a>(&'a Transactions, TxnId);

impl Drop for CommitGuard<'_> {
    fn drop(&mut self) {
        self.0.committing().remove(&self.1);
    }
}

impl Transactions {
    fn committing(&self) -> MutexGuard<'_, BTreeSet<TxnId>> {
        self.committing.0.lock().expect("no holder of the lock panics")
    }

    /// Must precede a transaction's first prepare.
    pub(crate) fn begin_commit(&self, txn: TxnId) -> CommitGuard<'_> {
        self.committing().insert(txn);
        CommitGuard(self, txn)
    }

    /// Whether this process is pursuing the decision of a prepared transaction.
    pub(crate) fn is_committing(&self, txn: TxnId) -> bool {
        self.committing().contains(&txn)
    }
}

/// Gives every replica a turn when a peer's process has exited.
pub(crate) async fn watch_exits(context: Arc<NodeContext>) {
    let mut exits = context.hub.exit_changes();
    while exits.changed().await.is_ok() {
        for input_queue in context.replicas.local.load().values().filter_map(|replica| replica.input_queue())
        {
            context.replicas.turns.enqueue(&input_queue, Input::PeerExited);
        }
    }
}
