//! Admission of nodes to a running cluster. A new node needs an invitation.
//!
//! | an unknown data directory | is admitted |
//! |---|---|
//! | at the address of a founder that has not reported in yet | as this founder |
//! | that identifies the member it belonged to before its data was set aside | as that member's replacement |
//! | with an invitation | as a new member, replacing the one at its address, if any |
//! | without an invitation | never |
//!
//! An **invitation** admits either any node that presents its token, of which only a digest is stored, or one
//! data directory, whose waiting node logs its ID. Uses are counted in the Raft log, so each is counted
//! exactly once. A node whose response was lost retries, and is recognized by its directory.
//!
//! **Caveat**: a data directory's ID is disclosed to every node that knows the peer secret. The ID only keeps
//! out nodes that connect by mistake; the secret protects against attackers.

use super::{NodeInfo, SystemState};
use crate::access::TokenDigest;
use crate::ids::{InstanceId, NodeId};
use crate::limits::INVITATIONS_MAX;
use serde::{Deserialize, Serialize};

/// The invitee of an invitation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Invitee {
    /// Any node that presents the token with this digest.
    Token(TokenDigest),
    /// The node with this data directory.
    Directory(InstanceId),
}

/// An invitation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    /// The invitee.
    pub guest: Invitee,
    /// The remaining uses; none means unlimited.
    pub uses_left: Option<u32>,
    /// The expiry in milliseconds of Unix time; none means never.
    pub ends_ms: Option<u64>,
}

impl Invitation {
    /// The reason why it is no longer valid at `now_ms`, if any.
    pub fn spent(&self, now_ms: u64) -> Option<&'static str> {
        if self.uses_left == Some(0) {
            Some("used up")
        } else if self.ends_ms.is_some_and(|end| end <= now_ms) {
            Some("expired")
        } else {
            None
        }
    }
}

/// The credentials that a joining node presents.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinCredentials {
    /// The digest of the token that it was started with, if any.
    pub token: Option<TokenDigest>,
    /// Its previous instance ID, if its data was set aside.
    pub was: Option<InstanceId>,
}

/// The identity under which a node is admitted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Admission {
    /// As this existing member, or as this founder, which had not reported in.
    Member(NodeId),
    /// As a new member that replaces this one.
    Successor(NodeId),
    /// As a new member with this invitation, replacing the member at its address, if any.
    Invited(u64, Option<NodeId>),
}

impl SystemState {
    /// Decides how to admit a node that claims no node ID.
    ///
    /// # Errors
    /// The reason why it is refused.
    pub fn admission(
        &self,
        instance: InstanceId,
        peer: &str,
        shown: &JoinCredentials,
        now_ms: u64,
    ) -> Result<Admission, String> {
        let of = |instance| self.nodes.iter().find(move |(_, info)| info.instance == instance);
        match of(instance) {
            Some((id, NodeInfo { removed: true, .. })) => {
                return Err(format!("data directory {instance} was {id}, which is removed"));
            }
            Some((&id, _)) => return Ok(Admission::Member(id)),
            None => {}
        }
        let at_address = self.members().find(|(_, info)| info.addresses.peer == peer);
        if let Some((id, info)) = at_address
            && info.instance == InstanceId::default()
        {
            return Ok(Admission::Member(id));
        }
        let was = shown.was.and_then(of);
        if let Some((&id, NodeInfo { removed: false, .. })) = was {
            return Ok(Admission::Successor(id));
        }
        let why = match self.invitation(instance, shown.token, now_ms) {
            Ok(invitation) => return Ok(Admission::Invited(invitation, at_address.map(|(id, _)| id))),
            Err(why) => why,
        };
        Err(match (was, at_address) {
            (Some((id, _)), _) => format!("{why}, and {id}, whose data it had, is removed"),
            (None, Some((id, _))) => {
                format!("{why}, and {id}, which is known at {peer}, has another data directory")
            }
            (None, None) => why,
        })
    }

    /// Verifies a node's claim to be member `node`. It must be that member, or a founder that has not reported in.
    ///
    /// # Errors
    /// The reason why the claim is refused.
    pub fn claim(&self, instance: InstanceId, node: NodeId) -> Result<NodeId, String> {
        match self.nodes.iter().find(|(_, info)| info.instance == instance) {
            Some((id, info)) if info.removed => {
                return Err(format!("data directory {instance} was {id}, which is removed"));
            }
            Some((id, _)) if node != *id => {
                return Err(format!("data directory {instance} is {id}, not {node}"));
            }
            Some((&id, _)) => return Ok(id),
            None => {}
        }
        match self.nodes.get(&node) {
            Some(info) if info.removed => Err(format!("{node} is removed")),
            Some(info) if info.instance == InstanceId::default() => Ok(node),
            Some(info) => Err(format!("{node} is data directory {}, not this one", info.instance)),
            None => Err(format!("{node} is not a member of this cluster")),
        }
    }

    /// Finds a valid invitation for a node.
    fn invitation(
        &self,
        instance: InstanceId,
        token: Option<TokenDigest>,
        now_ms: u64,
    ) -> Result<u64, String> {
        let mut why = match token {
            Some(_) => "no invitation matches this node's token".to_owned(),
            None => "this node has not been invited".to_owned(),
        };
        for (&id, invitation) in &self.invitations {
            let is_addressed = match invitation.guest {
                Invitee::Token(digest) => token == Some(digest),
                Invitee::Directory(directory) => directory == instance,
            };
            match invitation.spent(now_ms) {
                _ if !is_addressed => {}
                None => return Ok(id),
                Some(spent) => why = format!("this node's invitation, {id}, is {spent}"),
            }
        }
        Err(why)
    }

    /// Counts a use of an invitation that is open.
    pub(super) fn use_invitation(&mut self, id: u64) {
        let invitation = self.invitations.get_mut(&id).expect("it was just found");
        invitation.uses_left = invitation.uses_left.map(|left| left - 1);
    }

    /// Stores an invitation under this ID. At the limit it replaces the oldest spent one; if there is none,
    /// nothing is stored and the result is none.
    pub(super) fn invite(&mut self, id: u64, invitation: Invitation, now_ms: u64) -> Option<u64> {
        if self.invitations.len() >= INVITATIONS_MAX {
            let mut kept = self.invitations.iter();
            let (&spent, _) = kept.find(|(_, invitation)| invitation.spent(now_ms).is_some())?;
            self.invitations.remove(&spent);
        }
        self.invitations.insert(id, invitation);
        Some(id)
    }
}
