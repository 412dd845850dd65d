//! A node's persistent identity.

use super::{DataDirError, IDENTITY, read_control_file, replace};
use serde::{Deserialize, Serialize};
use std::path::Path;
use trandb_cluster::{ClusterId, InstanceId, NodeId};

/// The identity that a node keeps across restarts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    /// Distinguishes this directory from any earlier one at the same path.
    pub instance: InstanceId,
    /// The node's ID in its cluster, once it has one.
    pub node: Option<NodeId>,
    /// The cluster, once the node belongs to one.
    pub cluster: Option<ClusterId>,
    /// The cluster that the node must rejoin, because it was a member whose data was [put aside](super::DataDir::put_aside). It must not
    /// found a new cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejoins: Option<ClusterId>,
    /// The instance ID from before the data was put aside, by which the cluster recognizes the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub was: Option<InstanceId>,
    /// The longest time for which the node may have promised a leader not to vote for another candidate, in milliseconds. It comes from the
    /// current settings, or from earlier ones until the next clean shutdown.
    #[serde(default)]
    pub lease_ms: u64,
}

impl Identity {
    /// The identity of a directory that belongs to no node yet.
    pub fn fresh(instance: InstanceId) -> Self {
        Self { instance, node: None, cluster: None, rejoins: None, was: None, lease_ms: 0 }
    }

    /// The identity after log and checkpoints were put aside: a new `instance` that may only rejoin the same cluster. Returns `None` if the
    /// directory belongs to no cluster yet.
    pub fn put_aside(&self, instance: InstanceId) -> Option<Self> {
        match *self {
            Self { cluster: Some(cluster), instance: was, .. } => {
                Some(Self { rejoins: Some(cluster), was: Some(was), ..Self::fresh(instance) })
            }
            // Already put aside and, as far as it knows, not a member since, so it has made no promises.
            rejoins @ Self { rejoins: Some(_), .. } => Some(rejoins),
            _ => None,
        }
    }

    pub(super) fn read(path: &Path) -> Result<Self, DataDirError> {
        let corrupt = |what: String| DataDirError::corrupt(path.join(IDENTITY), what);
        let text = read_control_file(path, IDENTITY)?.ok_or_else(|| corrupt("it is missing".into()))?;
        serde_json::from_str(&text).map_err(|error| corrupt(error.to_string()))
    }

    pub(super) fn write(&self, path: &Path) -> Result<(), DataDirError> {
        let mut text = serde_json::to_string_pretty(self).expect("plain fields always serialize");
        text.push('\n');
        replace(path, IDENTITY, text.as_bytes()).map_err(|source| DataDirError::io(path, source))
    }
}
