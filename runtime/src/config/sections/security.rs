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
    /// Whether clients have to show a certificate.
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
    /// Whether anything is encrypted.
    pub fn is_on(&self) -> bool {
        !self.dir.as_os_str().is_empty()
    }

    /// Whether every client has shown who it is.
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
    /// The user's password. Empty: no user is created.
    pub admin_password: Secret,
    /// File containing the password, instead of `admin_password`.
    pub admin_password_file: PathBuf,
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
        }
    }
}

/// An OpenID Connect issuer, whose tokens users sign in with.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct JwtConfig {
    /// Its address, and what its tokens must have as `iss`. Empty: there is no issuer.
    pub issuer: String,
    /// File with its keys, a JSON Web Key Set. Empty: they are fetched from its address.
    pub keys_file: PathBuf,
    /// What they must have as `aud`, or in it.
    pub audience: String,
    /// The claim that has the user's name.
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

/// Who did what.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AuditConfig {
    /// File for changes of the cluster and refused requests, as lines of JSON. Empty: none.
    pub file: PathBuf,
    /// Bytes after which the file is renamed and another begun; nine old ones are kept.
    pub bytes_max: u64,
}

impl Default for AuditConfig {
    fn default() -> Self {
        Self { file: PathBuf::new(), bytes_max: 64 << 20 }
    }
}

/// Whether clients have to show a certificate.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ClientCertificates {
    /// Nobody comes in without one.
    #[default]
    Required,
    /// Everybody comes in.
    Optional,
}
