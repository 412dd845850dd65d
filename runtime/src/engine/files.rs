//! Operations on whole engine directories.
//!
//! fjall creates a database in place. It cannot open one that a crash left half created, or one that lost directory entries in a power
//! failure. A database is therefore created in a staging directory, fully synced, and renamed into place atomically. A database in its
//! final location was complete once, so any missing file indicates corruption.

use super::guard::Fault;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// The files that every database has. fjall recreates missing ones, which yields an empty keyspace list, and then deletes all keyspaces
/// that are not on that list.
const REQUIRED_FILES: [&str; 4] = ["version", "lock", "keyspaces/0/current", "keyspaces/1/current"];

/// The extension of a database's staging directory.
const STAGING_EXTENSION: &str = "making";

/// Whether `dir` is missing or empty.
pub(super) fn is_empty(dir: &Path) -> io::Result<bool> {
    match fs::read_dir(dir) {
        Ok(mut entries) => Ok(entries.next().is_none()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
        Err(error) => Err(error),
    }
}

/// The staging directory for the database at `dir`.
pub(super) fn staging_path(dir: &Path) -> PathBuf {
    dir.with_added_extension(STAGING_EXTENSION)
}

/// Returns [`staging_path`], after removing the remains of an interrupted attempt.
pub(super) fn begin(dir: &Path) -> io::Result<PathBuf> {
    let staging = staging_path(dir);
    remove_all(&staging)?;
    Ok(staging)
}

/// Removes a directory recursively, if it exists.
pub(super) fn remove_all(dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        done => done,
    }
}

/// Durably moves a staging directory to its final location.
pub(super) fn finish(staging: &Path, dir: &Path) -> io::Result<()> {
    sync_all_below(staging)?;
    fs::rename(staging, dir)?;
    match dir.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => sync_dir(parent),
        _ => sync_dir(Path::new(".")),
    }
}

/// Rejects a database that lacks a required file, because fjall would reinitialize it as empty.
pub(super) fn check(dir: &Path) -> Result<(), Fault> {
    for name in REQUIRED_FILES {
        if !dir.join(name).try_exists().map_err(Fault::Io)? {
            return Err(Fault::Corrupt(format!("{} is missing", dir.join(name).display())));
        }
    }
    Ok(())
}

/// Makes a directory's entries durable.
pub(super) fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// Makes all files and directory entries below a directory durable.
pub(super) fn sync_all_below(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            sync_all_below(&entry.path())?;
        } else {
            File::open(entry.path())?.sync_all()?;
        }
    }
    sync_dir(dir)
}
