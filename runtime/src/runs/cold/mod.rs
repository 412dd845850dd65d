//! The cold tier. It lies outside the data directory, so every copy of a data directory refers to the same runs.
//!
//! A node adds and deletes runs only in a subdirectory that it can prove to own ([`claim`]). Otherwise it first *forks*: it creates a new
//! subdirectory with hard links to its runs, and leaves the old one as it is.
//!
//! The *ownerless* subdirectory is named after the instance. While the data directory's version predates owners, a node
//! stays there, and deletes only the runs that the same process has written. It forks when the upgrade is finalized.
//!
//! **Caveat:** the owner cannot know of copies, and deletes runs that they may list. Such a copy then refuses to start.

mod claim;
#[cfg(test)]
mod tests;

use crate::datadir::format_of;
use crate::engine::{EngineError, RunReader, RunStorage, RunWriter, Tables};
use crate::random::Random;
use claim::Claim;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use trandb_cluster::InstanceId;
use trandb_cluster::version::ClusterVersion;

/// The reason why the cold tier cannot be opened. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum ColdTierError {
    /// The subdirectory does not exist.
    #[error(
        "lacks {}, which holds this node's cold tier: mount or restore it; if it is lost, create it and start with --repair",
        .0.display()
    )]
    NotMounted(PathBuf),
    /// The data directory is a copy, and its original has deleted a run.
    #[error(
        "this data directory is an older copy, and {} no longer exists: restore the cold directory from the time of the copy",
        .0.display()
    )]
    OlderCopy(PathBuf),
    /// A file cannot be read or written.
    #[error("is unusable: {}: {error}", .path.display())]
    Io {
        /// The cold directory.
        path: PathBuf,
        /// The cause.
        error: io::Error,
    },
}

impl ColdTierError {
    /// Whether `--repair` is a remedy.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::NotMounted(_) => false,
            Self::OlderCopy(_) => true,
            Self::Io { error, .. } => error.kind() == io::ErrorKind::InvalidData,
        }
    }
}

/// See the [module](self).
pub struct ColdTier {
    data_dir: PathBuf,
    cold_dir: PathBuf,
    instance: InstanceId,
    random: Random,
    state: Mutex<State>,
}

struct State {
    /// None in the ownerless subdirectory.
    claim: Option<Claim>,
    tables: Tables,
    /// The finished runs that this node needs.
    live: BTreeSet<u64>,
    /// The runs that are being written. They delay a fork.
    unfinished: BTreeSet<u64>,
    /// The runs that this process has written and not deleted.
    created: BTreeSet<u64>,
    /// Leaving the ownerless subdirectory has failed. The next start tries again.
    stays: bool,
}

fn failed(error: io::Error) -> EngineError {
    EngineError::Io { action: "claim the cold directory", error }
}

/// Copies the file where hard links are not supported.
fn link(from: &Path, to: &Path) -> io::Result<()> {
    fs::hard_link(from, to).or_else(|_| fs::copy(from, to).and_then(|_| File::open(to)?.sync_all()))
}

impl ColdTier {
    /// Opens the cold tier of a locked data directory. `listed` has the cold runs of its manifests, unless one of them cannot be read.
    ///
    /// # Errors
    /// See [`ColdTierError`].
    pub fn open(
        data_dir: &Path,
        cold_dir: &Path,
        instance: InstanceId,
        listed: Option<BTreeSet<u64>>,
        random: Random,
    ) -> Result<Self, ColdTierError> {
        let unusable = |error| ColdTierError::Io { path: cold_dir.into(), error };
        let claim = Claim::read(data_dir).map_err(unusable)?;
        let name = claim.as_ref().map_or_else(|| instance.to_string(), |claim| claim.directory.clone());
        let directory = cold_dir.join(name);
        if listed.as_ref().is_some_and(|listed| !listed.is_empty()) && !directory.exists() {
            return Err(ColdTierError::NotMounted(directory));
        }

        let tables = Tables::new(directory);
        let present = || tables.list().map(BTreeSet::from_iter).map_err(|error| unusable(error.into()));
        let live = listed.map_or_else(present, Ok)?;
        let is_copy = match &claim {
            Some(claim) => claim.verify(data_dir, cold_dir).map_err(unusable)?.is_none(),
            None => tables.create_dir().map(|()| false).map_err(unusable)?,
        };
        if is_copy && let Some(missing) = live.iter().map(|&id| tables.path(id)).find(|path| !path.exists()) {
            return Err(ColdTierError::OlderCopy(missing));
        }

        let (unfinished, created) = (BTreeSet::new(), BTreeSet::new());
        let state = Mutex::new(State { claim, tables, live, unfinished, created, stays: false });
        let tier = Self { data_dir: data_dir.into(), cold_dir: cold_dir.into(), instance, random, state };
        tier.own(&mut tier.lock()).map_err(unusable)?;
        tier.report_foreign_directories();
        Ok(tier)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Names the subdirectories that only other copies of the data directory use.
    fn report_foreign_directories(&self) {
        let Some(own) = self.lock().claim.as_ref().map(|claim| claim.directory.clone()) else { return };
        for entry in fs::read_dir(&self.cold_dir).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            if name != own && name.starts_with(&self.instance.to_string()) {
                tracing::warn!(
                    path = %entry.path().display(),
                    "only other copies of this data directory use this cold directory; delete it if there are none"
                );
            }
        }
    }

    /// The highest ID of a run that another copy may list here, even if the run was deleted.
    pub(super) fn last_id(&self) -> u64 {
        self.lock().claim.as_ref().map_or(0, |claim| claim.last_id)
    }

    fn can_leave(&self, state: &State) -> bool {
        let is_finalized = || format_of(&self.data_dir).is_ok_and(|format| format >= ClusterVersion::V8);
        state.claim.is_none() && !state.stays && state.unfinished.is_empty() && is_finalized()
    }

    /// Whether [`Self::maintain`] would leave the ownerless subdirectory.
    pub(super) fn is_fork_due(&self) -> bool {
        self.state.try_lock().is_ok_and(|state| self.can_leave(&state))
    }

    /// Forks if that is due, and excludes the copies that were taken before the newest run was listed. Call it after each merge.
    pub(super) fn maintain(&self) -> Result<(), EngineError> {
        let mut state = self.lock();
        if state.created.is_empty() && !self.can_leave(&state) {
            return Ok(());
        }
        self.renew(&mut state, 0).map_err(failed)
    }

    /// Makes sure that this node owns its subdirectory, and returns the token. None in the ownerless subdirectory.
    fn own(&self, state: &mut State) -> io::Result<Option<u64>> {
        match &state.claim {
            Some(claim) => match claim.verify(&self.data_dir, &self.cold_dir)? {
                Some(token) => Ok(Some(token)),
                None if state.unfinished.is_empty() => self.fork(state).map(Some),
                None => Err(io::Error::other("another copy of the data directory has taken it over")),
            },
            None if self.can_leave(state) => {
                let forked = self.fork(state).inspect_err(|error| {
                    tracing::warn!(%error, "cannot claim a cold directory, so obsolete runs remain in it");
                });
                state.stays = forked.is_err();
                Ok(forked.ok())
            }
            None => Ok(None),
        }
    }

    fn renew(&self, state: &mut State, id: u64) -> io::Result<()> {
        let (Some(token), Some(claim)) = (self.own(state)?, state.claim.as_mut()) else { return Ok(()) };
        claim.last_id = claim.last_id.max(id);
        claim.renew(&self.data_dir, &self.cold_dir, [token, self.random.next_u64()])
    }

    /// Returns the new subdirectory's token.
    fn fork(&self, state: &mut State) -> io::Result<u64> {
        let name = format!("{}.{:016x}", self.instance, self.random.next_u64());
        let (directory, token) = (self.cold_dir.join(&name), self.random.next_u64());
        let tables = Tables::new(directory.clone());
        tables.create_dir()?;
        if let Err(error) =
            state.live.iter().try_for_each(|&id| link(&state.tables.path(id), &tables.path(id)))
        {
            // Nothing refers to it yet.
            let _ = fs::remove_dir_all(&directory);
            return Err(error);
        }

        let last_id = state.live.last().copied().unwrap_or(0);
        let previous =
            state.claim.replace(Claim::create(&self.data_dir, &self.cold_dir, name, token, last_id)?);
        state.tables = tables;
        if previous.is_none() {
            // This succeeds only if it is empty.
            let _ = fs::remove_dir(self.cold_dir.join(self.instance.to_string()));
        }
        tracing::info!(path = %directory.display(), runs = state.live.len(), "claimed a new cold directory");
        Ok(token)
    }
}

impl RunStorage for ColdTier {
    fn list(&self) -> Result<Vec<u64>, EngineError> {
        self.lock().tables.list()
    }

    fn create(&self, id: u64) -> Result<Box<dyn RunWriter>, EngineError> {
        let mut state = self.lock();
        self.renew(&mut state, id).map_err(failed)?;
        if state.tables.path(id).exists() {
            return Err(failed(io::Error::other(format!(
                "another copy of the data directory wrote run {id}"
            ))));
        }
        state.created.insert(id);
        state.unfinished.insert(id);
        state.tables.create(id)
    }

    fn open(&self, id: u64) -> Result<Box<dyn RunReader>, EngineError> {
        let mut state = self.lock();
        let reader = state.tables.open(id)?;
        state.unfinished.remove(&id);
        state.live.insert(id);
        Ok(reader)
    }

    fn delete(&self, id: u64) -> Result<(), EngineError> {
        let mut state = self.lock();
        state.live.remove(&id);
        state.unfinished.remove(&id);
        if self.own(&mut state).map_err(failed)?.is_some() || state.created.contains(&id) {
            state.tables.delete(id)?;
        }
        state.created.remove(&id);
        Ok(())
    }
}
