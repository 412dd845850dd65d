//! The state of a standby's job that exists from cluster version 8 on.

use super::{Job, JobState, StandbyAlert};
use crate::access::Access;
use crate::ids::{ClusterId, KeyspaceId};
use crate::keyspace::is_hidden;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// See the module.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StandbyState {
    /// The primary's users at the standby's position in the journal. Journal entries are applied to these, so they fail only if the
    /// histories differ. The roles are left out, because the standby's own equal them.
    ///
    /// None until a standby that began without them has caught up.
    pub primary_access: Option<Arc<Access>>,
    /// The primary that is being copied again.
    pub resync: Option<ClusterId>,
    /// The ID that this cluster had when the copy was published. A recovery from a minority changes the ID.
    pub copied_by: Option<ClusterId>,
}

impl StandbyState {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl Job {
    /// Whether it is a standby that cannot advance without an operator.
    pub fn is_stopped(&self) -> bool {
        self.state == JobState::Running && StandbyAlert::of(&self.progress) == Some(StandbyAlert::Stopped)
    }
}

/// The name of a standby's copy of a keyspace. Hidden names contain job IDs, which are unique only within one cluster.
pub fn replicated_name(source: KeyspaceId, name: &str) -> String {
    if is_hidden(name) { format!("_primary.{}", source.0) } else { name.to_owned() }
}
