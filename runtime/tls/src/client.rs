//! The client side of TLS.

use crate::files;
use crate::stream::{Io, TlsStream, explained};
use crate::verification::{Verification, Verifier};
use crate::{Policy, TlsError, provider};
use futures_rustls::TlsConnector;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use std::io;
use std::path::Path;
use std::sync::Arc;
use tokio_util::compat::{FuturesAsyncReadCompatExt, TokioAsyncReadCompatExt};

/// A client's trusted authorities and its optional certificate.
#[derive(Clone)]
pub struct ClientTls(TlsConnector);

impl ClientTls {
    /// Loads `ca.pem` from a directory, and `client.pem` and `client.key` if they exist, for nodes that require a client certificate.
    ///
    /// # Errors
    /// [`TlsError`] if files are missing, malformed or mismatched.
    pub fn from_directory(directory: &Path) -> Result<Self, TlsError> {
        let has_certificate = directory.join("client.pem").exists();
        let read = || Self::of(directory, has_certificate.then_some("client"), &Policy::default());
        // Retry, because a renewal may be replacing the files one by one.
        (0..3).find_map(|_| read().ok()).map_or_else(read, Ok)
    }

    /// Trusts the system's authorities, or those in `SSL_CERT_FILE`. For servers other than TranDB.
    ///
    /// # Errors
    /// [`TlsError`] if there is no authority that can be trusted.
    pub fn of_this_machine() -> Result<Self, TlsError> {
        let store = files::machine_authorities()?;
        let builder = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(|error| TlsError::NoAuthority(error.to_string()))?;
        let config = builder.with_root_certificates(store).with_no_client_auth();
        Ok(Self(TlsConnector::from(Arc::new(config))))
    }

    /// For a PostgreSQL server. `own` names the files of a client certificate and its key.
    ///
    /// # Errors
    /// [`TlsError`] if files are missing, malformed or mismatched.
    pub fn verifying(verification: Verification<'_>, own: Option<(&Path, &Path)>) -> Result<Self, TlsError> {
        let builder = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .expect("the provider supports the default versions")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(Verifier::new(verification)?));
        let config = match own {
            Some((certificate, key_file)) => {
                let files::Own { chain, key } = files::own_in(certificate, key_file)?;
                builder
                    .with_client_auth_cert(chain, key)
                    .map_err(|error| files::file_error(key_file, error))?
            }
            None => builder.with_no_client_auth(),
        };
        Ok(Self(TlsConnector::from(Arc::new(config))))
    }

    pub(crate) fn of(directory: &Path, name: Option<&str>, policy: &Policy) -> Result<Self, TlsError> {
        let unfit = |error: rustls::Error| TlsError::Unfit {
            directory: directory.to_owned(),
            reason: error.to_string(),
        };
        let builder = ClientConfig::builder_with_provider(policy.0.clone())
            .with_protocol_versions(&policy.versions())
            .map_err(unfit)?
            .with_root_certificates(files::authorities(directory)?);
        let config = match name {
            Some(name) => {
                let files::Own { chain, key } = files::own(directory, name)?;
                builder.with_client_auth_cert(chain, key).map_err(unfit)?
            }
            None => builder.with_no_client_auth(),
        };
        Ok(Self(TlsConnector::from(Arc::new(config))))
    }

    /// Starts TLS on a stream. The server's certificate must be valid for `host`, a DNS name or an IP address.
    ///
    /// # Errors
    /// `InvalidInput` if `host` is invalid. Handshake errors are returned when the stream is used.
    pub fn open<S: Io + 'static>(&self, stream: S, host: &str) -> io::Result<TlsStream> {
        let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        let name = ServerName::try_from(host)
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, format!("TLS: {error}")))?;
        let opening = self.0.connect(name, stream.compat());
        Ok(TlsStream::new(async move {
            match opening.await {
                Ok(stream) => Ok(Box::new(stream.compat()) as Box<dyn Io>),
                Err(error) => Err(explained(error)),
            }
        }))
    }
}
