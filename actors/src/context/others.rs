//! What a partition needs of other partitions. The database above it does that.

use super::NodeContext;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_cluster::txn::{Blocker, TxnApplied};
use trandb_cluster::{Error, PartitionId, Timestamp, TxnId};
use trandb_replica::Push;

/// See the module.
pub(crate) trait Others: Send + Sync {
    /// Asks the anchor of a transaction what became of it.
    fn push(&self, context: Arc<NodeContext>, push: Push) -> BoxFuture<'static, Result<TxnApplied, Error>>;

    /// Has a transaction of an exited process decided, and resolved in a partition.
    fn end_orphan(
        &self,
        context: Arc<NodeContext>,
        partition: PartitionId,
        orphan: Blocker,
    ) -> BoxFuture<'static, ()>;

    /// Tells the other partitions of a commit whose coordinator is gone.
    fn finish(
        &self,
        context: Arc<NodeContext>,
        txn: TxnId,
        anchor: PartitionId,
        participants: Vec<PartitionId>,
        at: Timestamp,
    ) -> BoxFuture<'static, ()>;
}
