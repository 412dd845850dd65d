//! Who may do what: users, the roles that they have, and what these allow.
//!
//! ```text
//! user ──▶ roles ──▶ grants: rights on a keyspace, or on the keys in it with a prefix
//! ```
//!
//! As long as there is no user, everybody may do everything. From the first one on, who asks for anything must be a user. The system group
//! keeps all of this, so every node knows it; a node checks each request of a client with [`Rules::check`] before it does anything else.
//! Between nodes there is no check: a request that comes from another node was checked there.
//!
//! SQL checks its own privileges ([`Acls`]) and then reaches storage without these checks. No client may write to its keyspaces.

mod acl;
mod change;
mod login;
mod merge;
mod meter;
mod mirror;
mod rename;
mod request;
mod rules;

pub use acl::{ACL_ENTRIES_MAX, Acl, AclChange, Acls, Grantee};
pub use change::{AccessCommand, GRANTS_MAX, ROLES_MAX, TOKENS_MAX, USER_NAME_BYTES_MAX, USERS_MAX};
pub use login::Login;
pub use meter::{Meter, Rate};
pub use request::{AccessRequest, AccessResponse, AccessView, Credentials, Hidden, TokenView, UserView};
pub use rules::{KeyspaceRules, Need, READ_ONLY, Rules, is_sql_keyspace};

use crate::system::TokenDigest;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// A user's number, never reused.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct UserId(pub u32);

/// Something that can be allowed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Right {
    /// Read keys by name.
    Read,
    /// Put values, and change them in place. What a change answers is the new value, so it takes [`Right::Read`], too.
    Write,
    /// Remove keys.
    Delete,
    /// Read ranges of keys.
    Scan,
    /// Alter and drop the keyspace. Granted on all keyspaces: operate the cluster, which is all that is not about data or users.
    Admin,
    /// Manage users, roles and tokens. Counts if it is granted on all keyspaces.
    Users,
}

impl Right {
    /// All of them.
    pub const ALL: [Self; 6] = [Self::Read, Self::Write, Self::Delete, Self::Scan, Self::Admin, Self::Users];

    /// As people write it.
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
    /// Which.
    pub rights: BTreeSet<Right>,
    /// On which keyspace; none: on all that there are and will be.
    pub keyspace: Option<String>,
    /// On the keys that begin so.
    pub prefix: String,
}

/// The roles that are always there, with what they allow.
pub const READY: [(&str, &[Right]); 4] = [
    ("reader", &[Right::Read, Right::Scan]),
    ("writer", &[Right::Read, Right::Write, Right::Delete, Right::Scan]),
    ("operator", &[Right::Admin]),
    ("admin", &Right::ALL),
];

/// A password as it is kept: nobody can sign in with what is known here. These are the values of SCRAM-SHA-256 (RFC 5802), which PostgreSQL's
/// clients use as well.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Password {
    /// Random.
    pub salt: [u8; 16],
    /// How often it was hashed.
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
    /// By which one password is told from the next, which says nothing about either.
    pub fn mark(&self) -> [u8; 8] {
        *self.stored_key.first_chunk().expect("it is longer")
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(hidden)")
    }
}

/// Somebody who signs in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// Its number.
    pub id: UserId,
    /// None: it signs in with tokens only.
    pub password: Option<Password>,
    /// What it is.
    pub roles: BTreeSet<String>,
    /// Somebody else may say who it is: the authority of a client's certificate, or the issuer of a token.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub external: bool,
    /// How much it may ask for.
    #[serde(default, skip_serializing_if = "UserLimits::are_none")]
    pub limits: UserLimits,
    /// Whether it may sign in. Never restricted below cluster version 8.
    #[serde(default, skip_serializing_if = "Login::is_unrestricted")]
    pub login: Login,
}

/// How much a user may ask of one node; none: as much as that can do.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct UserLimits {
    /// Operations in a second.
    pub requests_per_second: Option<u64>,
    /// Bytes of keys and values in a second, written and read.
    pub bytes_per_second: Option<u64>,
    /// Native connections at a time.
    pub connections: Option<u32>,
    /// Bytes that its open transactions hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_bytes: Option<u64>,
}

impl UserLimits {
    /// Whether there are none.
    pub fn are_none(&self) -> bool {
        *self == Self::default()
    }

    /// Those that are counted by the second.
    pub fn rate(&self) -> Rate {
        Rate { requests: self.requests_per_second, bytes: self.bytes_per_second }
    }
}

/// Who has signed in, and with what: it counts as long as that is good.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedIn {
    /// As whom.
    pub user: UserId,
    /// With what.
    pub proof: Proof,
}

/// What somebody has signed in with.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Proof {
    /// The password with this mark.
    Password([u8; 8]),
    /// A token.
    Token(TokenDigest),
    /// The word of somebody else, good until then.
    External {
        /// In milliseconds of Unix time; none: as long as the connection lasts.
        ends_ms: Option<u64>,
    },
}

/// What a program signs in with, instead of a password.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserToken {
    /// By which the token is known again.
    pub digest: TokenDigest,
    /// As whom.
    pub user: UserId,
    /// When it ends, in milliseconds of Unix time; none: when it is dropped.
    pub ends_ms: Option<u64>,
}

/// All that is known about who may do what.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    /// By name.
    pub users: BTreeMap<String, User>,
    /// Those beside [`READY`], by name.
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
    /// What a role allows; nothing if there is none.
    pub fn grants(&self, role: &str) -> Vec<Grant> {
        match READY.into_iter().find(|(name, _)| *name == role) {
            Some((_, rights)) => vec![Grant { rights: rights.iter().copied().collect(), ..Grant::default() }],
            None => self.roles.get(role).cloned().unwrap_or_default(),
        }
    }

    /// Whether a role is there.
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
