//! The part of the system group's state that belongs to the data: keyspaces, users and privileges. Backups and standby clusters copy it.

use crate::access::{Access, AccessCommand};
use crate::ids::KeyspaceId;
use crate::keyspace::NewKeyspace;
use crate::regions::Policy;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Keyspaces and users at one moment.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Metadata {
    /// The definition of each keyspace, including hidden ones.
    pub keyspaces: BTreeMap<KeyspaceId, NewKeyspace>,
    /// Users, roles, tokens and privileges.
    pub access: Access,
    /// The placement policies of key-value keyspaces, and that of the cluster under `None`. From cluster version 11 on.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub policies: BTreeMap<Option<KeyspaceId>, Policy>,
}

/// A change that the system group has applied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MetadataChange {
    /// A keyspace was created, altered or renamed, or dropped if there is no definition.
    Keyspace(KeyspaceId, Option<NewKeyspace>),
    /// The command in the log entry with this index.
    Access(u64, AccessCommand),
    /// A restore added these users.
    MergeAccess(Access),
    /// A standby replaced all users with these.
    SetAccess(Access),
    /// The placement policy of a key-value keyspace, or that of the cluster, was replaced.
    Policy(Option<KeyspaceId>, Policy),
}

impl Metadata {
    /// Replays a change.
    ///
    /// # Errors
    /// The reason why it does not follow from this state.
    pub fn apply(&mut self, change: &MetadataChange) -> Result<(), String> {
        match change {
            MetadataChange::Keyspace(id, Some(new)) => _ = self.keyspaces.insert(*id, new.clone()),
            MetadataChange::Keyspace(id, None) => {
                self.keyspaces.remove(id);
                self.policies.remove(&Some(*id));
            }
            MetadataChange::Policy(id, policy) if policy.is_empty() => _ = self.policies.remove(id),
            MetadataChange::Policy(id, policy) => _ = self.policies.insert(*id, policy.clone()),
            MetadataChange::Access(index, command) => self.access.apply(*index, command.clone())?,
            MetadataChange::MergeAccess(access) => self.access.merge(access),
            MetadataChange::SetAccess(access) => self.access = access.clone(),
        }
        Ok(())
    }
}
