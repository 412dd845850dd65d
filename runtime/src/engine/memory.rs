//! An in-memory engine, for the simulation and for nodes that must leave nothing on disk.

use super::run_storage::corrupt;
use super::{Engine, EngineError, RunReader, RunStorage, RunWriter, check_size};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use trandb_cluster::PartitionId;

/// An engine that lives as long as its last clone, so a clone serves as the disk of a simulated node.
#[derive(Debug, Default, Clone)]
pub struct MemoryEngine {
    metas: Arc<Mutex<BTreeMap<PartitionId, Bytes>>>,
    runs: MemoryRuns,
}

/// The finished runs, each with its blocks.
#[derive(Debug, Default, Clone)]
struct MemoryRuns(Arc<Mutex<BTreeMap<u64, Vec<Bytes>>>>);

impl MemoryEngine {
    /// An empty engine.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns an independent engine with the data of this one.
    pub fn copy(&self) -> Self {
        let runs = MemoryRuns(Arc::new(Mutex::new(self.runs.lock().clone())));
        Self { metas: Arc::new(Mutex::new(self.lock().clone())), runs }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<PartitionId, Bytes>> {
        self.metas.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Engine for MemoryEngine {
    fn partitions(&self) -> Result<Vec<PartitionId>, EngineError> {
        Ok(self.lock().keys().copied().collect())
    }

    fn meta(&self, partition: PartitionId) -> Result<Option<Bytes>, EngineError> {
        Ok(self.lock().get(&partition).cloned())
    }

    fn commit(&self, partition: PartitionId, meta: &[u8]) -> Result<(), EngineError> {
        check_size(meta)?;
        self.lock().insert(partition, Bytes::copy_from_slice(meta));
        Ok(())
    }

    fn drop_partition(&self, partition: PartitionId) -> Result<(), EngineError> {
        self.lock().remove(&partition);
        Ok(())
    }

    fn runs(&self) -> Arc<dyn RunStorage> {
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
