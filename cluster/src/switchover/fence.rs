//! The fence that makes a primary read-only.
//!
//! A request may have passed its node's read-only check long before it reaches a partition, so partition leaders enforce the fence, at the
//! moment at which a write gets its timestamp. The oracle issues timestamps only to nodes that know the current fence. Every accepted
//! write therefore has a timestamp from before the fence, and a history scan up to any later timestamp includes it.

use super::{FenceState, Roles};
use crate::ids::{ClusterId, KeyspaceId};
use crate::replication::Primary;
use crate::timeline::Origin;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};

/// How long a fence lasts unless the cluster is demoted. A primary whose standby has died then accepts writes again.
pub const FENCE_MS: u64 = 20_000;

/// The reason why a fenced cluster is read-only.
pub const FENCED: &str = "a switchover is making it a standby";

/// Released switchovers that are remembered. A delayed request of an older one could fence the cluster for [`FENCE_MS`].
const RELEASED_MAX: usize = 64;

/// See the module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fence {
    /// The switchover.
    pub token: u128,
    /// The log index that created it.
    pub index: u64,
    /// When it was created.
    pub at: Timestamp,
    /// The standby that asked for it.
    pub standby: ClusterId,
    /// The part that partitions enforce.
    pub writes: WriteFence,
    /// Set once the cluster is a standby. The fence stays, because a delayed write must not change a standby either.
    pub demoted: Option<Demoted>,
}

/// The state of a former primary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Demoted {
    /// Both clusters had the same data at this timestamp of the new primary.
    pub resumes_at: Timestamp,
    /// The origin of that timestamp.
    pub origin: Option<Origin>,
    /// The version of the new primary's SQL catalog at that timestamp.
    pub catalog_version: i64,
    /// How the new primary connected to this cluster, without credentials. It is the default for switching back.
    pub return_path: Primary,
}

/// Refuses all writes and commits, except those of replication.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteFence {
    /// The highest keyspace number at the time of the fence.
    pub last_keyspace: u32,
}

impl WriteFence {
    /// Whether a write outside a transaction is accepted. A node that knows a later keyspace also knows that the cluster is read-only, so
    /// such a write comes from a standby that copies its primary again.
    pub fn admits(self, keyspace: KeyspaceId) -> bool {
        keyspace.number() > self.last_keyspace
    }
}

impl Roles {
    /// The state of a switchover.
    pub fn fence_state(&self, token: u128) -> FenceState {
        match self.fence.as_ref().filter(|fence| fence.token == token) {
            Some(Fence { demoted: Some(_), .. }) => FenceState::Demoted,
            Some(_) => FenceState::Fenced,
            None if self.released.contains(&token) => FenceState::Released,
            None => FenceState::Open,
        }
    }

    /// The fence, unless the cluster was demoted.
    pub fn undecided_fence(&self) -> Option<&Fence> {
        self.fence.as_ref().filter(|fence| fence.demoted.is_none())
    }

    /// The token of a fence that is due to be released.
    pub fn expired_fence(&self, now: Timestamp) -> Option<u128> {
        self.undecided_fence().filter(|fence| fence.at.plus_millis(FENCE_MS) <= now).map(|fence| fence.token)
    }

    /// Ends a switchover, and removes its fence.
    pub(crate) fn release(&mut self, token: u128) {
        self.fence.take_if(|fence| fence.token == token);
        if !self.released.contains(&token) {
            self.released.push_back(token);
        }
        if self.released.len() > RELEASED_MAX {
            self.released.pop_front();
        }
    }
}
