//! A network whose streams are encrypted: wraps any other [`Net`].
//!
//! A client that does not use TLS gets an error in its own protocol, if that can be detected. The exception is PostgreSQL's cancel
//! request, which libpq sends without TLS.

use crate::config::{ClientCertificates, TlsConfig};
use crate::foreign_clients::reject_with_message;
use crate::net::{Accepted, BoxedStream, CertifiedUser, Listener, Net};
use crate::postgres_packets::{GSS_REQUEST, SSL_REQUEST, is_cancel_request, read_first_packet};
use futures_util::future::BoxFuture;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use trandb_tls::{Io, NodeTls, Policy, RequiredCertificate, TlsStream};

pub use trandb_tls::TlsError;

/// The networks of a node.
#[derive(Clone)]
pub struct Nets {
    /// For client listeners.
    pub clients: Arc<dyn Net>,
    /// The same with ALPN, which gRPC clients require.
    pub http2: Arc<dyn Net>,
    /// The same with PostgreSQL's ALPN name, which `sslnegotiation=direct` requires.
    pub postgres: Arc<dyn Net>,
    /// Between nodes.
    pub peers: Arc<dyn Net>,
}

impl Nets {
    /// Wraps `net` in TLS if that is configured.
    ///
    /// # Errors
    /// [`TlsError`] for certificates that cannot be used.
    pub fn of(config: &TlsConfig, net: Arc<dyn Net>) -> Result<Self, TlsError> {
        if !config.is_on() {
            return Ok(Self { clients: net.clone(), http2: net.clone(), postgres: net.clone(), peers: net });
        }
        let policy = Policy::new(&config.min_version, &config.cipher_suites)
            .map_err(|reason| TlsError::Unfit { directory: config.dir.clone(), reason })?;
        let tls = Arc::new(Certificates {
            own: NodeTls::with_policy(&config.dir, policy)?,
            clients: Mutex::default(),
        });
        let required = match config.clients {
            ClientCertificates::Required => RequiredCertificate::Clients,
            ClientCertificates::Optional => RequiredCertificate::Optional,
        };
        let wrap = |required, alpn| Arc::new(TlsNet { net: net.clone(), tls: tls.clone(), required, alpn });
        Ok(Self {
            clients: wrap(required, None),
            http2: wrap(required, Some("h2")),
            postgres: wrap(required, Some(POSTGRES_ALPN)),
            peers: wrap(RequiredCertificate::Nodes, None),
        })
    }
}

/// The first byte of a TLS handshake.
const HANDSHAKE: u8 = 0x16;

const POSTGRES_ALPN: &str = "postgresql";

/// The most encryption requests that a PostgreSQL client may send before the handshake.
const ENCRYPTION_REQUESTS_MAX: usize = 2;

/// How often an idle listener checks for new certificates, so that the expiry metric reflects a renewal.
const RENEW: Duration = Duration::from_secs(10);

/// The error message for clients that do not use TLS.
const NO_TLS: &str = "this port speaks TLS: use https://, or trandb --tls-dir";

/// A node's certificates, and those of its connected clients.
struct Certificates {
    own: NodeTls,
    /// By expiry time. An entry is alive while a connection with such a certificate is open.
    clients: Mutex<BTreeMap<i64, Weak<()>>>,
}

impl Certificates {
    /// Counts a client's certificate until the result is dropped.
    fn add_client(&self, expires_s: i64) -> Arc<()> {
        let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        let alive = clients.get(&expires_s).and_then(Weak::upgrade).unwrap_or_default();
        clients.insert(expires_s, Arc::downgrade(&alive));
        alive
    }

    fn publish_expiry(&self) {
        let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        clients.retain(|_, alive| alive.strong_count() > 0);
        let Some(expiry) = self.own.expiry() else { return };
        // No client's certificate is valid for longer than its authority.
        let client_s = clients.keys().next().copied().unwrap_or(expiry.authority_s);
        for (certificate, seconds) in
            [("node", expiry.node_s), ("authority", expiry.authority_s), ("client", client_s)]
        {
            metrics::gauge!("trandb_certificate_expiry_timestamp_seconds", "certificate" => certificate)
                .set(seconds as f64);
        }
    }
}

/// See the [module](self). Dials nodes only.
struct TlsNet {
    net: Arc<dyn Net>,
    tls: Arc<Certificates>,
    required: RequiredCertificate,
    alpn: Option<&'static str>,
}

impl Net for TlsNet {
    fn resolve<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        self.net.resolve(addr)
    }

    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        Box::pin(
            async move { Ok(Box::new(self.tls.own.dial(self.net.connect(address).await?)?) as BoxedStream) },
        )
    }

    fn bind<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let (listener, tls, required) = (self.net.bind(addr).await?, self.tls.clone(), self.required);
            Ok(Box::new(TlsListener { listener, tls, required, alpn: self.alpn }) as Box<dyn Listener>)
        })
    }
}

struct TlsListener {
    listener: Box<dyn Listener>,
    tls: Arc<Certificates>,
    required: RequiredCertificate,
    alpn: Option<&'static str>,
}

impl TlsListener {
    /// Loads new certificates, if there are any.
    fn renew(&self) {
        if let Some(error) = self.tls.own.renew() {
            tracing::warn!(%error, "new certificates cannot be used; the old ones are kept");
        }
        self.tls.publish_expiry();
    }
}

impl Listener for TlsListener {
    fn accept(&self) -> BoxFuture<'_, io::Result<(BoxedStream, SocketAddr)>> {
        Box::pin(async move { self.accept_client().await.map(|(stream, from, ..)| (stream, from)) })
    }

    fn accept_client(&self) -> BoxFuture<'_, io::Result<Accepted>> {
        Box::pin(async move {
            let mut accept = self.listener.accept_client();
            let (stream, from, _, keepalive) = loop {
                let accepted = tokio::time::timeout(RENEW, &mut accept).await;
                self.renew();
                if let Ok(accepted) = accepted {
                    break accepted?;
                }
            };
            let user = CertifiedUser::default();
            let opening = open(stream, self.tls.clone(), self.required, self.alpn, user.clone());
            Ok((Box::new(TlsStream::new(opening)) as BoxedStream, from, Some(user), keepalive))
        })
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

async fn open(
    mut stream: BoxedStream,
    tls: Arc<Certificates>,
    required: RequiredCertificate,
    alpn: Option<&'static str>,
    certified: CertifiedUser,
) -> io::Result<Box<dyn Io>> {
    let mut first = Vec::new();
    read_first_packet(&mut stream, &mut first).await?;
    // A PostgreSQL client requests TLS before the handshake, and may request GSSAPI first.
    for _ in 0..ENCRYPTION_REQUESTS_MAX {
        let answer = match &first[..] {
            SSL_REQUEST => b"S",
            GSS_REQUEST => b"N",
            _ => break,
        };
        stream.write_all(answer).await?;
        stream.flush().await?;
        first.clear();
        read_first_packet(&mut stream, &mut first).await?;
    }
    if alpn == Some(POSTGRES_ALPN) && is_cancel_request(&first) {
        // The stream ends after the request, so nothing else is ever read without TLS.
        return Ok(Box::new(tokio::io::join(io::Cursor::new(first), stream)));
    }
    match first.first() {
        Some(&HANDSHAKE) => {
            let counted = Arc::new(OnceLock::new());
            let stream = Replayed { first, at: 0, stream, _counted: Some(counted.clone()) };
            let (stream, user, expires_s) = tls.own.accept_with_alpn(stream, required, alpn).await?;
            if let Some(expires_s) = expires_s.filter(|_| required != RequiredCertificate::Nodes) {
                counted.get_or_init(|| tls.add_client(expires_s));
                tls.publish_expiry();
            }
            if let Some(user) = user {
                // A stream is opened once.
                let _ = certified.set(user);
            }
            Ok(stream)
        }
        Some(_) => {
            let protocol = reject_with_message(&mut stream, &first, NO_TLS).await;
            let name = protocol.map_or("something else", |protocol| protocol.name());
            Err(io::Error::new(io::ErrorKind::InvalidData, format!("expected TLS, the client speaks {name}")))
        }
        None => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}

/// Returns a stream that replays `first`, which was already read from `stream`, and then continues with `stream`.
pub fn replayed(first: Vec<u8>, stream: BoxedStream) -> BoxedStream {
    Box::new(Replayed { first, at: 0, stream, _counted: None })
}

/// A stream that replays bytes that were already read from it.
struct Replayed {
    first: Vec<u8>,
    at: usize,
    stream: BoxedStream,
    /// Below TLS: the result of [`Certificates::add_client`], once the handshake is done.
    _counted: Option<Arc<OnceLock<Arc<()>>>>,
}

impl AsyncRead for Replayed {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let rest = &self.first[self.at..];
        if rest.is_empty() {
            return Pin::new(&mut self.stream).poll_read(context, buffer);
        }
        let bytes = rest.len().min(buffer.remaining());
        buffer.put_slice(&rest[..bytes]);
        self.at += bytes;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Replayed {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
