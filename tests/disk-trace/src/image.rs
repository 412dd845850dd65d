//! The possible states of a disk after a power cut.

use crate::recording::{Clock, DiskOperation, Event, FileId, Recording, Step, rename};
use bytes::Bytes;
use rand::RngExt;
use rand::rngs::StdRng;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use trandb_cluster::PartitionId;
use trandb_runtime::disk::Disk;
use trandb_runtime::engine::{Engine, EngineError, MemoryEngine};

/// The unit that a disk writes atomically.
const SECTOR_BYTES: usize = 512;

/// Files are written in pages of this size. Pages that contain only zeros are skipped.
const PAGE_BYTES: usize = 1 << 16;
static ZERO_PAGE: [u8; PAGE_BYTES] = [0; PAGE_BYTES];

/// Which of the unsynced events survive a cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Left {
    Nothing,
    All,
    /// A prefix of the events, with its last write torn.
    Beginning,
    /// A random subset of the events, with writes torn at sector boundaries.
    Some,
}

impl Left {
    pub const ALL: [Self; 4] = [Self::Nothing, Self::All, Self::Beginning, Self::Some];
}

/// The contents of a disk and of its storage engine.
#[derive(Default)]
pub struct Image {
    dirs: BTreeMap<PathBuf, ()>,
    names: BTreeMap<PathBuf, FileId>,
    files: BTreeMap<FileId, Vec<u8>>,
    pub engine: MemoryEngine,
}

/// The changes that are known to be durable at a cut.
struct Synced {
    /// For each file, the point before which its changes are durable.
    files: BTreeMap<FileId, Clock>,
    dirs: BTreeMap<PathBuf, Clock>,
    /// For each partition of the engine, the point before which its changes are durable.
    engine: BTreeMap<PartitionId, Clock>,
}

impl Synced {
    fn at(events: &[&Event], cut: Clock) -> Self {
        let mut synced = Self { files: BTreeMap::new(), dirs: BTreeMap::new(), engine: BTreeMap::new() };
        // A completed sync covers the events that had completed when it began.
        for event in events.iter().filter(|event| event.ended.is_some_and(|ended| ended <= cut)) {
            match &event.what {
                DiskOperation::Sync(file) => {
                    synced.files.insert(*file, event.begun);
                }
                DiskOperation::SyncDir(dir) => {
                    synced.dirs.insert(dir.clone(), event.begun);
                }
                // Engine calls are sequential, so a commit also covers itself.
                DiskOperation::Engine(partition, Step::Commit(_) | Step::Drop | Step::Run(..)) => {
                    synced.engine.insert(*partition, event.begun + 1);
                }
                _ => {}
            }
        }
        synced
    }

    fn has(&self, event: &Event) -> bool {
        let parent = |path: &Path| path.parent().and_then(|dir| self.dirs.get(dir)).copied();
        let until = match &event.what {
            DiskOperation::MakeDir(path) | DiskOperation::Create(_, path) | DiskOperation::Remove(path) => {
                parent(path)
            }
            DiskOperation::Rename(from, to) => parent(from).max(parent(to)),
            DiskOperation::Write { file, .. }
            | DiskOperation::Length { file, .. }
            | DiskOperation::Allocate { file, .. } => self.files.get(file).copied(),
            DiskOperation::Engine(partition, _) => {
                return self.engine.get(partition).is_some_and(|&until| event.begun < until);
            }
            DiskOperation::Sync(_) | DiskOperation::SyncDir(_) => return true,
        };
        event.ended.is_some_and(|ended| until.is_some_and(|until| ended < until))
    }
}

impl Image {
    /// Builds one possible image after a power cut at `cut`.
    pub fn after(recording: &Recording, cut: Clock, left: Left, random: &mut StdRng) -> Self {
        let until = recording.events.partition_point(|event| event.begun <= cut);
        let events: Vec<&Event> = recording.events[..until].iter().collect();
        let synced = Synced::at(&events, cut);
        let unsynced = events.iter().filter(|event| !synced.has(event)).count();
        let beginning = random.random_range(0..=unsynced);
        let share = random.random_range(0.05..0.95);
        // Synced events are applied in full, and the others as `left` specifies.
        let mut seen = 0;
        let mut image = Self::default();
        let mut live = BTreeMap::new();
        for event in events {
            let file = image.live_file(&mut live, &event.what);
            if synced.has(event) {
                image.apply(&event.what, file);
                continue;
            }
            seen += 1;
            match left {
                Left::Nothing => {}
                Left::All => image.apply(&event.what, file),
                Left::Beginning if seen < beginning => image.apply(&event.what, file),
                Left::Beginning if seen == beginning => image.tear(&event.what, file, 0.5, random),
                Left::Beginning => {}
                Left::Some => image.tear(&event.what, file, share, random),
            }
        }
        image
    }

    /// The file that a name referred to at the time of the event. If an earlier event is lost, the name may refer to another file.
    fn live_file(&self, live: &mut BTreeMap<PathBuf, FileId>, what: &DiskOperation) -> Option<FileId> {
        match what {
            DiskOperation::Create(file, path) => {
                live.insert(path.clone(), *file);
                Some(*file)
            }
            DiskOperation::Rename(from, to) => {
                let file = live.get(from).copied();
                rename(live, from, to);
                file
            }
            DiskOperation::Remove(path) => live.remove(path),
            _ => None,
        }
    }

    fn apply(&mut self, what: &DiskOperation, file: Option<FileId>) {
        match what {
            DiskOperation::MakeDir(path) => {
                self.dirs.insert(path.clone(), ());
            }
            DiskOperation::Create(file, path) => {
                self.names.insert(path.clone(), *file);
            }
            DiskOperation::Rename(from, to) => {
                if file.is_some() && self.names.get(from) == file.as_ref() {
                    rename(&mut self.names, from, to);
                } else if self.dirs.contains_key(from) {
                    rename(&mut self.dirs, from, to);
                    rename(&mut self.names, from, to);
                }
            }
            DiskOperation::Remove(path) => {
                if file.is_some() && self.names.get(path) == file.as_ref() {
                    self.names.remove(path);
                }
            }
            DiskOperation::Write { file, offset, data } => self.write(*file, *offset as usize, data),
            DiskOperation::Length { file, bytes } => self.content(*file).resize(*bytes as usize, 0),
            DiskOperation::Allocate { file, bytes } => {
                let content = self.content(*file);
                let bytes = content.len().max(*bytes as usize);
                content.resize(bytes, 0);
            }
            DiskOperation::Engine(partition, step) => {
                let engine = &self.engine;
                let done = match step {
                    Step::Commit(meta) => engine.commit(*partition, meta),
                    Step::Drop => engine.drop_partition(*partition),
                    Step::Run(id, blocks) => store_run(engine, *id, blocks),
                    Step::DeleteRun(id) => engine.runs().delete(*id),
                };
                done.expect("memory does not fail");
            }
            DiskOperation::Sync(_) | DiskOperation::SyncDir(_) => {}
        }
    }

    /// Applies an event completely, partly, or not at all.
    fn tear(&mut self, what: &DiskOperation, file: Option<FileId>, share: f64, random: &mut StdRng) {
        match what {
            DiskOperation::Write { file, offset, data } => {
                let mut from = 0;
                let whole = random.random_bool(0.5);
                let keep_whole = random.random_bool(share);
                while from < data.len() {
                    // Sector boundaries are relative to the start of the file, not of the write.
                    let at = *offset as usize + from;
                    let to = data.len().min(from + SECTOR_BYTES - at % SECTOR_BYTES);
                    if if whole { keep_whole } else { random.random_bool(share) } {
                        self.write(*file, at, &data[from..to]);
                    }
                    from = to;
                }
            }
            // An unsynced commit is dropped, because a surviving one would imply all earlier changes.
            DiskOperation::Engine(_, Step::Commit(_)) => {}
            other => {
                if random.random_bool(share) {
                    self.apply(other, file);
                }
            }
        }
    }

    fn content(&mut self, file: FileId) -> &mut Vec<u8> {
        self.files.entry(file).or_default()
    }

    fn write(&mut self, file: FileId, offset: usize, data: &[u8]) {
        let content = self.content(file);
        if content.len() < offset + data.len() {
            content.resize(offset + data.len(), 0);
        }
        content[offset..offset + data.len()].copy_from_slice(data);
    }

    /// Whether all ancestors of a path exist. An entry of a lost directory is lost with it.
    fn reachable(&self, path: &Path) -> bool {
        path.ancestors().skip(1).all(|dir| dir.as_os_str().is_empty() || self.dirs.contains_key(dir))
    }

    /// Writes the image below `root` on a disk.
    pub fn write_to(&self, disk: &dyn Disk, root: &Path) -> io::Result<()> {
        for dir in self.dirs.keys().filter(|dir| self.reachable(dir)) {
            disk.create_dir_all(&root.join(dir))?;
        }
        for (path, file) in self.names.iter().filter(|(path, _)| self.reachable(path)) {
            let content = self.files.get(file).map(Vec::as_slice).unwrap_or_default();
            let file = disk.create(&root.join(path))?;
            file.set_len(content.len() as u64)?;
            // Much of a log is preallocated space that has not been written yet.
            for (at, page) in content.chunks(PAGE_BYTES).enumerate() {
                if page != &ZERO_PAGE[..page.len()] {
                    file.write_at(page, (at * PAGE_BYTES) as u64)?;
                }
            }
        }
        Ok(())
    }

    /// Syncs the files and directories that [`Self::write_to`] has created.
    pub fn sync_on(&self, disk: &dyn Disk, root: &Path) -> io::Result<()> {
        for path in self.names.keys().filter(|path| self.reachable(path)) {
            disk.open(&root.join(path))?.sync_all()?;
        }
        disk.sync_dir(root)?;
        self.dirs.keys().filter(|dir| self.reachable(dir)).try_for_each(|dir| disk.sync_dir(&root.join(dir)))
    }
}

/// Stores a finished run with these blocks.
pub fn store_run(engine: &MemoryEngine, id: u64, blocks: &[Bytes]) -> Result<(), EngineError> {
    let mut writer = engine.runs().create(id)?;
    blocks.iter().try_for_each(|block| writer.append(block))?;
    writer.finish()
}

/// Copies the contents of an engine into another one, with the same commits.
pub fn copy_engine(from: &MemoryEngine, to: &dyn Engine) {
    const MEMORY: &str = "memory does not fail";
    let (runs, copies) = (from.runs(), to.runs());
    for id in runs.list().expect(MEMORY) {
        let (run, mut copy) = (runs.open(id).expect(MEMORY), copies.create(id).expect(MEMORY));
        for block in (0..).map_while(|number| run.read(number).expect(MEMORY)) {
            copy.append(&block).expect(MEMORY);
        }
        copy.finish().expect(MEMORY);
    }
    for partition in from.partitions().expect(MEMORY) {
        if let Some(meta) = from.meta(partition).expect(MEMORY) {
            to.commit(partition, &meta).expect(MEMORY);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;
    use std::collections::BTreeSet;

    fn record(steps: Vec<DiskOperation>) -> Recording {
        let mut recording = Recording::default();
        for what in steps {
            let event = recording.begin(what);
            recording.end(event);
        }
        recording
    }

    fn write(file: FileId, offset: u64, data: &'static [u8]) -> DiskOperation {
        DiskOperation::Write { file, offset, data: data.into() }
    }

    fn content(image: &Image, path: &str) -> Option<Vec<u8>> {
        let file = image.names.get(Path::new(path)).filter(|_| image.reachable(Path::new(path)))?;
        Some(image.files.get(file).cloned().unwrap_or_default())
    }

    #[test]
    fn synced_changes_survive_and_unsynced_ones_may() {
        let path = PathBuf::from("a/b");
        let recording = record(vec![
            DiskOperation::MakeDir("a".into()),
            DiskOperation::SyncDir("".into()),
            DiskOperation::Create(1, path.clone()),
            write(1, 0, b"one"),
            DiskOperation::Sync(1),
            DiskOperation::SyncDir("a".into()),
            write(1, 3, b"two"),
            DiskOperation::Rename(path, "a/c".into()),
        ]);
        let mut random = StdRng::seed_from_u64(1);
        let mut after = |cut, left| Image::after(&recording, cut, left, &mut random);
        let end = recording.now();
        assert_eq!(content(&after(end, Left::Nothing), "a/b"), Some(b"one".into()));
        assert_eq!(content(&after(end, Left::Nothing), "a/c"), None);
        assert_eq!(content(&after(end, Left::All), "a/c"), Some(b"onetwo".into()));
        // The directory's sync has begun but not completed.
        assert_eq!(content(&after(11, Left::Nothing), "a/b"), None);
        assert_eq!(content(&after(12, Left::Nothing), "a/b"), Some(b"one".into()));
        let seen: BTreeSet<_> = (0..64)
            .map(|_| {
                let image = after(end, Left::Some);
                (content(&image, "a/b"), content(&image, "a/c"))
            })
            .collect();
        assert_eq!(seen.len(), 4, "{seen:?}");
    }

    #[test]
    fn renaming_a_directory_moves_its_contents() {
        let recording = record(vec![
            DiskOperation::MakeDir("a".into()),
            DiskOperation::MakeDir("a/b".into()),
            DiskOperation::Create(1, "a/b/f".into()),
            DiskOperation::Create(2, "a/g".into()),
            DiskOperation::SyncDir("".into()),
            DiskOperation::SyncDir("a".into()),
            DiskOperation::SyncDir("a/b".into()),
            DiskOperation::Rename("a".into(), "z".into()),
            DiskOperation::Remove("z/g".into()),
        ]);
        let mut random = StdRng::seed_from_u64(1);
        let mut after = |left| Image::after(&recording, recording.now(), left, &mut random);
        let all = after(Left::All);
        assert_eq!(
            (content(&all, "z/b/f"), content(&all, "z/g"), content(&all, "a/b/f")),
            (Some(vec![]), None, None)
        );
        let nothing = after(Left::Nothing);
        assert_eq!((content(&nothing, "z/b/f"), content(&nothing, "a/g")), (None, Some(vec![])));
    }

    #[test]
    fn a_sync_covers_only_writes_completed_before_it_began() {
        let mut recording =
            record(vec![DiskOperation::Create(1, "f".into()), DiskOperation::SyncDir("".into())]);
        let first = recording.begin(write(1, 0, b"x"));
        let sync = recording.begin(DiskOperation::Sync(1));
        recording.end(first);
        recording.end(sync);
        let mut random = StdRng::seed_from_u64(1);
        let image = Image::after(&recording, recording.now(), Left::Nothing, &mut random);
        assert_eq!(content(&image, "f"), Some(vec![]));
    }

    #[test]
    fn writes_are_torn_at_sectors() {
        static DATA: [u8; 2000] = [7; 2000];
        let recording = record(vec![
            DiskOperation::Create(1, "f".into()),
            DiskOperation::SyncDir("".into()),
            DiskOperation::Allocate { file: 1, bytes: 4096 },
            DiskOperation::Sync(1),
            write(1, 100, &DATA),
        ]);
        let mut torn = 0;
        for seed in 0..32 {
            let mut random = StdRng::seed_from_u64(seed);
            let image = Image::after(&recording, recording.now(), Left::Some, &mut random);
            let content = content(&image, "f").expect("its name was synced");
            assert_eq!(content.len(), 4096);
            assert!(content[2100..].iter().all(|&byte| byte == 0));
            for sector in content[..2048].chunks(SECTOR_BYTES) {
                let written = sector.iter().filter(|&&byte| byte == 7).count();
                assert!([0, SECTOR_BYTES - 100, SECTOR_BYTES].contains(&written), "{written}");
            }
            let kept = content.iter().filter(|&&byte| byte == 7).count();
            torn += usize::from(kept > 0 && kept < DATA.len());
        }
        assert!(torn > 0);
    }
}
