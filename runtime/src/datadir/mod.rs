//! The data directory, which holds a node's identity and data across restarts.
//!
//! ```text
//! LOCK        locked by the process that uses the directory; holds its process ID, for diagnostics
//! VERSION     the directory's format; written last, so it marks the rest as complete
//! IDENTITY    the node's identity: replaced atomically, never changed in place
//! COLD_TIER   its subdirectory of `storage.cold_dir`, if there is one ([`crate::runs::ColdTier`])
//! METRIC_HISTORY  past values of the metrics, which nothing depends on ([`crate::monitoring`])
//! wal/        the log
//! CHECKPOINTS the format of the checkpoints ([`crate::migration`])
//! sled/       the metadata of the checkpoints ([`crate::engine`])
//! runs/       their data
//! damaged-N/  log and checkpoints that were put aside to be rebuilt from other nodes
//! ```
//!
//! Only the owner can access the directory (0700). A new directory that contains unrelated files is refused.

mod error;
mod identity;
#[cfg(test)]
mod tests;

pub use error::DataDirError;
pub use identity::Identity;

use rustix::fs::FlockOperation;
use rustix::io::Errno;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use trandb_cluster::version::ClusterVersion;
use trandb_cluster::{ClusterId, InstanceId};

/// The newest format that this build reads. A directory's format is the number of the newest cluster version whose data it may hold.
pub const FORMAT: u32 = ClusterVersion::CURRENT.number();

const LOCK: &str = "LOCK";
const VERSION: &str = "VERSION";
const IDENTITY: &str = "IDENTITY";
const WAL: &str = "wal";
const DAMAGED: &str = "damaged-";

/// The directory that file systems create in the root of a volume.
const LOST_AND_FOUND: &str = "lost+found";

/// The text before the number in `VERSION`.
const VERSION_PREFIX: &str = "trandb ";

const OWNER_ONLY: u32 = 0o700;

/// Maximum size of a control file. Valid ones are far smaller, so a longer file is treated as corrupt and not read further.
const CONTROL_FILE_BYTES_MAX: u64 = 4096;

/// A data directory that this process has locked. Dropping it releases the lock.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    identity: Identity,
    /// Locked as long as it is open.
    _lock: File,
}

impl DataDir {
    /// Opens or creates the directory at `path`. A new one gets its instance ID from `random`.
    ///
    /// # Errors
    /// See [`DataDirError`].
    pub fn open(path: &Path, random: impl FnMut() -> u64) -> Result<Self, DataDirError> {
        let failed = |source| DataDirError::io(path, source);
        create_dir(path).map_err(failed)?;
        // Check before writing anything, so that a refused directory stays unchanged.
        let format = read_format(path)?;
        if format.is_none() {
            refuse_foreign_files(path)?;
        }
        let lock = acquire(path)?;
        restrict(path).map_err(failed)?;
        // Read again: another process may have initialized the directory in the meantime.
        let identity = match read_format(path)? {
            Some(_) => Identity::read(path)?,
            None => create(path, random)?,
        };
        Ok(Self { path: path.into(), identity, _lock: lock })
    }

    /// The directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The node's identity.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Stores the node's identity durably. After an error, the directory holds either the old identity or the new one.
    ///
    /// # Errors
    /// [`DataDirError::Io`].
    pub fn set_identity(&mut self, identity: Identity) -> Result<(), DataDirError> {
        identity.write(&self.path)?;
        self.identity = identity;
        Ok(())
    }

    /// Moves log and checkpoints aside and returns their new location. The directory becomes that of a new node, which may only rejoin the
    /// same cluster: under its old ID it would have lost votes and entries that others rely on.
    ///
    /// An interruption leaves either a directory without a log, on which no node starts, or the new directory.
    ///
    /// # Errors
    /// [`DataDirError::NoCluster`] if the directory belongs to no cluster yet, [`DataDirError::Io`].
    pub fn put_aside(&mut self, random: u64) -> Result<PathBuf, DataDirError> {
        let Some(identity) = self.identity.put_aside(InstanceId(random)) else {
            return Err(DataDirError::NoCluster { path: self.path.clone() });
        };
        let aside = self.move_aside().map_err(|source| DataDirError::io(&self.path, source))?;
        self.set_identity(identity)?;
        Ok(aside)
    }

    fn move_aside(&self) -> io::Result<PathBuf> {
        let mut numbered = (1_u32..).map(|number| self.path.join(format!("{DAMAGED}{number}")));
        let aside = numbered.find(|path| !path.exists()).ok_or(io::ErrorKind::AlreadyExists)?;
        let kept = |name: &str| {
            let control = [VERSION, IDENTITY].iter().any(|of| name == *of || name == temporary_name(of));
            control || [LOCK, LOST_AND_FOUND].contains(&name) || name.starts_with(DAMAGED)
        };
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            let name = entry?.file_name();
            if !kept(&name.to_string_lossy()) {
                names.push(name);
            }
        }
        // Move the log first: without it, the rest cannot be mistaken for a complete directory.
        names.sort_by_key(|name| name != WAL);
        create_dir(&aside)?;
        for name in names {
            fs::rename(self.path.join(&name), aside.join(&name))?;
        }
        File::open(&aside)?.sync_all()?;
        File::open(&self.path)?.sync_all()?;
        create_dir(&self.wal_dir())?;
        Ok(aside)
    }

    /// Checks that the directory belongs to `cluster`, or to none yet.
    ///
    /// # Errors
    /// [`DataDirError::OtherCluster`].
    pub fn check_cluster(&self, cluster: ClusterId) -> Result<(), DataDirError> {
        match self.identity.cluster {
            Some(found) if found != cluster => {
                Err(DataDirError::OtherCluster { path: self.path.clone(), found, expected: cluster })
            }
            _ => Ok(()),
        }
    }

    /// The directory of the write-ahead log.
    pub fn wal_dir(&self) -> PathBuf {
        self.path.join(WAL)
    }
}

/// Whether the data directory at `path` is on a read-only file system. This opens or creates the lock file for writing, because some file
/// systems, such as ext4, do not report that they have become read-only after an error.
pub fn is_read_only(path: &Path) -> bool {
    let tried = File::options().write(true).create(true).truncate(false).open(path.join(LOCK));
    tried.is_err_and(|error| error.kind() == io::ErrorKind::ReadOnlyFilesystem)
}

/// The inode of the lock file, which differs in a copy of the data directory at `path`.
pub(crate) fn lock_inode(path: &Path) -> io::Result<u64> {
    Ok(fs::metadata(path.join(LOCK))?.ino())
}

/// Initializes a new directory, writing the version last.
fn create(path: &Path, mut random: impl FnMut() -> u64) -> Result<Identity, DataDirError> {
    let failed = |source| DataDirError::io(path, source);
    create_dir(&path.join(WAL)).map_err(failed)?;
    let identity = Identity::fresh(InstanceId(random()));
    identity.write(path)?;
    // It may join a cluster that is not finalized yet, and be rolled back with it.
    write_format(path, ClusterVersion::V1)?;
    Ok(identity)
}

/// The newest cluster version whose data the directory at `path` may hold.
///
/// # Errors
/// See [`DataDirError`].
pub fn format_of(path: &Path) -> Result<ClusterVersion, DataDirError> {
    Ok(read_format(path)?.and_then(|format| format.try_into().ok()).unwrap_or_default())
}

/// Durably records that the directory at `path` may hold data of `version`. Releases that do not support it refuse the directory
/// from then on. The caller holds the directory's lock, and makes one call at a time.
///
/// # Errors
/// See [`DataDirError`].
pub fn raise_format(path: &Path, version: ClusterVersion) -> Result<(), DataDirError> {
    if format_of(path)? < version { write_format(path, version) } else { Ok(()) }
}

fn write_format(path: &Path, version: ClusterVersion) -> Result<(), DataDirError> {
    replace(path, VERSION, format!("{VERSION_PREFIX}{version}\n").as_bytes())
        .map_err(|source| DataDirError::io(path, source))
}

/// The directory's format; none if its creation was never completed.
fn read_format(path: &Path) -> Result<Option<u32>, DataDirError> {
    let Some(text) = read_control_file(path, VERSION)? else { return Ok(None) };
    let format = text.strip_prefix(VERSION_PREFIX).and_then(|number| number.trim_end().parse().ok());
    // Zero was never written.
    match format.filter(|format| *format > 0) {
        Some(found) if found > FORMAT => {
            Err(DataDirError::NewerFormat { path: path.into(), found, known: FORMAT })
        }
        Some(found) => Ok(Some(found)),
        None => Err(DataDirError::corrupt(path.join(VERSION), format!("it contains {text:?}"))),
    }
}

/// Refuses a directory without a version if it contains more than an interrupted creation would leave.
fn refuse_foreign_files(path: &Path) -> Result<(), DataDirError> {
    let failed = |source| DataDirError::io(path, source);
    for entry in fs::read_dir(path).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let temporary = [VERSION, IDENTITY].map(temporary_name).contains(&name);
        let known = match name.as_str() {
            LOCK | IDENTITY | LOST_AND_FOUND => true,
            WAL => fs::read_dir(entry.path()).map_err(failed)?.next().is_none(),
            _ => temporary,
        };
        if !known {
            let path = path.to_path_buf();
            return Err(DataDirError::Foreign { path, found: name });
        }
    }
    Ok(())
}

/// Takes the lock. It is tied to the file handle, so it is released when the process exits.
fn acquire(path: &Path) -> Result<File, DataDirError> {
    let failed = |source| DataDirError::io(path, source);
    let lock = File::options()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(path.join(LOCK))
        .map_err(failed)?;
    match rustix::fs::flock(&lock, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => {}
        Err(Errno::WOULDBLOCK) => {
            let mut holder = String::new();
            // The process ID only improves the error message, so a failed read is ignored.
            let _ = (&lock).take(CONTROL_FILE_BYTES_MAX).read_to_string(&mut holder);
            return Err(DataDirError::InUse { path: path.into(), process: holder.trim().parse().ok() });
        }
        Err(error) => return Err(failed(error.into())),
    }
    lock.set_len(0).map_err(failed)?;
    writeln!(&lock, "{}", std::process::id()).map_err(failed)?;
    Ok(lock)
}

/// Creates a directory that only its owner can access, and its parents with default permissions. An existing one is left unchanged.
fn create_dir(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    let parent = match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    };
    fs::create_dir_all(parent)?;
    match DirBuilder::new().mode(OWNER_ONLY).create(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && path.is_dir() => Ok(()),
        Err(error) => Err(error),
        Ok(()) => File::open(parent)?.sync_all(),
    }
}

/// Removes the group's and others' permissions from the directory.
fn restrict(path: &Path) -> io::Result<()> {
    let mode = fs::metadata(path)?.permissions().mode();
    if mode & 0o077 == 0 {
        return Ok(());
    }
    match fs::set_permissions(path, Permissions::from_mode(OWNER_ONLY)) {
        // The root of a mounted volume often belongs to another user, who has chosen its permissions.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            tracing::warn!(path = %path.display(), "the data directory is accessible to other users");
            Ok(())
        }
        result => result,
    }
}

/// Reads a small text file; none if it is not there.
pub(crate) fn read_control_file(path: &Path, name: &str) -> Result<Option<String>, DataDirError> {
    let file = match File::open(path.join(name)) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(DataDirError::io(path, error)),
    };
    let mut bytes = Vec::new();
    file.take(CONTROL_FILE_BYTES_MAX + 1)
        .read_to_end(&mut bytes)
        .map_err(|source| DataDirError::io(path, source))?;
    if bytes.len() as u64 > CONTROL_FILE_BYTES_MAX {
        return Err(DataDirError::corrupt(path.join(name), "it is too long"));
    }
    String::from_utf8(bytes).map(Some).map_err(|_| DataDirError::corrupt(path.join(name), "it is not text"))
}

/// Replaces a small file atomically. The new contents are durable on return.
pub(crate) fn replace(path: &Path, name: &str, content: &[u8]) -> io::Result<()> {
    let temporary = path.join(temporary_name(name));
    let mut file = File::create(&temporary)?;
    file.write_all(content)?;
    file.sync_all()?;
    fs::rename(&temporary, path.join(name))?;
    File::open(path)?.sync_all()
}

fn temporary_name(name: &str) -> String {
    format!("{name}.tmp")
}
