//! Sends [sorted batches](trandb_cluster::ingest) to their partitions, and lists the keys that have changed during a load. The callers
//! check rights.

use super::leaders::Call;
use super::{KvClient, no_map};
use crate::mailboxes::{PartitionMessage, TxnCall};
use bytes::Bytes;
use futures_util::future::{join_all, try_join_all};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_backend::{ChangedKeys, LARGE_BYTES, RequestContext};
use trandb_cluster::history::{HistoryPage, HistoryScan, ScanPosition};
use trandb_cluster::ingest::{Ingest, SortedBatch};
use trandb_cluster::keyspace::Usage;
use trandb_cluster::txn::{Conflict, TxnApplied, TxnStep};
use trandb_cluster::{EncodedKey, Error, ErrorCode, KeyspaceId, PartitionId, Timestamp};
use trandb_replica::keyspace_dropped;

/// How long after it is sent a batch may still be applied. It doubles whenever a batch has waited longer in a partition's queue.
const LEASE_MS: u64 = 4000;

/// Before a request is repeated.
const PAUSE: Duration = Duration::from_millis(50);

/// The size of the versions behind one page of changed keys.
const CHANGES_BYTES: u32 = 128 << 10;

/// Batches that are sent until all of them are applied.
pub(crate) struct Ingestion {
    /// The batches that may not have been applied, with their partitions as of the last [`KvClient::route_ingest`].
    rest: Vec<(PartitionId, SortedBatch)>,
    /// See [`Ingest::since`].
    since: Timestamp,
    /// The keys that had to be new and were not.
    pub(crate) duplicates: u32,
}

impl Ingestion {
    /// If the batches may be sent again, `since` must be a fresh timestamp.
    pub(crate) fn new(batches: Vec<SortedBatch>, since: Timestamp) -> Self {
        let rest = batches.into_iter().map(|batch| (PartitionId::default(), batch)).collect();
        Self { rest, since, duplicates: 0 }
    }
}

/// Whether sending the remaining batches again may succeed. `condition_failed` stands for an expired lease.
pub(crate) fn may_repeat_ingest(error: &Error) -> bool {
    use ErrorCode::{ConditionFailed, Overloaded, Unavailable, Unknown};
    matches!(error.code, Unavailable | Overloaded | Unknown | ConditionFailed)
}

/// Waits before a request is repeated, or returns its error if the time is up.
pub(crate) async fn pause_after(error: Error, request: &RequestContext) -> Result<(), Error> {
    if !may_repeat_ingest(&error) || Instant::now() + 2 * PAUSE >= request.deadline {
        return Err(error);
    }
    sleep(PAUSE).await;
    Ok(())
}

impl KvClient {
    /// Applies batches with distinct keys. Returns whether a key that had to be new was not. After a success, no copy can be applied later.
    pub(crate) async fn ingest_batches(
        &self,
        batches: Vec<SortedBatch>,
        request: &RequestContext,
    ) -> Result<bool, Error> {
        self.check_ingest_quota(&batches)?;
        let mut ingestion = Ingestion::new(batches, self.wait_for_timestamp(Timestamp::ZERO, request).await?);
        let (mut lease_ms, mut unsettled) = (LEASE_MS, Timestamp::ZERO);
        loop {
            if let Err(error) = self.route_ingest(&mut ingestion, request).await {
                pause_after(error, request).await?;
                continue;
            }
            let before = self.wait_for_timestamp(unsettled, request).await?.plus_millis(lease_ms);
            let Err(error) = self.send_ingest(&mut ingestion, before, request).await else {
                return Ok(ingestion.duplicates > 0);
            };
            match error.code {
                ErrorCode::Unknown => unsettled = before,
                ErrorCode::ConditionFailed => lease_ms = lease_ms.saturating_mul(2),
                _ => {}
            }
            pause_after(error, request).await?;
        }
    }

    /// Counts all keys as new. The batches are of one keyspace.
    pub(crate) fn check_ingest_quota(&self, batches: &[SortedBatch]) -> Result<(), Error> {
        let Some(first) = batches.first() else { return Ok(()) };
        let mut added = Usage::default();
        for batch in batches {
            added += Usage { keys: batch.count() as u64, bytes: batch.weight() as u64 };
        }
        self.check_growth(first.keyspace(), added, Usage::default())
    }

    /// Waits for a timestamp above `earlier`.
    async fn wait_for_timestamp(
        &self,
        earlier: Timestamp,
        request: &RequestContext,
    ) -> Result<Timestamp, Error> {
        loop {
            let error = match self.timestamp(request).await {
                Ok(now) if now > earlier => return Ok(now),
                Ok(_) => Error::unknown("a partition did not respond to a batch of a bulk load"),
                Err(error) => error,
            };
            pause_after(error, request).await?;
        }
    }

    /// Splits the remaining batches by the current map, and waits until their partitions have capacity for them.
    pub(crate) async fn route_ingest(
        &self,
        ingestion: &mut Ingestion,
        request: &RequestContext,
    ) -> Result<(), Error> {
        let table = self.context.routing_table();
        let mut parts = Vec::new();
        for (_, batch) in &ingestion.rest {
            // The keys of a dropped keyspace map to partitions that know nothing of it.
            if !table.has_keyspace(batch.keyspace()) {
                return Err(keyspace_dropped());
            }
            parts.extend(batch.split(table.map()).ok_or_else(no_map)?);
        }
        for (_, batch) in &parts {
            self.admit(&batch.bounds()[0], batch.weight(), false, request).await?;
        }
        ingestion.rest = parts;
        Ok(())
    }

    /// Sends the routed batches once, to be applied below the timestamp `before`.
    ///
    /// # Errors
    /// An error that [`may_repeat_ingest`] rejects if there is any, otherwise `unknown` if any batch may still be applied.
    pub(crate) async fn send_ingest(
        &self,
        ingestion: &mut Ingestion,
        before: Timestamp,
        request: &RequestContext,
    ) -> Result<(), Error> {
        let (parts, since) = (std::mem::take(&mut ingestion.rest), ingestion.since);
        let mut sends = Vec::with_capacity(parts.len());
        for (partition, batch) in &parts {
            sends.push(self.ingest_at(*partition, Ingest { batch: batch.clone(), since, before }, request));
        }

        let mut errors = Vec::new();
        for (result, part) in join_all(sends).await.into_iter().zip(parts) {
            match result {
                Ok(duplicates) => ingestion.duplicates += duplicates,
                Err(error) => {
                    ingestion.rest.push(part);
                    errors.push(error);
                }
            }
        }
        let severity = |error: &Error| (!may_repeat_ingest(error), error.code == ErrorCode::Unknown);
        errors.into_iter().max_by_key(severity).map_or(Ok(()), Err)
    }

    async fn ingest_at(
        &self,
        partition: PartitionId,
        ingest: Ingest,
        request: &RequestContext,
    ) -> Result<u32, Error> {
        let (count, weight) = (ingest.batch.count(), ingest.batch.weight());
        let _turn = match weight / count > LARGE_BYTES {
            true => Some(self.context.budgets.large_writes.turn(weight, request.deadline).await?),
            false => None,
        };
        let step = Arc::new(TxnStep::Ingest(Box::new(ingest)));
        let make = |reply| PartitionMessage::Txn(TxnCall { step: step.clone(), trace: request.trace }, reply);
        match self.at_leader(&Call { partition, writes: true, weight }, request, make).await?.0 {
            TxnApplied::Ingested { duplicates } => {
                metrics::counter!("trandb_ingested_keys_total").increment(count as u64);
                Ok(duplicates)
            }
            TxnApplied::Refused(Conflict::Dropped) => Err(keyspace_dropped()),
            TxnApplied::Refused(Conflict::TooOld) => {
                Err(Error::condition_failed("a batch of a bulk load was not applied within its lease"))
            }
            TxnApplied::Refused(conflict) => Err(Error::unavailable(conflict.to_string())),
            _ => Err(Error::unexpected_response()),
        }
    }

    /// The first keys from `start` on that were written or deleted after `since`.
    pub(crate) async fn list_changed_keys(
        &self,
        (keyspace, start): (KeyspaceId, Bytes),
        since: Timestamp,
        request: &RequestContext,
    ) -> Result<ChangedKeys, Error> {
        let mut scan = HistoryScan {
            start: ScanPosition::at(EncodedKey::from_parts(keyspace, &start)),
            end: EncodedKey::from_parts(KeyspaceId(keyspace.0 + 1), b""),
            since: Some(since),
            upto: self.timestamp(request).await?,
            bytes_max: CHANGES_BYTES,
        };
        loop {
            let table = self.context.routing_table();
            if !table.has_keyspace(keyspace) {
                return Err(keyspace_dropped());
            }
            let partitions = table.map().partitions_in(&scan.start.key, &scan.end);
            let pages =
                try_join_all(partitions.into_iter().map(|id| self.history_page(id, &scan, request))).await?;
            let HistoryPage { mut versions, next } = HistoryPage::merge(pages, &scan);
            versions.dedup_by(|older, newer| older.key == newer.key);

            let next = match (next, versions.last()) {
                (None, _) => None,
                (Some(next), Some(last)) => Some(next.key.max(last.key.successor())),
                (Some(next), None) if next.key > scan.start.key => Some(next.key),
                // The page has ended among the versions of its first key.
                (Some(next), None) => {
                    scan.start = next;
                    continue;
                }
            };
            let keys = versions.into_iter().map(|version| version.key.user_key()).collect();
            return Ok(ChangedKeys { keys, next: next.map(|key| key.user_key()) });
        }
    }
}
