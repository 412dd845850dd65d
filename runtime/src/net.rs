//! The network interface. Code that dials or listens takes a [`Net`], which is TCP in production and a simulated network in tests. It
//! yields plain byte streams, which [`crate::tls`] can wrap.

use crate::keepalive::{Keepalive, KeepaliveControl};
use crate::monitoring::traffic;
use futures_util::future::BoxFuture;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use trandb_dial::{Resolver, connect_any};

/// How long a closing connection waits for its client to read the final message and close. Closing a TCP socket with unread input sends a
/// reset, which discards the data that the client has not read yet.
const LINGER: Duration = Duration::from_secs(2);

/// The most input that a closing connection discards: two frames of the maximum size.
const LINGER_BYTES_MAX: usize = 8 << 20;

/// The machine's host name, or an empty string if it is unavailable.
pub fn machine_name() -> String {
    sysinfo::System::host_name().unwrap_or_default()
}

/// A connected, bidirectional byte stream.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin + 'static> ByteStream for S {}

/// A byte stream of any kind.
pub type BoxedStream = Box<dyn ByteStream>;

/// Opens connections and listeners.
pub trait Net: Send + Sync + 'static {
    /// The addresses of `addr`, a `host:port`. The first lookup of a name can take many seconds, so a short timeout must not include it.
    fn resolve<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        Box::pin(async move { Ok(vec![addr.to_owned()]) })
    }

    /// Connects to one result of [`Self::resolve`]. Has no deadline of its own: the caller sets one.
    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>>;

    /// Connects to any address of `addr`, a `host:port`. Has no deadline of its own: the caller sets one.
    fn dial<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        Box::pin(async move {
            let addresses = self.resolve(addr).await?;
            connect_any(&addresses, |address| self.connect(address)).await
        })
    }

    /// The same, with a timeout that begins after the lookup.
    fn dial_within<'a>(&'a self, addr: &'a str, limit: Duration) -> BoxFuture<'a, io::Result<BoxedStream>> {
        Box::pin(async move {
            let addresses = self.resolve(addr).await?;
            tokio::time::timeout(limit, connect_any(&addresses, |address| self.connect(address))).await?
        })
    }

    /// Listens on `addr`, a `host:port`. Port 0 selects a free port.
    fn bind<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>>;
}

/// The user that a client's certificate names. It is set once the client has presented the certificate.
pub type CertifiedUser = Arc<OnceLock<String>>;

/// A connection, its remote address, its certified user, which is `None` without TLS, and the control of its keepalives.
pub type Accepted = (BoxedStream, SocketAddr, Option<CertifiedUser>, KeepaliveControl);

/// Accepts connections.
pub trait Listener: Send + Sync + 'static {
    /// Returns the next connection and its remote address. Dropping the future loses no connection.
    fn accept(&self) -> BoxFuture<'_, io::Result<(BoxedStream, SocketAddr)>>;

    /// The same, with the client's certified user.
    fn accept_client(&self) -> BoxFuture<'_, io::Result<Accepted>> {
        Box::pin(async move {
            self.accept().await.map(|(stream, from)| (stream, from, None, KeepaliveControl::default()))
        })
    }

    /// The bound address, with the actual port if 0 was requested.
    fn local_addr(&self) -> io::Result<SocketAddr>;
}

fn configure(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    Keepalive::DEFAULT.apply(stream)
}

/// TCP with keepalive and without Nagle's delay, since every writer above flushes whole batches.
#[derive(Debug, Default, Clone, Copy)]
pub struct RealNet;

impl Net for RealNet {
    fn resolve<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        Box::pin(Resolver::system().resolve(addr))
    }

    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        Box::pin(async move {
            let stream = TcpStream::connect(address).await?;
            configure(&stream)?;
            Ok(traffic::dialed(stream))
        })
    }

    fn bind<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(async move { Ok(Box::new(TcpListener::bind(addr).await?) as Box<dyn Listener>) })
    }
}

impl Listener for TcpListener {
    fn accept(&self) -> BoxFuture<'_, io::Result<(BoxedStream, SocketAddr)>> {
        Box::pin(async move { self.accept_client().await.map(|(stream, from, ..)| (stream, from)) })
    }

    fn accept_client(&self) -> BoxFuture<'_, io::Result<Accepted>> {
        Box::pin(async move {
            let ((stream, from), keepalive) = (TcpListener::accept(self).await?, KeepaliveControl::default());
            configure(&stream)?;
            Ok((traffic::accepted(stream, keepalive.clone()), from, None, keepalive))
        })
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        TcpListener::local_addr(self)
    }
}

/// Writes a final message, which may be empty, and closes the connection so that the client can still read it.
pub fn close_with_message<'a>(stream: &'a mut BoxedStream, message: &'a [u8]) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        let close = async {
            stream.write_all(message).await?;
            stream.shutdown().await?;
            let mut left = LINGER_BYTES_MAX;
            let mut discarded = vec![0; 16 << 10];
            loop {
                match stream.read(&mut discarded).await? {
                    0 => return Ok::<_, io::Error>(()),
                    read => left = left.saturating_sub(read),
                }
                if left == 0 {
                    return Ok(());
                }
            }
        };
        // The result is irrelevant, because the connection ends either way.
        let _ = tokio::time::timeout(LINGER, close).await;
    })
}
