//! Client requests and responses for managing invitations. `trandb_cluster::system` describes invitations.

use crate::ids::InstanceId;
use serde::{Deserialize, Serialize};

/// A request about invitations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum InvitationRequest {
    /// Creates an invitation. Returns [`InvitationResponse::Made`].
    Make {
        /// The data directory of a node that is waiting for admission; none admits any node that presents the returned token.
        directory: Option<InstanceId>,
        /// The number of nodes that it admits; zero means unlimited.
        uses: u32,
        /// Its validity in milliseconds; zero means until it is revoked.
        lasts_ms: u64,
    },
    /// Lists the invitations, including spent ones. Returns [`InvitationResponse::List`].
    List,
    /// Revokes an invitation. Returns [`InvitationResponse::Revoked`].
    Revoke {
        /// Its number.
        id: u64,
    },
}

impl InvitationRequest {
    /// Whether it changes anything.
    pub fn is_write(&self) -> bool {
        !matches!(self, Self::List)
    }
}

/// The response to an [`InvitationRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum InvitationResponse {
    /// The invitation was created.
    Made(MadeInvitation),
    /// All retained invitations, oldest first.
    List(Vec<InvitationView>),
    /// The invitation was revoked.
    Revoked,
}

/// A new invitation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MadeInvitation {
    /// Its number.
    pub id: u64,
    /// The token that a new node must present. It is returned only once. None if the invitation is for a waiting node.
    pub token: Option<String>,
    /// The command that starts the new node. None if the invitation is for a waiting node.
    pub command: Option<String>,
}

/// An invitation as reported to clients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InvitationView {
    /// Its number.
    pub id: u64,
    /// `open`, `used up` or `expired`.
    pub state: String,
    /// The invited data directory; none admits any node that presents the token.
    pub directory: Option<String>,
    /// The remaining uses; none means unlimited.
    pub uses_left: Option<u32>,
    /// The expiry in milliseconds of Unix time; none means until it is revoked.
    pub ends_ms: Option<u64>,
}
