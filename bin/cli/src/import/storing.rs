//! Stores a batch: as a sorted batch if the cluster accepts it, otherwise in a transaction or row by row.

use super::lanes::Batch;
use crate::retry::with_retries;
use crate::rows::Row;
use futures_util::future::try_join_all;
use std::cell::Cell;
use trandb_client::{Client, Condition, Error, ErrorCode, Isolation, Lifetime};
use trandb_runtime::clock::{Clock, SystemClock};

/// Errors after which a write is retried. Storing a row is idempotent, so this includes an unknown outcome.
const TRANSIENT: [ErrorCode; 4] =
    [ErrorCode::Unavailable, ErrorCode::Overloaded, ErrorCode::Conflict, ErrorCode::Unknown];

/// Fewer rows are not worth the additional request of a sorted batch.
const INGESTED_ROWS_MIN: usize = 32;

/// The rows of a batch that were not stored.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Skipped {
    /// Rows whose keys already had values, with `--on-conflict skip`.
    pub(super) existed: u64,
    /// Their expiry times have passed.
    pub(super) expired: u64,
}

/// Stores the batches of one import.
pub(super) struct Storer {
    client: Client,
    /// An existing value is kept.
    keep: bool,
    /// False once the cluster has rejected a sorted batch for this keyspace as invalid.
    can_ingest: Cell<bool>,
}

impl Storer {
    pub(super) fn new(client: Client, keep: bool) -> Self {
        Self { client, keep, can_ingest: Cell::new(true) }
    }

    /// Stores the rows of a batch. Of rows with the same key the last one stays, or with `keep` the first one.
    pub(super) async fn store(&self, batch: &Batch) -> Result<Skipped, Error> {
        let (client, now_ms) = (&self.client, SystemClock.now_ms());
        let has_expired =
            |row: &Row| matches!(row.lifetime, Some(Lifetime::Until(end)) if end.millis() <= now_ms);
        let (expired, mut live): (Vec<&Row>, Vec<&Row>) = batch.rows.iter().partition(|row| has_expired(row));
        let live_rows = live.len() as u64;
        if !self.keep {
            live.reverse();
        }
        live.sort_by(|one, other| one.key.cmp(&other.key));
        live.dedup_by(|later, first| later.key == first.key);

        let (expiring, plain): (Vec<&Row>, Vec<&Row>) =
            live.into_iter().partition(|row| row.lifetime.is_some());
        let stored = match self.ingest(&plain).await? {
            Some(stored) => stored,
            // In a transaction, conditions cannot fail individually.
            None if self.keep => self.put_each(&plain).await?,
            None => self.commit(&plain).await?,
        };
        let stored = stored + self.put_each(&expiring).await?;

        // The cluster's clock decides whether these have expired, since ours may be ahead. They replace no live value.
        try_join_all(expired.iter().map(|row| put(client, row, Condition::Absent))).await?;
        Ok(Skipped { existed: if self.keep { live_rows - stored } else { 0 }, expired: expired.len() as u64 })
    }

    /// Returns the number of stored rows. None if the rows must be written in another way, which also reports any lasting error.
    async fn ingest(&self, rows: &[&Row]) -> Result<Option<u64>, Error> {
        if rows.len() < INGESTED_ROWS_MIN || !self.can_ingest.get() {
            return Ok(None);
        }
        let puts = rows.iter().map(|row| (row.key.clone(), row.value.clone())).collect();
        match self.client.import(puts, self.keep).await {
            Ok(kept) => return Ok(Some(rows.len() as u64 - u64::from(kept))),
            Err(error) if error.code == ErrorCode::Unknown => return Err(error),
            Err(error) if error.code == ErrorCode::Invalid => self.can_ingest.set(false),
            Err(_) => {}
        }
        Ok(None)
    }

    async fn commit(&self, rows: &[&Row]) -> Result<u64, Error> {
        if !rows.is_empty() {
            with_retries(&TRANSIENT, async || {
                let new = trandb_client::Batch::new().isolation(Isolation::ReadCommitted);
                self.client
                    .batch(rows.iter().fold(new, |puts, row| puts.put(&row.key, row.value.clone())))
                    .await
            })
            .await?;
        }
        Ok(rows.len() as u64)
    }

    async fn put_each(&self, rows: &[&Row]) -> Result<u64, Error> {
        let condition = if self.keep { Condition::Absent } else { Condition::Any };
        Ok(try_join_all(rows.iter().map(|row| put(&self.client, row, condition))).await?.into_iter().sum())
    }
}

/// Returns 1 if the row was stored, 0 if the condition did not hold.
async fn put(client: &Client, row: &Row, condition: Condition) -> Result<u64, Error> {
    let put = async || client.put_as(&row.key, row.value.clone(), condition, row.lifetime).await;
    match with_retries(&TRANSIENT, put).await {
        Ok(_) => Ok(1),
        Err(error) if error.code == ErrorCode::ConditionFailed => Ok(0),
        Err(error) => Err(error),
    }
}
