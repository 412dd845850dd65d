//! The contents of a destination at one moment, as a restore reads them.
//!
//! The job stores a checkpoint as files are loaded. A later attempt restores the same moment into the same staged keyspaces, and skips
//! these files.

use super::loader::Loader;
use super::placement::place;
use super::run::Run;
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::{Mutex, OnceCell};
use trandb_backend::SqlPolicy;
use trandb_cluster::backup::{DataFile, Manifest, metadata_at};
use trandb_cluster::colocation::TableHome;
use trandb_cluster::history::KeyVersion;
use trandb_cluster::jobs::{Checkpoint, Destination, RestoreCheckpoint, RestorePoint};
use trandb_cluster::keyspace::{NewKeyspace, SQL_CATALOG, SQL_PREFIX};
use trandb_cluster::metadata::Metadata;
use trandb_cluster::regions::NO_DATABASE;
use trandb_cluster::settings::Settings;
use trandb_cluster::{Error, KeyspaceId, Timestamp};
use trandb_controller::Scope;
use trandb_runtime::backup::Repository;
use trandb_runtime::calendar::format_time;

/// Data files that are loaded concurrently.
const CONCURRENT_FILES: usize = 3;

/// A checkpoint follows each file of this stored size, and smaller files once they add up to this many records.
const CHECKPOINT_RECORDS: u64 = 200;
const CHECKPOINT_BYTES: u64 = 64 << 10;

/// The loaded files.
struct Position {
    checkpoint: RestoreCheckpoint,
    /// The records that were loaded since the checkpoint was stored.
    unsaved: u64,
}

/// See the module.
pub(super) struct Source {
    repository: Repository,
    chain: Vec<Manifest>,
    pub(super) at: Timestamp,
    pub(super) metadata: Metadata,
    position: Mutex<Position>,
    /// The advice that follows the name of a damaged file.
    advice: OnceCell<String>,
}

/// Names the newest backup that can be restored instead of a damaged one. This reads its chain.
async fn advise(repository: &Repository) -> String {
    match repository.newest_restorable(&|_| ()).await {
        Ok(Some(number)) => format!("`--backup {number}` restores the newest intact backup"),
        Ok(None) => "no backup in this destination is intact; `trandb backup create --full` takes a new one"
            .to_owned(),
        Err(_) => "`trandb backup verify` lists the backups that `--backup NUMBER` can restore".to_owned(),
    }
}

impl Source {
    pub(super) async fn open(
        run: &Run,
        destination: &Destination,
        point: RestorePoint,
    ) -> Result<Self, Error> {
        let (repository, cluster) =
            (run.open(destination, false).await?, run.kv.cluster_id().unwrap_or_default());
        let resumed = match run.checkpoint(&destination.url) {
            Some(Checkpoint::Restore(checkpoint)) if checkpoint.cluster == cluster => Some(checkpoint),
            _ => None,
        };
        let point = resumed.as_ref().map_or(point, |checkpoint| RestorePoint::Backup(checkpoint.last.0));
        let (chain, at) = match repository.chain_for(point).await? {
            Ok(found) => found,
            Err(damage) => return Err(Error::invalid(format!("{damage}; {}", advise(&repository).await))),
        };
        let needed = chain.iter().map(|manifest| manifest.cluster_version).max().unwrap_or_default();
        if needed > run.context.cluster_version().number() {
            return Err(Error::invalid(format!(
                "the backup needs cluster version {needed}: finalize the upgrade first"
            )));
        }

        let last = chain.last().map_or((0, at), |last| (last.number, last.upto));
        let checkpoint = resumed.unwrap_or(RestoreCheckpoint {
            cluster,
            last,
            at,
            staged_by: run.attempt.number,
            backup: 0,
            files: 0,
            ahead: BTreeSet::new(),
        });
        if checkpoint.last != last {
            return Err(Error::invalid(format!(
                "backup {} was replaced during the restore: restore again",
                last.0
            )));
        }
        let at = checkpoint.at;
        let metadata = match metadata_at(&chain, at) {
            Ok(metadata) => metadata,
            Err(why) => {
                return Err(Error::invalid(format!(
                    "the backups are inconsistent: {why}; {}",
                    advise(&repository).await
                )));
            }
        };
        let position = Mutex::new(Position { checkpoint, unsaved: 0 });
        Ok(Self { repository, chain, at, metadata, position, advice: OnceCell::new() })
    }

    /// The cluster settings at the restored moment. Backups of format 1 have none, and others only their latest changes.
    pub(super) fn settings(&self) -> Option<Settings> {
        self.chain.last()?.settings.as_ref()?.at(self.at)
    }

    /// The number and definition of a keyspace.
    pub(super) fn keyspace(&self, name: &str) -> Result<(KeyspaceId, &NewKeyspace), Error> {
        let found = self.metadata.keyspaces.iter().find(|(_, keyspace)| keyspace.name == name);
        found.map(|(id, keyspace)| (*id, keyspace)).ok_or_else(|| {
            Error::not_found(format!("the backup has no keyspace called {name} at {}", format_time(self.at)))
        })
    }

    /// Creates hidden keyspaces for these keyspaces of the backup, or continues with those of an earlier attempt.
    pub(super) async fn stage<'a>(
        &self,
        run: &'a Run,
        keyspaces: BTreeMap<KeyspaceId, NewKeyspace>,
    ) -> Result<Loader<'a>, Error> {
        let staged_by = self.position.lock().await.checkpoint.staged_by;
        let loader = Loader::stage_shared(run, keyspaces, staged_by).await?;
        self.place(run, &loader.targets).await?;
        Ok(loader)
    }

    /// Moves empty keyspaces into the regions of their counterparts in the backup, which are the keys of `targets`.
    pub(super) async fn place(
        &self,
        run: &Run,
        targets: &BTreeMap<KeyspaceId, KeyspaceId>,
    ) -> Result<(), Error> {
        let ids: BTreeMap<&str, KeyspaceId> =
            self.metadata.keyspaces.iter().map(|(id, keyspace)| (keyspace.name.as_str(), *id)).collect();
        let of_keyspace = |(name, &id): (&&str, &KeyspaceId)| {
            let policy = self.metadata.policies.get(&Some(id))?.clone();
            Some(Scope {
                name: format!("keyspace {name}"),
                database: NO_DATABASE,
                policy,
                keyspaces: vec![id],
            })
        };
        let mut scopes: Vec<Scope> = ids.iter().filter_map(of_keyspace).collect();
        let has_tables =
            ids.iter().any(|(name, id)| name.starts_with(SQL_PREFIX) && targets.contains_key(id));
        if let Some(&catalog) = ids.get(SQL_CATALOG).filter(|_| has_tables) {
            let catalog = run.context.sql.parse_catalog(&mut self.entries(catalog).await?.iter())?;
            for SqlPolicy { name, policy, keyspaces, .. } in catalog.placement_policies()? {
                let keyspaces = keyspaces.iter().filter_map(|name| ids.get(name.as_str()).copied()).collect();
                scopes.push(Scope { name, database: TableHome::default().database, policy, keyspaces });
            }
        }
        place(run, scopes, targets).await
    }

    /// Writes the data of the loader's keyspaces. A backup has at most one visible version of a key, so its files are independent.
    pub(super) async fn load(&self, run: &Run, loader: &Loader<'_>) -> Result<(), Error> {
        let wanted = |manifest: &Manifest| -> Vec<DataFile> {
            manifest
                .files
                .iter()
                .filter(|file| file.keyspaces.iter().any(|id| loader.wants(id)))
                .cloned()
                .collect()
        };
        let start = self.position.lock().await.checkpoint.clone();
        let start = &start;
        let phase = if start.backup == 0 { "restoring" } else { "continuing the restore" };
        run.phase(phase, self.chain.iter().flat_map(wanted).map(|file| file.bytes).sum());
        for manifest in &self.chain {
            let number = manifest.number;
            let loads =
                stream::iter(wanted(manifest).into_iter().enumerate()).map(|(nth, file)| async move {
                    if !start.has_loaded(number, nth) {
                        loader.write(self.visible(&file).await?.into_iter()).await?;
                        self.record_loaded(run, (number, nth), &file).await?;
                    }
                    run.advance(file.bytes);
                    Ok::<_, Error>(())
                });
            loads.buffered(run.context.streams(CONCURRENT_FILES)).try_collect::<()>().await?;
            // An earlier attempt's late writes matter only once this one writes.
            if number >= start.backup {
                loader.settle().await?;
            }
        }
        Ok(())
    }

    async fn record_loaded(
        &self,
        run: &Run,
        (number, nth): (u64, usize),
        file: &DataFile,
    ) -> Result<(), Error> {
        let mut position = self.position.lock().await;
        position.checkpoint.record(number, nth);
        position.unsaved += file.records;
        if file.bytes >= CHECKPOINT_BYTES || position.unsaved >= CHECKPOINT_RECORDS {
            position.unsaved = 0;
            let checkpoint = Checkpoint::Restore(position.checkpoint.clone());
            run.save_checkpoint(self.repository.url(), Some(checkpoint)).await?;
        }
        Ok(())
    }

    /// The keys and values of a small keyspace.
    pub(super) async fn entries(&self, keyspace: KeyspaceId) -> Result<BTreeMap<Bytes, Bytes>, Error> {
        let mut entries = BTreeMap::new();
        for manifest in &self.chain {
            for file in &manifest.files {
                let versions =
                    if file.keyspaces.contains(&keyspace) { self.visible(file).await? } else { Vec::new() };
                for KeyVersion { key, value, .. } in
                    versions.into_iter().filter(|it| it.key.keyspace() == keyspace)
                {
                    match value {
                        Some(value) => entries.insert(key.user_key(), value),
                        None => entries.remove(key.user_bytes()),
                    };
                }
            }
        }
        Ok(entries)
    }

    async fn visible(&self, file: &DataFile) -> Result<Vec<KeyVersion>, Error> {
        match self.repository.read_data(file).await? {
            Ok(records) => Ok(records.into_iter().filter_map(|record| record.visible_at(self.at)).collect()),
            Err(damage) => {
                let advice = self.advice.get_or_init(|| advise(&self.repository)).await;
                Err(Error::invalid(format!("{damage}; {advice}")))
            }
        }
    }
}
