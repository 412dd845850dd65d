//! Copying checkpoints from one engine to another.

use super::home::HomeError;
use super::{Engine, EngineError, RunStorage};
use crate::config::EngineKind;
use trandb_cluster::PartitionId;
use trandb_cluster::mvcc::StoredVersion;
use xxhash_rust::xxh3::Xxh3;

/// The bytes of keys and values in one batch of puts.
const CHUNK_BYTES: usize = 1 << 20;

/// The progress of a conversion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conversion {
    /// The source engine.
    pub from: EngineKind,
    /// The target engine.
    pub to: EngineKind,
    /// The total number of partitions.
    pub partitions: usize,
    /// The number of partitions copied so far.
    pub copied: usize,
    /// The number of key versions copied so far.
    pub versions: u64,
}

impl Conversion {
    pub(super) fn new(from: EngineKind, to: EngineKind, partitions: usize) -> Self {
        Self { from, to, partitions, copied: 0, versions: 0 }
    }
}

/// A checksum of a partition's checkpoint that does not depend on the order of its records.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Sum {
    meta: Option<bytes::Bytes>,
    versions: u64,
    hashes: u64,
}

impl Sum {
    fn add(&mut self, StoredVersion { key, version }: &StoredVersion) {
        let mut hash = Xxh3::new();
        hash.update(&(key.as_bytes().len() as u64).to_be_bytes());
        hash.update(key.as_bytes());
        hash.update(&version.timestamp.0.to_be_bytes());
        hash.update(&version.index.to_be_bytes());
        hash.update(&[u8::from(version.value.is_some())]);
        hash.update(version.value.as_deref().unwrap_or_default());
        self.versions += 1;
        self.hashes = self.hashes.wrapping_add(hash.digest());
    }
}

/// Computes the checksum of a partition's checkpoint in `engine`.
pub(super) fn sum(engine: &dyn Engine, partition: PartitionId) -> Result<Sum, EngineError> {
    let mut sum = Sum { meta: engine.meta(partition)?, ..Sum::default() };
    engine.load(partition, &mut |version| sum.add(&version))?;
    Ok(sum)
}

/// Copies a partition's checkpoint, and returns its checksum. A checkpoint that was never committed is skipped.
pub(super) fn copy(
    from: &dyn Engine,
    to: &dyn Engine,
    partition: PartitionId,
    conversion: &mut Conversion,
    on_progress: &dyn Fn(&Conversion),
) -> Result<Sum, HomeError> {
    let mut sum = Sum { meta: from.meta(partition)?, ..Sum::default() };
    if let Some(meta) = &sum.meta.clone() {
        let mut chunk = Vec::new();
        let mut bytes = 0;
        let mut put = Ok(());
        let mut write_chunk = |chunk: &mut Vec<StoredVersion>| {
            to.put(partition, chunk)?;
            conversion.versions += chunk.len() as u64;
            on_progress(conversion);
            chunk.clear();
            Ok(())
        };
        from.load(partition, &mut |version| {
            if put.is_err() {
                return;
            }
            sum.add(&version);
            bytes +=
                version.key.as_bytes().len() + version.version.value.as_ref().map_or(0, bytes::Bytes::len);
            chunk.push(version);
            if bytes >= CHUNK_BYTES {
                bytes = 0;
                put = write_chunk(&mut chunk);
            }
        })?;
        put.and_then(|()| write_chunk(&mut chunk)).map_err(HomeError::Engine)?;
        to.commit(partition, meta)?;
    }
    conversion.copied += 1;
    on_progress(conversion);
    Ok(sum)
}

/// Copies all runs that can be read. Returns the id and the checksum of each.
///
/// A crash leaves unfinished runs, which no checkpoint lists. If a listed run is damaged, its partition reports that when it is opened.
pub(super) fn copy_runs(from: &dyn RunStorage, to: &dyn RunStorage) -> Result<Vec<(u64, u64)>, EngineError> {
    let mut sums = Vec::new();
    for id in from.list()? {
        if let Err(EngineError::Corrupt { .. }) | Ok(None) = from.open(id).and_then(|run| run.read(0)) {
            continue;
        }
        let mut writer = to.create(id)?;
        sums.push((id, read_run(from, id, &mut |block| writer.append(block))?));
        writer.finish()?;
    }
    Ok(sums)
}

/// Passes each block of a run to `sink`. Returns their checksum.
pub(super) fn read_run(
    storage: &dyn RunStorage,
    id: u64,
    sink: &mut dyn FnMut(&[u8]) -> Result<(), EngineError>,
) -> Result<u64, EngineError> {
    let (run, mut hash) = (storage.open(id)?, Xxh3::new());
    for number in 0.. {
        let Some(block) = run.read(number)? else { break };
        hash.update(&block);
        sink(&block)?;
    }
    Ok(hash.digest())
}
