//! Access control: users, their roles, and the grants of these roles.
//!
//! ```text
//! user ──▶ roles ──▶ grants: rights on a keyspace, or on the keys in it with a prefix
//! ```
//!
//! While there are no users, all requests are allowed. Once a user exists, every request must be authenticated. The
//! system group stores this state, so every node has it. A node checks each client request with `Rules::check`
//! before any other processing. Requests between nodes are not checked, because the sending node has checked them.
//!
//! SQL checks its own privileges ([`Acls`]) and then reaches storage without these checks. No client may write to its keyspaces.

mod acl;
mod change;
mod login;
mod merge;
mod mirror;
mod rename;
mod request;
mod role_names;

pub use acl::{ACL_ENTRIES_MAX, Acl, AclChange, Acls, Grantee};
pub use change::{
    AccessCommand, GRANTS_MAX, ROLES_MAX, TOKENS_MAX, USER_NAME_BYTES_MAX, USERS_MAX, UserChange,
};
pub use login::Login;
pub use request::{AccessRequest, AccessResponse, AccessView, Credentials, Hidden, TokenView, UserView};
pub use role_names::{is_reserved_user_name, stored_role_name};

use crate::limits::Rate;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// A user's number, never reused.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct UserId(pub u32);

/// A right that can be granted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Right {
    /// Read keys by name.
    Read,
    /// Put values, and change them in place. A change returns the new value, so it also requires [`Right::Read`].
    Write,
    /// Remove keys.
    Delete,
    /// Read ranges of keys.
    Scan,
    /// Alter and drop the keyspace. If granted on all keyspaces, also all cluster operations that concern neither data nor users.
    Admin,
    /// Manage users, roles and tokens. Effective only if granted on all keyspaces.
    Users,
}

impl Right {
    /// All rights.
    pub const ALL: [Self; 6] = [Self::Read, Self::Write, Self::Delete, Self::Scan, Self::Admin, Self::Users];

    /// The name that users see.
    pub fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Delete => "delete",
            Self::Scan => "scan",
            Self::Admin => "admin",
            Self::Users => "users",
        }
    }
}

impl fmt::Display for Right {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl std::str::FromStr for Right {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let names = Self::ALL.map(Self::name).join(", ");
        let right = Self::ALL.into_iter().find(|right| right.name() == text);
        right.ok_or_else(|| format!("unknown right {text:?}: expected one of {names}"))
    }
}

/// Rights on some keys.
#[derive(Debug, Default, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Grant {
    /// The granted rights.
    pub rights: BTreeSet<Right>,
    /// The keyspace; none means all present and future keyspaces.
    pub keyspace: Option<String>,
    /// The prefix of the covered keys.
    pub prefix: String,
}

/// The built-in roles and their rights.
pub const READY: [(&str, &[Right]); 4] = [
    ("reader", &[Right::Read, Right::Scan]),
    ("writer", &[Right::Read, Right::Write, Right::Delete, Right::Scan]),
    ("operator", &[Right::Admin]),
    ("admin", &Right::ALL),
];

/// A stored password verifier, which is not sufficient to sign in. These are the values of SCRAM-SHA-256 (RFC
/// 5802), which PostgreSQL's clients use as well.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Password {
    /// Random.
    pub salt: [u8; 16],
    /// The number of hash iterations.
    pub iterations: u32,
    /// `StoredKey`.
    pub stored_key: [u8; 32],
    /// `ServerKey`.
    pub server_key: [u8; 32],
    /// The password is known to have been hashed after SASLprep. Never set in cluster version 1.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_normalized: bool,
}

impl Password {
    /// A fingerprint that distinguishes successive passwords without revealing them.
    pub fn mark(&self) -> [u8; 8] {
        *self.stored_key.first_chunk().expect("it is longer")
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(hidden)")
    }
}

/// A user account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// Its number.
    pub id: UserId,
    /// None: it signs in with tokens only.
    pub password: Option<Password>,
    /// Its roles.
    pub roles: BTreeSet<String>,
    /// It may authenticate externally, with a client certificate or a token from an identity provider.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub external: bool,
    /// Its resource limits.
    #[serde(default, skip_serializing_if = "UserLimits::are_none")]
    pub limits: UserLimits,
    /// Whether it may sign in. Never restricted below cluster version 8.
    #[serde(default, skip_serializing_if = "Login::is_unrestricted")]
    pub login: Login,
}

/// A user's limits on one node; none means unlimited.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct UserLimits {
    /// Operations per second.
    pub requests_per_second: Option<u64>,
    /// Bytes of keys and values per second, written and read.
    pub bytes_per_second: Option<u64>,
    /// Concurrent native connections.
    pub connections: Option<u32>,
    /// Bytes that its open transactions hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_bytes: Option<u64>,
}

impl UserLimits {
    /// Whether no limit is set.
    pub fn are_none(&self) -> bool {
        *self == Self::default()
    }

    /// The rate limits.
    pub fn rate(&self) -> Rate {
        Rate { requests: self.requests_per_second, bytes: self.bytes_per_second }
    }
}

/// An authenticated user. The authentication lasts as long as its proof is valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedIn {
    /// The user.
    pub user: UserId,
    /// The credential that was presented.
    pub proof: Proof,
}

/// The credential with which a user has signed in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Proof {
    /// The password with this mark.
    Password([u8; 8]),
    /// A token.
    Token(TokenDigest),
    /// External authentication.
    External {
        /// The expiry in milliseconds of Unix time; none lasts as long as the connection.
        ends_ms: Option<u64>,
    },
}

/// A token with which a program signs in, instead of a password.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserToken {
    /// The digest by which the token is recognized.
    pub digest: TokenDigest,
    /// Its owner.
    pub user: UserId,
    /// The expiry in milliseconds of Unix time; none means until it is dropped.
    pub ends_ms: Option<u64>,
}

/// The complete access control state.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    /// By name.
    pub users: BTreeMap<String, User>,
    /// The roles other than the built-in ones ([`READY`]), by name.
    pub roles: BTreeMap<String, Vec<Grant>>,
    /// By ID: the index of the log entry that created it, or the next number that no token had.
    pub tokens: BTreeMap<u64, UserToken>,
    /// The highest number that a user ever had.
    pub last_user: UserId,
    /// Privileges on SQL objects.
    #[serde(default, skip_serializing_if = "Acls::is_empty")]
    pub acls: Acls,
}

impl Access {
    /// A role's grants; empty if the role does not exist.
    pub fn grants(&self, role: &str) -> Vec<Grant> {
        match READY.into_iter().find(|(name, _)| *name == role) {
            Some((_, rights)) => vec![Grant { rights: rights.iter().copied().collect(), ..Grant::default() }],
            None => self.roles.get(role).cloned().unwrap_or_default(),
        }
    }

    /// Whether a role exists.
    pub fn has_role(&self, role: &str) -> bool {
        READY.iter().any(|(name, _)| *name == role) || self.roles.contains_key(role)
    }

    /// Whether a user can manage others.
    fn can_manage(&self, user: &User) -> bool {
        let grants = user.roles.iter().flat_map(|role| self.grants(role));
        grants.into_iter().any(|grant| {
            grant.rights.contains(&Right::Users) && grant.keyspace.is_none() && grant.prefix.is_empty()
        })
    }
}

/// The SHA-256 digest of a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TokenDigest(pub [u8; 32]);
