//! The transaction resolver, through which partitions reach other partitions and nodes.

use super::Txns;
use super::locks::Locks;
use crate::context::{Gathered, NodeContext, TxnResolver};
use crate::kv::KvClient;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::txn::{Blocker, TxnApplied, TxnStep};
use trandb_cluster::{Error, PartitionId, Timestamp, TxnId};
use trandb_replica::{LockCheck, Push};

/// How long one push may take.
const PUSH_MAX: Duration = Duration::from_secs(2);

/// See the [module](self).
pub(crate) struct Resolver;

impl TxnResolver for Resolver {
    fn push(
        &self,
        context: Arc<NodeContext>,
        Push { by, .. }: Push,
    ) -> BoxFuture<'static, Result<TxnApplied, Error>> {
        Box::pin(async move {
            let request = RequestContext::until(Instant::now() + PUSH_MAX);
            let step = TxnStep::Push { txn: by.txn, expires: by.expires };
            KvClient::new(context).txn_step(by.anchor, step, &request).await
        })
    }

    fn end_orphan(
        &self,
        context: Arc<NodeContext>,
        partition: PartitionId,
        orphan: Blocker,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move { Txns::of(&KvClient::new(context)).end_orphan(partition, orphan).await })
    }

    fn gather_locks(
        &self,
        context: Arc<NodeContext>,
        partition: PartitionId,
        term: u64,
    ) -> BoxFuture<'static, Option<Gathered>> {
        Box::pin(async move { Locks::of(&KvClient::new(context)).gather_locks(partition, term).await })
    }

    fn check_locks(
        &self,
        context: Arc<NodeContext>,
        partition: PartitionId,
        check: LockCheck,
    ) -> BoxFuture<'static, LockCheck> {
        Box::pin(async move {
            LockCheck {
                txns: Locks::of(&KvClient::new(context)).check_locks(partition, &check).await,
                ..check
            }
        })
    }

    fn finish(
        &self,
        context: Arc<NodeContext>,
        txn: TxnId,
        anchor: PartitionId,
        participants: Vec<PartitionId>,
        at: Timestamp,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            Txns::of(&KvClient::new(context)).finish_commit(txn, anchor, participants, at).await
        })
    }
}
