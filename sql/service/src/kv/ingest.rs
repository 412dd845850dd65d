//! Bulk ingest for SQL: sorted batches and plain writes for keyspaces that only one transaction knows, and the list for dropping orphans.

use super::store::{REQUEST_MAX, Source};
use bytes::Bytes;
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::access::is_sql_keyspace;
use trandb_cluster::command::{Condition, Write, WriteOutcome};
use trandb_cluster::ingest::BatchBuilder;
use trandb_cluster::keyspace::{KeyspaceRequest, KeyspaceResponse, SQL_CATALOG};
use trandb_cluster::limits::TXN_LIFE_MS_MAX;
use trandb_cluster::wire::{KeyOp, KeyResult};
use trandb_cluster::{Error, ErrorCode, Timestamp};
use trandb_sql::kv::Transactions;
use trandb_sql::kv::translated;
use trandb_sql::kv::{BatchInFlight, TableKeyspaces};
use trandb_sql::store::{Mutation, PackedPuts, Page};
use trandb_sql::{Result, SqlError};

/// The pause before retrying writes that a partition has rejected.
const PAUSE: Duration = Duration::from_millis(50);

/// Covers a transaction that created a keyspace just before it began.
const ORPHAN_MARGIN_MS: u64 = 600_000;

/// Whatever the outcome of the batch, the load has no effect.
fn load_error(error: Error) -> SqlError {
    match error.code {
        ErrorCode::Unknown => {
            translated(Error::conflict(format!("a bulk load was interrupted: {}", error.message)))
        }
        _ => translated(error),
    }
}

impl Source {
    /// See `Transactions::ingest_sorted`.
    pub(super) fn start_ingest(&self, keyspace: &str, puts: PackedPuts) -> BatchInFlight {
        let (backend, context) = (self.backend.clone(), self.user.context(REQUEST_MAX));
        let keyspace = backend.keyspace(Some(keyspace));
        let task = tokio::spawn(async move {
            let (keyspace, mut builder) = (keyspace?, BatchBuilder::with_capacity(puts.0.len() * 9 / 8));
            puts.iter().try_for_each(|(_, put)| builder.add(keyspace, put.key, put.value, put.is_new))?;
            drop(puts);
            backend.ingest(builder.finish()?, context).await
        });
        Box::pin(async move {
            task.await
                .map_err(|error| SqlError::internal(format!("a bulk load has failed: {error}")))?
                .map_err(load_error)
        })
    }

    /// See `Transactions::changed_keys`.
    pub(super) async fn list_changed_keys(
        &self,
        keyspace: &str,
        start: Bytes,
        since: Timestamp,
    ) -> Result<Page> {
        let keyspace = self.backend.keyspace(Some(keyspace)).map_err(translated)?;
        let list = |context| self.backend.changed_keys((keyspace, start.clone()), since, context);
        let changed = self.with_retries(REQUEST_MAX, list).await.map_err(translated)?;
        // Large values follow all rows, and never change without theirs.
        let is_row = |key: &Bytes| !key.starts_with(trandb_sql::encoding::LARGE_VALUES);
        let entries = changed.keys.into_iter().filter(is_row).map(|key| (key, Bytes::new())).collect();
        Ok(Page { entries, next: changed.next.filter(is_row) })
    }

    /// See `Transactions::ingest`.
    pub(super) async fn write_batch(&self, puts: Vec<Mutation>) -> Result<usize> {
        let mut first_refused = puts.len();
        let mut pending: Vec<(usize, Write)> = Vec::with_capacity(puts.len());
        for (place, Mutation { keyspace, key, value, is_new, .. }) in puts.into_iter().enumerate() {
            pending.push((
                place,
                self.single_write(
                    &keyspace,
                    key,
                    value,
                    if is_new { Condition::Absent } else { Condition::Any },
                )?,
            ));
        }
        let context = self.user.context(REQUEST_MAX);
        loop {
            let ops = pending.iter().map(|(_, write)| KeyOp::Write(write.clone())).collect();
            let replies = self.backend.execute(ops, context).await;
            let unknown = replies
                .iter()
                .filter_map(|reply| reply.result.as_ref().err())
                .find(|error| error.code == ErrorCode::Unknown);
            if let Some(error) = unknown {
                return Err(translated(error.clone()));
            }
            let may_repeat = Instant::now() + 2 * PAUSE < context.deadline;
            for (write, reply) in std::mem::take(&mut pending).into_iter().zip(replies) {
                match reply.result {
                    Ok(KeyResult::Write(WriteOutcome::Done { .. })) => {}
                    Ok(KeyResult::Write(WriteOutcome::ConditionFailed { .. })) => {
                        first_refused = first_refused.min(write.0)
                    }
                    Ok(_) => return Err(translated(Error::unexpected_response())),
                    // These had no effect. Waiting for the partition slows the load down instead of failing it.
                    Err(error)
                        if may_repeat
                            && matches!(error.code, ErrorCode::Unavailable | ErrorCode::Overloaded) =>
                    {
                        pending.push(write)
                    }
                    Err(error) => return Err(translated(error)),
                }
            }
            if pending.is_empty() {
                return Ok(first_refused);
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    pub(super) async fn list_table_keyspaces(&self) -> Result<TableKeyspaces> {
        // None of them is an orphan for certain.
        if self.backend.is_restoring() {
            return Ok(TableKeyspaces::default());
        }
        let listed = self
            .with_retries(REQUEST_MAX, |context| self.backend.keyspaces(KeyspaceRequest::List, context))
            .await;
        let KeyspaceResponse::List(all) = listed.map_err(translated)? else {
            return Ok(TableKeyspaces::default());
        };
        let names = all
            .into_iter()
            .map(|keyspace| keyspace.name)
            .filter(|name| name != SQL_CATALOG && is_sql_keyspace(name))
            .collect();
        let now_ms = self.fresh_timestamp().await?.millis();
        let deadline_ms = now_ms + TXN_LIFE_MS_MAX + ORPHAN_MARGIN_MS;
        let now_ms = now_ms.min(self.backend.open_since().millis().saturating_add(TXN_LIFE_MS_MAX));
        Ok(TableKeyspaces { names, now_ms, deadline_ms })
    }
}
