//! Access control lists for SQL objects. The system group only stores them; SQL interprets them.

use super::{Access, Grant, UserId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Entries of all lists together: every node holds all of them. Beyond the limit a grant is refused.
pub const ACL_ENTRIES_MAX: usize = 100_000;

/// The privileges of one grantee: a bit set for each object's OID.
pub type Acl = BTreeMap<u32, u16>;

/// The lists of all grantees. None is stored empty.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Acls {
    /// For every user.
    pub public: Acl,
    /// By number, so a new user never inherits from a dropped one of the same name.
    pub users: BTreeMap<UserId, Acl>,
    /// For the members of each role.
    pub roles: BTreeMap<String, Acl>,
}

impl Acls {
    /// Whether nothing is granted.
    pub fn is_empty(&self) -> bool {
        self.entries() == 0
    }

    fn entries(&self) -> usize {
        self.users.values().chain(self.roles.values()).chain([&self.public]).map(Acl::len).sum()
    }
}

/// A holder of privileges.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Grantee {
    /// Every user.
    Public,
    /// One user.
    User(String),
    /// The members of a role.
    Role(String),
}

/// A change to one grantee's list. Revocations are applied last.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AclChange {
    /// The owner of the list.
    pub grantee: Grantee,
    /// Bits to set.
    pub grant: Acl,
    /// Bits to clear.
    pub revoke: Acl,
    /// A role's key-value grants before and after some were converted into `grant`. The change is refused if the former are outdated.
    pub converted: Option<(Vec<Grant>, Vec<Grant>)>,
}

impl Access {
    pub(super) fn change_acls(&mut self, changes: Vec<AclChange>) -> Result<(), String> {
        for AclChange { grantee, grant, revoke, converted } in changes {
            let acl = match grantee {
                Grantee::Public => &mut self.acls.public,
                Grantee::User(name) => {
                    let user = self.users.get(&name).ok_or_else(|| format!("there is no user {name}"))?;
                    self.acls.users.entry(user.id).or_default()
                }
                Grantee::Role(name) if self.has_role(&name) => {
                    if let Some((was, grants)) = converted {
                        self.put_role(name.clone(), grants, Some(was))?;
                    }
                    self.acls.roles.entry(name).or_default()
                }
                Grantee::Role(name) => return Err(format!("there is no role {name}")),
            };
            grant.into_iter().for_each(|(object, bits)| *acl.entry(object).or_default() |= bits);
            revoke.into_iter().for_each(|(object, bits)| *acl.entry(object).or_default() &= !bits);
            acl.retain(|_, bits| *bits != 0);
        }

        self.acls.users.retain(|_, acl| !acl.is_empty());
        self.acls.roles.retain(|_, acl| !acl.is_empty());
        match self.acls.entries() {
            entries if entries > ACL_ENTRIES_MAX => Err(format!(
                "there would be {entries} pairs of grantee and object, the limit is {ACL_ENTRIES_MAX}: grant to roles instead of users"
            )),
            _ => Ok(()),
        }
    }
}
