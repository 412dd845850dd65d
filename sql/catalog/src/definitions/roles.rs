//! Users, roles and privileges, as the cluster stores them.

use super::{Acl, ObjectId, Privileges, merge_acl};
use std::collections::{BTreeMap, BTreeSet};

const BUILT_IN_PREFIX: &str = "pg_trandb_";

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
    /// The built-in roles have no prefix, as below cluster version 13.
    pub has_plain_names: bool,
}

impl Roles {
    /// The built-in role of superusers.
    pub const ADMIN: &str = "pg_trandb_admin";

    /// The reserved name of a built-in role that other protocols know by this name.
    pub fn reserved_name(plain: &str) -> Option<String> {
        matches!(plain, "reader" | "writer" | "operator" | "admin")
            .then(|| format!("{BUILT_IN_PREFIX}{plain}"))
    }

    /// The name without its prefix, if it is that of a built-in role.
    pub fn built_in<'a>(&self, name: &'a str) -> Option<&'a str> {
        let plain = if self.has_plain_names { name } else { name.strip_prefix(BUILT_IN_PREFIX)? };
        Self::reserved_name(plain).map(|_| plain)
    }

    /// Whether a user is a member of the built-in role that had the same name below cluster version 13.
    pub fn has_built_in_namesake(&self, name: &str) -> bool {
        self.users
            .get(name)
            .zip(Self::reserved_name(name))
            .is_some_and(|(user, role)| user.roles.contains(&role))
    }

    /// Whether there is a user or a role of that name.
    pub fn has(&self, name: &str) -> bool {
        self.users.contains_key(name) || self.roles.contains_key(name)
    }

    pub fn has_marker(&self, grantee: &Grantee, id: ObjectId, marker: Privileges) -> bool {
        self.acls.get(grantee).and_then(|acl| acl.get(&id)).is_some_and(|bits| bits.contains(marker))
    }

    /// The name of the user or role that a record of the catalog belongs to. None if that was dropped.
    ///
    /// It differs from the name in the record if only one of the cluster and the catalog shows a rename.
    pub fn holder_of<'a>(&'a self, id: ObjectId, recorded: &'a str) -> Option<&'a str> {
        let is_holder = |grantee: &Grantee| self.has_marker(grantee, id, Privileges::ROLE_MARKER);
        if [Grantee::User(recorded.to_owned()), Grantee::Role(recorded.to_owned())].iter().any(is_holder) {
            return Some(recorded);
        }
        self.acls.keys().find_map(|grantee| match grantee {
            Grantee::User(name) | Grantee::Role(name) if is_holder(grantee) => Some(name.as_str()),
            _ => None,
        })
    }

    /// Applies a change as the cluster would, without its checks.
    pub fn apply(&mut self, change: RoleChange) {
        match change {
            RoleChange::PutUser { name, roles, connections, .. } => {
                let id = self.users.values().map(|user| user.id).max().unwrap_or(0) + 1;
                let new = User { id, roles: roles.unwrap_or_default(), connections: None };
                let user = self.users.entry(name).or_insert(new);
                user.connections = connections.unwrap_or(user.connections);
            }
            RoleChange::Membership { user, role, is_member } => {
                if let Some(user) = self.users.get_mut(&user) {
                    user.roles.remove(&role);
                    user.roles.extend(is_member.then_some(role));
                }
            }
            RoleChange::Login { .. } => {}
            RoleChange::Rename { name, to } => self.rename(&name, &to),
            RoleChange::DropUser(name) => {
                self.users.remove(&name);
                self.acls.remove(&Grantee::User(name));
            }
            RoleChange::CreateRole(name) => drop(self.roles.insert(name, Vec::new())),
            RoleChange::DropRole(name) => {
                self.roles.remove(&name);
                self.acls.remove(&Grantee::Role(name));
            }
            RoleChange::Acls(changes) => changes.into_iter().for_each(|change| self.change_acl(change)),
        }
    }

    fn rename(&mut self, name: &str, to: &str) {
        let is_built_in = self.built_in(name).is_some();
        let mut move_acl = |grantee: fn(String) -> Grantee| {
            let acl = self.acls.remove(&grantee(name.to_owned()));
            self.acls.extend(acl.map(|acl| (grantee(to.to_owned()), acl)));
        };
        if let Some(user) = self.users.remove(name) {
            self.users.insert(to.to_owned(), user);
            move_acl(Grantee::User);
        }
        if !is_built_in && let Some(grants) = self.roles.remove(name) {
            self.roles.insert(to.to_owned(), grants);
            move_acl(Grantee::Role);
            for member in self.users.values_mut() {
                if member.roles.remove(name) {
                    member.roles.insert(to.to_owned());
                }
            }
        }
    }

    fn change_acl(&mut self, AclChange { grantee, grant, revoke, converted }: AclChange) {
        if let (Grantee::Role(name), Some((_, grants))) = (&grantee, converted) {
            self.roles.insert(name.clone(), grants);
        }
        let acl = self.acls.entry(grantee).or_default();
        merge_acl(acl, &grant);
        acl.retain(|id, held| {
            *held = *held - revoke.get(id).copied().unwrap_or_default();
            !held.is_empty()
        });
    }
}

/// A change to the access control list of one grantee. Revocations are applied last.
#[derive(Debug, Clone, PartialEq)]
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
#[derive(Debug, Clone, PartialEq)]
pub enum RoleChange {
    /// Creates or alters a user.
    PutUser {
        /// Its name.
        name: String,
        /// Its password; none: unchanged.
        password: Option<String>,
        /// The roles of a new user; none: the user exists.
        roles: Option<BTreeSet<String>>,
        /// Its connection limit; none: unchanged.
        connections: Option<Option<u32>>,
    },
    /// Adds a user to a role, or removes it.
    Membership {
        /// The user's name.
        user: String,
        /// The role's name.
        role: String,
        /// Whether it is a member afterwards.
        is_member: bool,
    },
    /// Makes `NOLOGIN` or `VALID UNTIL` apply to all protocols.
    Login {
        /// The user's name.
        user: String,
        /// `NOLOGIN`; none: unchanged.
        is_disabled: Option<bool>,
        /// In microseconds since 2000; none: unchanged.
        valid_until: Option<i64>,
    },
    /// Renames the user and the role of a name.
    Rename {
        /// The current name.
        name: String,
        /// The new name.
        to: String,
    },
    /// Drops a user.
    DropUser(String),
    /// Creates a role without key-value grants.
    CreateRole(String),
    /// Drops a role.
    DropRole(String),
    /// Changes access control lists atomically.
    Acls(Vec<AclChange>),
}
