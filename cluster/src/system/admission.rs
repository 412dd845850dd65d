//! Who becomes a member of a running cluster: nobody who was not asked in.
//!
//! | a data directory that is no member's | is let in |
//! |---|---|
//! | at the address of a founder that has not reported in yet | as this founder |
//! | that says which member's it was before its data was put aside | in that member's place |
//! | with an invitation | as a new member, in the place of the one at its address, if there is one |
//! | without | not at all |
//!
//! An **invitation** is for whoever shows its token, of which only a digest is kept, or for one data directory, whose node waits at
//! the door and says its number in its log. It counts how many have come in by it, in the log, so that one use is one use. A node
//! whose answer was lost asks again and is known by its directory.
//!
//! **Caveat**: the number of a data directory is told to every node that knows the peer secret. It keeps away those that come by
//! mistake; against others there is the secret.

use super::{NodeInfo, SystemState};
use crate::ids::{InstanceId, NodeId};
use crate::limits::INVITATIONS_MAX;
use serde::{Deserialize, Serialize};

/// The SHA-256 digest of a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TokenDigest(pub [u8; 32]);

/// Whom an invitation is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Guest {
    /// Whoever shows the token with this digest.
    Token(TokenDigest),
    /// The node with this data directory.
    Directory(InstanceId),
}

/// An invitation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    /// For whom.
    pub guest: Guest,
    /// How many more nodes may come in by it; none: any number.
    pub uses_left: Option<u32>,
    /// When it ends, in milliseconds of Unix time; none: never.
    pub ends_ms: Option<u64>,
}

impl Invitation {
    /// Why nobody comes in by it any more, if that is so at this time.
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

/// What a node shows that is no member.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shown {
    /// Of the token that it was started with, if any.
    pub token: Option<TokenDigest>,
    /// The data directory that its own was before its data was put aside, if it was.
    pub was: Option<InstanceId>,
}

/// As what a node is let in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Admission {
    /// It is this member, or this founder, which had not reported in.
    Member(NodeId),
    /// As a new member that takes this one's place.
    Successor(NodeId),
    /// As a new member, by this invitation, in the place of the one at its address.
    Invited(u64, Option<NodeId>),
}

impl SystemState {
    /// As what a node is let in that claims to be no member.
    ///
    /// # Errors
    /// Why it is not.
    pub fn admission(
        &self,
        instance: InstanceId,
        peer: &str,
        shown: &Shown,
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
        let there = self.members().find(|(_, info)| info.addresses.peer == peer);
        if let Some((id, info)) = there
            && info.instance == InstanceId::default()
        {
            return Ok(Admission::Member(id));
        }
        let was = shown.was.and_then(of);
        if let Some((&id, NodeInfo { removed: false, .. })) = was {
            return Ok(Admission::Successor(id));
        }
        let why = match self.invitation(instance, shown.token, now_ms) {
            Ok(invitation) => return Ok(Admission::Invited(invitation, there.map(|(id, _)| id))),
            Err(why) => why,
        };
        Err(match (was, there) {
            (Some((id, _)), _) => format!("{why}, and {id}, whose data it had, is removed"),
            (None, Some((id, _))) => {
                format!("{why}, and {id}, which is known at {peer}, has another data directory")
            }
            (None, None) => why,
        })
    }

    /// The member that a node is which claims to be this one: itself, or a founder that has not reported in.
    ///
    /// # Errors
    /// Why it is not.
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

    /// The invitation by which a node comes in.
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
            let is_meant = match invitation.guest {
                Guest::Token(digest) => token == Some(digest),
                Guest::Directory(directory) => directory == instance,
            };
            match invitation.spent(now_ms) {
                _ if !is_meant => {}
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

    /// Keeps an invitation under this number, instead of the oldest one that is spent if there are too many. None, and nothing
    /// is kept, if none is.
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
