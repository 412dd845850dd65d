//! The sides of a node: it accepts clients and other nodes, and dials other nodes.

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

/// How often the directory is looked at for new certificates, while anybody connects.
const LOOK: Duration = Duration::from_secs(1);

/// Which certificate a node asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Asks {
    /// None. One that is shown must be valid.
    Nobody,
    /// That of a client.
    Clients,
    /// That of another node.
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
    /// None if the dates cannot be parsed, which is no reason to refuse certificates that rustls accepts.
    fn of(directory: &Path) -> Option<Self> {
        let times = |file| {
            Some(Certificate::read_all(&directory.join(file)).ok()?.into_iter().map(|it| it.expires_s))
        };
        Some(Self { node_s: times("node.pem")?.min()?, authority_s: times("ca.pem")?.max()? })
    }
}

/// What is made of the files.
#[derive(Clone)]
struct Made {
    nobody: Arc<ServerConfig>,
    clients: Arc<ServerConfig>,
    dials: ClientTls,
    expiry: Option<Expiry>,
}

/// The certificates of a node. New ones count from the next connection on, without a restart.
pub struct NodeTls {
    directory: PathBuf,
    policy: Policy,
    state: Mutex<State>,
}

struct State {
    made: Made,
    written: Vec<(PathBuf, Option<SystemTime>)>,
    looked: Instant,
}

impl Made {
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
            nobody: accept(verifier().allow_unauthenticated().build())?,
            clients: accept(verifier().build())?,
            dials: ClientTls::of(directory, Some("node"), policy)?,
            expiry: Expiry::of(directory),
        })
    }
}

/// Whether the first certificate is one of a node. Who signed it has been checked before.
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
    /// From a directory with `ca.pem`, `node.pem` and `node.key`.
    ///
    /// # Errors
    /// [`TlsError`] for files that are missing, damaged, or do not belong together.
    pub fn from_directory(directory: &Path) -> Result<Self, TlsError> {
        Self::with_policy(directory, Policy::default())
    }

    /// The same, with restricted protocol versions and cipher suites.
    ///
    /// # Errors
    /// As [`from_directory`](Self::from_directory).
    pub fn with_policy(directory: &Path, policy: Policy) -> Result<Self, TlsError> {
        let written = files::written(directory);
        let state = State { made: Made::of(directory, &policy)?, written, looked: Instant::now() };
        Ok(Self { directory: directory.to_owned(), policy, state: Mutex::new(state) })
    }

    /// The certificates as they are now, and why new ones cannot be used, if somebody has just put such there.
    fn made(&self) -> (Made, Option<TlsError>) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let mut failed = None;
        if state.looked.elapsed() >= LOOK {
            state.looked = Instant::now();
            let written = files::written(&self.directory);
            if written != state.written {
                let verified = files::own(&self.directory, "node")
                    .and_then(|own| files::verify(&self.directory, &own.chain, UnixTime::now()));
                match verified.and_then(|()| Made::of(&self.directory, &self.policy)) {
                    Ok(made) => state.made = made,
                    // They may be written at this moment, one after the other: the next look tells.
                    Err(error) => failed = Some(error),
                }
                if failed.is_none() {
                    state.written = written;
                }
            }
        }
        (state.made.clone(), failed)
    }

    /// Why the files in the directory cannot be used, if they are new and cannot.
    pub fn renew(&self) -> Option<TlsError> {
        self.made().1
    }

    /// When the certificates in use expire.
    pub fn expiry(&self) -> Option<Expiry> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).made.expiry
    }

    /// Accepts TLS on a stream. Says which user the client's certificate is one of.
    ///
    /// # Errors
    /// What is wrong with the other side, or its certificate.
    pub async fn accept<S: Io + 'static>(
        &self,
        stream: S,
        asks: Asks,
    ) -> io::Result<(Box<dyn Io>, Option<String>)> {
        self.accept_with_alpn(stream, asks, None).await.map(|(stream, user, _)| (stream, user))
    }

    /// The same, offering an application protocol. Also returns when the client's certificate expires, in seconds since 1970.
    ///
    /// # Errors
    /// As [`accept`](Self::accept).
    pub async fn accept_with_alpn<S: Io + 'static>(
        &self,
        stream: S,
        asks: Asks,
        alpn: Option<&str>,
    ) -> io::Result<(Box<dyn Io>, Option<String>, Option<i64>)> {
        let (made, _) = self.made();
        let mut config = if asks == Asks::Nobody { made.nobody } else { made.clients };
        if let Some(protocol) = alpn {
            Arc::make_mut(&mut config).alpn_protocols = vec![protocol.into()];
        }
        let stream = TlsAcceptor::from(config).accept(stream.compat()).await.map_err(explained)?;
        let shown = stream.get_ref().1.peer_certificates().unwrap_or_default();
        if asks == Asks::Nodes && !is_node(shown) {
            let why = "TLS: the certificate is not a node certificate";
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, why));
        }
        let user = shown.first().and_then(user_of);
        let expiry = shown.iter().filter_map(|certificate| expires_s(certificate)).min();
        Ok((Box::new(stream.compat()), user, expiry))
    }

    /// Speaks TLS with another node over a stream.
    ///
    /// # Errors
    /// None before the stream is used.
    pub fn dial<S: Io + 'static>(&self, stream: S) -> io::Result<crate::TlsStream> {
        self.made().0.dials.open(stream, NODE_NAME)
    }
}
