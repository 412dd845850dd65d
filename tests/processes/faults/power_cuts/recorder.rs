//! A disk interface and a storage engine that record their calls.

use bytes::Bytes;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use trandb_client::PartitionId;
use trandb_disk_trace::image::store_run;
use trandb_disk_trace::recording::{Clock, DiskOperation, FileId, Recording, Step};
use trandb_runtime::disk::{Disk, DiskFile, DiskLock, SimDisk};
use trandb_runtime::engine::{Engine, EngineError, MemoryEngine, RunReader, RunStorage, RunWriter};

/// The duration of a sync. It matches a fast disk, so that the log accumulates batches meanwhile.
const SYNC: Duration = Duration::from_micros(200);

/// A recording that the disk and the engine share.
#[derive(Clone, Default)]
pub(crate) struct Recorder(Arc<Mutex<Recording>>);

impl Recorder {
    /// The recording's current clock.
    pub(crate) fn now(&self) -> Clock {
        self.lock().now()
    }

    /// Takes the recording, and leaves an empty one.
    pub(crate) fn take(&self) -> Recording {
        std::mem::take(&mut self.lock())
    }

    fn lock(&self) -> MutexGuard<'_, Recording> {
        self.0.lock().expect("no holder of this lock panics")
    }

    /// Records the start and end of an operation. If the operation fails, its event never ends.
    fn event<T, E>(&self, what: DiskOperation, act: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
        let event = self.lock().begin(what);
        let done = act();
        if done.is_ok() {
            self.lock().end(event);
        }
        done
    }
}

/// An in-memory disk that records its operations.
pub(crate) struct RecordingDisk {
    disk: SimDisk,
    recorder: Recorder,
}

struct RecordingFile {
    file: Arc<dyn DiskFile>,
    id: FileId,
    recorder: Recorder,
}

impl RecordingDisk {
    pub(crate) fn new(recorder: Recorder) -> Self {
        Self { disk: SimDisk::volatile(), recorder }
    }
}

impl Disk for RecordingDisk {
    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let file = self.disk.open(path)?;
        let id = self.recorder.lock().file(path).ok_or(io::ErrorKind::NotFound)?;
        Ok(Arc::new(RecordingFile { file, id, recorder: self.recorder.clone() }))
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let id = self.recorder.lock().name(path);
        let file =
            self.recorder.event(DiskOperation::Create(id, path.to_owned()), || self.disk.create(path))?;
        Ok(Arc::new(RecordingFile { file, id, recorder: self.recorder.clone() }))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.disk.exists(path)
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<PathBuf>> {
        self.disk.read_dir(path)
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        if self.disk.exists(path)? {
            return Ok(());
        }
        if let Some(parent) = path.parent().filter(|parent| !parent.as_os_str().is_empty()) {
            self.create_dir_all(parent)?;
        }
        self.recorder.event(DiskOperation::MakeDir(path.to_owned()), || self.disk.create_dir_all(path))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let what = DiskOperation::Rename(from.to_owned(), to.to_owned());
        self.recorder.event(what, || self.disk.rename(from, to))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.recorder.event(DiskOperation::Remove(path.to_owned()), || self.disk.remove(path))
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.recorder.event(DiskOperation::SyncDir(path.to_owned()), || self.disk.sync_dir(path))
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn DiskLock>> {
        self.disk.lock(path)
    }
}

impl DiskFile for RecordingFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_at(buffer, offset)
    }

    fn write_at(&self, data: &[u8], offset: u64) -> io::Result<()> {
        let what = DiskOperation::Write { file: self.id, offset, data: Bytes::copy_from_slice(data) };
        self.recorder.event(what, || self.file.write_at(data, offset))
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, bytes: u64) -> io::Result<()> {
        self.recorder.event(DiskOperation::Length { file: self.id, bytes }, || self.file.set_len(bytes))
    }

    fn allocate(&self, bytes: u64) -> io::Result<()> {
        self.recorder.event(DiskOperation::Allocate { file: self.id, bytes }, || self.file.allocate(bytes))
    }

    fn initialize(&self, range: std::ops::Range<u64>) -> io::Result<()> {
        self.write_at(&vec![0; (range.end - range.start) as usize], range.start)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.recorder.event(DiskOperation::Sync(self.id), || {
            std::thread::sleep(SYNC);
            self.file.sync_data()
        })
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync_data()
    }
}

/// Runs are recorded as those of this partition, which does not exist.
const RUNS: PartitionId = PartitionId(u32::MAX);

/// An in-memory engine that records its operations.
#[derive(Clone)]
pub(crate) struct RecordingEngine {
    pub(crate) engine: MemoryEngine,
    pub(crate) recorder: Recorder,
}

impl RecordingEngine {
    fn event(
        &self,
        partition: PartitionId,
        step: Step,
        act: impl FnOnce() -> Result<(), EngineError>,
    ) -> Result<(), EngineError> {
        self.recorder.event(DiskOperation::Engine(partition, step), act)
    }
}

impl Engine for RecordingEngine {
    fn partitions(&self) -> Result<Vec<PartitionId>, EngineError> {
        self.engine.partitions()
    }

    fn meta(&self, partition: PartitionId) -> Result<Option<Bytes>, EngineError> {
        self.engine.meta(partition)
    }

    fn commit(&self, partition: PartitionId, meta: &[u8]) -> Result<(), EngineError> {
        let step = Step::Commit(Bytes::copy_from_slice(meta));
        self.event(partition, step, || {
            std::thread::sleep(SYNC);
            self.engine.commit(partition, meta)
        })
    }

    fn drop_partition(&self, partition: PartitionId) -> Result<(), EngineError> {
        self.event(partition, Step::Drop, || self.engine.drop_partition(partition))
    }

    fn runs(&self) -> Arc<dyn RunStorage> {
        Arc::new(self.clone())
    }
}

impl RunStorage for RecordingEngine {
    fn list(&self) -> Result<Vec<u64>, EngineError> {
        self.engine.runs().list()
    }

    fn create(&self, id: u64) -> Result<Box<dyn RunWriter>, EngineError> {
        Ok(Box::new(RecordingRun { engine: self.clone(), id, blocks: Vec::new() }))
    }

    fn open(&self, id: u64) -> Result<Box<dyn RunReader>, EngineError> {
        self.engine.runs().open(id)
    }

    fn delete(&self, id: u64) -> Result<(), EngineError> {
        self.event(RUNS, Step::DeleteRun(id), || self.engine.runs().delete(id))
    }
}

struct RecordingRun {
    engine: RecordingEngine,
    id: u64,
    blocks: Vec<Bytes>,
}

impl RunWriter for RecordingRun {
    fn append(&mut self, block: &[u8]) -> Result<(), EngineError> {
        self.blocks.push(Bytes::copy_from_slice(block));
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<(), EngineError> {
        let Self { engine, id, blocks } = *self;
        engine.event(RUNS, Step::Run(id, blocks.clone()), || store_run(&engine.engine, id, &blocks))
    }
}
