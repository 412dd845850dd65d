//! Applies the primary's changes in commit order.

use super::catalog_version::{CATALOG_OFFSET, parse, shift};
use super::stop::{needs_new_client, stop_message};
use super::{RETRY, Standby};
use crate::jobs::transaction::{Transaction, put};
use crate::replication::StandbyPosition;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_backend::CATALOG_VERSION;
use trandb_cluster::fault::{Planted, is_planted};
use trandb_cluster::feed::FeedPosition;
use trandb_cluster::history::KeyVersion;
use trandb_cluster::jobs::{Following, JobStep};
use trandb_cluster::keyspace::SQL_CATALOG;
use trandb_cluster::metadata::MetadataChange;
use trandb_cluster::replication::{ReplicationRequest, ReplicationResponse};
use trandb_cluster::txn::TxnWrite;
use trandb_cluster::{ClusterId, Error, ErrorCode, NodeId, Timestamp};
use trandb_runtime::fault::reach;

/// The interval at which the hold on the primary is moved.
const HOLD_INTERVAL: Duration = Duration::from_secs(10);

/// The hold's interval after a change of keyspaces or users, of which the primary retains a limited number.
const JOURNAL_HOLD_INTERVAL: Duration = Duration::from_secs(1);

/// The interval at which a stopped standby tries again, in case the cause was removed at the primary.
const STOPPED_RETRY: Duration = Duration::from_secs(2);

/// The interval at which a standby without its primary's users asks for them.
const ADOPT_INTERVAL: Duration = Duration::from_secs(5);

impl Standby<'_> {
    /// Applies changes for as long as it is polled.
    pub(super) async fn follow(&self) {
        if self.run.job().is_ok_and(|job| job.standby.resync.is_some()) {
            self.resync().await;
        }

        let (mut node, mut held, mut adopt_at) =
            (None, (Instant::now(), self.journal_next()), Instant::now());
        let (mut was_stopped, mut has_reconnected) = (false, false);
        loop {
            match self.advance(&mut node).await {
                Ok((applied, _)) => {
                    self.run.phase("following the primary", 0);
                    (was_stopped, has_reconnected) = (false, false);
                    self.move_hold(applied, &mut held).await;
                    if self.lacks_primary_access() && Instant::now() >= adopt_at {
                        adopt_at = Instant::now() + ADOPT_INTERVAL;
                        if let Err(error) = Box::pin(self.adopt_access()).await {
                            tracing::warn!(%error, "the standby could not compare its users with the primary's");
                        }
                    }
                }
                Err(error) => {
                    tracing::debug!(%error, "the standby did not advance");
                    if needs_new_client(&error) {
                        self.reconnect();
                        // Setting the same password again also ends a connection's sign-in.
                        if !std::mem::replace(&mut has_reconnected, true) {
                            continue;
                        }
                    }
                    let stop = stop_message(&error);
                    if let Some(reason) = stop.as_ref().filter(|_| !was_stopped) {
                        tracing::warn!(reason, "the standby has stopped");
                    }
                    (node, was_stopped) = (None, stop.is_some());
                    self.run.phase(&stop.unwrap_or_else(|| format!("not advancing: {}", error.message)), 0);
                    sleep(if was_stopped { STOPPED_RETRY } else { RETRY }).await;
                }
            }
        }
    }

    fn journal_next(&self) -> u64 {
        self.following().map_or(0, |following| following.journal_next)
    }

    /// Moves the hold if it is due. `held` is the time and the journal entry of the last move.
    async fn move_hold(&self, applied: Timestamp, held: &mut (Instant, u64)) {
        if held.0.elapsed() < JOURNAL_HOLD_INTERVAL {
            return;
        }
        let journal_next = self.journal_next();
        if journal_next != held.1 || held.0.elapsed() >= HOLD_INTERVAL {
            *held = (Instant::now(), journal_next);
            // A failure leaves the hold at its older position.
            let _ = self
                .call_primary(ReplicationRequest::Hold(self.cluster, Some((applied, journal_next))), None)
                .await;
        }
    }

    /// Whether the standby began below cluster version 8 or in a switchover, and has yet to mirror its primary's users.
    fn lacks_primary_access(&self) -> bool {
        let state = self.run.context.system();
        state.jobs.standby().is_some_and(|(_, job)| job.standby.primary_access.is_none())
    }

    /// Only a baseline has all users. It is taken under another ID, because it would move this standby's hold.
    async fn adopt_access(&self) -> Result<(), Error> {
        let other = ClusterId(!self.cluster.0);
        let begun = self.call_primary(ReplicationRequest::Begin(other), None).await;
        self.call_primary(ReplicationRequest::Hold(other, None), None).await?;
        let ReplicationResponse::Baseline(baseline) = begun? else {
            return Err(Error::unexpected_response());
        };
        let step = JobStep::AdoptAccess(baseline.journal_next, Box::new(baseline.metadata.access));
        self.run.step(step).await.map(drop)
    }

    /// Applies the changes of roles of the last applied transaction, if they are still due.
    pub(super) async fn complete_transaction(&self, position: &StandbyPosition) -> Result<(), Error> {
        match &position.roles {
            Some((number, change)) if *number == self.journal_next() => {
                self.replay(*number, change.clone()).await
            }
            _ => Ok(()),
        }
    }

    async fn replay(&self, number: u64, change: Box<MetadataChange>) -> Result<(), Error> {
        reach("standby-replays");
        let state =
            self.run.step(JobStep::Replay(number, change)).await.map_err(|error| match error.code {
                ErrorCode::ConditionFailed => Error::decoded(ErrorCode::Invalid, error.message),
                _ => error,
            })?;
        self.run.wait_for_propagation(state.epoch).await;
        Ok(())
    }

    /// Applies the next whole transactions, or the next change of keyspaces or users. Returns the new position, and the primary's time if
    /// it was data.
    pub(super) async fn advance(
        &self,
        node: &mut Option<NodeId>,
    ) -> Result<(Timestamp, Option<Timestamp>), Error> {
        if self.run.context.system().is_recovered_standby() {
            return Err(Error::invalid(
                "the standby was recovered from a minority, so it may lack parts of the transactions that it has applied",
            ));
        }
        let mut transaction = Transaction::begin(&self.run.kv).await?;
        let start = self.position(&transaction).await?;
        self.complete_transaction(&start).await?;
        let following = self.following()?;
        if start.is_promoted {
            return Err(Error::with_remedy(
                "a promotion was interrupted: `trandb standby promote` completes it, and `trandb standby resync` copies the primary again",
            ));
        }

        let (mut from, mut origin, mut changes_schema) =
            (FeedPosition::after(start.applied), start.origin, false);
        loop {
            let (versions, now, roles) =
                match self.call_primary(self.changes(&following, from.clone(), origin), *node).await? {
                    ReplicationResponse::Changes {
                        versions,
                        position,
                        origin: next,
                        now,
                        node: answered,
                        roles,
                    } => {
                        (from, origin, *node) = (position, next, Some(answered));
                        (versions, now, roles.map(|change| (following.journal_next, change)))
                    }
                    ReplicationResponse::Metadata(change) => {
                        self.replay(following.journal_next, change).await?;
                        return Ok((start.applied, None));
                    }
                    _ => return Err(Error::unexpected_response()),
                };

            let mut writes = writes_of(versions, &following, self.run.now().await?);
            if writes.iter().any(is_catalog_version) {
                let offset = parse(transaction.get(&self.keyspace, CATALOG_OFFSET).await?.as_ref())?;
                for write in writes.iter_mut().filter(|write| is_catalog_version(write)) {
                    shift(&mut write.value, offset)?;
                }
                changes_schema = true;
            }
            if is_planted(Planted::StandbySplitsTransactions) {
                transaction.write(writes.drain(..writes.len() / 2).collect()).await?;
                transaction.commit().await?;
                transaction = Transaction::begin(&self.run.kv).await?;
            }
            if from.key.is_some() {
                transaction.write(writes).await?;
                continue;
            }

            writes.push(self.put_position(StandbyPosition {
                applied: from.at,
                origin,
                is_promoted: false,
                roles,
            }));
            transaction.write(writes).await?;
            return self.commit(transaction, changes_schema).await.map(|()| (from.at, Some(now)));
        }
    }

    /// Nodes must stop using their cached catalog when a schema change commits, as they do on the primary.
    async fn commit(&self, transaction: Transaction, changes_schema: bool) -> Result<(), Error> {
        if !changes_schema {
            return transaction.commit().await;
        }
        self.run.expire_catalogs(true).await;
        let committed = transaction.commit().await;
        self.run.expire_catalogs(false).await;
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

fn is_catalog_version(write: &TxnWrite) -> bool {
    write.key.key == CATALOG_VERSION && write.key.keyspace.as_deref() == Some(SQL_CATALOG)
}
