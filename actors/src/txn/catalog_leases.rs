//! How a schema change of SQL makes sure that no node uses the old catalog.
//!
//! | | a node that answers | a silent node |
//! |---|---|---|
//! | statements | expires its copy at once | its copy expires after [`COPY_AGE_MS_MAX`] |
//! | running commits | reports when they have ended | their leases expire after [`CATALOG_LEASE_MS`] |
//!
//! A lease ends at a timestamp of the oracle, and the partition that decides the commit checks it. So it also holds for a node that is frozen
//! or has a wrong clock.

use super::SchemaLeases;
use crate::mailboxes::{COORDINATORS, CoordinatorsMessage};
use futures_util::future::join_all;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};
use trandb_backend::{CATALOG_LEASE_MS, COPY_AGE_MS_MAX, RequestContext};
use trandb_cluster::txn::{Conflict, TxnApplied, TxnStep};
use trandb_cluster::{Error, NodeId, PartitionId, Timestamp};

/// After this time every copy of the catalog has expired, also on a node whose clock runs slower.
const COPY_WAIT: Duration = Duration::from_millis(COPY_AGE_MS_MAX + COPY_AGE_MS_MAX / 5);

/// The pause between two requests to a node or to the oracle.
const PAUSE: Duration = Duration::from_millis(20);

/// The timeout of such a request.
const RESPONSE_MAX: Duration = Duration::from_secs(1);

impl SchemaLeases<'_> {
    /// Expires the catalog copies of all nodes. If the change is still pending, silent nodes are not waited for.
    pub(crate) async fn expire_catalogs(self, is_pending: bool) {
        self.context.transactions.sql_commits.expire_catalog(is_pending, self.context.time.uptime_ms());
        join_all(self.context.other_nodes().map(|node| self.expire_catalog_of(node, is_pending))).await;
    }

    async fn expire_catalog_of(self, node: NodeId, is_pending: bool) {
        let expired_by = Instant::now() + COPY_WAIT;
        let make = |reply| CoordinatorsMessage::ExpireCatalog(is_pending, reply);
        let has_responded =
            self.context.hub.call::<_, ()>(node, COORDINATORS, COPY_WAIT, 64, make).await.is_ok();
        if !has_responded && !is_pending {
            sleep_until(expired_by).await;
        }
    }

    /// Expires all catalog copies, and waits until no commit that follows an expired copy can succeed.
    pub(crate) async fn drain_commits(self) {
        let context = self.context;
        let first = if self.context.has_other_nodes() { Some(self.next_timestamp().await) } else { None };
        self.expire_catalogs(false).await;

        let expired_ms = context.time.uptime_ms();
        let drained = self.context.other_nodes().map(|node| self.until_drained(node, expired_ms));
        tokio::select! {
            biased;
            _ = join_all(drained) => {}
            () = self.until_leases_expire(first) => {}
        }

        self.until_drained(context.node, expired_ms).await;
    }

    /// Waits until a node reports no commit that began before this node's uptime was `since_ms`.
    async fn until_drained(self, node: NodeId, since_ms: u64) {
        let context = self.context;
        loop {
            let waited_ms = context.time.uptime_ms() - since_ms;
            let make = |reply| CoordinatorsMessage::OldestCommit((), reply);
            let response = match node == context.node {
                true => Ok(context.transactions.sql_commits.oldest_ms(context.time.uptime_ms())),
                false => context.hub.call(node, COORDINATORS, RESPONSE_MAX, 64, make).await,
            };
            match response {
                Ok(oldest_ms) if oldest_ms < Some(waited_ms) => break,
                _ => sleep(PAUSE).await,
            }
        }
    }

    /// Waits until the leases from before a timestamp have expired. Without one, it never returns.
    async fn until_leases_expire(self, from: Option<Timestamp>) {
        let Some(from) = from else { return std::future::pending().await };
        loop {
            sleep(PAUSE).await;
            if self.next_timestamp().await >= from.plus_millis(CATALOG_LEASE_MS) {
                return;
            }
        }
    }

    /// Waits for as long as there is no oracle. The caller can be cancelled.
    async fn next_timestamp(self) -> Timestamp {
        loop {
            match self.kv.timestamp(&RequestContext::until(Instant::now() + RESPONSE_MAX)).await {
                Ok(now) => return now,
                Err(_) => sleep(PAUSE).await,
            }
        }
    }

    /// As [`KvClient::txn_step`](crate::kv::KvClient::txn_step). The decision of an SQL commit carries the end of its catalog lease, and is
    /// sent again after a renewal.
    pub(super) async fn leased_step(
        self,
        partition: PartitionId,
        step: Arc<TxnStep>,
        request: &RequestContext,
    ) -> Result<TxnApplied, Error> {
        let TxnStep::Commit { txn, before: own_end, .. } = *step else {
            return self.kv.txn_step(partition, step, request).await;
        };
        let Some(lease) = self.context.transactions.catalog_lease(txn) else {
            return self.kv.txn_step(partition, step, request).await;
        };

        loop {
            let (mut leased, end) = (TxnStep::clone(&step), lease.end());
            if let TxnStep::Commit { before, .. } = &mut leased {
                *before = Some(own_end.map_or(end, |own| own.min(end)));
            }
            let applied = self.kv.txn_step(partition, leased, request).await?;

            // A late duplicate of the refused step is refused too, because timestamps only grow.
            let has_expired =
                applied == TxnApplied::Refused(Conflict::Ended) && own_end.is_none_or(|own| end < own);
            if !has_expired || !lease.renew().await || Instant::now() + RESPONSE_MAX >= request.deadline {
                return Ok(applied);
            }
        }
    }
}
