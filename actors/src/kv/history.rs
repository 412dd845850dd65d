//! Reads the history of partitions. The callers check rights.

use super::KvClient;
use super::leaders::Call;
use crate::mailboxes::PartitionMessage;
use std::collections::BTreeSet;
use trandb_backend::RequestContext;
use trandb_cluster::history::{HistoryPage, HistoryScan, ScanPosition};
use trandb_cluster::metadata::MetadataChange;
use trandb_cluster::reshape::is_moved;
use trandb_cluster::system::SystemState;
use trandb_cluster::{EncodedKey, Error, KeyspaceId, PartitionId, Timestamp};

/// The size of a page of one partition.
pub(crate) const PAGE_BYTES: u32 = 512 << 10;

/// The same for a snapshot while clients are active. Their requests wait while a page is processed.
const SHORT_PAGE_BYTES: u32 = 64 << 10;

/// The error for a read below the start of the journal. A read below the GC floor has the same code.
pub(crate) fn history_is_gone() -> Error {
    Error::conflict("the history of keyspaces and users is no longer retained")
}

/// The partitions of all keyspaces that exist, or were dropped at or after this journal entry.
///
/// # Errors
/// [`history_is_gone`].
pub(crate) fn partitions_since(state: &SystemState, journal_next: u64) -> Result<Vec<PartitionId>, Error> {
    let entries = state.jobs.journal.since(journal_next).ok_or_else(history_is_gone)?;
    let dropped = entries.filter_map(|entry| match entry.change {
        MetadataChange::Keyspace(id, None) => Some(id),
        _ => None,
    });
    let dropped: BTreeSet<KeyspaceId> = dropped.collect();
    let needed = state.active_partitions().filter(|(_, info)| {
        info.territory.owner().is_none_or(|id| state.keyspaces.contains_value(id) || dropped.contains(&id))
    });
    Ok(needed.map(|(id, _)| id).collect())
}

impl KvClient {
    /// One page of a partition's history, with values as they were written. `scan.upto` must not be in the future.
    pub(crate) async fn history_page(
        &self,
        partition: PartitionId,
        scan: &HistoryScan,
        context: &RequestContext,
    ) -> Result<HistoryPage, Error> {
        match self.stored_history(partition, scan, context).await {
            Err(error) if is_moved(&error) => self.reroute_history(partition, scan, context).await,
            Err(error) => Err(self.unless_dropped_is_lost(partition, error)),
            Ok(mut page) => page.decompress().map(|()| page),
        }
    }

    /// The same with values as they are stored, and without rerouting.
    pub(crate) async fn stored_history(
        &self,
        partition: PartitionId,
        scan: &HistoryScan,
        context: &RequestContext,
    ) -> Result<HistoryPage, Error> {
        let call = Call { partition, writes: false, weight: 256 };
        let read = || self.at_leader(&call, context, |reply| PartitionMessage::History(scan.clone(), reply));
        self.read_within_memory(true, context, read).await.map(|(page, _)| page)
    }

    /// The same over all keyspaces. Purged ones are left out, so the caller must check the journal afterwards.
    pub(crate) async fn partition_page(
        &self,
        partition: PartitionId,
        start: Option<ScanPosition>,
        (since, upto): (Option<Timestamp>, Timestamp),
        context: &RequestContext,
    ) -> Result<HistoryPage, Error> {
        let (first, end) = HistoryScan::all_data();
        let start = start.unwrap_or(ScanPosition::at(first));
        let is_serving = since.is_none() && self.context.stats.observed.load().is_serving();
        let bytes_max = if is_serving { SHORT_PAGE_BYTES } else { PAGE_BYTES };
        let began = tokio::time::Instant::now();
        let page =
            self.history_page(partition, &HistoryScan { start, end, since, upto, bytes_max }, context).await;

        // An increment is not delayed, because it has to keep up with the writes.
        if is_serving {
            self.context.yield_to_clients(began).await;
        }
        page.map_err(|error| self.unless_live_is_lost(partition, error))
    }

    /// Waits until a partition has applied the writes of all commits so far to a keyspace.
    pub(crate) async fn settle(
        &self,
        partition: PartitionId,
        keyspace: KeyspaceId,
        context: &RequestContext,
    ) -> Result<(), Error> {
        let [start, end] = [keyspace, KeyspaceId(keyspace.0 + 1)].map(|id| EncodedKey::from_parts(id, b""));
        let upto = self.timestamp(context).await?;
        let scan = HistoryScan { start: ScanPosition::at(start), end, since: Some(upto), upto, bytes_max: 0 };
        match self.history_page(partition, &scan, context).await {
            // The hold was released meanwhile.
            Err(error) if error.code == trandb_cluster::ErrorCode::NotFound => Ok(()),
            result => result.map(drop),
        }
    }
}
