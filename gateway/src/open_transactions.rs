//! Tracks the transactions that a connection leaves open when it closes.

use std::collections::BTreeSet;
use trandb_cluster::TxnId;
use trandb_cluster::txn::TxnRequest;

/// The limit of tracked transactions per connection. Further ones are ended only by the idle timeout.
const USED_MAX: usize = 1024;

/// The transactions that one connection has used and not ended.
#[derive(Debug, Default)]
pub(crate) struct OpenTransactions(BTreeSet<TxnId>);

impl OpenTransactions {
    /// Records a request.
    pub(crate) fn note(&mut self, request: &TxnRequest) {
        match request {
            TxnRequest::Op { txn, .. } if self.0.len() < USED_MAX => drop(self.0.insert(*txn)),
            TxnRequest::Commit { txn } | TxnRequest::Abort { txn } => drop(self.0.remove(txn)),
            _ => {}
        }
    }

    /// Removes and returns all of them.
    pub(crate) fn take(&mut self) -> Vec<TxnId> {
        std::mem::take(&mut self.0).into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use trandb_cluster::txn::{TxnKey, TxnOp};
    use trandb_cluster::{NodeId, Timestamp};

    #[test]
    fn ended_transactions_are_not_tracked() {
        let txn = |number| TxnId { begin: Timestamp(number), node: NodeId(1) };
        let lock = |number| TxnRequest::Op { txn: txn(number), op: TxnOp::Lock(TxnKey::default()) };
        let mut used = OpenTransactions::default();
        (1..=3).for_each(|number| used.note(&lock(number)));
        used.note(&TxnRequest::Commit { txn: txn(1) });
        used.note(&TxnRequest::Abort { txn: txn(2) });
        used.note(&TxnRequest::Outcome { txn: txn(3) });
        assert_eq!(used.take(), [txn(3)]);
        assert!(used.take().is_empty());
        (0..2 * USED_MAX as u64).for_each(|number| used.note(&lock(number)));
        assert_eq!(used.take().len(), USED_MAX);
    }
}
