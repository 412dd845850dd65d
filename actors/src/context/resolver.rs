//! The transaction steps that a partition needs from other partitions. The `txn` module implements them.

use super::NodeContext;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_cluster::txn::{Blocker, HeldLock, LockSpans, TxnApplied};
use trandb_cluster::{Error, PartitionId, Timestamp, TxnId};
use trandb_replica::{LockCheck, Push};

/// The key locks and the escalated locks of all nodes in one partition.
pub(crate) type Gathered = (Vec<HeldLock>, Vec<(TxnId, LockSpans)>);

/// See the module.
pub(crate) trait TxnResolver: Send + Sync {
    /// Asks the anchor of a transaction for its status.
    fn push(&self, context: Arc<NodeContext>, push: Push) -> BoxFuture<'static, Result<TxnApplied, Error>>;

    /// Decides a transaction of an exited process, and resolves it in a partition.
    fn end_orphan(
        &self,
        context: Arc<NodeContext>,
        partition: PartitionId,
        orphan: Blocker,
    ) -> BoxFuture<'static, ()>;

    /// Asks all nodes for their locks in a partition. None if this node no longer leads it in this term.
    fn gather_locks(
        &self,
        context: Arc<NodeContext>,
        partition: PartitionId,
        term: u64,
    ) -> BoxFuture<'static, Option<Gathered>>;

    /// Answers a check with those of its transactions whose locks may be released.
    fn check_locks(
        &self,
        context: Arc<NodeContext>,
        partition: PartitionId,
        check: LockCheck,
    ) -> BoxFuture<'static, LockCheck>;

    /// Resolves a committed transaction in the other partitions after its coordinator is gone.
    fn finish(
        &self,
        context: Arc<NodeContext>,
        txn: TxnId,
        anchor: PartitionId,
        participants: Vec<PartitionId>,
        at: Timestamp,
    ) -> BoxFuture<'static, ()>;
}
