//! A node's TLS: accepting clients and peers, and dialing peers.

use crate::certificate::expires_s;
use crate::client::ClientTls;
use crate::files;
use crate::stream::{Io, explained};
use crate::{Certificate, NODE_NAME, Policy, TlsError, USER_SUFFIX, provider};
use futures_rustls::TlsAcceptor;
use rustls::ServerConfig;
use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};
use tokio::time::Instant;
use tokio_util::compat::{FuturesAsyncReadCompatExt, TokioAsyncReadCompatExt};
use webpki::EndEntityCert;

/// The minimum interval between checks for new certificates, which are triggered by connections.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// The ALPN names that every client listener accepts after its own, in order of preference. A client at the wrong port thus completes the
/// handshake, and can be told the right one.
const CLIENT_PROTOCOLS: [&str; 4] = ["http/1.1", "http/1.0", "postgresql", "h2"];

/// The certificate that a node requires of an incoming connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequiredCertificate {
    /// None, but one that is presented must be valid.
    Optional,
    /// A client certificate.
    Clients,
    /// A node certificate.
    Nodes,
}

/// When the certificates in use expire, in seconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Expiry {
    /// The first of the chain in `node.pem` to expire.
    pub node_s: i64,
    /// The last in `ca.pem` to expire: during a change of authority the file also has the old one.
    pub authority_s: i64,
}

impl Expiry {
    /// Returns `None` if the dates cannot be parsed, since that is no reason to refuse certificates that rustls accepts.
    fn of(directory: &Path) -> Option<Self> {
        let times = |file| {
            Some(Certificate::read_all(&directory.join(file)).ok()?.into_iter().map(|it| it.expires_s))
        };
        Some(Self { node_s: times("node.pem")?.min()?, authority_s: times("ca.pem")?.max()? })
    }
}

/// The TLS configurations built from the files.
#[derive(Clone)]
struct Configs {
    optional_auth: Arc<ServerConfig>,
    required_auth: Arc<ServerConfig>,
    dialer: ClientTls,
    expiry: Option<Expiry>,
}

/// The certificates of a node. New ones apply to later connections, without a restart.
pub struct NodeTls {
    directory: PathBuf,
    policy: Policy,
    state: Mutex<State>,
}

struct State {
    configs: Configs,
    written: Vec<(PathBuf, Option<SystemTime>)>,
    checked_at: Instant,
}

impl Configs {
    fn of(directory: &Path, policy: &Policy) -> Result<Self, TlsError> {
        let unfit = |reason: String| TlsError::Unfit { directory: directory.to_owned(), reason };
        let authorities = files::authorities(directory)?;
        let verifier = || WebPkiClientVerifier::builder_with_provider(authorities.clone(), provider());
        let accept = |verifier: Result<_, rustls::server::VerifierBuilderError>| {
            let files::Own { chain, key } = files::own(directory, "node")?;
            let config = ServerConfig::builder_with_provider(policy.0.clone())
                .with_protocol_versions(&policy.versions())
                .map_err(|error| unfit(error.to_string()))?
                .with_client_cert_verifier(verifier.map_err(|error| unfit(error.to_string()))?)
                .with_single_cert(chain, key)
                .map_err(|error| unfit(error.to_string()))?;
            Ok(Arc::new(config))
        };
        let files::Own { chain, key } = files::own(directory, "node")?;
        if policy.0.key_provider.load_private_key(key).is_ok_and(|key| !policy.supports(key.algorithm())) {
            return Err(unfit("none of tls.cipher_suites works with the type of node.key".to_owned()));
        }
        if !is_node(&chain) {
            return Err(unfit(format!(
                "node.pem is not valid for {NODE_NAME}, the name that nodes verify for each other"
            )));
        }
        Ok(Self {
            optional_auth: accept(verifier().allow_unauthenticated().build())?,
            required_auth: accept(verifier().build())?,
            dialer: ClientTls::of(directory, Some("node"), policy)?,
            expiry: Expiry::of(directory),
        })
    }
}

/// Whether the first certificate is a node certificate. The caller is responsible for verifying its signature.
fn is_node(chain: &[CertificateDer<'_>]) -> bool {
    let name = ServerName::try_from(NODE_NAME).expect("it is a name");
    let parsed = chain.first().and_then(|first| ParsedCertificate::try_from(first).ok());
    parsed.is_some_and(|certificate| verify_server_name(&certificate, &name).is_ok())
}

/// The user that a certificate names.
fn user_of(certificate: &CertificateDer<'_>) -> Option<String> {
    let parsed = EndEntityCert::try_from(certificate).ok()?;
    parsed.valid_dns_names().find_map(|name| name.strip_suffix(USER_SUFFIX)).map(str::to_owned)
}

impl NodeTls {
    /// Loads `ca.pem`, `node.pem` and `node.key` from a directory.
    ///
    /// # Errors
    /// [`TlsError`] if files are missing, malformed or mismatched.
    pub fn from_directory(directory: &Path) -> Result<Self, TlsError> {
        Self::with_policy(directory, Policy::default())
    }

    /// The same, with restricted protocol versions and cipher suites.
    ///
    /// # Errors
    /// As [`from_directory`](Self::from_directory).
    pub fn with_policy(directory: &Path, policy: Policy) -> Result<Self, TlsError> {
        let written = files::written(directory);
        let state = State { configs: Configs::of(directory, &policy)?, written, checked_at: Instant::now() };
        Ok(Self { directory: directory.to_owned(), policy, state: Mutex::new(state) })
    }

    /// The current configurations, reloaded if the files have changed, and the error if that reload failed.
    fn configs(&self) -> (Configs, Option<TlsError>) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let mut failed = None;
        if state.checked_at.elapsed() >= RELOAD_INTERVAL {
            state.checked_at = Instant::now();
            let written = files::written(&self.directory);
            if written != state.written {
                let verified = files::own(&self.directory, "node")
                    .and_then(|own| files::verify(&self.directory, &own.chain, UnixTime::now()));
                match verified.and_then(|()| Configs::of(&self.directory, &self.policy)) {
                    Ok(configs) => state.configs = configs,
                    // The files may be in the middle of being replaced, so the next check retries.
                    Err(error) => failed = Some(error),
                }
                if failed.is_none() {
                    state.written = written;
                }
            }
        }
        (state.configs.clone(), failed)
    }

    /// Reloads changed certificates, and returns the error if they cannot be used.
    pub fn renew(&self) -> Option<TlsError> {
        self.configs().1
    }

    /// When the certificates in use expire.
    pub fn expiry(&self) -> Option<Expiry> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).configs.expiry
    }

    /// Accepts TLS on a stream. Also returns the user that the client's certificate names.
    ///
    /// # Errors
    /// If the handshake fails or the other side's certificate is rejected.
    pub async fn accept<S: Io + 'static>(
        &self,
        stream: S,
        required: RequiredCertificate,
    ) -> io::Result<(Box<dyn Io>, Option<String>)> {
        self.accept_with_alpn(stream, required, None).await.map(|(stream, user, _)| (stream, user))
    }

    /// The same, preferring an application protocol. Also returns when the client's certificate expires, in seconds since 1970.
    ///
    /// # Errors
    /// As [`accept`](Self::accept).
    pub async fn accept_with_alpn<S: Io + 'static>(
        &self,
        stream: S,
        required: RequiredCertificate,
        alpn: Option<&str>,
    ) -> io::Result<(Box<dyn Io>, Option<String>, Option<i64>)> {
        let (configs, _) = self.configs();
        let mut config = if required == RequiredCertificate::Optional {
            configs.optional_auth
        } else {
            configs.required_auth
        };
        if required != RequiredCertificate::Nodes {
            let protocols = alpn.into_iter().chain(CLIENT_PROTOCOLS);
            Arc::make_mut(&mut config).alpn_protocols = protocols.map(Vec::from).collect();
        }
        let stream = TlsAcceptor::from(config).accept(stream.compat()).await.map_err(explained)?;
        let presented = stream.get_ref().1.peer_certificates().unwrap_or_default();
        if required == RequiredCertificate::Nodes && !is_node(presented) {
            let why = "TLS: the certificate is not a node certificate";
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, why));
        }
        let user = presented.first().and_then(user_of);
        let expiry = presented.iter().filter_map(|certificate| expires_s(certificate)).min();
        Ok((Box::new(stream.compat()), user, expiry))
    }

    /// Starts TLS on a stream to another node.
    ///
    /// # Errors
    /// None before the stream is used.
    pub fn dial<S: Io + 'static>(&self, stream: S) -> io::Result<crate::TlsStream> {
        self.configs().0.dialer.open(stream, NODE_NAME)
    }
}
