//! Copies a snapshot of the primary.

use super::{Standby, changes, unexpected};
use crate::database::{STANDBY_POSITION, StandbyPosition};
use crate::jobs::loader::Loader;
use crate::jobs::run::{persist, request};
use futures_util::{StreamExt, TryStreamExt, stream};
use trandb_cluster::feed::FeedPosition;
use trandb_cluster::history::KeyVersion;
use trandb_cluster::jobs::Following;
use trandb_cluster::keyspace::{KeyKind, NewKeyspace, Placement};
use trandb_cluster::replication::{ReplicationRequest, ReplicationResponse};
use trandb_cluster::{EncodedKey, Error, KeyspaceId, PartitionId, Timestamp, wire};

/// Partitions that are copied concurrently.
const PARTITIONS_AT_ONCE: usize = 4;

/// Stands for the keyspace of the position among those of the primary, none of which has this number.
const POSITION_SOURCE: KeyspaceId = KeyspaceId(0);

impl Standby<'_> {
    pub(super) async fn copy(&self) -> Result<(), Error> {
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
        persist(|_| {
            Box::pin(self.ask(changes(&following, FeedPosition::after(baseline.at), baseline.origin), None))
        })
        .await?;

        let position = wire::encode(&StandbyPosition {
            applied: baseline.at,
            origin: baseline.origin,
            is_promoted: false,
        });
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
}
