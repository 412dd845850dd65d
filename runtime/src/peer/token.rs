//! The invitation token that a node presents to join a cluster.

use crate::random::Random;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::fmt;
use trandb_cluster::system::TokenDigest;

/// Random bytes in a token, enough to make it unguessable.
const BYTES: usize = 16;

/// An invitation token. It appears neither in logs nor in the system group's state.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Token(String);

impl Token {
    /// Wraps a token that an operator has supplied.
    pub fn new(token: impl Into<String>) -> Self {
        Self(token.into())
    }

    /// Generates a new token.
    pub fn random(random: &Random) -> Self {
        let mut bytes = [0; BYTES];
        random.fill(&mut bytes);
        Self(bytes.iter().map(|byte| format!("{byte:02x}")).collect())
    }

    /// The token itself.
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// The digest by which the cluster recognizes the token.
    pub fn digest(&self) -> TokenDigest {
        TokenDigest(Sha256::digest(self.0.as_bytes()).into())
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(hidden)")
    }
}
