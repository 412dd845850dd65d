//! Transaction IDs. A node prefetches a block of timestamps, so that a transaction without a snapshot need not wait for the oracle.

use super::TxnIds;
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::limits::TXN_NAMES_MAX;
use trandb_cluster::txn::{IDS_PER_GRANT, IdBlock, TxnResponse};
use trandb_cluster::{Error, Timestamp, TxnId};

/// The timeout for prefetching a block of IDs. Meanwhile, a caller that needs an ID requests its own.
const ID_BLOCK_WAIT: Duration = Duration::from_secs(1);

impl TxnIds<'_> {
    /// Records this node's start, so that its first batches are not mistaken for repetitions from before a restart.
    pub(crate) async fn record_start(self) {
        self.context.lifecycle.caught_up.wait().await;
        loop {
            match self.kv.timestamp(&RequestContext::until(Instant::now() + ID_BLOCK_WAIT)).await {
                Ok(now) => return self.context.transactions.set_started(now),
                Err(_) => tokio::time::sleep(ID_BLOCK_WAIT).await,
            }
        }
    }

    /// Allocates IDs for batches.
    pub(super) async fn batch_ids(self, count: u32, request: &RequestContext) -> Result<TxnResponse, Error> {
        let count = count.clamp(1, TXN_NAMES_MAX);
        let begin = self.kv.timestamps(u64::from(count), request).await?;
        Ok(TxnResponse::Names { first: TxnId { begin, node: self.context.node }, count })
    }

    /// A unique, recent timestamp for a transaction ID.
    pub(super) async fn next_id(self, request: &RequestContext) -> Result<Timestamp, Error> {
        match self.with_id_block(IdBlock::take) {
            Some(id) => Ok(id),
            None => self.kv.timestamp(request).await,
        }
    }

    /// The same without waiting, for the ID of a transaction that takes its snapshot later.
    pub(crate) fn spare_timestamp(self) -> Option<Timestamp> {
        self.with_id_block(|block, now_ms| {
            block.keep_fresh(now_ms);
            block.take(now_ms)
        })
    }

    /// Renews the spare timestamps before they expire, so that a transaction after a pause need not wait for the oracle.
    pub(super) fn keep_spare_timestamps(self) {
        let now_ms = self.context.time.uptime_ms();
        if self.context.transactions.id_block().wants_renewal(now_ms) {
            let kv = self.kv.clone();
            tokio::spawn(async move { TxnIds::of(&kv).refill_id_block(now_ms).await });
        }
    }

    /// An estimate of the oracle's current timestamp that is never below the actual one. It must not be used as a read timestamp.
    pub(super) async fn estimate_now(
        self,
        at_least: Timestamp,
        request: &RequestContext,
    ) -> Result<Timestamp, Error> {
        match self.with_id_block(|block, now_ms| block.now(now_ms)).filter(|&now| now >= at_least) {
            Some(now) => Ok(now),
            None => self.kv.timestamp(request).await,
        }
    }

    /// Calls a function on this node's block of IDs, and starts a refill if the block is running low.
    fn with_id_block<T>(self, use_block: impl FnOnce(&mut IdBlock, u64) -> T) -> T {
        let (context, now_ms) = (self.context, self.context.time.uptime_ms());
        let mut block = context.transactions.id_block();
        if block.wants_more(now_ms) {
            let kv = self.kv.clone();
            tokio::spawn(async move { TxnIds::of(&kv).refill_id_block(now_ms).await });
        }
        use_block(&mut block, now_ms)
    }

    async fn refill_id_block(self, now_ms: u64) {
        let request = RequestContext::until(Instant::now() + ID_BLOCK_WAIT);
        let granted = self.kv.timestamps(IDS_PER_GRANT, &request).await;
        let mut block = self.context.transactions.id_block();
        match granted {
            Ok(first) => block.add(first, now_ms),
            Err(_) => block.failed(),
        }
    }
}
