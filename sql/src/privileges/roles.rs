//! Users, roles and privileges, as the cluster stores them.

use super::Acl;
use std::collections::{BTreeMap, BTreeSet};

/// Key-value rights on a keyspace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grant {
    /// By name: `read`, `scan`, `write`, `delete`, `admin`, `users`.
    pub rights: BTreeSet<String>,
    /// The keyspace; none: all.
    pub keyspace: Option<String>,
    /// The prefix of the keys.
    pub prefix: String,
}

/// A holder of privileges. The cluster has separate namespaces for users and roles.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Grantee {
    /// Every user.
    Public,
    /// One user.
    User(String),
    /// The members of a role.
    Role(String),
}

/// A role that can log in.
#[derive(Debug, Default, Clone)]
pub struct User {
    /// Never reused.
    pub id: u32,
    /// The roles that it is a member of.
    pub roles: BTreeSet<String>,
    /// Its connection limit on each node.
    pub connections: Option<u32>,
}

/// All users, roles and privileges.
#[derive(Debug, Default, Clone)]
pub struct Roles {
    /// By name.
    pub users: BTreeMap<String, User>,
    /// The key-value grants of each role.
    pub roles: BTreeMap<String, Vec<Grant>>,
    /// The privileges on SQL objects.
    pub acls: BTreeMap<Grantee, Acl>,
    /// False in cluster version 1, which stores privileges as key-value grants.
    pub supports_acls: bool,
}

impl Roles {
    /// Whether there is a user or a role of that name.
    pub fn has(&self, name: &str) -> bool {
        self.users.contains_key(name) || self.roles.contains_key(name)
    }
}

/// A change to the access control list of one grantee. Revocations are applied last.
#[derive(Debug, Clone)]
pub struct AclChange {
    /// Whose list changes.
    pub grantee: Grantee,
    /// Privileges to add.
    pub grant: Acl,
    /// Privileges to remove.
    pub revoke: Acl,
    /// A role's key-value grants before and after some of them were converted into `grant`.
    pub converted: Option<(Vec<Grant>, Vec<Grant>)>,
}

/// A change to users, roles or privileges.
#[derive(Debug, Clone)]
pub enum RoleChange {
    /// Creates or alters a user.
    PutUser {
        /// Its name.
        name: String,
        /// Its password; none: unchanged.
        password: Option<String>,
        /// All of its roles; none: unchanged.
        roles: Option<BTreeSet<String>>,
        /// Its connection limit; none: unchanged.
        connections: Option<Option<u32>>,
    },
    /// Drops a user.
    DropUser(String),
    /// Creates a role, or replaces its key-value grants.
    PutRole {
        /// Its name.
        name: String,
        /// All of its grants.
        grants: Vec<Grant>,
        /// Its previous grants. The change fails if they differ.
        was: Vec<Grant>,
    },
    /// Drops a role.
    DropRole(String),
    /// Changes access control lists atomically.
    Acls(Vec<AclChange>),
}
