//! Changes of users, roles and tokens, as the system group applies them.

use super::{
    Access, AclChange, Grant, Login, Password, READY, TokenDigest, User, UserId, UserLimits, UserToken,
    stored_role_name,
};
use crate::keyspace::check_name;
use crate::limits::KEY_BYTES_MAX;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Maximum users of a cluster; every node holds all of them. At the limit a new one is refused.
pub const USERS_MAX: usize = 10_000;

/// Maximum bytes of a user's name, which is OpenID Connect's limit for a subject. A longer one is refused.
pub const USER_NAME_BYTES_MAX: usize = 255;

/// Maximum roles of a cluster, besides the built-in ones. At the limit a new one is refused.
pub const ROLES_MAX: usize = 1000;

/// Maximum grants of a role, since each request is checked against all of them. More are refused.
pub const GRANTS_MAX: usize = 64;

/// Tokens of a cluster. At the limit a new one is refused.
pub const TOKENS_MAX: usize = 10_000;

/// A change. New kinds are added at the end; a kind is never reused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessCommand {
    /// Creates or updates a user.
    PutUser {
        /// Its name.
        name: String,
        /// Its password; none keeps the current one, if any.
        password: Option<Password>,
        /// All of its roles; none keeps the current ones.
        roles: Option<BTreeSet<String>>,
        /// Whether it may authenticate externally; none keeps the current setting.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        external: Option<bool>,
        /// All of its limits; none keeps the current ones.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        limits: Option<UserLimits>,
        /// The name may have any printable characters, as in `eve@example.com`. Set from cluster version 2 on.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        any_name: bool,
    },
    /// Drops a user and its tokens.
    DropUser {
        /// Its name.
        name: String,
    },
    /// Creates a role or replaces its grants.
    PutRole {
        /// Its name.
        name: String,
        /// All of its grants.
        grants: Vec<Grant>,
        /// The expected current grants; the command is refused if they differ. None skips the check.
        was: Option<Vec<Grant>>,
    },
    /// Drops a role.
    DropRole {
        /// Its name.
        name: String,
    },
    /// Creates a token.
    MakeToken {
        /// Its owner.
        user: String,
        /// The digest by which it is recognized.
        digest: TokenDigest,
        /// When it expires.
        ends_ms: Option<u64>,
        /// The current time, at which expired tokens are removed.
        now_ms: u64,
    },
    /// Drops a token.
    DropToken {
        /// Its number.
        id: u64,
    },
    /// Privileges on SQL objects change.
    ChangeAcls(Vec<AclChange>),
    /// Creates an administrator, and is refused if there is any user.
    CreateFirstAdmin {
        /// The user's name.
        name: String,
        /// The user's password.
        password: Password,
    },
    /// Sets whether a user may sign in.
    SetLogin {
        /// The user's name.
        name: String,
        /// Its restrictions.
        login: Login,
    },
    /// Renames the user and the role of a name, whichever exist.
    Rename {
        /// The current name.
        name: String,
        /// The new name, which no user or role may have.
        to: String,
    },
    /// A command whose new name may be any SQL identifier.
    AnyName(Box<Self>),
    /// Applies commands in order, all or none. Only the final state needs a user manager, and new names are as in [`Self::AnyName`].
    /// It and the following kinds need cluster version 13.
    All(Vec<Self>),
    /// Precedes the creation of a user or role. Refused if a user has the name.
    RequireNew {
        /// The name in SQL.
        name: String,
        /// Whether a role must have it, or must not.
        is_role: bool,
    },
    /// Changes one attribute of the user of this name.
    AlterUser(String, UserChange),
}

/// See [`AccessCommand::AlterUser`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum UserChange {
    /// Replaces the password.
    Password(Password),
    /// Sets whether the user has this role.
    Member(String, bool),
    /// See [`UserLimits::connections`].
    Connections(Option<u32>),
    /// See [`Login::is_disabled`].
    Disabled(bool),
    /// See [`Login::valid_until_ms`].
    ValidUntil(Option<u64>),
}

impl AccessCommand {
    /// Creates or overwrites an administrator.
    pub fn put_admin(name: String, password: Password) -> Self {
        let roles = Some(["admin".to_owned()].into());
        Self::PutUser { name, password: Some(password), roles, external: None, limits: None, any_name: false }
    }
}

impl AccessCommand {
    /// The command itself, without [`Self::AnyName`].
    pub fn unwrapped(&self) -> &Self {
        if let Self::AnyName(inner) = self { inner.unwrapped() } else { self }
    }

    /// The commands of [`Self::All`], or else the command itself.
    pub fn parts(&self) -> &[Self] {
        if let Self::All(commands) = self { commands } else { std::slice::from_ref(self.unwrapped()) }
    }
}

impl Access {
    /// Checks the name that a command gives a user or a role.
    ///
    /// # Errors
    /// The rule that the name breaks.
    pub fn check_new_name(&self, command: &AccessCommand) -> Result<(), String> {
        use AccessCommand::{AnyName, PutRole, PutUser, Rename};
        match (command, command.unwrapped()) {
            (AnyName(_), PutUser { name, .. } | PutRole { name, .. } | Rename { to: name, .. }) => {
                check_identifier(name)
            }
            (PutUser { name, any_name, .. }, _) => check_user_name(name, *any_name),
            (PutRole { name, .. }, _) => check_role_name(name),
            (Rename { name, to }, _) if self.roles.contains_key(name) => check_role_name(to),
            (Rename { to, .. }, _) => check_user_name(to, true),
            _ => Ok(()),
        }
    }

    /// Applies the change in the log entry at `index`.
    ///
    /// # Errors
    /// The reason why the change was refused. The state is then unchanged.
    pub fn apply(&mut self, index: u64, command: AccessCommand) -> Result<(), String> {
        self.check_new_name(&command)?;
        let mut next = self.clone();
        next.change(index, command)?;

        // A user manager must remain: otherwise either access could never be changed again, or the cluster would be open to all.
        let can_sign_in = |user: &&User| {
            let has_token =
                || next.tokens.values().any(|token| token.user == user.id && token.ends_ms.is_none());
            user.login.is_unrestricted() && (user.password.is_some() || has_token())
        };
        let had_users = !self.users.is_empty();
        if (had_users || !next.users.is_empty())
            && !next.users.values().filter(can_sign_in).any(|user| next.can_manage(user))
        {
            return Err(match had_users {
                true => "no user would be left who can sign in and manage users".to_owned(),
                false => {
                    "the first user must have a password and the role admin (in SQL, SUPERUSER)".to_owned()
                }
            });
        }
        *self = next;
        Ok(())
    }

    /// After an error the state may be partly changed.
    fn change(&mut self, index: u64, command: AccessCommand) -> Result<(), String> {
        match command {
            AccessCommand::AnyName(inner) => return self.change(index, *inner),
            AccessCommand::PutUser { name, password, roles, external, limits, .. } => {
                let UserLimits { requests_per_second, bytes_per_second, connections, memory_bytes } =
                    limits.unwrap_or_default();
                let connections = connections.map(u64::from);
                if [requests_per_second, bytes_per_second, connections, memory_bytes].contains(&Some(0)) {
                    return Err("a limit must be at least 1".to_owned());
                }
                let user = self.put_user(name, password, roles)?;
                user.external = external.unwrap_or(user.external);
                user.limits = limits.unwrap_or(user.limits);
            }
            AccessCommand::CreateFirstAdmin { name, password } if self.users.is_empty() => {
                return self.apply(index, AccessCommand::put_admin(name, password));
            }
            AccessCommand::CreateFirstAdmin { .. } => return Err("the cluster has users already".to_owned()),
            AccessCommand::SetLogin { name, login } => {
                self.users.get_mut(&name).ok_or_else(|| format!("there is no user {name}"))?.login = login;
            }
            AccessCommand::Rename { name, to } => *self = self.renamed(&name, &to)?,
            AccessCommand::DropUser { name } => {
                let user = self.users.remove(&name).ok_or_else(|| format!("there is no user {name}"))?;
                self.tokens.retain(|_, token| token.user != user.id);
                self.acls.users.remove(&user.id);
            }
            AccessCommand::PutRole { name, grants, was } => self.put_role(name, grants, was)?,
            AccessCommand::DropRole { name } => {
                if let Some((user, _)) = self.users.iter().find(|(_, user)| user.roles.contains(&name)) {
                    return Err(format!("the user {user} has the role {name}"));
                }
                self.roles.remove(&name).ok_or_else(|| match self.has_role(&name) {
                    true => format!("the role {name} is built in and cannot be dropped"),
                    false => format!("there is no role {name}"),
                })?;
                self.acls.roles.remove(&name);
            }
            AccessCommand::ChangeAcls(changes) => self.change_acls(changes)?,
            AccessCommand::MakeToken { user, digest, ends_ms, now_ms } => {
                self.tokens.retain(|_, token| token.ends_ms.is_none_or(|end| now_ms < end));
                if self.tokens.len() >= TOKENS_MAX {
                    return Err(format!("there are {TOKENS_MAX} tokens, which is the limit"));
                }
                let user = self.users.get(&user).ok_or_else(|| format!("there is no user {user}"))?.id;
                self.tokens.insert(index, UserToken { digest, user, ends_ms });
            }
            AccessCommand::DropToken { id } => {
                self.tokens.remove(&id).ok_or_else(|| format!("there is no token {id}"))?;
            }
            AccessCommand::All(commands) => {
                for command in commands {
                    let command = AccessCommand::AnyName(Box::new(command));
                    self.check_new_name(&command)?;
                    self.change(index, command)?;
                }
            }
            AccessCommand::RequireNew { name, is_role } => {
                if self.users.contains_key(&name) || self.has_role(&stored_role_name(&name)) != is_role {
                    return Err(format!("the user or role {name} was created or dropped concurrently"));
                }
            }
            AccessCommand::AlterUser(name, change) => self.alter_user(&name, change)?,
        }
        Ok(())
    }

    fn alter_user(&mut self, name: &str, change: UserChange) -> Result<(), String> {
        if let UserChange::Member(role, true) = &change
            && !self.has_role(role)
        {
            return Err(format!("there is no role {role}"));
        }
        let user = self.users.get_mut(name).ok_or_else(|| format!("there is no user {name}"))?;
        match change {
            UserChange::Password(password) => user.password = Some(password),
            UserChange::Member(role, true) => _ = user.roles.insert(role),
            UserChange::Member(role, false) => _ = user.roles.remove(&role),
            UserChange::Connections(Some(0)) => return Err("a limit must be at least 1".to_owned()),
            UserChange::Connections(limit) => user.limits.connections = limit,
            UserChange::Disabled(is_disabled) => user.login.is_disabled = is_disabled,
            UserChange::ValidUntil(until_ms) => user.login.valid_until_ms = until_ms,
        }
        Ok(())
    }

    fn put_user(
        &mut self,
        name: String,
        password: Option<Password>,
        roles: Option<BTreeSet<String>>,
    ) -> Result<&mut User, String> {
        if let Some(role) = roles.iter().flatten().find(|role| !self.has_role(role)) {
            return Err(format!("there is no role {role}"));
        }
        if !self.users.contains_key(&name) {
            if self.users.len() >= USERS_MAX {
                return Err(format!("there are {USERS_MAX} users, which is the limit"));
            }
            self.last_user = UserId(self.last_user.0 + 1);
        }
        let id = self.last_user;
        let user = self.users.entry(name).or_insert_with(|| User {
            id,
            password: None,
            roles: BTreeSet::new(),
            external: false,
            limits: UserLimits::default(),
            login: Login::default(),
        });
        user.password = password.or(user.password.take());
        user.roles = roles.unwrap_or_else(|| std::mem::take(&mut user.roles));
        Ok(user)
    }

    pub(super) fn put_role(
        &mut self,
        name: String,
        grants: Vec<Grant>,
        was: Option<Vec<Grant>>,
    ) -> Result<(), String> {
        if READY.iter().any(|(ready, _)| *ready == name) {
            return Err(format!("the role {name} is built in and cannot be changed"));
        }
        if was.is_some_and(|was| was != self.grants(&name)) {
            return Err(format!("the role {name} was changed concurrently"));
        }
        if grants.len() > GRANTS_MAX {
            return Err(format!("{} grants, a role has at most {GRANTS_MAX}", grants.len()));
        }
        for Grant { keyspace, prefix, .. } in &grants {
            if let Some(keyspace) = keyspace {
                check_name(keyspace)
                    .map_err(|_| format!("{keyspace:?} is not a valid keyspace name: {NAME_RULE}"))?;
            }
            if prefix.len() > KEY_BYTES_MAX {
                return Err(format!("the prefix has {} bytes, the limit is {KEY_BYTES_MAX}", prefix.len()));
            }
        }
        if !self.roles.contains_key(&name) && self.roles.len() >= ROLES_MAX {
            return Err(format!("there are {ROLES_MAX} roles, which is the limit"));
        }
        self.roles.insert(name, grants);
        Ok(())
    }
}

fn check_identifier(name: &str) -> Result<(), String> {
    match (1..=USER_NAME_BYTES_MAX).contains(&name.len()) && !name.contains(char::is_control) {
        true => Ok(()),
        false => Err(format!(
            "{name:?} is not a valid name: it must have 1 to {USER_NAME_BYTES_MAX} bytes and no control characters"
        )),
    }
}

fn check_role_name(name: &str) -> Result<(), String> {
    check_name(name).map_err(|_| format!("{name:?} is not a valid role name: {NAME_RULE}"))
}

fn check_user_name(name: &str, any_name: bool) -> Result<(), String> {
    if !any_name {
        return check_name(name).map_err(|_| format!("{name:?} is not a valid user name: {NAME_RULE}"));
    }
    let is_printable = !name.chars().any(|sign| sign.is_control() || sign.is_whitespace());
    match is_printable && name.starts_with(char::is_alphanumeric) && name.len() <= USER_NAME_BYTES_MAX {
        true => Ok(()),
        false => Err(format!(
            "{name:?} is not a valid user name: it must have at most {USER_NAME_BYTES_MAX} bytes, no spaces or control characters, and begin with a letter or a digit"
        )),
    }
}

/// The rule for valid names, for error messages.
const NAME_RULE: &str = "it must have at most 64 letters, digits, dots, hyphens and underscores, and begin with a letter or a digit";

#[cfg(test)]
mod tests {
    use super::*;

    fn put(name: &str, has_password: bool, roles: &[&str]) -> AccessCommand {
        let password = Password {
            salt: [0; 16],
            iterations: 1,
            stored_key: [0; 32],
            server_key: [0; 32],
            is_normalized: false,
        };
        AccessCommand::PutUser {
            name: name.to_owned(),
            password: has_password.then_some(password),
            roles: Some(roles.iter().map(|&role| role.to_owned()).collect()),
            external: None,
            limits: None,
            any_name: false,
        }
    }

    #[test]
    fn names_of_identity_providers_need_the_flag_of_version_2() {
        let mut access = Access::default();
        access.apply(1, put("ada", true, &["admin"])).expect("the first");
        let mut put_any = |name: &str, flag| {
            let mut command = put(name, false, &[]);
            if let AccessCommand::PutUser { any_name, .. } = &mut command {
                *any_name = flag;
            }
            access.apply(2, command).is_ok()
        };
        for name in ["eve@example.com", "auth0|123", &"a".repeat(255)] {
            assert!(!put_any(name, false) && put_any(name, true), "{name}");
        }
        for name in ["", "two words", "line\nbreak", "=1", &"a".repeat(256)] {
            assert!(!put_any(name, true), "{name}");
        }
    }

    #[test]
    fn other_identifiers_need_the_command_of_version_12() {
        let role =
            |name: &str| AccessCommand::PutRole { name: name.to_owned(), grants: Vec::new(), was: None };
        let any = |command| AccessCommand::AnyName(Box::new(command));
        let mut access = Access::default();
        for name in ["_shop", "Read only", "ada@example.com"] {
            assert!(
                access.apply(1, role(name)).is_err() && access.apply(1, any(role(name))).is_ok(),
                "{name}"
            );
        }
        for name in ["", "line\nbreak", &"a".repeat(256)] {
            assert!(access.apply(2, any(role(name))).is_err(), "{name}");
        }
        let rename = || AccessCommand::Rename { name: "_shop".to_owned(), to: "a shop".to_owned() };
        assert!(access.apply(3, rename()).is_err() && access.apply(3, any(rename())).is_ok());
    }

    #[test]
    fn privileges_are_limited_and_dropped_with_their_grantee() {
        use crate::access::{ACL_ENTRIES_MAX, Grantee};
        let mut access = Access::default();
        access.apply(1, put("ada", true, &["admin"])).expect("the first");
        access.apply(2, put("bob", true, &[])).expect("the second");
        let grant = |objects: usize| {
            AccessCommand::ChangeAcls(vec![AclChange {
                grantee: Grantee::User("bob".to_owned()),
                grant: (0..objects as u32).map(|object| (object, 2)).collect(),
                revoke: Default::default(),
                converted: None,
            }])
        };
        assert!(access.apply(3, grant(ACL_ENTRIES_MAX + 1)).is_err() && access.acls.is_empty());
        assert!(access.apply(4, grant(ACL_ENTRIES_MAX)).is_ok() && !access.acls.is_empty());
        access.apply(5, AccessCommand::DropUser { name: "bob".to_owned() }).expect("is dropped");
        assert!(access.acls.is_empty());
    }

    #[test]
    fn last_user_manager_cannot_be_removed() {
        let mut access = Access::default();
        let mut apply = |command| access.apply(1, command);
        let first =
            Err("the first user must have a password and the role admin (in SQL, SUPERUSER)".to_owned());
        assert_eq!(apply(put("ada", true, &["writer"])), first);
        assert_eq!(apply(put("ada", false, &["admin"])), first);
        assert_eq!(apply(put("ada", true, &["admin"])), Ok(()));
        assert_eq!(apply(put("bob", true, &["reader"])), Ok(()));
        let left = Err("no user would be left who can sign in and manage users".to_owned());
        assert_eq!(apply(put("ada", true, &["reader"])), left);
        assert_eq!(apply(AccessCommand::DropUser { name: "ada".to_owned() }), left);
        assert_eq!(apply(put("bob", false, &["admin"])), Ok(()), "its password stays");
        assert_eq!(apply(AccessCommand::DropUser { name: "ada".to_owned() }), Ok(()));
        assert_eq!(access.last_user, UserId(2));
    }

    #[test]
    fn one_more_than_the_limit_is_refused() {
        let mut access = Access::default();
        access.apply(1, put("ada", true, &["admin"])).expect("the first");
        let ada = access.users["ada"].clone();
        access.users.extend((2..USERS_MAX).map(|at| (format!("user{at}"), ada.clone())));
        assert_eq!(access.apply(2, put("last", false, &[])), Ok(()));
        assert!(access.apply(3, put("more", false, &[])).is_err_and(|why| why.contains("10000 users")));

        let role = |name: &str, grants: usize, prefix: usize| AccessCommand::PutRole {
            name: name.to_owned(),
            grants: vec![Grant { prefix: "p".repeat(prefix), ..Grant::default() }; grants],
            was: None,
        };
        assert!(access.apply(4, role("last", GRANTS_MAX + 1, 1)).is_err_and(|why| why.contains("65 grants")));
        assert!(access.apply(4, role("last", 1, KEY_BYTES_MAX + 1)).is_err_and(|why| why.contains("1025")));
        access.roles.extend((1..ROLES_MAX).map(|at| (format!("role{at}"), Vec::new())));
        assert_eq!(access.apply(4, role("last", GRANTS_MAX, KEY_BYTES_MAX)), Ok(()));
        assert!(access.apply(5, role("more", 1, 1)).is_err_and(|why| why.contains("1000 roles")));

        let digest = TokenDigest([9; 32]);
        let token = UserToken { digest, user: ada.id, ends_ms: None };
        access.tokens.extend((1..TOKENS_MAX as u64).map(|id| (id, token.clone())));
        let make = || AccessCommand::MakeToken { user: "ada".to_owned(), digest, ends_ms: None, now_ms: 0 };
        assert_eq!(access.apply(TOKENS_MAX as u64, make()), Ok(()));
        assert!(access.apply(20_000, make()).is_err_and(|why| why.contains("10000 tokens")));
    }

    #[test]
    fn dropping_a_user_drops_its_tokens_and_frees_its_roles() {
        let mut access = Access::default();
        access.apply(1, put("ada", true, &["admin"])).expect("the first");
        let grants = vec![Grant::default()];
        let role = |was| AccessCommand::PutRole { name: "seller".to_owned(), grants: grants.clone(), was };
        assert_eq!(access.apply(2, role(Some(Vec::new()))), Ok(()));
        assert!(
            access.apply(3, role(Some(Vec::new()))).is_err_and(|why| why.contains("changed concurrently"))
        );
        access.apply(4, put("bob", false, &["seller"])).expect("a user");
        let token = |ends_ms, now_ms| AccessCommand::MakeToken {
            user: "bob".to_owned(),
            digest: TokenDigest([9; 32]),
            ends_ms,
            now_ms,
        };
        access.apply(5, token(Some(10), 0)).expect("a token");
        access.apply(6, token(None, 10)).expect("another");
        assert_eq!(access.tokens.keys().copied().collect::<Vec<_>>(), [6], "the first has expired");
        let drop_role =
            |access: &mut Access| access.apply(7, AccessCommand::DropRole { name: "seller".to_owned() });
        assert_eq!(drop_role(&mut access), Err("the user bob has the role seller".to_owned()));
        access.apply(8, AccessCommand::DropUser { name: "bob".to_owned() }).expect("is gone");
        assert_eq!(access.tokens.len(), 0);
        assert_eq!(drop_role(&mut access), Ok(()));
    }
}
