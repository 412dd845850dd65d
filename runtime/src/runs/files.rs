//! Decides when the file of a run can be deleted. Several runs can use one file.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use trandb_cluster::run::{RunInfo, Tier};

/// See the [module](self).
#[derive(Default)]
pub(super) struct Files {
    /// For each file that was shared, the runs that are open or that a manifest lists.
    users: Mutex<BTreeMap<u64, BTreeSet<u64>>>,
    garbage: Mutex<Vec<(Tier, u64)>>,
}

impl Files {
    /// The files to delete.
    pub(super) fn garbage(&self) -> MutexGuard<'_, Vec<(Tier, u64)>> {
        self.garbage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn users(&self) -> MutexGuard<'_, BTreeMap<u64, BTreeSet<u64>>> {
        self.users.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the runs of all stored manifests. One partition may release a file before another has been opened.
    pub(super) fn note_listed(&self, listed: &[RunInfo]) {
        let shared: BTreeSet<u64> = listed.iter().filter_map(|run| Some(run.shared?.id)).collect();
        listed
            .iter()
            .filter(|run| shared.contains(&run.file()))
            .for_each(|run| self.share(run.file(), [run.id]));
    }

    pub(super) fn share(&self, file: u64, runs: impl IntoIterator<Item = u64>) {
        self.users().entry(file).or_default().extend(runs);
    }

    /// A run no longer uses its file, which becomes garbage unless another run does.
    pub(super) fn release(&self, tier: Tier, file: u64, run: u64) {
        let mut users = self.users();
        if let Some(runs) = users.get_mut(&file) {
            runs.remove(&run);
            if !runs.is_empty() {
                return;
            }
            users.remove(&file);
        }
        self.garbage().push((tier, file));
    }
}
