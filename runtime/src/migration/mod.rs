//! Opens the storage engine of a data directory, after migrating what earlier releases have written there. No other
//! module knows their engines, their checkpoint formats or their log.
//!
//! The file `CHECKPOINTS` says where the checkpoints are. Earlier releases refuse the texts that this one writes.
//!
//! ```text
//! check and plan ▶ mark as migrating ▶ move or copy the runs ▶ copy the metas ▶ convert the log ▶ mark as current
//! ```
//!
//! An incomplete directory is refused before its first change, so that it opens once the missing files are put back.
//! The old engine is only read, so the next start repeats an interrupted migration. The node [removes
//! it](remove_old_engines) once it has found the new checkpoints complete.
//!
//! # Caveats
//! Runs that an old sled database holds need disk space for their copies.

mod checkpoints;
mod error;
mod fjall;
mod old;
mod openraft;
mod sled;
#[cfg(test)]
mod tests;

pub use error::MigrationError;

use self::fjall::Fjall;
use self::old::{OldCheckpoint, OldCheckpoints, OldEngine};
use crate::cipher::Cipher;
use crate::config::EngineKind;
use crate::datadir::{self, DataDir, DataDirError, read_control_file, replace};
use crate::disk::{Disk, RealDisk};
use crate::engine::guard::{Fault, Guard};
use crate::engine::sled::{RUNS_DIR, SLED_DIR, open_db};
use crate::engine::{Engine, EngineError, MemoryEngine, SledEngine, Tables};
use crate::fault::reach;
use crate::wal::{Record, Wal, WalOptions};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};
use trandb_cluster::PartitionId;
use trandb_cluster::run::{RunInfo, Tier};
use trandb_cluster::stored::earlier::FOUNDING;
use trandb_cluster::version::ClusterVersion;

const MARKER: &str = "CHECKPOINTS";

/// The marker's texts. An earlier release shows them in its error.
const CURRENT: &str = "sled and run files, which need TranDB 0.1.5 or later";
const MIGRATING: &str = "being migrated by TranDB 0.1.5 or later, from ";

/// The directories of old engines, and of their unfinished copies.
const OLD_DIRS: [&str; 5] = [
    Old::Sled.dir(),
    Old::Fjall.dir(),
    "engine-fjall.making",
    "engine.converting",
    "engine.converting.making",
];

/// An engine of earlier releases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Old {
    Sled,
    Fjall,
}

impl Old {
    const ALL: [Self; 2] = [Self::Sled, Self::Fjall];

    fn name(self) -> &'static str {
        match self {
            Self::Sled => "sled",
            Self::Fjall => "fjall",
        }
    }

    const fn dir(self) -> &'static str {
        match self {
            Self::Sled => "engine",
            Self::Fjall => "engine-fjall",
        }
    }
}

/// Where a data directory has its checkpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Layout {
    /// The directory is new, or was used with the memory engine.
    None,
    Old(Old),
    Migrating(Old),
    /// The current engine is there, but the marker was deleted.
    Unmarked,
    Current,
}

/// An open log, and the batches that convert it.
type LogPlan = (Wal, Vec<Vec<Record>>);

type Opened = (DataDir, Arc<dyn Engine>);

/// Opens the engine on a separate thread. The thread owns the directory, so that it stays locked even if the caller is
/// cancelled.
///
/// # Errors
/// See [`MigrationError`].
#[allow(clippy::disallowed_methods, reason = "the simulation opens no on-disk engine")]
pub async fn open_engine(
    directory: DataDir,
    kind: EngineKind,
    cipher: Option<Arc<Cipher>>,
    wal: WalOptions,
) -> Result<Opened, MigrationError> {
    let (reply, opened) = tokio::sync::oneshot::channel();
    let open = move || {
        let engine = Migration { directory: &directory, cipher, wal }.open(kind);
        // The caller may have been cancelled.
        let _ = reply.send(engine.map(|engine| (directory, engine)));
    };
    let thread = std::thread::Builder::new().name("trandb-open".into()).spawn(open);
    thread.map_err(|error| EngineError::Io { action: "start a thread", error })?;
    opened.await.map_err(|_| EngineError::failed("opening it panicked"))?
}

/// Deletes the old engines of a directory that [`open_engine`] has opened.
///
/// # Errors
/// When the disk is read-only or fails.
pub fn remove_old_engines(directory: &DataDir) -> Result<(), DataDirError> {
    let remove = |name| {
        let path = directory.path().join(name);
        if path.try_exists()? { fs::remove_dir_all(path) } else { Ok(()) }
    };
    OLD_DIRS.into_iter().try_for_each(remove).map_err(|error| DataDirError::io(directory.path(), error))
}

struct Migration<'a> {
    directory: &'a DataDir,
    cipher: Option<Arc<Cipher>>,
    wal: WalOptions,
}

impl Migration<'_> {
    fn open(&self, kind: EngineKind) -> Result<Arc<dyn Engine>, MigrationError> {
        let (dir, layout) = (self.directory.path(), self.layout()?);
        Ok(match (layout, kind) {
            (Layout::None, EngineKind::Memory) if datadir::format_of(dir)? > ClusterVersion::V2 => {
                Arc::new(MemoryEngine::new())
            }
            (Layout::None, _) => {
                self.convert_log(self.plan_log(&BTreeMap::new())?)?;
                if kind == EngineKind::Memory {
                    return Ok(Arc::new(MemoryEngine::new()));
                }
                self.mark(CURRENT)?;
                Arc::new(SledEngine::open(dir, self.cipher.clone())?)
            }
            (_, EngineKind::Memory) => return Err(MigrationError::Volatile(dir.into())),
            (Layout::Unmarked, _) if self.old_engine()?.is_some() => {
                return Err(MigrationError::Mixed(dir.into()));
            }
            (Layout::Unmarked, _) => {
                self.mark(CURRENT)?;
                Arc::new(SledEngine::open(dir, self.cipher.clone())?)
            }
            (Layout::Current, _) => Arc::new(SledEngine::open(dir, self.cipher.clone())?),
            (Layout::Old(_), _) if self.has_files(SLED_DIR)? || self.has_files(RUNS_DIR)? => {
                return Err(MigrationError::Mixed(dir.into()));
            }
            (Layout::Old(from) | Layout::Migrating(from), _) => Arc::new(self.migrate(from)?),
        })
    }

    fn layout(&self) -> Result<Layout, DataDirError> {
        let dir = self.directory.path();
        let Some(text) = read_control_file(dir, MARKER)? else {
            if self.has_files(SLED_DIR)? {
                return Ok(Layout::Unmarked);
            }
            // The first releases had no marker.
            return Ok(self.old_engine()?.map_or(Layout::None, Layout::Old));
        };
        let named = |name: &str| Old::ALL.into_iter().find(|old| old.name() == name);
        let layout = match text.lines().next().unwrap_or_default() {
            CURRENT => Some(Layout::Current),
            line => line
                .strip_prefix(MIGRATING)
                .and_then(named)
                .map(Layout::Migrating)
                .or(named(line).map(Layout::Old)),
        };
        layout.ok_or_else(|| DataDirError::corrupt(dir.join(MARKER), format!("it contains {text:?}")))
    }

    fn old_engine(&self) -> Result<Option<Old>, DataDirError> {
        for old in Old::ALL {
            if self.has_files(old.dir())? {
                return Ok(Some(old));
            }
        }
        Ok(None)
    }

    fn migrate(&self, from: Old) -> Result<SledEngine, MigrationError> {
        let (dir, guard) = (self.directory.path(), Guard::new(from.name()));
        let old = self.open_old(from)?;
        let valid = old
            .as_ref()
            .map_or(Ok(BTreeMap::new()), |old| guard.call("read old checkpoints", || old.valid()))?;
        let listed = checkpoints::listed_runs(&valid).map_err(|fault| fault.into_error("read"))?;
        if from == Old::Fjall {
            self.require_run_files(&listed)?;
        }
        let log = self.plan_log(&valid)?;

        tracing::info!(from = from.name(), "migrating the data directory of an earlier release");
        self.mark(&format!("{MIGRATING}{}", from.name()))?;
        reach("migration-marked");
        self.move_run_files(from).map_err(|error| self.failed(error))?;
        let new = SledEngine::open(dir, self.cipher.clone())?;
        if let Some(old) = &old {
            guard.call("migrate checkpoints", || {
                if from == Old::Sled {
                    checkpoints::copy_runs(old, &listed, &*new.runs())?;
                    // A process that was killed may have written a whole file without syncing it.
                    sync_files(&dir.join(RUNS_DIR)).map_err(Fault::Io)?;
                }
                checkpoints::copy_metas(old, &valid, &listed, &new)
            })?;
        }
        reach("migration-copied");
        self.convert_log(log)?;
        self.mark(CURRENT)?;
        reach("migration-finished");
        tracing::info!("the data directory is migrated");
        Ok(new)
    }

    /// None if the earlier release stopped before it had created its engine.
    fn open_old(&self, from: Old) -> Result<Option<OldCheckpoints>, MigrationError> {
        let dir = self.directory.path().join(from.dir());
        let engine: Box<dyn OldEngine> = match from {
            _ if !self.has_files(from.dir())? => return Ok(None),
            Old::Sled => Box::new(open_db(&dir)?),
            Old::Fjall => Box::new(Fjall::open(&dir).map_err(|fault| fault.into_error("open"))?),
        };
        Ok(Some(OldCheckpoints { engine, cipher: self.cipher.clone() }))
    }

    /// Checks that the warm runs are in fjall's directory, or have been moved.
    fn require_run_files(&self, listed: &[RunInfo]) -> Result<(), DataDirError> {
        let dir = self.directory.path();
        let [old, new] = [dir.join(Old::Fjall.dir()), dir.into()].map(|dir| Tables::new(dir.join(RUNS_DIR)));
        let mut ids = listed.iter().filter(|run| run.tier == Tier::Warm).map(RunInfo::file);
        match ids.find(|&id| !old.path(id).exists() && !new.path(id).exists()) {
            Some(id) => Err(DataDirError::corrupt(old.path(id), "the file is missing")),
            None => Ok(()),
        }
    }

    /// Moves the runs that are files already.
    fn move_run_files(&self, from: Old) -> io::Result<()> {
        let (dir, old_dir) = (self.directory.path(), self.directory.path().join(from.dir()));
        let (old, new) = (old_dir.join(RUNS_DIR), dir.join(RUNS_DIR));
        if old.try_exists()? {
            // A relative link would dangle in its new place.
            let moved =
                if old.is_symlink() { Err(io::Error::other("it is a link")) } else { fs::rename(&old, &new) };
            moved.map_err(|error| {
                let (old, new) = (old.display(), new.display());
                io::Error::new(
                    error.kind(),
                    format!("cannot move {old} ({error}): move it to {new}, and start again"),
                )
            })?;
            RealDisk.sync_dir(dir)?;
            RealDisk.sync_dir(&old_dir)?;
            reach("migration-runs-moved");
        }
        Ok(())
    }

    /// Checks that the log continues the checkpoints. None unless openraft has written the log.
    fn plan_log(
        &self,
        valid: &BTreeMap<PartitionId, OldCheckpoint>,
    ) -> Result<Option<LogPlan>, MigrationError> {
        let dir = self.directory.wal_dir();
        // Opening a missing log would create one, and hide its loss.
        if is_empty(&dir).map_err(|error| self.failed(error))? {
            return match self.directory.identity().cluster {
                Some(_) => Err(DataDirError::corrupt(dir, "no segment is left").into()),
                None => Ok(None),
            };
        }
        let position = |id| {
            let meta = valid.get(&id).map(OldCheckpoint::meta).transpose();
            Ok(meta.map_err(|fault| fault.of(id).into_error("read"))?.map(|mut meta| meta.position().clone()))
        };
        let (log, recovered) = Wal::open(Arc::new(RealDisk), &dir, self.wal)?;
        if datadir::format_of(self.directory.path())? <= ClusterVersion::V2 {
            let batches = openraft::plan(&recovered.groups, &log.reader(), position)?;
            if !batches.is_empty() {
                return Ok(Some((log, batches)));
            }
        }
        for (&id, group) in &recovered.groups {
            if let Some((purged, _)) = group.purged
                && purged > position(id)?.map_or(0, |at| at.id.index).max(FOUNDING.index)
            {
                return Err(MigrationError::Damaged(
                    id,
                    format!("the storage engine lost a checkpoint up to index {purged}"),
                ));
            }
        }
        Ok(None)
    }

    fn convert_log(&self, plan: Option<LogPlan>) -> Result<(), MigrationError> {
        let Some((mut log, batches)) = plan else { return Ok(()) };
        // The releases that wrote the log would take a converted one for a damaged one.
        datadir::raise_format(self.directory.path(), ClusterVersion::V2)?;
        for batch in batches {
            log.write(&batch)?;
            reach("migration-group-converted");
        }
        Ok(())
    }

    fn mark(&self, text: &str) -> Result<(), DataDirError> {
        replace(self.directory.path(), MARKER, format!("{text}\n").as_bytes())
            .map_err(|error| self.failed(error))
    }

    fn has_files(&self, name: &str) -> Result<bool, DataDirError> {
        Ok(!is_empty(&self.directory.path().join(name)).map_err(|error| self.failed(error))?)
    }

    fn failed(&self, error: io::Error) -> DataDirError {
        DataDirError::io(self.directory.path(), error)
    }
}

fn is_empty(dir: &Path) -> io::Result<bool> {
    Ok(!dir.try_exists()? || fs::read_dir(dir)?.next().is_none())
}

fn sync_files(dir: &Path) -> io::Result<()> {
    if is_empty(dir)? {
        return Ok(());
    }
    fs::read_dir(dir)?.try_for_each(|entry| fs::File::open(entry?.path())?.sync_all())?;
    RealDisk.sync_dir(dir)
}
