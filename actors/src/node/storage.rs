//! A node's storage, opened: its directory locked, its log recovered, its engine ready.

use super::StartError;
use super::options::{DiskWork, StorageSource};
use crate::context::ExpectedSystem;
use crate::partition::{FOUNDING, listed_runs, stored_meta};
use crate::replica::{expected_system, system_checkpoint_index};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use trandb_cluster::raft::LogId;
use trandb_cluster::run::Tier;
use trandb_cluster::{ClusterId, NodeId, PartitionId};
use trandb_runtime::cipher::Cipher;
use trandb_runtime::config::Config;
use trandb_runtime::datadir::{DataDir, Identity};
use trandb_runtime::disk::{Disk, RealDisk, SimDisk};
use trandb_runtime::engine::{Engine, EngineError, MemoryEngine, Worker};
use trandb_runtime::migration;
use trandb_runtime::raft::decode_command;
use trandb_runtime::random::Random;
use trandb_runtime::runs::{ColdTier, ColdTierError, RunStore, RunStoreOptions, Threads};
use trandb_runtime::wal::{
    Durable, RecoveredGroup, Wal, WalError, WalOptions, WalReader, Writer, WriterOptions,
};

/// A node's storage backends.
struct Media {
    disk: Arc<dyn Disk>,
    wal: PathBuf,
    engine: Arc<dyn Engine>,
    cold: Option<ColdTier>,
    cipher: Option<Arc<Cipher>>,
    work: DiskWork,
}

/// Where the identity is kept.
enum IdentityStore {
    Directory(DataDir),
    Memory(Arc<Mutex<Identity>>),
}

/// A node's storage.
pub(super) struct Storage {
    id_store: IdentityStore,
    identity: Identity,
    engine: Worker,
    runs: Arc<RunStore>,
    reader: WalReader,
    durable: Durable,
    writer: Option<Writer>,
    recovered: BTreeMap<PartitionId, RecoveredGroup>,
}

impl Storage {
    pub(super) async fn open(
        config: &Config,
        storage_source: StorageSource,
        random: &Random,
        memory_bytes: Option<u64>,
    ) -> Result<Self, StartError> {
        let plain =
            |disk, engine, work| Media { disk, wal: "wal".into(), engine, cold: None, cipher: None, work };
        let (id_store, media) = match storage_source {
            StorageSource::Configured if config.node.ephemeral => {
                let media = plain(
                    Arc::new(SimDisk::volatile()) as Arc<dyn Disk>,
                    Arc::new(MemoryEngine::new()) as Arc<dyn Engine>,
                    DiskWork::Threads,
                );
                (IdentityStore::Memory(Arc::new(Mutex::new(fresh(random)))), media)
            }
            StorageSource::Configured => {
                let directory = DataDir::open(&config.node.data_dir, || random.next_u64())?;
                let (path, wal) = (directory.path().to_owned(), directory.wal_dir());
                let is_new = wal.read_dir().map_or(true, |mut files| files.next().is_none());
                let (key, old_key) = (config.storage.key.expose(), config.storage.old_key.expose());
                let cipher = Cipher::of(&path, key, old_key, config.storage.cipher, is_new, random)?;
                let (directory, engine) = migration::open_engine(
                    directory,
                    config.storage.engine,
                    cipher.clone(),
                    wal_options(config, random),
                )
                .await?;
                let cold = cold_tier(config, &directory, &*engine, random)?;
                (
                    IdentityStore::Directory(directory),
                    Media { disk: Arc::new(RealDisk), wal, engine, cold, cipher, work: DiskWork::Threads },
                )
            }
            StorageSource::Injected { disk, engine, identity, work } => {
                (IdentityStore::Memory(identity), plain(disk, engine, work))
            }
        };
        Self::on(config, id_store, media, random, memory_bytes)
    }

    fn on(
        config: &Config,
        id_store: IdentityStore,
        media: Media,
        random: &Random,
        memory_bytes: Option<u64>,
    ) -> Result<Self, StartError> {
        let Media { disk, wal, engine, cold, cipher, work } = media;
        let wal = wal.as_path();
        let identity = match &id_store {
            IdentityStore::Directory(directory) => *directory.identity(),
            IdentityStore::Memory(identity) => *identity.lock().expect("no holder of the lock panics"),
        };
        if let Some(cluster) = identity.cluster {
            refuse_without_log(&*disk, wal, cluster)?;
        }
        let (log, recovered) = Wal::open(disk, wal, wal_options(config, random))?;
        refuse_lost_checkpoints(&*engine, &recovered.groups)?;
        let runs = RunStore::open(RunStoreOptions {
            warm: engine.runs(),
            cold,
            cipher: cipher.clone(),
            cache_bytes: crate::context::block_cache_bytes(memory_bytes),
            threads: match &work {
                DiskWork::Threads => Threads::Own,
                DiskWork::Callers => Threads::Inline(None),
                DiskWork::Slow(takes) => Threads::Inline(Some(takes.clone())),
            },
        });
        let runs = Arc::new(runs.map_err(|error| StartError::Checkpoint(error.into()))?);
        // Nothing is deleted while a manifest cannot be read or lacks a run. Its partition reports that when it is opened.
        if let Ok(listed) = listed_runs(&*engine)
            && runs.discard_unlisted(&listed).map_err(|error| StartError::Checkpoint(error.into()))?
            && let IdentityStore::Directory(directory) = &id_store
        {
            migration::remove_old_engines(directory)?;
        }
        let reader = log.reader().with_cipher(cipher);
        let (writer, engine) = match work {
            DiskWork::Threads => (
                Writer::threaded(log, WriterOptions::default()).map_err(StartError::Thread)?,
                Worker::threaded(engine),
            ),
            DiskWork::Callers => (Writer::inline(log), Worker::inline(engine)),
            DiskWork::Slow(takes) => (Writer::slow(log, move || takes()), Worker::inline(engine)),
        };
        let (durable, recovered) = (writer.durable(), recovered.groups);
        Ok(Self { id_store, identity, engine, runs, reader, durable, writer: Some(writer), recovered })
    }

    /// How far the log is durable.
    pub(super) fn durable(&self) -> Durable {
        self.durable.clone()
    }

    pub(super) fn identity(&self) -> &Identity {
        &self.identity
    }

    /// The system group's state, if any, assuming that its entire local log is committed, which is not guaranteed.
    pub(super) async fn expected_system(&self) -> Result<Option<ExpectedSystem>, StartError> {
        let mut log = Vec::new();
        for (&index, &(term, location)) in
            self.recovered.get(&PartitionId::SYSTEM).iter().flat_map(|group| &group.entries)
        {
            let (at, payload) = (LogId { term, index }, self.reader.read(location)?.payload);
            log.push((at, decode_command(at, &payload).map_err(StartError::Checkpoint)?));
        }
        let expected = self.engine.run(move |engine| Ok::<_, EngineError>(expected_system(engine, log)));
        expected.await.map_err(io::Error::other).flatten().map_err(StartError::Checkpoint)
    }

    /// Whether the system group's log holds anything.
    pub(super) fn has_system_log(&self) -> bool {
        self.recovered.contains_key(&PartitionId::SYSTEM)
    }

    /// The data directory, if there is one.
    pub(super) fn directory(&self) -> Option<&Path> {
        match &self.id_store {
            IdentityStore::Directory(directory) => Some(directory.path()),
            IdentityStore::Memory(_) => None,
        }
    }

    pub(super) fn engine(&self) -> Worker {
        self.engine.clone()
    }

    pub(super) fn runs(&self) -> Arc<RunStore> {
        self.runs.clone()
    }

    pub(super) fn reader(&self) -> WalReader {
        self.reader.clone()
    }

    pub(super) fn take_writer(&mut self) -> Writer {
        self.writer.take().expect("the log's actor is started once")
    }

    pub(super) fn take_recovered(&mut self) -> BTreeMap<PartitionId, RecoveredGroup> {
        std::mem::take(&mut self.recovered)
    }

    /// Records that this directory belongs to a founder of a cluster that has no ID yet.
    pub(super) fn remember_founder(&mut self, node: NodeId) -> Result<(), StartError> {
        self.set(Identity { node: Some(node), ..self.identity })
    }

    /// Records that this directory belongs to this node of this cluster.
    pub(super) fn remember(&mut self, node: NodeId, cluster: ClusterId) -> Result<(), StartError> {
        let identity = Identity { node: Some(node), cluster: Some(cluster), ..self.identity };
        self.set(Identity { rejoins: None, was: None, ..identity })
    }

    /// Records that the node grants leases of this length. Returns the longest lease that may still be valid: the settings may have
    /// changed, and the node may have been killed several times since it was granted.
    pub(super) fn record_lease(&mut self, lease_ms: u64) -> Result<u64, StartError> {
        let lease_ms = lease_ms.max(self.identity.lease_ms);
        self.set(Identity { lease_ms, ..self.identity })?;
        Ok(lease_ms)
    }

    /// Records that all leases longer than this have expired.
    pub(super) fn shorten_recorded_lease(&mut self, lease_ms: u64) -> Result<(), StartError> {
        self.set(Identity { lease_ms, ..self.identity })
    }

    fn set(&mut self, identity: Identity) -> Result<(), StartError> {
        if identity == self.identity {
            return Ok(());
        }
        match &mut self.id_store {
            IdentityStore::Directory(directory) => directory.set_identity(identity)?,
            IdentityStore::Memory(kept) => *kept.lock().expect("no holder of the lock panics") = identity,
        }
        self.identity = identity;
        Ok(())
    }
}

/// The cold tier, if one is configured.
fn cold_tier(
    config: &Config,
    directory: &DataDir,
    engine: &dyn Engine,
    random: &Random,
) -> Result<Option<ColdTier>, StartError> {
    let listed: Option<BTreeSet<u64>> = listed_runs(engine)
        .ok()
        .map(|runs| runs.iter().filter(|run| run.tier == Tier::Cold).map(|run| run.file()).collect());
    let cold_dir = &config.storage.cold_dir;
    if cold_dir.as_os_str().is_empty() {
        return match listed.is_some_and(|listed| !listed.is_empty()) {
            true => Err(StartError::ColdTier("is not set, but this node has data in the cold tier".into())),
            false => Ok(None),
        };
    }

    let damaged =
        |error: ColdTierError| StartError::Checkpoint(io::Error::new(io::ErrorKind::InvalidData, error));
    match ColdTier::open(directory.path(), cold_dir, directory.identity().instance, listed, random.clone()) {
        Ok(tier) => Ok(Some(tier)),
        Err(error) if error.is_damage() => Err(damaged(error)),
        Err(error) => Err(StartError::ColdTier(error.to_string())),
    }
}

fn wal_options(config: &Config, random: &Random) -> WalOptions {
    WalOptions { segment_bytes: config.storage.wal_segment_bytes, salt: random.next_u64() }
}

/// A node creates its log before it becomes a member, so a member without one has lost votes and entries that others rely on. Starting with
/// an empty log would silently break those guarantees.
fn refuse_without_log(disk: &dyn Disk, wal: &Path, cluster: ClusterId) -> Result<(), StartError> {
    let unreadable = |error| WalError::Io { action: "list", file: wal.to_owned(), source: Arc::new(error) };
    let lost = !disk.exists(wal).map_err(unreadable)? || disk.read_dir(wal).map_err(unreadable)?.is_empty();
    if lost {
        let what = format!("no segment is left, though this node is a member of cluster {cluster}");
        return Err(WalError::Corrupt { file: wal.to_owned(), offset: 0, group: None, what }.into());
    }
    Ok(())
}

/// The log is truncated only up to a durable checkpoint. An engine with a corrupt file may still open, with an older or empty state, and
/// serving that would lose acknowledged writes.
fn refuse_lost_checkpoints(
    engine: &dyn Engine,
    recovered: &BTreeMap<PartitionId, RecoveredGroup>,
) -> Result<(), StartError> {
    for (&partition, group) in recovered {
        let Some((purged, _)) = group.purged else { continue };
        if purged <= FOUNDING.index {
            continue;
        }
        let checkpoint = if partition.is_system() {
            system_checkpoint_index(engine)
        } else {
            stored_meta(engine, partition).map(|meta| meta.map(|meta| meta.at.id.index))
        };
        let checkpoint = checkpoint.map_err(StartError::Checkpoint)?;
        if checkpoint < Some(purged) {
            return Err(StartError::CheckpointLost { partition, checkpoint, purged });
        }
    }
    Ok(())
}

fn fresh(random: &Random) -> Identity {
    Identity::fresh(trandb_cluster::InstanceId(random.next_u64()))
}

#[cfg(test)]
#[path = "storage_tests.rs"]
mod tests;
