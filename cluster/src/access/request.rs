//! What clients ask about users, and how they sign in.

use super::{Grant, UserLimits};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// A text that no log shows.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Hidden(pub String);

impl fmt::Debug for Hidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("hidden")
    }
}

/// What somebody signs in with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Credentials {
    /// As a person.
    Password {
        /// The user.
        user: String,
        /// Its password.
        password: Hidden,
    },
    /// As a program.
    Token(Hidden),
}

/// What is asked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessRequest {
    /// Who is there, and what they may do. Answered with [`AccessResponse::All`].
    List,
    /// Make a user, or change one.
    PutUser {
        /// Its name.
        name: String,
        /// Its password; none: as it is, or none.
        password: Option<Hidden>,
        /// All of its roles; none: as they are.
        roles: Option<Vec<String>>,
        /// Whether somebody else may say who it is, by a client's certificate or an issuer's token; none: as it is.
        #[serde(default)]
        external: Option<bool>,
        /// All of its limits; none: as they are.
        #[serde(default)]
        limits: Option<UserLimits>,
    },
    /// Remove a user, with its tokens. What it has open ends with its next request.
    DropUser {
        /// Its name.
        name: String,
    },
    /// Make a role, or give it other grants.
    PutRole {
        /// Its name.
        name: String,
        /// All that it allows.
        grants: Vec<Grant>,
        /// What it allowed when this was decided; none: whatever it was.
        was: Option<Vec<Grant>>,
    },
    /// Remove a role, which nobody has any more.
    DropRole {
        /// Its name.
        name: String,
    },
    /// Make a token. Answered with [`AccessResponse::Token`].
    MakeToken {
        /// For whom.
        user: String,
        /// How long it is good for, in milliseconds; zero: until it is dropped.
        lasts_ms: u64,
    },
    /// Remove a token.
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

/// What is answered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessResponse {
    /// Everything.
    All(AccessView),
    /// It is so, and all nodes that can be reached know it.
    Done,
    /// A new token, which is told this once.
    Token {
        /// Its number.
        id: u64,
        /// The token.
        token: Hidden,
    },
}

/// Users, roles and tokens as people and programs see them.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessView {
    /// By name.
    pub users: Vec<UserView>,
    /// What roles allow, by name; those that are always there, too.
    pub roles: BTreeMap<String, Vec<Grant>>,
    /// By number.
    pub tokens: Vec<TokenView>,
}

/// A user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserView {
    /// Its name.
    pub name: String,
    /// What it is.
    pub roles: Vec<String>,
    /// Whether it can sign in with a password.
    pub has_password: bool,
    /// Whether somebody else may say who it is.
    #[serde(default)]
    pub external: bool,
    /// How much it may ask for.
    #[serde(default, skip_serializing_if = "UserLimits::are_none")]
    pub limits: UserLimits,
}

/// A token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenView {
    /// Its number.
    pub id: u64,
    /// Whose it is.
    pub user: String,
    /// When it ends, in milliseconds of Unix time; none: when it is dropped.
    pub ends_ms: Option<u64>,
}
