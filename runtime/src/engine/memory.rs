//! An in-memory engine: for the simulation, which needs to drop uncommitted data on demand, and for nodes that must leave nothing on disk.

use super::run_storage::corrupt;
use crate::engine::{Engine, EngineError, META_BYTES_MAX, RunReader, RunStorage, RunWriter};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use trandb_cluster::mvcc::{StoredVersion, Version};
use trandb_cluster::{EncodedKey, PartitionId, Timestamp};

/// An engine that lives as long as its last clone. Committed data survives [`MemoryEngine::crash`], so a clone serves as the disk of a
/// simulated node.
#[derive(Debug, Default, Clone)]
pub struct MemoryEngine {
    partitions: Arc<Mutex<BTreeMap<PartitionId, Partition>>>,
    runs: MemoryRuns,
}

/// The finished runs, each with its blocks.
#[derive(Debug, Default, Clone)]
struct MemoryRuns(Arc<Mutex<BTreeMap<u64, Vec<Bytes>>>>);

type RecordName = (EncodedKey, Timestamp);

#[derive(Debug, Clone, Default)]
struct Partition {
    meta: Option<Bytes>,
    records: BTreeMap<RecordName, Version>,
    /// The previous state of the records that changed since the last commit. Unlike a second copy, it costs nothing while everything is
    /// committed.
    undo: BTreeMap<RecordName, Option<Version>>,
}

impl Partition {
    fn replace(&mut self, name: RecordName, version: Option<Version>) {
        let before = match version {
            Some(version) => self.records.insert(name.clone(), version),
            None => self.records.remove(&name),
        };
        self.undo.entry(name).or_insert(before);
    }

    fn undo(&mut self) {
        for (name, before) in std::mem::take(&mut self.undo) {
            match before {
                Some(version) => self.records.insert(name, version),
                None => self.records.remove(&name),
            };
        }
    }
}

impl MemoryEngine {
    /// An empty engine.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns an independent engine with the committed data of this one.
    pub fn copy(&self) -> Self {
        let runs = MemoryRuns(Arc::new(Mutex::new(self.runs.lock().clone())));
        let copy = Self { partitions: Arc::new(Mutex::new(self.lock().clone())), runs };
        copy.crash();
        copy
    }

    /// Discards uncommitted data, as a power failure may.
    pub fn crash(&self) {
        self.lock().retain(|_, partition| {
            partition.undo();
            partition.meta.is_some()
        });
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<PartitionId, Partition>> {
        // Nothing that holds the lock can panic half-way, short of running out of memory.
        self.partitions.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Engine for MemoryEngine {
    fn partitions(&self) -> Result<Vec<PartitionId>, EngineError> {
        let present = |partition: &Partition| partition.meta.is_some() || !partition.records.is_empty();
        let partitions = self.lock();
        Ok(partitions.iter().filter(|(_, partition)| present(partition)).map(|(id, _)| *id).collect())
    }

    fn meta(&self, partition: PartitionId) -> Result<Option<Bytes>, EngineError> {
        Ok(self.lock().get(&partition).and_then(|partition| partition.meta.clone()))
    }

    fn load(&self, partition: PartitionId, sink: &mut dyn FnMut(StoredVersion)) -> Result<(), EngineError> {
        if let Some(partition) = self.lock().get(&partition) {
            for ((key, _), version) in &partition.records {
                sink(StoredVersion { key: key.clone(), version: version.clone() });
            }
        }
        Ok(())
    }

    fn put(&self, partition: PartitionId, versions: &[StoredVersion]) -> Result<(), EngineError> {
        let mut partitions = self.lock();
        let partition = partitions.entry(partition).or_default();
        for StoredVersion { key, version } in versions {
            partition.replace((key.clone(), version.timestamp), Some(version.clone()));
        }
        Ok(())
    }

    fn commit(&self, partition: PartitionId, meta: &[u8]) -> Result<(), EngineError> {
        if meta.len() > META_BYTES_MAX {
            return Err(EngineError::failed(format!("a meta of {} bytes does not fit", meta.len())));
        }
        let mut partitions = self.lock();
        let partition = partitions.entry(partition).or_default();
        partition.meta = Some(Bytes::copy_from_slice(meta));
        partition.undo.clear();
        Ok(())
    }

    fn remove(
        &self,
        partition: PartitionId,
        versions: &[(EncodedKey, Timestamp)],
    ) -> Result<(), EngineError> {
        if let Some(partition) = self.lock().get_mut(&partition) {
            for name in versions {
                if partition.records.contains_key(name) {
                    partition.replace(name.clone(), None);
                }
            }
        }
        Ok(())
    }

    fn drop_partition(&self, partition: PartitionId) -> Result<(), EngineError> {
        self.lock().remove(&partition);
        Ok(())
    }

    fn runs(self: Arc<Self>) -> Arc<dyn RunStorage> {
        Arc::new(self.runs.clone())
    }
}

impl MemoryRuns {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Vec<Bytes>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RunStorage for MemoryRuns {
    fn list(&self) -> Result<Vec<u64>, EngineError> {
        Ok(self.lock().keys().copied().collect())
    }

    fn create(&self, id: u64) -> Result<Box<dyn RunWriter>, EngineError> {
        Ok(Box::new(MemoryRun { runs: self.clone(), id, written: Vec::new() }))
    }

    fn open(&self, id: u64) -> Result<Box<dyn RunReader>, EngineError> {
        Ok(Box::new(MemoryRun { runs: self.clone(), id, written: Vec::new() }))
    }

    fn delete(&self, id: u64) -> Result<(), EngineError> {
        self.lock().remove(&id);
        Ok(())
    }
}

struct MemoryRun {
    runs: MemoryRuns,
    id: u64,
    written: Vec<Bytes>,
}

impl RunWriter for MemoryRun {
    fn append(&mut self, block: &[u8]) -> Result<(), EngineError> {
        self.written.push(Bytes::copy_from_slice(block));
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<(), EngineError> {
        self.runs.lock().insert(self.id, self.written);
        Ok(())
    }
}

impl RunReader for MemoryRun {
    fn read(&self, number: u32) -> Result<Option<Bytes>, EngineError> {
        let runs = self.runs.lock();
        Ok(runs.get(&self.id).ok_or_else(|| corrupt("it is missing"))?.get(number as usize).cloned())
    }
}
