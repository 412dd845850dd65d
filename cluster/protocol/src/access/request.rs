//! Client credentials, and requests for managing users, roles and tokens.

use super::{Grant, UserLimits};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// A secret that is redacted in logs.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Hidden(pub String);

impl fmt::Debug for Hidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("hidden")
    }
}

/// The credentials with which a client signs in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Credentials {
    /// A user name and password.
    Password {
        /// The user.
        user: String,
        /// Its password.
        password: Hidden,
    },
    /// A token, for programs.
    Token(Hidden),
}

/// A request about users, roles or tokens.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessRequest {
    /// Lists users, roles and tokens. Returns [`AccessResponse::All`].
    List,
    /// Creates or updates a user.
    PutUser {
        /// Its name.
        name: String,
        /// Its password; none keeps the current one, if any.
        password: Option<Hidden>,
        /// All of its roles; none keeps the current ones.
        roles: Option<Vec<String>>,
        /// Whether it may authenticate with a client certificate or an identity provider's token; none keeps the current setting.
        #[serde(default)]
        external: Option<bool>,
        /// All of its limits; none keeps the current ones.
        #[serde(default)]
        limits: Option<UserLimits>,
    },
    /// Drops a user and its tokens. Its open sessions end at their next request.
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
        /// The expected current grants; none skips the check.
        was: Option<Vec<Grant>>,
    },
    /// Drops a role that no user has.
    DropRole {
        /// Its name.
        name: String,
    },
    /// Creates a token. Returns [`AccessResponse::Token`].
    MakeToken {
        /// Its owner.
        user: String,
        /// Its validity in milliseconds; zero means until it is dropped.
        lasts_ms: u64,
    },
    /// Drops a token.
    DropToken {
        /// Its number.
        id: u64,
    },
}

impl AccessRequest {
    /// Whether it changes anything.
    pub fn is_write(&self) -> bool {
        !matches!(self, Self::List)
    }
}

/// The response to an [`AccessRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessResponse {
    /// All users, roles and tokens.
    All(AccessView),
    /// The change was applied, and all reachable nodes have it.
    Done,
    /// A new token. It is returned only once.
    Token {
        /// Its number.
        id: u64,
        /// The token.
        token: Hidden,
    },
}

/// Users, roles and tokens as reported to clients.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessView {
    /// By name.
    pub users: Vec<UserView>,
    /// The grants of each role, including the built-in ones.
    pub roles: BTreeMap<String, Vec<Grant>>,
    /// By number.
    pub tokens: Vec<TokenView>,
}

/// A user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserView {
    /// Its name.
    pub name: String,
    /// Its roles.
    pub roles: Vec<String>,
    /// Whether it can sign in with a password.
    pub has_password: bool,
    /// Whether it may authenticate externally.
    #[serde(default)]
    pub external: bool,
    /// Its resource limits.
    #[serde(default, skip_serializing_if = "UserLimits::are_none")]
    pub limits: UserLimits,
}

/// A token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenView {
    /// Its number.
    pub id: u64,
    /// Its owner.
    pub user: String,
    /// The expiry in milliseconds of Unix time; none means until it is dropped.
    pub ends_ms: Option<u64>,
}
