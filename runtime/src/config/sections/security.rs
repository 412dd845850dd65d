//! TLS, authentication and auditing.

use crate::config::secret::Secret;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// Encryption of all connections.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TlsConfig {
    /// Directory with `ca.pem`, `node.pem` and `node.key`. Empty: nothing is encrypted.
    pub dir: PathBuf,
    /// Whether clients must present a certificate.
    pub clients: ClientCertificates,
    /// `1.2` or `1.3`.
    pub min_version: String,
    /// The IANA names of the allowed cipher suites. Empty: all that are supported.
    pub cipher_suites: Vec<String>,
}

impl Default for TlsConfig {
    fn default() -> Self {
        Self {
            dir: PathBuf::new(),
            clients: ClientCertificates::default(),
            min_version: "1.2".to_owned(),
            cipher_suites: Vec::new(),
        }
    }
}

impl TlsConfig {
    /// Whether TLS is enabled.
    pub fn is_on(&self) -> bool {
        !self.dir.as_os_str().is_empty()
    }

    /// Whether every client is authenticated by a certificate.
    pub fn authenticates_clients(&self) -> bool {
        self.is_on() && self.clients == ClientCertificates::Required
    }
}

/// The administrator who is created if the cluster has no users.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AuthConfig {
    /// The user's name.
    pub admin_user: String,
    /// The user's password. Without one, no user is created.
    pub admin_password: Secret,
    /// File containing the password, instead of `admin_password`.
    pub admin_password_file: PathBuf,
    /// Whether that password permits non-loopback listeners without TLS.
    pub cleartext: bool,
}

impl AuthConfig {
    /// Whether this node never serves a cluster without users.
    pub fn declares_admin(&self) -> bool {
        !self.admin_password.is_empty()
    }
}

impl Default for AuthConfig {
    fn default() -> Self {
        Self {
            admin_user: "admin".to_owned(),
            admin_password: Secret::default(),
            admin_password_file: PathBuf::new(),
            cleartext: false,
        }
    }
}

/// An OpenID Connect issuer, whose tokens users sign in with.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct JwtConfig {
    /// The issuer's URL, which must equal the `iss` claim of its tokens. Empty: there is no issuer.
    pub issuer: String,
    /// A file with the issuer's JSON Web Key Set. Empty: the keys are fetched from the issuer.
    pub keys_file: PathBuf,
    /// The value that a token's `aud` claim must equal or contain.
    pub audience: String,
    /// The claim that contains the user's name.
    pub user_claim: String,
}

impl Default for JwtConfig {
    fn default() -> Self {
        Self {
            issuer: String::new(),
            keys_file: PathBuf::new(),
            audience: String::new(),
            user_claim: "sub".to_owned(),
        }
    }
}

/// The audit log.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AuditConfig {
    /// The file that records cluster changes and rejected requests as JSON lines. Empty: no audit log.
    pub file: PathBuf,
    /// The size at which the file is rotated. Nine old files are kept.
    pub bytes_max: u64,
}

impl Default for AuditConfig {
    fn default() -> Self {
        Self { file: PathBuf::new(), bytes_max: 64 << 20 }
    }
}

/// Whether clients must present a certificate.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ClientCertificates {
    /// A client without a certificate is rejected.
    #[default]
    Required,
    /// Clients may connect without a certificate.
    Optional,
}
