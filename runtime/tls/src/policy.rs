//! The protocol versions and cipher suites that a node negotiates.

use rustls::crypto::CryptoProvider;
use rustls::{SignatureAlgorithm, SupportedCipherSuite, SupportedProtocolVersion};
use std::sync::Arc;

/// The allowed cipher suites. A protocol version is allowed if one of its suites is.
#[derive(Clone)]
pub struct Policy(pub(crate) Arc<CryptoProvider>);

impl Default for Policy {
    fn default() -> Self {
        Self(crate::provider())
    }
}

fn iana_name(suite: &SupportedCipherSuite) -> String {
    format!("{:?}", suite.suite()).replace("TLS13_", "TLS_")
}

impl Policy {
    /// Allows the suites with these IANA names, or all if there are none, from version `1.2` or `1.3` on.
    ///
    /// # Errors
    /// A sentence that lists the valid values.
    pub fn new(min_version: &str, names: &[String]) -> Result<Self, String> {
        let mut provider = Arc::unwrap_or_clone(crate::provider());
        match min_version {
            "1.2" => {}
            "1.3" => provider.cipher_suites.retain(|suite| suite.tls13().is_some()),
            other => return Err(format!("{other:?} is neither \"1.2\" nor \"1.3\"")),
        }
        let supported: Vec<_> = provider.cipher_suites.iter().map(iana_name).collect();
        if let Some(name) = names.iter().find(|name| !supported.contains(name)) {
            return Err(format!(
                "{name:?} is not a supported suite of TLS {min_version} or later: {}",
                supported.join(", ")
            ));
        }
        provider.cipher_suites.retain(|suite| names.is_empty() || names.contains(&iana_name(suite)));
        Ok(Self(Arc::new(provider)))
    }

    pub(crate) fn versions(&self) -> Vec<&'static SupportedProtocolVersion> {
        let mut versions: Vec<_> = self.0.cipher_suites.iter().map(SupportedCipherSuite::version).collect();
        versions.dedup();
        versions
    }

    /// Whether a handshake can succeed with such a key.
    pub(crate) fn supports(&self, key: SignatureAlgorithm) -> bool {
        self.0.cipher_suites.iter().any(|suite| suite.usable_for_signature_algorithm(key))
    }
}
