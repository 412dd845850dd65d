//! An ordered recording of disk operations.

use bytes::Bytes;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use trandb_cluster::PartitionId;

/// Identifies a file independently of its name.
pub type FileId = usize;

/// A point in a recording. It advances whenever an event begins or ends.
pub type Clock = u64;

/// The operation of an event. Paths are relative to the recorded directory.
#[derive(Debug, Clone)]
pub enum DiskOperation {
    MakeDir(PathBuf),
    Create(FileId, PathBuf),
    Rename(PathBuf, PathBuf),
    Remove(PathBuf),
    Write {
        file: FileId,
        offset: u64,
        data: Bytes,
    },
    /// Sets the file's length.
    Length {
        file: FileId,
        bytes: u64,
    },
    /// Extends the file to at least this length.
    Allocate {
        file: FileId,
        bytes: u64,
    },
    Sync(FileId),
    SyncDir(PathBuf),
    Engine(PartitionId, Step),
}

/// A call to a storage engine.
#[derive(Debug, Clone)]
pub enum Step {
    Commit(Bytes),
    /// A run was finished, with these blocks.
    Run(u64, Vec<Bytes>),
    DeleteRun(u64),
    Drop,
}

impl DiskOperation {
    /// Whether this is one of the rare operations that are critical for recovery, as opposed to one of the many writes.
    pub fn is_turning_point(&self) -> bool {
        match self {
            Self::Write { .. } | Self::Sync(_) => false,
            Self::MakeDir(_)
            | Self::Create(..)
            | Self::Rename(..)
            | Self::Remove(_)
            | Self::Length { .. }
            | Self::Allocate { .. }
            | Self::SyncDir(_)
            | Self::Engine(..) => true,
        }
    }
}

/// An operation, with its start and end.
#[derive(Debug, Clone)]
pub struct Event {
    pub begun: Clock,
    /// `None` if the operation did not complete within the recording.
    pub ended: Option<Clock>,
    pub what: DiskOperation,
}

/// Events in the order in which they began.
#[derive(Debug, Default)]
pub struct Recording {
    pub events: Vec<Event>,
    clock: Clock,
    names: BTreeMap<PathBuf, FileId>,
    dirs: BTreeMap<PathBuf, ()>,
    files: usize,
}

/// Renames `from`, and all paths below it, to `to`. Existing entries with the new names are replaced.
pub(crate) fn rename<T>(names: &mut BTreeMap<PathBuf, T>, from: &Path, to: &Path) {
    let moved: Vec<PathBuf> = names.keys().filter(|path| path.starts_with(from)).cloned().collect();
    for path in moved {
        let below = path.strip_prefix(from).expect("just seen");
        let name = if below.as_os_str().is_empty() { to.to_owned() } else { to.join(below) };
        let content = names.remove(&path).expect("just seen");
        names.insert(name, content);
    }
}

impl Recording {
    /// The current point, which is not before any recorded start or end.
    pub fn now(&self) -> Clock {
        self.clock
    }

    fn tick(&mut self) -> Clock {
        self.clock += 1;
        self.clock
    }

    /// Records the start of an event, and returns the index to pass to [`Self::end`].
    pub fn begin(&mut self, what: DiskOperation) -> usize {
        let begun = self.tick();
        self.events.push(Event { begun, ended: None, what });
        self.events.len() - 1
    }

    /// Records the successful end of an event.
    pub fn end(&mut self, event: usize) {
        let ended = self.tick();
        // The event is unknown if the recording has been taken while the node was still running.
        let Some(event) = self.events.get_mut(event) else { return };
        event.ended = Some(ended);
        match &event.what {
            DiskOperation::Rename(from, to) => {
                rename(&mut self.names, from, to);
                rename(&mut self.dirs, from, to);
            }
            DiskOperation::MakeDir(path) => {
                self.dirs.insert(path.clone(), ());
            }
            DiskOperation::Remove(path) => {
                self.names.remove(path);
            }
            _ => {}
        }
    }

    /// Registers a new file under this name.
    pub fn name(&mut self, path: &Path) -> FileId {
        self.files += 1;
        self.names.insert(path.to_owned(), self.files);
        self.files
    }

    /// The file that has this name.
    pub fn file(&self, path: &Path) -> Option<FileId> {
        self.names.get(path).copied()
    }

    /// Whether a directory with this name has been created.
    pub fn is_dir(&self, path: &Path) -> bool {
        self.dirs.contains_key(path)
    }

    /// Counts of syncs, renames and so on, for the heading of a run.
    pub fn summary(&self) -> String {
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        let mut bytes = 0;
        for event in &self.events {
            let kind = match &event.what {
                DiskOperation::MakeDir(_) => "directories made",
                DiskOperation::Create(..) => "files created",
                DiskOperation::Rename(..) => "renamed",
                DiskOperation::Remove(_) => "removed",
                DiskOperation::Write { data, .. } => {
                    bytes += data.len();
                    "writes"
                }
                DiskOperation::Length { .. } => "lengths set",
                DiskOperation::Allocate { .. } => "allocations",
                DiskOperation::Sync(_) => "syncs",
                DiskOperation::SyncDir(_) => "directory syncs",
                DiskOperation::Engine(_, Step::Commit(_)) => "engine commits",
                DiskOperation::Engine(..) => "engine calls",
            };
            *counts.entry(kind).or_default() += 1;
        }
        let counts: Vec<_> = counts.into_iter().map(|(kind, count)| format!("{count} {kind}")).collect();
        format!("{} ({:.1} MiB written)", counts.join(", "), bytes as f64 / f64::from(1 << 20))
    }
}
