//! Opens the storage engine of a data directory, after migrating what earlier releases have written there. No other
//! module knows their engines, their checkpoint formats or their log.
//!
//! The file `CHECKPOINTS` says where the checkpoints are. Earlier releases refuse the texts that this one writes.
//!
//! ```text
//! plan the log ▶ mark as migrating ▶ move or copy the runs ▶ copy the metas ▶ convert the log ▶ mark as current
//! ```
//!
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
use crate::engine::{Engine, EngineError, MemoryEngine, SledEngine};
use crate::fault::reach;
use crate::wal::{Record, Wal, WalOptions};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};
use trandb_cluster::PartitionId;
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
            (Layout::None, _) => {
                self.convert_log(self.plan_log(&BTreeMap::new())?)?;
                if kind == EngineKind::Memory {
                    return Ok(Arc::new(MemoryEngine::new()));
                }
                self.mark(CURRENT)?;
                Arc::new(SledEngine::open(dir, self.cipher.clone())?)
            }
            (_, EngineKind::Memory) => return Err(MigrationError::Volatile(dir.into())),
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
                return Ok(Layout::Current);
            }
            // The first releases had no marker.
            for old in Old::ALL {
                if self.has_files(old.dir())? {
                    return Ok(Layout::Old(old));
                }
            }
            return Ok(Layout::None);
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

    fn migrate(&self, from: Old) -> Result<SledEngine, MigrationError> {
        let (dir, guard) = (self.directory.path(), Guard::new(from.name()));
        let old = self.open_old(from)?;
        let valid = old
            .as_ref()
            .map_or(Ok(BTreeMap::new()), |old| guard.call("read old checkpoints", || old.valid()))?;
        let log = self.plan_log(&valid)?;

        tracing::info!(from = from.name(), "migrating the data directory of an earlier release");
        self.mark(&format!("{MIGRATING}{}", from.name()))?;
        reach("migration-marked");
        self.move_run_files(from).map_err(|error| self.failed(error))?;
        let new = SledEngine::open(dir, self.cipher.clone())?;
        if let Some(old) = &old {
            guard.call("migrate checkpoints", || {
                let listed = checkpoints::listed_runs(&valid)?;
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

    /// Moves the runs that are files already.
    fn move_run_files(&self, from: Old) -> io::Result<()> {
        let (dir, old_dir) = (self.directory.path(), self.directory.path().join(from.dir()));
        if old_dir.join(RUNS_DIR).try_exists()? {
            fs::rename(old_dir.join(RUNS_DIR), dir.join(RUNS_DIR))?;
            RealDisk.sync_dir(dir)?;
            RealDisk.sync_dir(&old_dir)?;
            reach("migration-runs-moved");
        }
        Ok(())
    }

    /// None unless openraft has written the log.
    fn plan_log(
        &self,
        valid: &BTreeMap<PartitionId, OldCheckpoint>,
    ) -> Result<Option<LogPlan>, MigrationError> {
        let dir = self.directory.wal_dir();
        // Opening a missing log would create one, and hide its loss.
        let is_empty = is_empty(&dir).map_err(|error| self.failed(error))?;
        if is_empty || datadir::format_of(self.directory.path())? > ClusterVersion::V2 {
            return Ok(None);
        }
        let (log, recovered) = Wal::open(Arc::new(RealDisk), &dir, self.wal)?;
        let batches = openraft::plan(&recovered.groups, &log.reader(), |id| {
            let meta = valid.get(&id).map(OldCheckpoint::meta).transpose();
            Ok(meta.map_err(|fault| fault.of(id).into_error("read"))?.map(|mut meta| meta.position().clone()))
        })?;
        Ok((!batches.is_empty()).then_some((log, batches)))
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
