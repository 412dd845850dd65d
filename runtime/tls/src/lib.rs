//! TLS for clients ([`ClientTls`], in `client`) and nodes ([`NodeTls`], in `node`; read it first). The certificates are in one directory:
//!
//! | file | contents | needed by |
//! |---|---|---|
//! | `ca.pem` | the authority that signs all other certificates | nodes and clients |
//! | `node.pem`, `node.key` | certificate and key of nodes, valid for the hosts that clients dial, and for [`NODE_NAME`] | nodes |
//! | `client.pem`, `client.key` | certificate and key of a client | clients, if nodes require it |
//!
//! A client verifies that a node's certificate is valid for the host that it dials. Between nodes, both sides verify [`NODE_NAME`] instead,
//! regardless of the address. A client certificate therefore cannot open a peer link, although the same authority has signed it. A client
//! certificate identifies a user: it is valid for the user's name followed by [`USER_SUFFIX`].

mod certificate;
mod client;
mod files;
#[cfg(feature = "make")]
mod generate;
mod node;
mod policy;
mod stream;
#[cfg(all(test, feature = "make"))]
mod tests;
mod verification;

pub use certificate::Certificate;
pub use client::ClientTls;
#[cfg(feature = "make")]
pub use generate::{Issued, Wanted, issued, make, make_client};
pub use node::{Expiry, NodeTls, RequiredCertificate};
pub use policy::Policy;
pub use stream::{Io, TlsStream};
pub use verification::Verification;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

/// The name that only node certificates contain.
pub const NODE_NAME: &str = "node.trandb.internal";

/// The suffix after the user's name in a client certificate that is used for authentication.
pub const USER_SUFFIX: &str = ".user.trandb.internal";

/// An error in loading or creating certificates.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file is unreadable or does not have the expected contents.
    #[error("{}: {reason}", path.display())]
    File {
        /// Its path.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
    /// The files do not match each other.
    #[error("the certificates in {} cannot be used: {reason}", directory.display())]
    Unfit {
        /// Their directory.
        directory: PathBuf,
        /// The cause.
        reason: String,
    },
    /// The system has no trusted authorities.
    #[error(
        "this machine trusts no authority for certificates (SSL_CERT_FILE, or the package ca-certificates) {0}"
    )]
    NoAuthority(String),
}

impl From<TlsError> for io::Error {
    fn from(error: TlsError) -> Self {
        Self::new(io::ErrorKind::InvalidInput, error)
    }
}

/// The cryptography provider.
#[allow(
    deprecated,
    reason = "aws-lc-rs, which has post-quantum key exchange, compiles C for a minute; ring takes seconds"
)]
fn provider() -> Arc<rustls::crypto::CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}
