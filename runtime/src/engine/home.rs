//! Tracks which engine holds a data directory's checkpoints, and converts them between engines.
//!
//! ```text
//! CHECKPOINTS         the marker: names the active engine and, if there is one, an engine whose leftovers may be removed
//! engine/             sled's files
//! engine-fjall/       fjall's files
//! engine.converting/  the target engine's files, during a conversion
//! ```
//!
//! A conversion copies every partition, and then activates the copy atomically:
//!
//! ```text
//! mark the target as left over ▶ clear it ▶ copy ▶ reopen the copy and verify ▶ move it into place ▶ mark it as active
//!                                                                          ▶ remove the old engine ▶ update the marker
//! ```
//!
//! Until the copy is active, the old engine stays active and unchanged. An interrupted copy is removed, and is restarted unless the old
//! engine is requested. After the activation, the remains of the old engine are removed.
//!
//! A directory without `CHECKPOINTS` uses sled if it has any sled files, and is new otherwise. If no engine is requested, a new directory
//! gets [`EngineKind::default`], and an existing one keeps its engine, so a change of the default converts nothing.
//!
//! # Caveats
//! A conversion needs disk space for both copies.

use super::conversion::{self, Conversion};
use super::{Engine, EngineError, FjallEngine, FjallOptions, MemoryEngine, SledEngine, SledOptions, files};
use crate::config::EngineKind;
use crate::datadir::{DataDir, DataDirError, read_control_file, replace};
use futures_util::future::BoxFuture;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

/// The file that names the active engine.
const MARKER_FILE: &str = "CHECKPOINTS";
/// The prefix of the marker's line that names an engine with leftover checkpoints.
const LEFT_OVER: &str = "left over: ";

/// The directory of the copy until it is moved into place.
const CONVERTING: &str = "engine.converting";

/// Why the engine of a data directory cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum HomeError {
    /// The engine failed.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// The file that names the active engine cannot be read, written or parsed.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The memory engine is configured, but the directory has on-disk checkpoints, without which its data is incomplete.
    #[error(
        "the data directory {} keeps its checkpoints in {found}, which storage.engine = \"memory\" cannot read",
        path.display()
    )]
    Volatile {
        /// The directory.
        path: PathBuf,
        /// The engine that holds them.
        found: EngineKind,
    },
    /// The directory has checkpoints of a second engine, which are not the leftovers of a conversion.
    #[error(
        "the data directory {} keeps its checkpoints in {counts}, but also has {other_engine} checkpoints in {}: remove the obsolete ones",
        path.display(),
        place.display()
    )]
    Both {
        /// The directory.
        path: PathBuf,
        /// The active engine.
        counts: EngineKind,
        /// The unexpected engine.
        other_engine: EngineKind,
        /// The unexpected engine's directory.
        place: PathBuf,
    },
    /// The copy differs from its source.
    #[error("the checkpoints of {partition} failed verification after being copied from {from} to {to}")]
    Differs {
        /// The affected partition.
        partition: trandb_cluster::PartitionId,
        /// The source engine, which stays active.
        from: EngineKind,
        /// The engine that they were copied to.
        to: EngineKind,
    },
    /// The thread that opens the engine could not be started, or panicked.
    #[error("the storage engine could not be opened on a thread of its own: {0}")]
    Thread(io::Error),
}

impl HomeError {
    /// The exit code of a node that cannot start because of it.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Engine(error) => error.exit_code(),
            Self::DataDir(error) => error.exit_code(),
            Self::Volatile { .. } | Self::Both { .. } => 78,
            Self::Differs { .. } => 65,
            Self::Thread(_) => 74,
        }
    }
}

/// A callback that receives the progress of a conversion.
pub type ProgressCallback = Arc<dyn Fn(&Conversion) + Send + Sync>;

type OpenedEngine = (DataDir, Arc<dyn Engine>);

/// Runs [`open`] for `directory` on a separate thread, with a cache of at most `cache_bytes`. The thread owns the directory, so that it
/// stays locked even if the caller is cancelled.
///
/// # Errors
/// As [`open`].
#[allow(clippy::disallowed_methods, reason = "the simulation opens no on-disk engine")]
pub fn open_in_background(
    directory: DataDir,
    kind: Option<EngineKind>,
    cache_bytes: Option<u64>,
    on_progress: ProgressCallback,
) -> BoxFuture<'static, Result<OpenedEngine, HomeError>> {
    Box::pin(async move {
        let (reply, opened) = tokio::sync::oneshot::channel();
        let thread = std::thread::Builder::new().name("trandb-open".into());
        let open = move || {
            let opened = open_watched(directory.path(), kind, cache_bytes, &*on_progress, &mut |_| ());
            // The caller may have been cancelled.
            let _ = reply.send(opened.map(|engine| (directory, engine)));
        };
        thread.spawn(open).map_err(HomeError::Thread)?;
        opened.await.map_err(|_| HomeError::Thread(io::Error::other("it panicked")))?
    })
}

/// Opens the engine `kind` in the data directory `dir`. A directory that uses another engine is converted first. Without a `kind`, the
/// directory keeps its engine.
///
/// # Errors
/// See [`HomeError`]. The directory's existing checkpoints remain valid.
pub fn open(
    dir: &Path,
    kind: Option<EngineKind>,
    on_progress: &dyn Fn(&Conversion),
) -> Result<Arc<dyn Engine>, HomeError> {
    open_watched(dir, kind, None, on_progress, &mut |_| ())
}

/// A step after which a conversion may be interrupted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Marked,
    Cleared,
    PartitionCopied,
    Compared,
    InPlace,
    Activated,
    OldRemoved,
}

pub(super) fn open_watched(
    dir: &Path,
    kind: Option<EngineKind>,
    cache_bytes: Option<u64>,
    on_progress: &dyn Fn(&Conversion),
    at: &mut dyn FnMut(Step),
) -> Result<Arc<dyn Engine>, HomeError> {
    let home = Home { dir, cache_bytes: cache_bytes.unwrap_or(u64::MAX) };
    let Some(marker) = home.marker()? else {
        let kind = kind.unwrap_or_default();
        if kind == EngineKind::Memory {
            return Ok(Arc::new(MemoryEngine::new()));
        }
        // The marker is written before any of the engine's files exist.
        home.write(Marker { active: kind, left_over: None })?;
        return home.open_at(kind, &home.place(kind));
    };
    let kind = kind.unwrap_or(marker.active);
    if kind == EngineKind::Memory {
        return Err(HomeError::Volatile { path: dir.into(), found: marker.active });
    }
    home.reject_unexpected_engines(marker)?;
    if marker.active != kind {
        home.convert(marker.active, kind, on_progress, at)?;
    } else if let Some(left_over) = marker.left_over {
        home.remove(left_over)?;
        home.write(Marker { active: kind, left_over: None })?;
    }
    home.open_at(kind, &home.place(kind))
}

/// The contents of [`MARKER_FILE`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Marker {
    active: EngineKind,
    left_over: Option<EngineKind>,
}

struct Home<'a> {
    dir: &'a Path,
    /// The upper bound of an engine's cache, which applies if its default is larger.
    cache_bytes: u64,
}

impl Home<'_> {
    fn place(&self, kind: EngineKind) -> PathBuf {
        self.dir.join(match kind {
            EngineKind::Fjall => "engine-fjall",
            EngineKind::Sled | EngineKind::Memory => "engine",
        })
    }

    /// Reads the marker. Returns `None` for a new directory.
    fn marker(&self) -> Result<Option<Marker>, HomeError> {
        if let Some(text) = read_control_file(self.dir, MARKER_FILE)? {
            let malformed =
                || DataDirError::corrupt(self.dir.join(MARKER_FILE), format!("it contains {text:?}"));
            return Ok(Some(parse(&text).ok_or_else(malformed)?));
        }
        let sled = !self.is_empty(EngineKind::Sled)?;
        if sled {
            // The directory is from a release that had only sled.
            self.write(Marker { active: EngineKind::Sled, left_over: None })?;
        }
        Ok(sled.then_some(Marker { active: EngineKind::Sled, left_over: None }))
    }

    fn write(&self, marker: Marker) -> Result<(), HomeError> {
        let left_over = marker.left_over.map_or(String::new(), |kind| format!("{LEFT_OVER}{kind}\n"));
        let text = format!("{}\n{left_over}", marker.active);
        replace(self.dir, MARKER_FILE, text.as_bytes()).map_err(|error| self.failed(error))
    }

    fn reject_unexpected_engines(&self, marker: Marker) -> Result<(), HomeError> {
        for kind in [EngineKind::Sled, EngineKind::Fjall] {
            let known = kind == marker.active || Some(kind) == marker.left_over;
            if !known && !self.is_empty(kind)? {
                let (path, place) = (self.dir.to_owned(), self.place(kind));
                return Err(HomeError::Both { path, counts: marker.active, other_engine: kind, place });
            }
        }
        Ok(())
    }

    fn is_empty(&self, kind: EngineKind) -> Result<bool, HomeError> {
        files::is_empty(&self.place(kind)).map_err(|error| self.failed(error))
    }

    /// Removes the remains of that engine's checkpoints, and of an unfinished copy.
    fn remove(&self, kind: EngineKind) -> Result<(), HomeError> {
        let copy = self.dir.join(CONVERTING);
        let remove = || {
            files::remove_all(&files::staging_path(&copy))?;
            files::remove_all(&copy)?;
            files::remove_all(&self.place(kind))?;
            files::sync_dir(self.dir)
        };
        remove().map_err(|error| self.failed(error))
    }

    fn convert(
        &self,
        from: EngineKind,
        to: EngineKind,
        on_progress: &dyn Fn(&Conversion),
        at: &mut dyn FnMut(Step),
    ) -> Result<(), HomeError> {
        tracing::info!(%from, %to, "copying the checkpoints to another storage engine");
        self.write(Marker { active: from, left_over: Some(to) })?;
        at(Step::Marked);
        self.remove(to)?;
        at(Step::Cleared);
        let copy = self.dir.join(CONVERTING);
        {
            let source = self.open_at(from, &self.place(from))?;
            let mut sums = Vec::new();
            let run_sums;
            {
                let target = self.open_at(to, &copy)?;
                // The commits below make them durable.
                run_sums = conversion::copy_runs(&*source.clone().runs(), &*target.clone().runs())?;
                let mut conversion = Conversion::new(from, to, source.partitions()?.len());
                for partition in source.partitions()? {
                    let sum = conversion::copy(&*source, &*target, partition, &mut conversion, on_progress)?;
                    sums.push((partition, sum));
                    at(Step::PartitionCopied);
                }
            }
            // Reopen the copy, so that the verification reads from its files.
            let target = self.open_at(to, &copy)?;
            for (partition, sum) in sums {
                if conversion::sum(&*target, partition)? != sum {
                    return Err(HomeError::Differs { partition, from, to });
                }
            }
            for (id, sum) in run_sums {
                if conversion::read_run(&*target.clone().runs(), id, &mut |_| Ok(()))? != sum {
                    let what = format!("run {id} failed verification after being copied from {from} to {to}");
                    return Err(EngineError::Corrupt { partition: None, what }.into());
                }
            }
        }
        at(Step::Compared);
        let in_place = || {
            files::sync_all_below(&copy)?;
            fs::rename(&copy, self.place(to))?;
            files::sync_dir(self.dir)
        };
        in_place().map_err(|error| self.failed(error))?;
        at(Step::InPlace);
        self.write(Marker { active: to, left_over: Some(from) })?;
        at(Step::Activated);
        self.remove(from)?;
        at(Step::OldRemoved);
        self.write(Marker { active: to, left_over: None })?;
        tracing::info!(%from, %to, "checkpoints copied to the new storage engine");
        Ok(())
    }

    fn open_at(&self, kind: EngineKind, place: &Path) -> Result<Arc<dyn Engine>, HomeError> {
        let within = |default: u64| default.min(self.cache_bytes);
        Ok(match kind {
            EngineKind::Sled => {
                let cache_bytes = within(SledOptions::default().cache_bytes);
                Arc::new(SledEngine::open(place, SledOptions { cache_bytes })?)
            }
            EngineKind::Fjall => {
                let cache_bytes = within(FjallOptions::default().cache_bytes);
                Arc::new(FjallEngine::open(place, FjallOptions { cache_bytes })?)
            }
            EngineKind::Memory => Arc::new(MemoryEngine::new()),
        })
    }

    fn failed(&self, error: io::Error) -> HomeError {
        DataDirError::io(self.dir, error).into()
    }
}

fn parse(text: &str) -> Option<Marker> {
    let on_disk =
        |name: &str| [EngineKind::Sled, EngineKind::Fjall].into_iter().find(|kind| kind.to_string() == name);
    let mut lines = text.lines();
    let active = on_disk(lines.next()?)?;
    let left_over = match lines.next() {
        Some(line) => Some(on_disk(line.strip_prefix(LEFT_OVER)?)?),
        None => None,
    };
    (lines.next().is_none() && left_over != Some(active)).then_some(Marker { active, left_over })
}
