//! Applies the primary's changes in commit order.

use super::{RETRY, Standby, changes, unexpected};
use crate::database::StandbyPosition;
use crate::jobs::run::request;
use crate::jobs::transaction::{Transaction, put};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_backend::CATALOG_VERSION;
use trandb_cluster::fault::{Planted, is_planted};
use trandb_cluster::feed::FeedPosition;
use trandb_cluster::history::KeyVersion;
use trandb_cluster::jobs::{Following, JobStep};
use trandb_cluster::keyspace::SQL_CATALOG;
use trandb_cluster::replication::{ReplicationRequest, ReplicationResponse};
use trandb_cluster::txn::TxnWrite;
use trandb_cluster::{Error, ErrorCode, NodeId, Timestamp};

/// The interval at which the hold on the primary is moved.
const HOLD_INTERVAL: Duration = Duration::from_secs(10);

impl Standby<'_> {
    /// Applies changes for as long as it is polled.
    pub(super) async fn follow(&self) {
        let (mut node, mut held) = (None, Instant::now());
        loop {
            match self.advance(&mut node).await {
                Ok((applied, _)) if held.elapsed() >= HOLD_INTERVAL => {
                    held = Instant::now();
                    let journal_next = self.following().map_or(0, |following| following.journal_next);
                    // A failure leaves the hold at its older position.
                    let _ = self
                        .ask(ReplicationRequest::Hold(self.cluster, Some((applied, journal_next))), None)
                        .await;
                }
                Ok(_) => self.run.phase("following the primary", 0),
                Err(error) => {
                    tracing::debug!(%error, "the standby did not advance");
                    self.run.phase(&format!("not advancing: {}", error.message), 0);
                    node = None;
                    sleep(RETRY).await;
                }
            }
        }
    }

    /// Applies the next whole transactions, or the next change of keyspaces or users. Returns the new position, and the primary's time if
    /// it was data.
    pub(super) async fn advance(
        &self,
        node: &mut Option<NodeId>,
    ) -> Result<(Timestamp, Option<Timestamp>), Error> {
        let (following, mut transaction) = (self.following()?, Transaction::begin(&self.run.database).await?);
        let start = self.position(&transaction).await?;
        if start.is_promoted {
            return Err(Error::condition_failed("the standby is promoted"));
        }

        let (mut from, mut origin, mut changes_schema) =
            (FeedPosition::after(start.applied), start.origin, false);
        loop {
            let (versions, now) = match self
                .ask(changes(&following, from.clone(), origin), *node)
                .await
                .map_err(explained)?
            {
                ReplicationResponse::Changes { versions, position, origin: next, now, node: answered } => {
                    (from, origin, *node) = (position, next, Some(answered));
                    (versions, now)
                }
                ReplicationResponse::Metadata(change) => {
                    let state = self.run.step(JobStep::Replay(following.journal_next, change)).await?;
                    self.run.database.until_heard(state.epoch, &request()).await;
                    return Ok((start.applied, None));
                }
                _ => return Err(unexpected()),
            };

            let mut writes = writes_of(versions, &following, self.run.now().await?);
            let is_schema = |write: &TxnWrite| {
                write.key.key == CATALOG_VERSION && write.key.keyspace.as_deref() == Some(SQL_CATALOG)
            };
            changes_schema |= writes.iter().any(is_schema);
            if is_planted(Planted::StandbySplitsTransactions) {
                transaction.write(writes.drain(..writes.len() / 2).collect()).await?;
                transaction.commit().await?;
                transaction = Transaction::begin(&self.run.database).await?;
            }
            if from.key.is_some() {
                transaction.write(writes).await?;
                continue;
            }

            writes.push(self.put_position(StandbyPosition { applied: from.at, origin, is_promoted: false }));
            transaction.write(writes).await?;
            return self.commit(transaction, changes_schema).await.map(|()| (from.at, Some(now)));
        }
    }

    /// Nodes must stop using their cached catalog when a schema change commits, as they do on the primary.
    async fn commit(&self, transaction: Transaction, changes_schema: bool) -> Result<(), Error> {
        if !changes_schema {
            return transaction.commit().await;
        }
        self.run.database.expire_catalogs(true).await;
        let committed = transaction.commit().await;
        self.run.database.expire_catalogs(false).await;
        committed
    }
}

/// Versions of keyspaces that the primary has dropped are skipped.
fn writes_of(versions: Vec<KeyVersion>, following: &Following, now: Timestamp) -> Vec<TxnWrite> {
    let write = |KeyVersion { key, value, expires, .. }| {
        let value = value.filter(|_| expires.is_none_or(|expires| now < expires));
        Some(put(following.keyspaces.get(&key.keyspace())?, key.user_key(), value, expires))
    };
    versions.into_iter().filter_map(write).collect()
}

fn explained(error: Error) -> Error {
    match error.code {
        ErrorCode::Conflict => {
            Error::invalid(format!("{}; this standby can only be promoted or replaced", error.message))
        }
        _ => error,
    }
}
