//! The network interface through which a client opens byte streams to nodes.

use crate::address::parse_address;
use futures_util::future::BoxFuture;
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use trandb_dial::{Resolver, connect_any};

/// A connected byte stream.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A [`Stream`] of whichever kind the [`Dialer`] makes.
pub type BoxedStream = Box<dyn Stream>;

/// Opens streams to nodes. The default is [`TcpDialer`]; a simulation supplies its own.
pub trait Dialer: Send + Sync + 'static {
    /// Connects to `addr`, a `host:port`. The caller bounds the time.
    fn dial<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>>;

    /// Resolves the name in `addr` ahead of [`dial`](Self::dial), so that a slow lookup does not count against the connection timeout.
    fn resolve<'a>(&'a self, _addr: &'a str) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async { Ok(()) })
    }
}

impl<D: Dialer + ?Sized> Dialer for Arc<D> {
    fn dial<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        (**self).dial(addr)
    }

    fn resolve<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<()>> {
        (**self).resolve(addr)
    }
}

/// Dials TCP with `TCP_NODELAY`, since the client batches its own writes. The default port is 7400.
///
/// It tries all addresses of a name, and keeps the last good ones while lookups are slow or fail.
#[derive(Debug, Clone, Copy, Default)]
pub struct TcpDialer;

impl Dialer for TcpDialer {
    fn dial<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        Box::pin(async move {
            let addresses = addresses_of(addr).await?;
            let stream = connect_any(&addresses, TcpStream::connect).await?;
            stream.set_nodelay(true)?;
            Ok(Box::new(stream) as BoxedStream)
        })
    }

    fn resolve<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move { addresses_of(addr).await.map(drop) })
    }
}

async fn addresses_of(addr: &str) -> io::Result<Vec<String>> {
    let addr = parse_address(addr).map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
    Resolver::system().resolve(&addr).await
}

/// Dials TCP and encrypts it.
#[cfg(feature = "tls")]
#[derive(Clone)]
pub struct TlsDialer(trandb_tls::ClientTls);

#[cfg(feature = "tls")]
impl TlsDialer {
    /// Trusts nodes whose certificate is signed by `ca.pem` in the directory, and presents `client.pem` if it exists.
    ///
    /// # Errors
    /// `invalid` for files that are missing, damaged, or do not belong together. A renewal replaces the key and the certificate one after
    /// the other, so files that do not match are read again, which blocks for up to a fifth of a second.
    #[allow(clippy::disallowed_methods, reason = "the simulation has no certificate files")]
    pub fn from_directory(directory: &std::path::Path) -> Result<Self, crate::Error> {
        const RETRIES: u32 = 10;
        const PAUSE: std::time::Duration = std::time::Duration::from_millis(20);
        let mut tls = trandb_tls::ClientTls::from_directory(directory);
        for _ in 0..RETRIES {
            if !matches!(tls, Err(trandb_tls::TlsError::Unfit { .. })) {
                break;
            }
            std::thread::sleep(PAUSE);
            tls = trandb_tls::ClientTls::from_directory(directory);
        }
        tls.map(Self).map_err(|error| crate::Error::invalid(error.to_string()))
    }
}

#[cfg(feature = "tls")]
impl Dialer for TlsDialer {
    fn dial<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        Box::pin(async move {
            let stream = TcpDialer.dial(addr).await?;
            let addr =
                parse_address(addr).map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
            let host = addr.rsplit_once(':').map_or(&*addr, |(host, _)| host);
            Ok(Box::new(self.0.open(stream, host)?) as BoxedStream)
        })
    }

    fn resolve<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<()>> {
        TcpDialer.resolve(addr)
    }
}
