//! Copies a snapshot of the primary into hidden keyspaces, and publishes them at once. During a resync the old copy stays readable until then.

use super::Standby;
use super::catalog_version::{CATALOG_OFFSET, shift};
use super::stop::resync_stop_message;
use crate::admin::JobAdmin;
use crate::jobs::loader::Loader;
use crate::jobs::run::persist;
use crate::replication::{STANDBY_POSITION, StandbyPosition};
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use std::collections::BTreeMap;
use std::time::Duration;
use trandb_backend::CATALOG_VERSION;
use trandb_cluster::feed::FeedPosition;
use trandb_cluster::history::KeyVersion;
use trandb_cluster::jobs::{Following, JobStep, replicated_name, staged_prefix};
use trandb_cluster::keyspace::{KeyKind, NewKeyspace, Placement, SQL_CATALOG};
use trandb_cluster::replication::{Baseline, ReplicationRequest, ReplicationResponse};
use trandb_cluster::{EncodedKey, Error, KeyspaceId, PartitionId, wire};

/// The pause before a resync starts again.
const RESTART_PAUSE: Duration = Duration::from_secs(2);

/// The interval at which the hold on the primary is renewed during a copy.
const RENEW_INTERVAL: Duration = Duration::from_secs(3600);

/// Partitions that are copied concurrently.
const CONCURRENT_PARTITIONS: usize = 4;

/// Stands for the keyspace of the position among those of the primary, none of which has this number.
const POSITION_SOURCE: KeyspaceId = KeyspaceId(0);

impl Standby<'_> {
    /// The initial copy, into an empty cluster.
    pub(super) async fn copy(&self) -> Result<(), Error> {
        let run = self.run;
        let check_new =
            || persist(|context| Box::pin(async move { JobAdmin::of(&run.kv).check_new(&context).await }));
        run.wait_for_propagation(run.context.system().epoch).await;
        check_new().await?;
        if run.attempt.number == 1 {
            self.reach().await?;
        }

        let (loader, baseline, following) = self.load(0).await?;
        check_new().await?;
        loader.publish(Some(baseline.metadata.access), Some(following)).await?;
        run.expire_catalogs(false).await;
        Ok(())
    }

    /// Replaces the published copy. After a failure it does not return: a new attempt of the job starts again.
    pub(super) async fn resync(&self) {
        // A promotion that failed has interrupted this attempt's copy.
        let staged = staged_prefix(self.run.attempt.job);
        if !self.run.context.system().keyspaces.keys().any(|name| name.starts_with(&staged)) {
            let Err(error) = Box::pin(self.replace_copy()).await else { return };
            tracing::warn!(%error, "the standby's resync has failed");
            if let Some(message) = resync_stop_message(&error) {
                self.run.phase(&message, 0);
                return std::future::pending().await;
            }
            self.run.phase(&format!("the copy starts again: {}", error.message), 0);
        }
        loop {
            tokio::time::sleep(RESTART_PAUSE).await;
            // The new attempt ends this task.
            if let Err(error) = self.run.step(JobStep::Restart).await {
                tracing::debug!(%error, "the resync was not restarted");
            }
        }
    }

    async fn replace_copy(&self) -> Result<(), Error> {
        self.run.phase("copying the primary", 0);
        self.reach().await?;
        let (loader, baseline, following) = self.load(self.next_catalog_offset().await?).await?;
        loader.settle().await?;

        self.run.expire_catalogs(true).await;
        let published = loader.publish(Some(baseline.metadata.access), Some(following)).await;
        self.run.expire_catalogs(false).await;
        published
    }

    /// Stages a snapshot of the primary, and the position after it.
    async fn load(&self, catalog_offset: i64) -> Result<(Loader<'_>, Box<Baseline>, Following), Error> {
        let begun =
            persist(|_| Box::pin(self.call_primary(ReplicationRequest::Begin(self.cluster), None))).await?;
        let ReplicationResponse::Baseline(baseline) = begun else { return Err(Error::unexpected_response()) };
        if self.run.job()?.standby.resync.is_some_and(|accepted| accepted != baseline.cluster) {
            return Err(Error::with_remedy(
                "the address now belongs to another cluster: `trandb standby resync PRIMARY` accepts it",
            ));
        }

        let mut keyspaces = baseline.metadata.keyspaces.clone();
        keyspaces.iter_mut().for_each(|(id, keyspace)| keyspace.name = replicated_name(*id, &keyspace.name));
        let names: BTreeMap<KeyspaceId, String> =
            keyspaces.iter().map(|(id, keyspace)| (*id, keyspace.name.clone())).collect();
        let catalog = names.iter().find(|(_, name)| *name == SQL_CATALOG).filter(|_| catalog_offset != 0);
        let shifted = catalog.map(|(id, _)| (EncodedKey::from_parts(*id, CATALOG_VERSION), catalog_offset));
        let following = Following {
            primary: baseline.cluster,
            keyspaces: names.into_iter().collect(),
            journal_next: baseline.journal_next,
        };
        keyspaces.insert(POSITION_SOURCE, self.position_keyspace());
        let loader = Loader::stage(self.run, keyspaces).await?;

        self.run.phase("copying the primary", baseline.bytes);
        let copies = stream::iter(baseline.partitions.clone())
            .map(|id| self.copy_partition(&loader, id, &baseline, shifted.as_ref()));
        let copies = copies.buffer_unordered(self.run.context.streams(CONCURRENT_PARTITIONS));
        tokio::select! {
            biased;
            copied = copies.try_collect::<()>() => copied?,
            () = self.renew_hold(&baseline) => {}
        }
        // This fails if the hold was lost meanwhile, in which case a dropped keyspace may be missing from the copy.
        let changes = self.changes(&following, FeedPosition::after(baseline.at), baseline.origin);
        persist(|_| Box::pin(self.call_primary(changes.clone(), None))).await?;

        let position =
            StandbyPosition { applied: baseline.at, origin: baseline.origin, ..StandbyPosition::default() };
        let entries = [
            (STANDBY_POSITION, Bytes::from(wire::encode(&position))),
            (CATALOG_OFFSET, Bytes::from(catalog_offset.to_string())),
        ];
        let versions = entries.map(|(key, value)| KeyVersion {
            key: EncodedKey::from_parts(POSITION_SOURCE, key),
            timestamp: baseline.at,
            value: Some(value),
            expires: None,
        });
        loader.write(versions.into_iter()).await?;
        Ok((loader, baseline, following))
    }

    /// Keeps the hold of a long copy from expiring. It never returns.
    async fn renew_hold(&self, baseline: &Baseline) {
        loop {
            tokio::time::sleep(RENEW_INTERVAL).await;
            let hold = ReplicationRequest::Hold(self.cluster, Some((baseline.at, baseline.journal_next)));
            // The hold outlasts many failures.
            let _ = self.call_primary(hold, None).await;
        }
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

    /// `shifted` is the key of the catalog's version, with its offset.
    async fn copy_partition(
        &self,
        loader: &Loader<'_>,
        partition: PartitionId,
        baseline: &Baseline,
        shifted: Option<&(EncodedKey, i64)>,
    ) -> Result<(), Error> {
        let (mut start, version) = (None, self.version().number());
        loop {
            let copy = &ReplicationRequest::Copy { partition, at: baseline.at, start, version };
            let ReplicationResponse::Copy(mut page) =
                persist(|_| Box::pin(self.call_primary(copy.clone(), None))).await?
            else {
                return Err(Error::unexpected_response());
            };
            if let Some((key, offset)) = shifted
                && let Some(found) = page.versions.iter_mut().find(|found| found.key == *key)
            {
                shift(&mut found.value, *offset)?;
            }
            self.run.advance(page.versions.iter().map(|version| version.weight() as u64).sum());
            loader.write(page.versions.into_iter()).await?;
            start = page.next;
            if start.is_none() {
                return Ok(());
            }
        }
    }
}
