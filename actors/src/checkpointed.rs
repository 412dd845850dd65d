//! A checkpoint of a partition, with its runs open.

use std::sync::Arc;
use trandb_cluster::partition::{Manifest, PartitionHeader, PartitionState};
use trandb_cluster::raft::MembershipAt;
use trandb_cluster::run::{Run, RunError, Tier};
use trandb_runtime::runs::StoredRun;

/// Immutable. A reader keeps its runs from being deleted by holding on to it.
#[derive(Debug)]
pub(crate) struct Checkpointed {
    pub(crate) header: PartitionHeader,
    /// The last log entry that it includes, and the membership as of that entry.
    pub(crate) at: MembershipAt,
    pub(crate) manifest: Manifest,
    /// In the order of the manifest.
    pub(crate) runs: Vec<StoredRun>,
}

impl Checkpointed {
    pub(crate) fn readable(&self) -> Vec<Arc<Run>> {
        self.runs.iter().map(|run| run.run().clone()).collect()
    }

    /// The partition's state as of this checkpoint. This blocks on the storage of its runs.
    pub(crate) fn open(&self) -> Result<PartitionState, RunError> {
        PartitionState::open(&self.header, &self.manifest, &self.readable())
    }

    pub(crate) fn run(&self, id: u64) -> Option<&StoredRun> {
        self.runs.iter().find(|run| run.id() == id)
    }

    pub(crate) fn stored_bytes(&self, tier: Tier) -> u64 {
        self.manifest.runs.iter().filter(|run| run.tier == tier).map(|run| run.stored_bytes).sum()
    }
}
