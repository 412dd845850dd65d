//! Statements that run at their leader instead of the node to which their client is connected.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use trandb_cluster::{Error, NodeId, PartitionId, TxnId};

/// Another node that leads all partitions of some work.
#[derive(Debug, Clone, Copy)]
pub struct Leader {
    /// The node.
    pub node: NodeId,
    /// One of these partitions. A new leader of it suggests that the node has failed.
    pub partition: PartitionId,
}

/// A statement to forward.
#[derive(Debug)]
pub struct ForwardedStatement {
    /// The input of [`SqlService::run_forwarded`](crate::SqlService::run_forwarded).
    pub request: Bytes,
    /// Whether it may write. A read-only statement needs no transaction ID, and can be retried after a lost reply.
    pub may_write: bool,
    /// Passed on to the leader while the statement runs.
    pub is_cancelled: Arc<AtomicBool>,
}

/// The node that has forwarded a statement, as its leader sees it.
pub trait Origin: Send + Sync {
    /// The only transaction that the statement may commit. None if it must not write.
    fn txn(&self) -> Option<TxnId>;

    /// Set when the client cancels the statement, or the origin no longer waits for it.
    fn cancellation(&self) -> Arc<AtomicBool>;

    /// Must precede the commit. Either delivers the result to the origin, or returns it for the commit's log entry.
    ///
    /// # Errors
    /// The origin has not acknowledged it. The transaction must roll back.
    fn secure_result(&self, result: Bytes) -> BoxFuture<'_, Result<Option<Bytes>, Error>>;
}
