//! An in-memory disk that loses unsynced data in a crash.
//!
//! Every file has a live copy, which reads and writes use, a durable copy as of the last sync, and an ordered list of the writes since
//! then. [`SimDisk::crash`] rebuilds the live copy from the durable one and a random part of that list: each write is kept, lost, or torn
//! into sectors. Directory entries work the same way. All choices derive from the given seed, so a run is reproducible.

use super::sim_content::{Content, SplitMix, Write};
use super::sim_faults::{Call, DiskFaults, failed};
use super::{Disk, DiskFile, DiskLock};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

/// A simulated disk. Clones are the same disk.
#[derive(Clone)]
pub struct SimDisk {
    state: Arc<Mutex<State>>,
}

#[derive(Clone, Default)]
struct State {
    /// False for a volatile disk, which keeps only the live copy.
    durable: bool,
    /// Incremented by every crash, which invalidates earlier handles.
    boot: u64,
    faults: DiskFaults,
    inodes: BTreeMap<u64, Inode>,
    next_inode: u64,
    live: BTreeMap<PathBuf, Node>,
    kept: BTreeMap<PathBuf, Node>,
    changes: Vec<NameChange>,
    locks: BTreeSet<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Node {
    Directory,
    File(u64),
}

#[derive(Clone)]
enum NameChange {
    Link(PathBuf, Node),
    /// Applies only to this file: if an earlier change is lost, another file may have the old name.
    Rename(PathBuf, PathBuf, Node),
    Unlink(PathBuf),
}

#[derive(Clone, Default)]
struct Inode {
    live: Content,
    kept: Content,
    writes: Vec<Write>,
}

impl Default for SimDisk {
    fn default() -> Self {
        Self::new()
    }
}

impl SimDisk {
    /// An empty disk that can crash.
    pub fn new() -> Self {
        Self { state: Arc::new(Mutex::new(State { durable: true, ..State::default() })) }
    }

    /// An empty disk that never crashes and needs no sync, for nodes without persistence.
    pub fn volatile() -> Self {
        Self { state: Arc::new(Mutex::new(State::default())) }
    }

    /// A copy of this disk as it would be after a power loss now.
    pub fn copy(&self, seed: u64) -> Self {
        let copy = Self { state: Arc::new(Mutex::new(self.state().clone())) };
        copy.crash(seed);
        copy
    }

    /// Simulates a power loss and restart. All handles and locks become invalid, and `seed` chooses which unsynced changes survive. A
    /// volatile disk restarts empty.
    pub fn crash(&self, seed: u64) {
        let mut state = self.state();
        let mut random = SplitMix::new(seed);
        state.boot += 1;
        state.faults.crash();
        state.locks.clear();
        let changes = std::mem::take(&mut state.changes);
        for change in changes {
            if random.flip() {
                apply_change(&mut state.kept, &change);
            }
        }
        // A name is reachable only if its directory is.
        let names: BTreeSet<PathBuf> = state.kept.keys().cloned().collect();
        state.kept.retain(|path, _| path.parent().is_none_or(|dir| is_root(dir) || names.contains(dir)));
        state.live = state.kept.clone();
        for inode in state.inodes.values_mut() {
            for write in std::mem::take(&mut inode.writes) {
                inode.kept.apply_torn(&write, &mut random);
            }
            inode.live = inode.kept.clone();
        }
        let used: BTreeSet<u64> = state
            .live
            .values()
            .filter_map(|node| match node {
                Node::File(inode) => Some(*inode),
                Node::Directory => None,
            })
            .collect();
        state.inodes.retain(|inode, _| used.contains(inode));
    }

    /// Flips one bit of a file, to simulate bit rot.
    ///
    /// # Errors
    /// `NotFound` when there is no such file, `UnexpectedEof` when it is shorter.
    pub fn rot(&self, path: &Path, offset: u64) -> io::Result<()> {
        let mut state = self.state();
        let inode = state.file(path)?;
        let inode = state.inodes.get_mut(&inode).expect("a name has a file");
        let mut byte = [0];
        inode.live.read(&mut byte, offset)?;
        byte[0] ^= 1;
        inode.live.write(&byte, offset);
        inode.kept.write(&byte, offset);
        Ok(())
    }

    /// Modifies the injected faults.
    pub(super) fn with_faults(&self, change: impl FnOnce(&mut DiskFaults)) {
        change(&mut self.state().faults);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder of this lock panics")
    }
}

impl State {
    fn change(&mut self, change: NameChange) {
        apply_change(&mut self.live, &change);
        if self.durable {
            self.changes.push(change);
        }
    }

    fn file(&self, path: &Path) -> io::Result<u64> {
        match self.live.get(path) {
            Some(Node::File(inode)) => Ok(*inode),
            Some(Node::Directory) => Err(io::ErrorKind::IsADirectory.into()),
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }

    fn directory(&self, path: &Path) -> io::Result<()> {
        match self.live.get(path) {
            Some(Node::Directory) => Ok(()),
            None if is_root(path) => Ok(()),
            Some(Node::File(_)) => Err(io::ErrorKind::NotADirectory.into()),
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }
}

fn is_root(path: &Path) -> bool {
    path.parent().is_none()
}

fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

/// Applies a directory change, unless an earlier change that it depends on was lost.
fn apply_change(names: &mut BTreeMap<PathBuf, Node>, change: &NameChange) {
    match change {
        NameChange::Link(path, node) => {
            names.insert(path.clone(), *node);
        }
        NameChange::Rename(from, to, node) => {
            if names.get(from) == Some(node) {
                names.remove(from);
                names.insert(to.clone(), *node);
            }
        }
        NameChange::Unlink(path) => {
            names.remove(path);
        }
    }
}

impl Disk for SimDisk {
    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let state = self.state();
        let inode = state.file(path)?;
        state.faults.writable()?;
        Ok(Arc::new(SimFile { disk: self.clone(), boot: state.boot, inode }))
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = self.state();
        state.faults.count_mutation()?;
        state.faults.check_space(true)?;
        state.directory(parent(path))?;
        if state.live.contains_key(path) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let inode = state.next_inode;
        state.next_inode += 1;
        state.inodes.insert(inode, Inode::default());
        state.change(NameChange::Link(path.to_owned(), Node::File(inode)));
        Ok(Arc::new(SimFile { disk: self.clone(), boot: state.boot, inode }))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        Ok(self.state().live.contains_key(path))
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<PathBuf>> {
        let state = self.state();
        state.directory(path)?;
        Ok(state.live.keys().filter(|name| name.parent() == Some(path)).cloned().collect())
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state();
        let mut missing = Vec::new();
        let mut at = path;
        while let Err(error) = state.directory(at) {
            if error.kind() != io::ErrorKind::NotFound {
                return Err(error);
            }
            missing.push(at.to_owned());
            at = parent(at);
        }
        for directory in missing.into_iter().rev() {
            state.faults.count_mutation()?;
            state.faults.check_space(true)?;
            state.change(NameChange::Link(directory, Node::Directory));
        }
        Ok(())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.faults.count_mutation()?;
        let node = Node::File(state.file(from)?);
        state.directory(parent(to))?;
        state.change(NameChange::Rename(from.to_owned(), to.to_owned(), node));
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state();
        state.faults.count_mutation()?;
        state.file(path)?;
        state.change(NameChange::Unlink(path.to_owned()));
        Ok(())
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        let mut guard = self.state();
        guard.faults.count_mutation()?;
        guard.directory(path)?;
        let state = &mut *guard;
        let (now, later) = std::mem::take(&mut state.changes).into_iter().partition(|change| match change {
            NameChange::Link(at, _) | NameChange::Unlink(at) => at.parent() == Some(path),
            NameChange::Rename(from, to, _) => from.parent() == Some(path) || to.parent() == Some(path),
        });
        state.changes = later;
        let now: Vec<NameChange> = now;
        for change in &now {
            apply_change(&mut state.kept, change);
        }
        Ok(())
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn DiskLock>> {
        if !self.exists(path)? {
            self.create(path)?;
        }
        let mut state = self.state();
        if !state.locks.insert(path.to_owned()) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        Ok(Box::new(SimLock { disk: self.clone(), boot: state.boot, path: path.to_owned() }))
    }
}

struct SimFile {
    disk: SimDisk,
    boot: u64,
    inode: u64,
}

impl SimFile {
    fn with<T>(
        &self,
        is_mutation: bool,
        act: impl FnOnce(&mut Inode, bool) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut guard = self.disk.state();
        let state = &mut *guard;
        if state.boot != self.boot {
            return Err(io::Error::other("the file was open before the crash"));
        }
        if is_mutation {
            state.faults.count_mutation()?;
        }
        // An unlinked file stays readable through its handles, as on a real disk.
        let inode = state.inodes.entry(self.inode).or_default();
        act(inode, state.durable)
    }

    fn put(&self, data: &[u8], offset: u64) -> io::Result<()> {
        self.with(false, |inode, durable| {
            inode.live.write(data, offset);
            if durable {
                inode.writes.push(Write::Data { offset, data: data.to_owned() });
            }
            Ok(())
        })
    }
}

impl DiskFile for SimFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.disk.state().faults.check_fault(Call::Read)?;
        self.with(false, |inode, _| inode.live.read(buffer, offset))
    }

    fn write_at(&self, data: &[u8], offset: u64) -> io::Result<()> {
        let grows = self.len()? < offset + data.len() as u64;
        let error = {
            let mut state = self.disk.state();
            state.faults.writable()?;
            state.faults.check_space(grows)?;
            state.faults.check_fault(Call::Write).err()
        };
        if let Some(error) = error {
            self.put(&data[..data.len() / 2], offset)?;
            return Err(error);
        }
        let off = self.disk.state().faults.off;
        let gone = self.with(true, |_, _| Ok(())).err();
        if off {
            return gone.map_or(Ok(()), Err);
        }
        // The write during which the power fails may still reach the disk.
        self.put(data, offset)?;
        gone.map_or(Ok(()), Err)
    }

    fn len(&self) -> io::Result<u64> {
        self.with(false, |inode, _| Ok(inode.live.bytes()))
    }

    fn set_len(&self, bytes: u64) -> io::Result<()> {
        let grows = self.len()? < bytes;
        self.disk.state().faults.check_space(grows)?;
        self.with(true, |inode, durable| {
            inode.live.set_len(bytes);
            if durable {
                inode.writes.push(Write::Length(bytes));
            }
            Ok(())
        })
    }

    fn allocate(&self, bytes: u64) -> io::Result<()> {
        if self.len()? < bytes { self.set_len(bytes) } else { Ok(()) }
    }

    fn sync_data(&self) -> io::Result<()> {
        let fails = std::mem::take(&mut self.disk.state().faults.fail_sync);
        self.with(true, |inode, _| {
            if fails {
                // Linux marks the pages as clean: they remain readable but are never written to disk.
                inode.writes.clear();
                return Err(failed(io::Error::other("the disk could not sync")));
            }
            for write in std::mem::take(&mut inode.writes) {
                inode.kept.apply(&write);
            }
            Ok(())
        })
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync_data()
    }
}

struct SimLock {
    disk: SimDisk,
    boot: u64,
    path: PathBuf,
}

impl DiskLock for SimLock {}

impl Drop for SimLock {
    fn drop(&mut self) {
        let mut state = self.disk.state();
        if state.boot == self.boot {
            state.locks.remove(&self.path);
        }
    }
}
