//! Establishes the user of a connection.

use futures_util::future::BoxFuture;
use std::net::IpAddr;
use trandb_cluster::Error;
use trandb_cluster::access::{Credentials, SignedIn};
use trandb_runtime::password::scram::{Challenge, Proof};

/// How a client of PostgreSQL's protocol must authenticate as a given user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SignInMethod {
    /// Not at all: the cluster has no users.
    Trust,
    /// With a password or token in clear text, since the user may have either.
    ClearText,
    /// With the SCRAM-SHA-256 exchange.
    Scram {
        /// The salt and iteration count.
        challenge: Challenge,
        /// Whether the password is known to be stored with SASLprep. Otherwise a correct password may fail the exchange.
        is_normalized: bool,
    },
}

/// A slot in a user's connection limit, released when dropped.
pub type Place = Box<dyn Send + Sync>;

/// Establishes the user of a connection.
pub trait Authentication {
    /// The user with these credentials. None while the cluster has no users.
    fn sign_in(
        &self,
        credentials: Option<Credentials>,
        from: Option<IpAddr>,
    ) -> BoxFuture<'static, Result<Option<SignedIn>, Error>>;

    /// How a client must authenticate as this user, who need not exist.
    fn sign_in_method(&self, user: &str) -> SignInMethod;

    /// The user, and the last message of the SCRAM exchange, if the proof is right. A refusal is not reported.
    fn check_proof(&self, user: &str, proof: &Proof) -> Result<(SignedIn, String), Error>;

    /// Authenticates the user that a certificate names, if a certificate is sufficient.
    fn by_certificate(&self, user: &str) -> Option<SignedIn>;

    /// Takes a slot in a user's connection limit.
    fn enter(&self, user: SignedIn) -> Result<Place, Error>;
}
