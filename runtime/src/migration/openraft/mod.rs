//! Converts the log of the releases that used openraft.
//!
//! Commands and the log's framing are unchanged. Only Raft's own records differ: votes, commit and purge marks, and
//! membership entries. Each group is rewritten in one atomic batch. Old and new records are distinguishable, so the
//! next start finishes a conversion that a crash interrupted.
//!
//! **Caveat:** the two Raft libraries cannot talk to each other, so all nodes are stopped and upgraded together.

mod group;
#[cfg(test)]
mod tests;

use super::error::MigrationError;
use crate::wal::{Record, RecoveredGroup, WalReader};
use std::collections::BTreeMap;
use trandb_cluster::PartitionId;
use trandb_cluster::raft::MembershipAt;

/// The batches that convert the groups which are still in the old format. `position` returns that of a group's
/// checkpoint. Nothing is written.
pub(super) fn plan(
    groups: &BTreeMap<PartitionId, RecoveredGroup>,
    reader: &WalReader,
    position: impl Fn(PartitionId) -> Result<Option<MembershipAt>, MigrationError>,
) -> Result<Vec<Vec<Record>>, MigrationError> {
    let old = groups.iter().filter(|(_, recovered)| group::is_old(recovered));
    old.map(|(&id, recovered)| {
        group::convert(id, recovered, reader, position(id)?.filter(|at| at.id.index > 0))
    })
    .collect()
}
