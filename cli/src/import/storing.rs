//! A batch on its way to the database, for as long as that takes.

use super::lanes::Batch;
use crate::retry::patiently;
use crate::rows::Row;
use futures_util::future::try_join_all;
use std::collections::BTreeSet;
use trandb_client::{Client, Condition, Error, ErrorCode, Isolation, Lifetime};
use trandb_runtime::clock::{Clock, SystemClock};

/// What may go better soon. Storing a row twice is the same as once, so an unknown outcome is no reason to stop.
const PASSING: [ErrorCode; 4] =
    [ErrorCode::Unavailable, ErrorCode::Overloaded, ErrorCode::Conflict, ErrorCode::Unknown];

/// Rows of a batch that left no value.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Skipped {
    /// Their keys had values, which were to be kept.
    pub(super) existed: u64,
    /// Their expiry times have passed.
    pub(super) expired: u64,
}

/// Stores the rows of a batch, the last one of each key to stay; with `keep` only where there is no value yet, the first
/// of each key to stay.
pub(super) async fn store(client: &Client, batch: &Batch, keep: bool) -> Result<Skipped, Error> {
    let now_ms = SystemClock.now_ms();
    let has_expired =
        |row: &Row| matches!(row.lifetime, Some(Lifetime::Until(end)) if end.millis() <= now_ms);
    let (expired, mut live): (Vec<&Row>, Vec<&Row>) = batch.rows.iter().partition(|row| has_expired(row));
    let live_rows = live.len() as u64;
    if !keep {
        live.reverse();
    }
    let mut seen = BTreeSet::new();
    live.retain(|row| seen.insert(row.key.clone()));

    // A batch takes neither expiry times nor conditions that may fail one by one.
    let (alone, together): (Vec<&Row>, Vec<&Row>) =
        live.into_iter().partition(|row| keep || row.lifetime.is_some());
    if !together.is_empty() {
        patiently(&PASSING, async || {
            let new = trandb_client::Batch::new().isolation(Isolation::ReadCommitted);
            client.batch(together.iter().fold(new, |puts, row| puts.put(&row.key, row.value.clone()))).await
        })
        .await?;
    }
    let condition = if keep { Condition::Absent } else { Condition::Any };
    let stored: u64 =
        try_join_all(alone.iter().map(|row| put(client, row, condition))).await?.into_iter().sum();

    // The cluster's clock decides whether these have expired, since ours may be ahead. They replace no live value.
    try_join_all(expired.iter().map(|row| put(client, row, Condition::Absent))).await?;
    Ok(Skipped { existed: if keep { live_rows - stored } else { 0 }, expired: expired.len() as u64 })
}

/// Returns 1 if the row was stored, 0 if the condition did not hold.
async fn put(client: &Client, row: &Row, condition: Condition) -> Result<u64, Error> {
    let put = async || client.put_as(&row.key, row.value.clone(), condition, row.lifetime).await;
    match patiently(&PASSING, put).await {
        Ok(_) => Ok(1),
        Err(error) if error.code == ErrorCode::ConditionFailed => Ok(0),
        Err(error) => Err(error),
    }
}
