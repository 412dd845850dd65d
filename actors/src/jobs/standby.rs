//! A standby: copies a snapshot of its primary, and then applies the primary's changes in commit order.
//!
//! Each page of changes is applied in one local transaction, which also reads and advances the standby's position. So readers always see a
//! prefix of the primary's commit order, and a page is never applied twice, whichever node runs the job.

use super::loader::Loader;
use super::primary::{self, at_primary};
use super::run::{PATIENCE, PAUSE, Run, persist, request};
use super::transaction::{Transaction, put};
use crate::database::{STANDBY_POSITION, StandbyPosition};
use futures_util::{StreamExt, TryStreamExt, stream};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_backend::CATALOG_VERSION;
use trandb_client::Client;
use trandb_cluster::fault::{Planted, is_planted};
use trandb_cluster::feed::FeedPosition;
use trandb_cluster::history::KeyVersion;
use trandb_cluster::jobs::{Following, JobState, JobStep, Primary, standby_keyspace};
use trandb_cluster::keyspace::{KeyKind, NewKeyspace, Placement, SQL_CATALOG};
use trandb_cluster::replication::{ReplicationRequest, ReplicationResponse};
use trandb_cluster::txn::TxnWrite;
use trandb_cluster::{
    ClusterId, EncodedKey, Error, ErrorCode, KeyspaceId, NodeId, PartitionId, Timestamp, wire,
};
use trandb_runtime::calendar::format_time;

/// Partitions that are copied concurrently.
const PARTITIONS_AT_ONCE: usize = 4;

/// The interval at which the hold on the primary is moved.
const HOLD_INTERVAL: Duration = Duration::from_secs(10);

/// How long the primary may take to answer before it counts as unreachable, at the start and at a promotion.
const REACH_MAX: Duration = Duration::from_secs(3);

/// Failures after which a promotion stops catching up.
const CATCH_UP_TRIES: u32 = 10;

/// The pause after a failure.
const RETRY: Duration = Duration::from_millis(250);

/// Stands for the keyspace of the position among those of the primary, none of which has this number.
const POSITION_SOURCE: KeyspaceId = KeyspaceId(0);

fn unexpected() -> Error {
    Error::internal("unexpected response from the primary")
}

/// Runs until the standby is promoted. After the initial copy no failure ends it, because the cluster would become writable.
pub(super) async fn replicate(run: &Run, primary: &Primary) -> Result<String, Error> {
    let cluster = run.database.cluster_id().unwrap_or_default();
    let client = primary::client(run, primary)?;
    let standby = Standby { run, client, cluster, keyspace: standby_keyspace(cluster) };
    if !run.job()?.is_published {
        Box::pin(standby.copy()).await?;
    }

    let mut states = run.context.system.subscribe();
    let promoting = async {
        let job = run.attempt.job;
        drop(
            states
                .wait_for(|state| state.jobs.jobs.get(&job).is_none_or(|job| job.state != JobState::Running))
                .await,
        );
    };
    tokio::select! {
        biased;
        () = promoting => {}
        () = Box::pin(standby.follow()) => {}
    }
    Box::pin(standby.promote()).await
}

struct Standby<'a> {
    run: &'a Run,
    client: Client,
    cluster: ClusterId,
    /// The hidden keyspace with the position.
    keyspace: String,
}

impl Standby<'_> {
    async fn ask(
        &self,
        request: ReplicationRequest,
        node: Option<NodeId>,
    ) -> Result<ReplicationResponse, Error> {
        self.client.replicate(request, node).await.map_err(at_primary)
    }

    async fn reach(&self) -> Result<(), Error> {
        self.client.with_timeout(REACH_MAX).ping().await.map_err(at_primary)
    }

    async fn copy(&self) -> Result<(), Error> {
        let run = self.run;
        let check_new = || persist(|context| Box::pin(async move { run.database.check_new(&context).await }));
        run.database.until_heard(run.context.system().epoch, &request()).await;
        check_new().await?;
        if run.attempt.number == 1 {
            self.reach().await?;
        }
        let begun = persist(|_| Box::pin(self.ask(ReplicationRequest::Begin(self.cluster), None))).await?;
        let ReplicationResponse::Baseline(baseline) = begun else { return Err(unexpected()) };

        let mut keyspaces = baseline.metadata.keyspaces.clone();
        let names = keyspaces.iter().map(|(id, keyspace)| (*id, keyspace.name.clone())).collect();
        let following =
            Following { primary: baseline.cluster, keyspaces: names, journal_next: baseline.journal_next };
        keyspaces.insert(POSITION_SOURCE, self.position_keyspace());
        let loader = Loader::stage(run, keyspaces).await?;

        run.phase("copying the primary", baseline.bytes);
        let copies =
            stream::iter(baseline.partitions.clone()).map(|id| self.copy_partition(&loader, id, baseline.at));
        copies.buffer_unordered(PARTITIONS_AT_ONCE).try_collect::<()>().await?;
        // This fails if the hold was lost meanwhile, in which case a dropped keyspace may be missing from the copy.
        persist(|_| Box::pin(self.ask(changes(&following, FeedPosition::after(baseline.at)), None))).await?;

        let position = wire::encode(&StandbyPosition { applied: baseline.at, is_promoted: false });
        let key = EncodedKey::from_parts(POSITION_SOURCE, STANDBY_POSITION);
        loader
            .write(
                [KeyVersion { key, timestamp: baseline.at, value: Some(position.into()), expires: None }]
                    .into_iter(),
            )
            .await?;
        check_new().await?;
        loader.publish(Some(baseline.metadata.access.clone()), Some(following)).await?;
        run.database.expire_catalogs(false).await;
        Ok(())
    }

    fn position_keyspace(&self) -> NewKeyspace {
        NewKeyspace {
            name: self.keyspace.clone(),
            placement: Placement::Hash,
            keys: KeyKind::Bytes,
            compression: Default::default(),
            bounds: Vec::new(),
            settings: Default::default(),
        }
    }

    async fn copy_partition(
        &self,
        loader: &Loader<'_>,
        partition: PartitionId,
        at: Timestamp,
    ) -> Result<(), Error> {
        let mut start = None;
        loop {
            let copy = &ReplicationRequest::Copy { partition, at, start };
            let ReplicationResponse::Copy(page) = persist(|_| Box::pin(self.ask(copy.clone(), None))).await?
            else {
                return Err(unexpected());
            };
            self.run.advance(page.versions.iter().map(|version| version.weight() as u64).sum());
            loader.write(page.versions.into_iter()).await?;
            start = page.next;
            if start.is_none() {
                return Ok(());
            }
        }
    }

    /// Applies changes for as long as it is polled.
    async fn follow(&self) {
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

    fn following(&self) -> Result<Following, Error> {
        self.run.job()?.following.ok_or_else(|| Error::condition_failed("the job has ended"))
    }

    async fn position(&self, transaction: &Transaction) -> Result<StandbyPosition, Error> {
        let stored = transaction.get(&self.keyspace, STANDBY_POSITION).await?;
        wire::decode(&stored.ok_or_else(|| Error::internal("the standby has no position"))?)
    }

    fn put_position(&self, position: StandbyPosition) -> TxnWrite {
        put(&self.keyspace, STANDBY_POSITION.into(), Some(wire::encode(&position).into()), None)
    }

    /// Applies the next whole transactions, or the next change of keyspaces or users. Returns the new position, and the primary's time if
    /// it was data.
    async fn advance(&self, node: &mut Option<NodeId>) -> Result<(Timestamp, Option<Timestamp>), Error> {
        let (following, mut transaction) = (self.following()?, Transaction::begin(&self.run.database).await?);
        let start = self.position(&transaction).await?;
        if start.is_promoted {
            return Err(Error::condition_failed("the standby is promoted"));
        }

        let (mut from, mut changes_schema) = (FeedPosition::after(start.applied), false);
        loop {
            let (versions, now) =
                match self.ask(changes(&following, from.clone()), *node).await.map_err(explained)? {
                    ReplicationResponse::Changes { versions, position, now, node: answered } => {
                        (from, *node) = (position, Some(answered));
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

            writes.push(self.put_position(StandbyPosition { applied: from.at, is_promoted: false }));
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

    async fn promote(&self) -> Result<String, Error> {
        self.run.phase("applying the last changes", 0);
        let caught_up = self.catch_up().await;
        let applied = loop {
            match self.fence().await {
                Ok(applied) => break applied,
                Err(error) => tracing::debug!(%error, "the standby is not fenced yet"),
            }
            sleep(PAUSE).await;
        };

        let result = format!(
            "promoted with the primary's transactions up to {} (cursor {applied})",
            format_time(applied)
        );
        Ok(match caught_up {
            Ok(()) => {
                // Otherwise the hold expires.
                let _ = self.ask(ReplicationRequest::Hold(self.cluster, None), None).await;
                format!("{result}, which includes all that it had acknowledged")
            }
            Err(error) => format!("{result}; later ones are missing, if there are any ({})", error.message),
        })
    }

    /// Applies everything that the primary has acknowledged so far, if it can be reached.
    async fn catch_up(&self) -> Result<(), Error> {
        let (mut node, mut target, mut failures, until) = (None, None, 0, Instant::now() + PATIENCE);
        self.reach().await?;
        loop {
            match self.advance(&mut node).await {
                Ok((applied, now)) => {
                    target = target.or(now);
                    if target.is_some_and(|target| applied >= target) {
                        return Ok(());
                    }
                }
                Err(error) if failures == CATCH_UP_TRIES || Instant::now() > until => return Err(error),
                Err(_) => {
                    failures += 1;
                    sleep(RETRY).await;
                    self.reach().await?;
                }
            }
        }
    }

    /// Marks the position as final, which makes the transactions of earlier attempts fail.
    async fn fence(&self) -> Result<Timestamp, Error> {
        let transaction = Transaction::begin(&self.run.database).await?;
        let applied = self.position(&transaction).await?.applied;
        transaction.write(vec![self.put_position(StandbyPosition { applied, is_promoted: true })]).await?;
        transaction.commit().await.map(|()| applied)
    }
}

fn changes(following: &Following, from: FeedPosition) -> ReplicationRequest {
    ReplicationRequest::Changes { primary: following.primary, from, journal_next: following.journal_next }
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
