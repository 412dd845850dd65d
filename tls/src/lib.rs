//! TLS as clients and nodes use it, from certificates in one directory:
//!
//! | file | what | who needs it |
//! |---|---|---|
//! | `ca.pem` | the certificate that all others are signed with | everybody |
//! | `node.pem`, `node.key` | certificate and key of nodes, valid for the hosts that clients dial, and for [`NODE_NAME`] | nodes |
//! | `client.pem`, `client.key` | certificate and key of a client | clients, where nodes ask for it |
//!
//! A client checks that a node's certificate is valid for the host that it dials. A node that dials another one checks for [`NODE_NAME`]
//! instead, wherever that is, and the other one checks the same of its certificate. So a client's certificate opens no link between nodes,
//! although the same authority has signed it. A client's certificate says which user he is: it is valid for the name of the user before
//! [`USER_SUFFIX`].

mod certificate;
mod client;
mod files;
#[cfg(feature = "make")]
mod make;
mod node;
mod policy;
mod stream;
#[cfg(all(test, feature = "make"))]
mod tests;
mod verification;

pub use certificate::Certificate;
pub use client::ClientTls;
#[cfg(feature = "make")]
pub use make::{Issued, Wanted, issued, make, make_client};
pub use node::{Asks, Expiry, NodeTls};
pub use policy::Policy;
pub use stream::{Io, TlsStream};
pub use verification::Verification;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

/// What stands in the certificates of nodes and in no other.
pub const NODE_NAME: &str = "node.trandb.internal";

/// What follows the user's name in the certificate of a client that signs in with it.
pub const USER_SUFFIX: &str = ".user.trandb.internal";

/// Why there is no TLS.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file that cannot be read, or holds no such thing.
    #[error("{}: {reason}", path.display())]
    File {
        /// Its path.
        path: PathBuf,
        /// What is wrong.
        reason: String,
    },
    /// Files that do not belong together.
    #[error("the certificates in {} cannot be used: {reason}", directory.display())]
    Unfit {
        /// Where they are.
        directory: PathBuf,
        /// What is wrong.
        reason: String,
    },
    /// The machine names no authority.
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

/// The cryptography behind it all.
#[allow(
    deprecated,
    reason = "aws-lc-rs, which has post-quantum key exchange, compiles C for a minute; ring takes seconds"
)]
fn provider() -> Arc<rustls::crypto::CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}
