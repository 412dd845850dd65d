//! Administration of the cluster. The callers check privileges and write the audit log.

mod checkpoint;
mod colocation;
mod destinations;
mod holds;
mod invitations;
mod jobs;
mod keyspaces;
mod layout;
mod policies;
mod promotion;
mod removal;
mod standby_change;
mod upgrade;
mod users;
mod verify;

pub(crate) use holds::unservable_keyspaces;
pub(crate) use policies::write_compliance;
pub(crate) use removal::remove;

use crate::kv::handles;

handles! {
    /// Manages members, upgrades, checkpoints and the verification of replicas.
    ClusterAdmin;
    /// Creates, alters and drops keyspaces.
    KeyspaceAdmin;
    /// Manages partitions, colocation, placement policies and cluster settings.
    PlacementAdmin;
    /// Manages users, roles and tokens.
    UserAdmin;
    /// Validates, submits and controls backups, restores and standbys.
    JobAdmin;
}
